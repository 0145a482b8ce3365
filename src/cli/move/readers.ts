// Finds the groups that read a topic on a broker, with requests that RocketMQ 4.9 knows too.

import type { Remainder } from '../../broker/index.ts';
import type { BrokerDefinitions } from '../../client/definitions/index.ts';
import { sumBy } from '../../common/index.ts';
import { ANSWER_MS, reportOf } from '../../monitoring/survey/index.ts';
import { BUILT_IN_GROUP } from '../../protocol/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { Cluster, QueueRange } from '../cluster.ts';

export interface Reader {
  readonly group: string;
  readonly source: BrokerDefinitions;
  /** The connected members, if they subscribe to the topic. */
  readonly clientIds: readonly string[];
  readonly isBroadcasting: boolean;
  /** Only the listener of a push consumer that pulls tells whether it needs order. */
  readonly hasListener: boolean;
  readonly unread: number;
}

interface Members {
  connectionSet: Array<{ clientId: string }>;
  subscriptionTable?: object;
  messageModel?: string;
  consumeType?: string;
}

/** `end` is the sum of the queues' end offsets. */
export async function readersAt(
  cluster: Cluster,
  source: BrokerDefinitions,
  topic: string,
): Promise<{ readers: Reader[]; end: number }> {
  const queues = await cluster.queuesAt(source.address, topic);
  const found = await cluster.json<{ groupList?: string[] }>(source.address, 'QUERY_TOPIC_CONSUME_BY_WHO', { topic });
  const groups = (found?.groupList ?? []).filter((group) => !BUILT_IN_GROUP.test(group) && !group.includes('@'));
  const readers: Reader[] = [];
  for (const group of groups.sort()) readers.push(await readerAt(cluster, source, group, topic, queues));
  return { readers, end: sumBy(queues, ({ maxOffset }) => maxOffset) };
}

async function readerAt(
  cluster: Cluster,
  source: BrokerDefinitions,
  group: string,
  topic: string,
  queues: readonly QueueRange[],
): Promise<Reader> {
  const { address, product } = source;
  const members = await cluster.json<Members>(address, 'GET_CONSUMER_CONNECTION_LIST', { consumerGroup: group });
  const offsets = await cluster.consumerOffsets(address, group, topic);
  let unread = 0;
  for (const queue of queues) {
    const offset = offsets.get(queue.queueId) ?? (await storedOffset(cluster, group, queue)) ?? 0;
    unread += Math.max(0, queue.maxOffset - Math.max(queue.minOffset, offset));
  }
  // Popped messages may lie below the offset while they are handled.
  const own = product === 'Gantry' ? (await reportOf(cluster, address, group)).report?.groups[0] : undefined;
  const owed = own?.topics.find((one) => one.topic === topic);
  // Gantry reports every topic in which a group has an offset, unless it owes the group nothing there.
  const hasEnded = own !== undefined && owed === undefined && (await hasOffset(cluster, group, queues));
  const subscribes = Object.hasOwn(members?.subscriptionTable ?? {}, topic);
  return {
    group,
    source,
    clientIds: subscribes ? members!.connectionSet.map(({ clientId }) => clientId) : [],
    isBroadcasting: members?.messageModel === 'BROADCASTING',
    hasListener: members?.consumeType === 'CONSUME_PASSIVELY' && own?.mode !== 'pop',
    unread: hasEnded ? 0 : Math.max(unread, owed?.lag ?? 0),
  };
}

async function hasOffset(cluster: Cluster, group: string, queues: readonly QueueRange[]): Promise<boolean> {
  for (const queue of queues) if ((await storedOffset(cluster, group, queue)) !== undefined) return true;
  return false;
}

/** RocketMQ 4 may answer 0 for a group without an offset. */
export async function storedOffset(
  cluster: Cluster,
  consumerGroup: string,
  { address, queueId, topic }: QueueRange,
): Promise<number | undefined> {
  const fields = { consumerGroup, topic, queueId, setZeroIfNotFound: false };
  const { code, ext } = await cluster.ask(address, 'QUERY_CONSUMER_OFFSET', fields, {
    allowed: [ResponseCode.QUERY_NOT_FOUND],
  });
  return code === ResponseCode.SUCCESS ? Number(ext['offset']) : undefined;
}

export function remainsOf(readers: readonly Reader[]): Remainder[] {
  return readers
    .filter(({ isBroadcasting, unread }) => unread > 0 && !isBroadcasting)
    .map(({ clientIds, group, source, unread }) => {
      let why = clientIds.length === 0 ? '; no consumer is connected' : '';
      if (source.groups.get(group)?.['consume'] === false) why = '; the group is suspended (consumeEnable)';
      return {
        kind: 'group',
        name: group,
        count: unread,
        text: `not consumed on ${source.brokerName}${why}`,
        isStuck: why !== '',
      };
    });
}

/** Says why a group may need order. A client can choose order without any setting, so only its own word rules it out. */
export async function orderReason(
  cluster: Cluster,
  { clientIds, group, hasListener, source }: Reader,
): Promise<string | undefined> {
  if (source.groups.get(group)?.['orderly']) return `${group} is orderly`;
  if (clientIds.length === 0) return `${group} is offline, and may consume in order`;
  const ask = (clientId: string): Promise<string> =>
    cluster
      .within(ANSWER_MS)
      .json<{ properties?: Record<string, unknown> }>(source.address, 'GET_CONSUMER_RUNNING_INFO', {
        consumerGroup: group,
        clientId,
        jstackEnable: false,
      })
      .then(
        (info) => String(info?.properties?.['PROP_CONSUMEORDERLY']),
        () => 'unknown',
      );
  const answers = hasListener ? await Promise.all(clientIds.map(ask)) : ['unknown'];
  if (answers.includes('true')) return `${group} consumes in order`;
  return answers.every((answer) => answer === 'false')
    ? undefined
    : `${group} does not say whether it consumes in order`;
}
