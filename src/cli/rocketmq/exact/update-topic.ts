import {
  applyTopic,
  isChosen,
  onEvery,
  planTopic,
  saveKeyValue,
  type TopicShape,
  topicFields,
} from '../../../client/index.ts';
import { ORDER_TOPIC_CONFIG, Perm, permText, TopicSysFlag } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { CommandFailure, failureLine } from '../../../server/terminal/index.ts';
import { warn } from '../../client-side.ts';
import type { Cluster } from '../../cluster.ts';
import type { CommandLine } from './command-line.ts';
import { hashMapText, inHashOrder, printLine } from './java-text.ts';
import {
  attributeChanges,
  attributeMap,
  registeredBrokers,
  type SubCommand,
  TARGET_CHOICE,
  TARGET_OPTIONS,
  targetScope,
  warnOfDefaults,
  withoutUndefined,
} from './sub-command.ts';

export const updateTopic: SubCommand = {
  description: 'Create a topic, or replace its settings. Those that are not named get their defaults.',
  options: {
    topic: { letter: 't', kind: 'required', text: 'the topic' },
    ...TARGET_OPTIONS,
    readQueueNums: { letter: 'r', text: 'queues that consumers read (default: 8)' },
    writeQueueNums: { letter: 'w', text: 'queues that producers write (default: 8)' },
    perm: { letter: 'p', text: '2 write, 4 read, 6 both (default: 6)' },
    order: { letter: 'o', text: 'true marks it as ordered, and saves its queues on the name servers' },
    unit: { letter: 'u', text: 'true marks it as a unit topic' },
    hasUnitSub: { letter: 's', text: 'true marks it as having unit subscriptions' },
    attributes: { letter: 'a', text: 'changes of attributes, as in +name=value,-name' },
  },
  chosenBy: TARGET_CHOICE,
  async run(cluster, line) {
    const topic = line.text('topic')!;
    const named = namedFields(line);
    const fields: TopicShape = topicFields(topic, named);
    const attributes = attributeChanges(line.text('attributes'));
    const plan = await planTopic(await targetScope(cluster), topic, { fields, attributes, isWhole: true }, Date.now());
    const unnamed = Object.entries(fields).filter(([name]) => !(name in named));
    warnOfDefaults(`the topic ${topic}`, plan.changes, unnamed);
    for (const risk of plan.risks) warn(risk);
    const isOnOneBroker = cluster.options.broker !== undefined;
    for (const change of inHashOrder(plan.changes, ({ address }) => address)) {
      await applyTopic(cluster, change);
      if (fields.order && isOnOneBroker) {
        await orderOnBroker(cluster, topic, change.address, fields.writeQueueNums).catch(failOrder);
      }
      printLine('create topic to %s success.', change.address);
    }
    if (fields.order && !isOnOneBroker) await orderOnCluster(cluster, topic, fields.writeQueueNums).catch(failOrder);
    printLine(
      'TopicConfig [topicName=%s, readQueueNums=%s, writeQueueNums=%s, perm=%s, topicFilterType=%s, topicSysFlag=%s, order=%s, attributes=%s]',
      topic,
      fields.readQueueNums,
      fields.writeQueueNums,
      permText(fields.perm),
      fields.topicFilterType,
      fields.topicSysFlag,
      fields.order,
      hashMapText(attributeMap(attributes)),
    );
  },
};

function namedFields(line: CommandLine): Partial<TopicShape> {
  const flags =
    (line.boolean('unit') ? TopicSysFlag.UNIT : 0) | (line.boolean('hasUnitSub') ? TopicSysFlag.UNIT_SUB : 0);
  return withoutUndefined({
    readQueueNums: line.integer('readQueueNums', 0),
    writeQueueNums: line.integer('writeQueueNums', 0),
    perm: line.integer('perm', 0, Perm.READ | Perm.WRITE | Perm.INHERIT),
    order: line.boolean('order'),
    topicSysFlag: line.has('unit') || line.has('hasUnitSub') ? flags : undefined,
  });
}

function failOrder(error: unknown): never {
  throw new CommandFailure(
    `the topic is saved, but a name server lacks its order configuration: ${failureLine(error)}`,
  );
}

/** Replaces one broker's part in the topic's order configuration. */
async function orderOnBroker(cluster: Cluster, topic: string, address: string, queues: number): Promise<void> {
  // The broker may be registered under another address than the one at which this script reaches it.
  const registered = (await registeredBrokers(cluster)).find((broker) => broker.address === address);
  const brokerName = registered?.brokerName ?? (await cluster.settings(address)).get('brokerName');
  const own = `${brokerName}:${queues}`;
  const entry = { namespace: ORDER_TOPIC_CONFIG, key: topic };
  const read = async (nameServer: string): Promise<string | undefined> =>
    (await cluster.ask(nameServer, 'GET_KV_CONFIG', entry, { allowed: [ResponseCode.QUERY_NOT_FOUND] })).ext['value'];
  const before = (await Promise.all((await cluster.nameServers()).map(read))).find(Boolean) ?? '';
  const parts = [...before.split(';').filter(Boolean), own];
  await saveOrder(cluster, topic, new Map(parts.map((part) => [part.split(':')[0]!, part])));
  printLine('set broker orderConf. isOrder=true, orderConf=[%s]', own);
}

async function orderOnCluster(cluster: Cluster, topic: string, queues: number): Promise<void> {
  const brokers = (await registeredBrokers(cluster)).filter((broker) => isChosen(broker, cluster.options));
  const parts = new Map(brokers.map(({ brokerName }) => [brokerName, `${brokerName}:${queues}`]));
  printLine('set cluster orderConf. isOrder=true, orderConf=[%s]', await saveOrder(cluster, topic, parts));
}

/**
 * Returns the saved value. Producers number the queues in the order of its parts, so that must be the order of
 * RocketMQ's tool: otherwise the same job would move the keys of a topic after a change of image.
 */
async function saveOrder(cluster: Cluster, topic: string, byBroker: ReadonlyMap<string, string>): Promise<string> {
  const value = inHashOrder(byBroker.keys())
    .map((name) => byBroker.get(name))
    .join(';');
  const entry = { namespace: ORDER_TOPIC_CONFIG, key: topic, value };
  await onEvery(await cluster.nameServers(), (nameServer) => saveKeyValue(cluster, nameServer, entry));
  return value;
}
