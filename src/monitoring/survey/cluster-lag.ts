// Finds out how far consumer groups are behind, over all brokers.
//
// A broker knows a group only if a client of the group has contacted it. So a topic that a group reads on one broker
// is also included for every other broker that has the topic. If the group has no offset there, all messages count as
// lag.

import type { BrokerReport, GroupSnapshot, QueueLag, TopicLag } from '../../broker/index.ts';
import type { AdminRequests, QueueProgress, QueueRange } from '../../client/index.ts';
import { type Lag, NOT_READ_MS, sumBy, totalLag, worstState } from '../../common/index.ts';
import { BUILT_IN_GROUP, dlqTopic, isRetryTopic, REPLAY_GROUP_PREFIX } from '../../protocol/index.ts';
import { BrokerError } from '../../remoting/index.ts';
import { PROMPT_MS, promptReport } from './reports.ts';

/** The groups on one broker. */
export interface BrokerGroups {
  readonly brokerName: string;
  readonly address: string;
  readonly groups: readonly GroupSnapshot[];
}

/**
 * Describes a topic on a broker where a group has never read it: its queues, and the store time of its oldest message.
 */
interface Untouched {
  readonly queues: readonly QueueRange[];
  readonly oldestMs: number | undefined;
}

/**
 * Returns the groups on each of these brokers, which must have different names. With `only`, it returns just that
 * group, with all its queues.
 */
export async function clusterLag(
  requests: AdminRequests,
  brokers: ReadonlyArray<{ brokerName: string; address: string; report?: BrokerReport | undefined }>,
  nowMs: number,
  only?: string,
): Promise<BrokerGroups[]> {
  const known = await Promise.all(
    brokers.map(async ({ brokerName, address, report: given }) => {
      const report = given ?? (await promptReport(requests, address, only)).report;
      const groups = report?.groups ?? (await groupsOfJava(requests, address, only));
      return { brokerName: report?.broker.name ?? brokerName, address, groups };
    }),
  );
  if (known.length < 2) return known;
  const wanted = mergeGroups(known).filter(({ isSystem }) => !isSystem);
  return Promise.all(known.map((broker) => withUntouchedTopics(requests, broker, wanted, nowMs)));
}

/** Merges the statistics of each group over all brokers. The statistics of individual queues are left out. */
export function mergeGroups(brokers: ReadonlyArray<Pick<BrokerGroups, 'groups'>>): GroupSnapshot[] {
  const groups = brokers.flatMap((broker) => broker.groups);
  return byKey(groups, ({ group }) => group).map((parts) => {
    const allTopics = parts.flatMap((part) => part.topics);
    const topics = byKey(allTopics, ({ topic }) => topic).map(mergeTopic);
    const allClients = parts.flatMap((part) => part.clients);
    const clients = byKey(allClients, ({ clientId }) => clientId).map(([client]) => client!);
    return {
      ...parts[0]!,
      consumeEnable: parts.every((part) => part.consumeEnable),
      mode: parts.find((part) => part.mode !== undefined)?.mode,
      clients,
      state: worstState(parts.map((part) => part.state)),
      isSilenced: parts.every((part) => part.isSilenced),
      lagByMinute: sumByMinute(parts.map((part) => part.lagByMinute ?? [])),
      ...(parts.some((part) => part.hasManyNewDeadLetters) && { hasManyNewDeadLetters: true }),
      ...(parts.some((part) => part.hasUncountedJobs) && { hasUncountedJobs: true }),
      deadLetters: sumBy(parts, (part) => part.deadLetters),
      deadLettersWaiting: sumBy(parts, (part) => part.deadLettersWaiting ?? part.deadLetters),
      topics,
      ...totalLag(topics),
    };
  });
}

/** All lists end with the present minute. */
function sumByMinute(lists: ReadonlyArray<readonly number[]>): number[] | undefined {
  const length = Math.max(...lists.map((list) => list.length));
  if (length === 0) return undefined;
  return Array.from({ length }, (_, at) => sumBy(lists, (list) => list.at(at - length) ?? 0));
}

function mergeTopic(parts: TopicLag[]): TopicLag {
  const messagesOut = sumBy(parts, (part) => part.messagesOut);
  const rateOut = sumBy(parts, (part) => part.rateOut);
  const quota = parts.find((part) => part.quota !== undefined)?.quota;
  return { ...parts[0]!, ...(quota && { quota }), messagesOut, rateOut, queues: [], ...totalLag(parts) };
}

const NOTHING_HERE = { clients: [], deadLetters: 0, deadLettersWaiting: 0, lagByMinute: undefined, topics: [] };
const BEHIND = { state: 'falling-behind' } as const;

/** A group that keeps up on its other brokers is behind all the same if it leaves this one's messages unread. */
function isLate({ lagMs = 0 }: Lag, { state }: GroupSnapshot): boolean {
  return state === 'keeping-up' && lagMs >= NOT_READ_MS;
}

async function withUntouchedTopics(
  requests: AdminRequests,
  broker: BrokerGroups,
  wanted: readonly GroupSnapshot[],
  nowMs: number,
): Promise<BrokerGroups> {
  const groups = new Map(broker.groups.map((group) => [group.group, group]));
  const asked = new Map<string, Untouched>();
  const ages = { areLate: false };
  for (const whole of wanted) {
    for (const { topic, isRetry, isLite } of whole.topics) {
      const here = groups.get(whole.group) ?? { ...whole, ...NOTHING_HERE };
      if (isRetry || isLite || here.topics.some((part) => part.topic === topic)) continue;
      const untouched = asked.get(topic) ?? (await untouchedTopic(requests, broker.address, topic, ages));
      asked.set(topic, untouched);
      if (untouched.queues.length === 0) continue;
      const topics = [...here.topics, untouchedLag(topic, untouched, nowMs)];
      groups.set(whole.group, { ...here, topics, ...totalLag(topics), ...(isLate(totalLag(topics), here) && BEHIND) });
    }
  }
  return { ...broker, groups: [...groups.values()] };
}

