// Finds the groups that read a topic on a broker, and what they have yet to consume. A Gantry broker reports their
// unconsumed messages. RocketMQ tells only offsets, so there the group's filter is applied to what lies beyond them.

import { sumBy } from '../../../common/index.ts';
import { popRetryTopics } from '../../../message/index.ts';
import type { Remainder } from '../../../protocol/index.ts';
import { TOOLS_GROUP } from '../../../protocol/index.ts';
import { ResponseCode } from '../../../remoting/index.ts';
import { type Members, orderOfReader, previewReset, type ReaderOrder } from '../../index.ts';
import type { MoveAccess } from './access.ts';
import { FORBIDDEN, MODE, type MoveBroker } from './brokers.ts';

export interface Reader {
  readonly group: string;
  readonly source: MoveBroker;
  /** The connected members, if they subscribe to the topic. */
  readonly members: Members | undefined;
  /** RocketMQ's proxy registers no members, so a group may be online without them. */
  readonly isOnline: boolean;
  readonly isBroadcasting: boolean;
  readonly isKnownToPop: boolean;
  readonly unread: number;
  /** What waits in the retry topics of its pops, which are read only together with the topic. */
  readonly retries: number;
  /** Both statistics may be too low. */
  readonly hasUncountedJobs?: boolean | undefined;
}

type Subscription = NonNullable<Members['subscriptionTable']>[string];
type Progress = Pick<Reader, 'hasUncountedJobs' | 'isKnownToPop' | 'isOnline' | 'retries' | 'unread'>;

/** A pull passes at least 800 messages that its filter rejects. Beyond this many pulls, a queue's rest counts as wanted. */
const MAX_FILTER_PULLS = 2000;

export async function readersAt(cluster: MoveAccess, source: MoveBroker, topic: string): Promise<Reader[]> {
  const { address, product } = source;
  const [names, groups] = await Promise.all([cluster.readersOf(address, topic), cluster.groups(address)]);
  const readers: Reader[] = [];
  // The offsets of a deleted group may have stayed behind.
  for (const group of names.filter((name) => groups.has(name))) {
    const all = await cluster.members(address, group);
    const members = Object.hasOwn(all?.subscriptionTable ?? {}, topic) ? all : undefined;
    const reader = { group, source, members, isBroadcasting: all?.messageModel === 'BROADCASTING' };
    readers.push({
      ...reader,
      ...(await (product === 'Gantry' ? unconsumedOnGantry : unreadOnJava)(cluster, reader, topic)),
    });
  }
  return readers;
}

async function unconsumedOnGantry(
  cluster: MoveAccess,
  { group, members, source }: Omit<Reader, keyof Progress>,
  topic: string,
): Promise<Progress> {
  const { hasUncountedJobs, mode, order, topics = [] } = (await cluster.groupReport(source.address, group)) ?? {};
  const { lag = 0, retrying = 0 } = topics.find((one) => one.topic === topic) ?? {};
  // Without order, a job in its back-off holds up nothing but the end of the move.
  const backedOff = order === undefined ? retrying : 0;
  return {
    isOnline: members !== undefined || (await subscriptionOf(cluster, source, group, topic)) !== undefined,
    hasUncountedJobs,
    isKnownToPop: mode === 'pop',
    unread: Math.max(0, lag - backedOff),
    retries: backedOff + sumBy(topics, (one) => (one.retryOf === topic ? Math.max(one.lag, one.retrying ?? 0) : 0)),
  };
}

async function unreadOnJava(
  cluster: MoveAccess,
  { group, members, source }: Omit<Reader, keyof Progress>,
  topic: string,
): Promise<Progress> {
  const { address, product, rules } = source;
  const subscription = members?.subscriptionTable?.[topic] ?? (await subscriptionOf(cluster, source, group, topic));
  let unread = 0;
  let retries = 0;
  for (const step of await previewReset(cluster, address, { group, topic })) {
    unread += Math.max(0, step.to - (await firstWanted(cluster, { ...step, address, topic }, subscription)));
  }
  for (const name of product === 'RocketMQ 4' ? [] : popRetryTopics(topic, group)) {
    retries += sumBy(await previewReset(cluster, address, { group, topic: name }), ({ skipped }) => skipped);
  }
  const isKnownToPop =
    members?.consumeType === 'CONSUME_POP' || (rules[MODE + group] as { mode?: string })?.mode === 'POP';
  return { isOnline: subscription !== undefined, isKnownToPop, unread, retries };
}

/** A broker remembers the subscription that comes with a pop, by default for ten minutes. */
async function subscriptionOf(
  cluster: MoveAccess,
  { address, product }: MoveBroker,
  group: string,
  topic: string,
): Promise<Subscription | undefined> {
  if (product === 'RocketMQ 4') return undefined;
  type Answer = { subscriptionData?: Subscription | null };
  const answer = await cluster.json<Answer>(address, 'QUERY_SUBSCRIPTION_BY_CONSUMER', { group, topic });
  return answer?.subscriptionData ?? undefined;
}

/** Returns the offset up to which a filter rejects everything. Some clients commit only what they were given. */
async function firstWanted(
  cluster: MoveAccess,
  { address, from, queueId, to, topic }: { address: string; topic: string; queueId: number; from: number; to: number },
  { expressionType = 'TAG', subString: subscription }: Subscription = { subString: '*' },
): Promise<number> {
  const fields = { consumerGroup: TOOLS_GROUP, topic, queueId, maxMsgNums: 1, subscription, expressionType };
  let queueOffset = from;
  for (let pulls = 0; subscription !== '*' && queueOffset < to && pulls < MAX_FILTER_PULLS; pulls++) {
    const { next, records } = await cluster.pull(address, { ...fields, queueOffset }, [ResponseCode.NO_PERMISSION]);
    if (records.length > 0 || next <= queueOffset) break;
    queueOffset = next;
  }
  return queueOffset;
}

export function remainsOf(readers: readonly Reader[]): Remainder[] {
  return readers
    .filter(({ hasUncountedJobs, isBroadcasting, unread }) => (unread > 0 || hasUncountedJobs) && !isBroadcasting)
    .map(({ group, isOnline, source, unread }) => {
      if (unread === 0) {
        const text = `unknown number of jobs, which ${source.brokerName} has not counted yet`;
        return { kind: 'group', name: group, count: 1, text, isStuck: false };
      }
      let why = isOnline ? '' : '; no consumer is connected';
      if (source.groups.get(group)?.['consume'] === false) why = '; the group is suspended (consumeEnable)';
      if (source.rules[FORBIDDEN + group]) why = '; the group is forbidden to read it';
      const text = `not consumed on ${source.brokerName}${why}`;
      return { kind: 'group', name: group, count: unread, text, isStuck: why !== '' };
    });
}

/** The listener of a consumer that pops says nothing about its order. */
export async function orderOf(
  cluster: MoveAccess,
  { group, isKnownToPop, members, source }: Reader,
): Promise<ReaderOrder> {
  const asked = members && isKnownToPop ? { ...members, consumeType: 'CONSUME_POP' } : members;
  return orderOfReader(cluster, source.address, { group, members: asked, stored: source.stored.groups.get(group) });
}
