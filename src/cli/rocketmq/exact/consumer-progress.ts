// Prints the differences between offsets, as RocketMQ does. `gantry lag` also knows filters and waiting retries.

import {
  type AdminRequests,
  compareQueues,
  type Members,
  type MessageQueue,
  type QueueProgress,
  queueEntries,
  servingBrokers,
} from '../../../client/index.ts';
import { type JsonObject, sumBy } from '../../../common/index.ts';
import { isRetryTopic, popRetryTopicV1, retryTopic, withoutRetryPrefix } from '../../../protocol/index.ts';
import { servingAddress } from '../../../remoting/index.ts';
import { CommandFailure, print } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import type { Cluster } from '../../cluster.ts';
import type { CommandLine } from './command-line.ts';
import { inHashOrder, localTime, printLine, versionName } from './java-text.ts';
import { OptionalAnswers } from './optional-answers.ts';
import { registeredBrokers, type SubCommand } from './sub-command.ts';

type Queue = MessageQueue & QueueProgress & { readonly lastTimestamp: number };

interface Progress {
  readonly queues: readonly Queue[];
  readonly tps: number;
}

export const consumerProgress: SubCommand = {
  description: 'Print how far a consumer group is in each queue, or list all groups.',
  options: {
    groupName: { letter: 'g', text: 'the consumer group' },
    topicName: { letter: 't', text: 'only this topic' },
    showClientIP: { letter: 's', text: 'true adds the client that reads each queue' },
    cluster: { letter: 'c', text: 'the cluster or parent topic in which to look for a topic that has no route' },
  },
  async run(cluster, line) {
    const group = line.text('groupName');
    if (group !== undefined) return printGroup(cluster, group, line);
    for (const name of ['topicName', 'showClientIP', 'cluster']) {
      if (line.has(name)) warn(`${line.flag(name)} is ignored without -g, as in RocketMQ`);
    }
    await printAllGroups(cluster);
  },
};

async function printGroup(cluster: Cluster, group: string, line: CommandLine): Promise<void> {
  const topic = line.text('topicName') || undefined;
  if (topic === undefined && line.has('cluster')) warn('-c is ignored without -t, as in RocketMQ');
  const showsClients = line.boolean('showClientIP') ?? false;
  const ofTopic = topic === undefined ? [] : [topic, popRetryTopicV1(topic, group), line.text('cluster')];
  // RocketMQ's tool fails for a group without a retry topic, as one that only pops may be.
  const addresses =
    (await brokersOfFirst(cluster, [retryTopic(group), ...ofTopic])) ??
    servingBrokers(await registeredBrokers(cluster)).map(({ address }) => address);
  const { queues, tps } = joined(
    await Promise.all(addresses.map((address) => progressAt(cluster, address, group, topic))),
  );
  if (queues.length === 0) await expectMembers(cluster, addresses, group);
  await warnOfStaticTopics(cluster, queues);
  const clients = showsClients ? await clientsByQueue(cluster, addresses, group) : undefined;
  const start = `%-64s  %-32s  %-4s  %-20s  %-20s  ${clients ? '%-20s ' : ''}%-20s %-20s`;
  const titles = ['#Topic', '#Broker Name', '#QID', '#Broker Offset', '#Consumer Offset'];
  printLine(`${start}%s`, ...titles, ...(clients ? ['#Client IP'] : []), '#Diff', '#Inflight', '#LastTime');
  for (const queue of queues) {
    printLine(
      `${start} %s`,
      queue.topic.slice(0, 64),
      queue.brokerName.slice(0, 32),
      queue.queueId,
      queue.brokerOffset,
      queue.consumerOffset,
      ...(clients ? [clients.get(keyOf(queue)) ?? 'N/A'] : []),
      diffOf(queue),
      inflightOf(queue),
      queue.lastTimestamp ? localTime(queue.lastTimestamp) : 'N/A',
    );
  }
  print(`\nConsume TPS: ${tps.toFixed(2)}`);
  print(`Consume Diff Total: ${sumBy(queues, diffOf)}`);
  print(`Consume Inflight Total: ${sumBy(queues, inflightOf)}`);
}

/** As RocketMQ, this has a row for each retry topic, and takes the rest of its name for the group. */
async function printAllGroups(cluster: Cluster): Promise<void> {
  const topics = inHashOrder(await cluster.view.topics()).filter(isRetryTopic);
  const layout = '%-64s  %-6s  %-24s %-5s  %-14s  %-7s  %s';
  printLine(layout, '#Group', '#Count', '#Version', '#Type', '#Model', '#TPS', '#Diff Total');
  const answers = new OptionalAnswers(cluster);
  for (const topic of topics) {
    const group = withoutRetryPrefix(topic).split('+')[0]!;
    const addresses = (await brokersOfFirst(cluster, [retryTopic(group), topic])) ?? [];
    const fromEach = <T>(ask: (requests: AdminRequests, address: string) => Promise<T>) =>
      Promise.all(addresses.map((address) => answers.from(address, `the figures of ${group}`, ask)));
    const progress = await fromEach((requests, address) => progressAt(requests, address, group));
    const members = (await fromEach((requests, address) => requests.members(address, group))).find(Boolean);
    const { queues, tps } = joined(progress.flatMap((one) => one ?? []));
    printLine(layout, group.slice(0, 64), ...memberColumns(members), Math.trunc(tps), sumBy(queues, diffOf));
  }
  // A script must not take a difference of 0 for a group that has caught up.
  if (answers.hasFailed) throw new CommandFailure('some figures are unknown, so the differences may be too small');
}