/** The oldest message may be in a bucket that hangs. After one failure, `ages` says so, and no other age is asked for. */
async function untouchedTopic(
  requests: AdminRequests,
  address: string,
  topic: string,
  ages: { areLate: boolean },
): Promise<Untouched> {
  const queues = await requests.queuesAt(address, topic);
  const first = queues.find(({ minOffset, maxOffset }) => maxOffset > minOffset);
  // A group that has begun after a move need not consume the messages that the topic has left behind.
  if (first !== undefined && (await requests.topicConfig(address, topic))?.['perm'] === 0) {
    return { queues: [], oldestMs: undefined };
  }
  if (first === undefined || ages.areLate) return { queues, oldestMs: undefined };
  const fields = { topic, queueId: first.queueId };
  const answer = await requests
    .within(PROMPT_MS / 2)
    .ask(address, 'GET_EARLIEST_MSG_STORETIME', fields)
    .catch(() => undefined);
  ages.areLate = answer === undefined;
  const oldestMs = Number(answer?.ext['timestamp']);
  return { queues, oldestMs: oldestMs > 0 ? oldestMs : undefined };
}

/** The age was fetched only for the first queue with messages. For the other queues it is unknown. */
function untouchedLag(topic: string, { queues, oldestMs }: Untouched, nowMs: number): TopicLag {
  const first = queues.find(({ minOffset, maxOffset }) => maxOffset > minOffset);
  const lags = queues.map((queue): QueueLag => {
    const { queueId, minOffset, maxOffset } = queue;
    const lag = maxOffset - minOffset;
    const ms = lag === 0 ? 0 : queue === first && oldestMs !== undefined ? Math.max(0, nowMs - oldestMs) : undefined;
    return { queueId, maxOffset, consumerOffset: undefined, lag, ready: lag, inFlight: 0, lagMs: ms, readyMs: ms };
  });
  return { ...topicLag(topic, lags), isUntouched: true };
}

/** Asks a Java broker, whose answers hold no ages. */
async function groupsOfJava(requests: AdminRequests, address: string, only?: string): Promise<GroupSnapshot[]> {
  const groups: GroupSnapshot[] = [];
  for (const [group, config] of await requests.groups(address)) {
    if (BUILT_IN_GROUP.test(group) || group !== (only ?? group)) continue;
    const rows = await requests.offsetTable<QueueProgress>(address, 'GET_CONSUME_STATS', { consumerGroup: group });
    const topics = byKey(rows, ([{ topic }]) => topic).map((queues) =>
      topicLag(
        queues[0]![0].topic,
        queues.map(([{ queueId }, progress]) => queueOfJava(queueId, progress)),
      ),
    );
    const consumeEnable = config['consumeEnable'] !== false;
    const [clients, letters] = await Promise.all([
      clientsOfJava(requests, address, group).catch(ifDenied([])),
      lettersOfJava(requests, address, group).catch(ifDenied({ deadLetters: 0 })),
    ]);
    const more = { mode: undefined, clients, ...letters };
    groups.push({ group, isSystem: false, consumeEnable, ...more, topics, ...totalLag(topics) });
  }
  return groups;
}

/** A user may see the lag without the right to a group's connections or dead letters. */
function ifDenied<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (error instanceof BrokerError) return fallback;
    throw error;
  };
}

async function clientsOfJava(
  requests: AdminRequests,
  address: string,
  group: string,
): Promise<GroupSnapshot['clients']> {
  const { connectionSet = [] } = (await requests.members(address, group)) ?? {};
  return connectionSet.map(({ clientAddr = '', clientId, language = '', version = 0 }) => ({
    clientId,
    address: clientAddr,
    language,
    version,
  }));
}

async function lettersOfJava(
  requests: AdminRequests,
  address: string,
  group: string,
): Promise<Pick<GroupSnapshot, 'deadLetters' | 'deadLettersWaiting'>> {
  const counts = { deadLetters: 0, deadLettersWaiting: 0 };
  for (const queue of await requests.queuesAt(address, dlqTopic(group))) {
    const replayed = (await requests.storedOffset(REPLAY_GROUP_PREFIX + group, queue)) ?? 0;
    counts.deadLetters += queue.maxOffset - queue.minOffset;
    counts.deadLettersWaiting += Math.max(0, queue.maxOffset - Math.max(queue.minOffset, replayed));
  }
  return counts;
}

function queueOfJava(queueId: number, { brokerOffset, consumerOffset, pullOffset = 0 }: QueueProgress): QueueLag {
  const lag = Math.max(0, brokerOffset - consumerOffset);
  const inFlight = Math.min(lag, Math.max(0, pullOffset - consumerOffset));
  const ages = { lagMs: undefined, readyMs: undefined };
  return { queueId, maxOffset: brokerOffset, consumerOffset, lag, ready: lag - inFlight, inFlight, ...ages };
}

function topicLag(topic: string, queues: QueueLag[]): TopicLag {
  const isRetry = isRetryTopic(topic);
  return { topic, isRetry, retryOf: undefined, messagesOut: 0, rateOut: 0, queues, ...totalLag(queues) };
}

/** Groups the items by their keys, in the order in which the keys first appear. */
export function byKey<T>(items: Iterable<T>, keyOf: (item: T) => string): T[][] {
  return [...Map.groupBy(items, keyOf).values()];
}
