// Finds the groups that read a topic on a broker, with requests that RocketMQ 4.9 knows too.

import type { Remainder } from '../../broker/index.ts';
import type { BrokerDefinitions } from '../../client/definitions/index.ts';
import { ANSWER_MS, previewReset } from '../../client/index.ts';
import { sumBy } from '../../common/index.ts';
import { reportOf } from '../../monitoring/survey/index.ts';
import type { Cluster } from '../cluster.ts';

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

/** `end` is the sum of the queues' end offsets. */
export async function readersAt(
  cluster: Cluster,
  source: BrokerDefinitions,
  topic: string,
): Promise<{ readers: Reader[]; end: number }> {
  const queues = await cluster.queuesAt(source.address, topic);
  const readers: Reader[] = [];
  for (const group of await cluster.readersOf(source.address, topic))
    readers.push(await readerAt(cluster, source, group, topic));
  return { readers, end: sumBy(queues, ({ maxOffset }) => maxOffset) };
}

async function readerAt(cluster: Cluster, source: BrokerDefinitions, group: string, topic: string): Promise<Reader> {
  const { address, product } = source;
  const members = await cluster.members(address, group);
  const own = product === 'Gantry' ? (await reportOf(cluster, address, group)).report?.groups[0] : undefined;
  const owed = own?.topics.find((one) => one.topic === topic);
  const steps = own === undefined ? await previewReset(cluster, address, { group, topic }) : [];
  const subscribes = Object.hasOwn(members?.subscriptionTable ?? {}, topic);
  return {
    group,
    source,
    clientIds: subscribes ? members!.connectionSet.map(({ clientId }) => clientId) : [],
    isBroadcasting: members?.messageModel === 'BROADCASTING',
    hasListener: members?.consumeType === 'CONSUME_PASSIVELY' && own?.mode !== 'pop',
    unread: owed?.lag ?? sumBy(steps, ({ skipped }) => skipped),
  };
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