/** Returns the count, version, type and model of a group's members. */
function memberColumns(members: Members | undefined): Array<string | number> {
  if (!members?.connectionSet.length) return [0, 'OFFLINE', '', ''];
  const { connectionSet, consumeType, messageModel = '' } = members;
  return [
    connectionSet.length,
    versionName(Math.min(...connectionSet.map(({ version = 0 }) => version))),
    consumeType === 'CONSUME_ACTIVELY' ? 'PULL' : 'PUSH',
    consumeType === 'CONSUME_PASSIVELY' ? messageModel : '',
  ];
}

/** Returns the brokers of the first topic that has a route. */
async function brokersOfFirst(
  cluster: Cluster,
  topics: ReadonlyArray<string | undefined>,
): Promise<string[] | undefined> {
  for (const topic of topics) {
    const route = topic && (await cluster.view.topicRoute(topic));
    if (route) return route.brokerDatas.flatMap((broker) => servingAddress(broker) ?? []);
  }
  return undefined;
}

async function progressAt(
  requests: AdminRequests,
  address: string,
  consumerGroup: string,
  topic?: string,
): Promise<Progress> {
  const stats = await requests.json<JsonObject>(address, 'GET_CONSUME_STATS', { consumerGroup, topic });
  // RocketMQ 4 sends no pullOffset.
  const queues = queueEntries(stats?.['offsetTable']).map(([queue, offsets]) => ({
    ...queue,
    pullOffset: 0,
    ...(offsets as object),
  }));
  return { queues: queues as Queue[], tps: Number(stats?.['consumeTps'] ?? 0) };
}

function joined(parts: readonly Progress[]): Progress {
  return { queues: parts.flatMap(({ queues }) => queues).sort(compareQueues), tps: sumBy(parts, ({ tps }) => tps) };
}

function diffOf({ brokerOffset, consumerOffset }: Queue): number {
  return brokerOffset - consumerOffset;
}

function inflightOf({ consumerOffset, pullOffset }: Queue): number {
  return pullOffset - consumerOffset;
}

function keyOf({ brokerName, queueId, topic }: MessageQueue): string {
  return `${topic} ${brokerName} ${queueId}`;
}

/** Without offsets, a total of 0 is an answer only for a group whose members are connected and share their queues. */
async function expectMembers(cluster: Cluster, addresses: readonly string[], group: string): Promise<void> {
  const members = (await Promise.all(addresses.map((address) => cluster.members(address, group)))).find(Boolean);
  if (members === undefined) throw new CommandFailure(`the group ${group} has no offsets, and no member is connected`);
  if (members.messageModel === 'BROADCASTING') {
    throw new CommandFailure(`the group ${group} broadcasts, so its members keep their offsets themselves`);
  }
}

async function warnOfStaticTopics(cluster: Cluster, queues: readonly Queue[]): Promise<void> {
  for (const topic of new Set(queues.map((queue) => queue.topic))) {
    if (!(await cluster.view.topicRoute(topic))?.logicQueues.length) continue;
    warn(`unlike in RocketMQ, the rows of the static topic ${topic} are the brokers' own queues, not its logic queues`);
  }
}

/** Asks each member which queues it holds, and returns the address part of its id for each of them. */
async function clientsByQueue(
  cluster: Cluster,
  addresses: readonly string[],
  group: string,
): Promise<Map<string, string>> {
  const answers = new OptionalAnswers(cluster);
  const clients = new Map<string, string>();
  const asked = new Set<string>();
  for (const address of addresses) {
    const members = await answers.from(address, `the members of ${group}`, (requests) =>
      requests.members(address, group),
    );
    for (const { clientId } of members?.connectionSet.filter((member) => !asked.has(member.clientId)) ?? []) {
      asked.add(clientId);
      const fields = { consumerGroup: group, clientId, jstackEnable: false };
      const info = await answers.from(address, `the queues of ${clientId}`, (requests) =>
        requests.json<JsonObject>(address, 'GET_CONSUMER_RUNNING_INFO', fields),
      );
      for (const [queue] of queueEntries(info?.['mqTable'])) clients.set(keyOf(queue), clientId.split('@')[0]!);
    }
  }
  return clients;
}
