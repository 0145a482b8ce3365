// Checks of messages that should have reached a consumer by now.

import {
  countOf,
  durationText,
  findingsOfFirst,
  listText,
  rateText,
  shellWord,
  totalLag,
} from '../../../common/index.ts';
import { BEHIND_MS, isLate } from './group-state.ts';
import { isReported } from './stuck-checks.ts';
import type { BrokerSnapshot, Finding, GroupSnapshot, PopLimit, TopicLag } from './types.ts';

const LATE_MS = 30_000;
const TOO_SLOW = 'the broker does not keep up with the messages that are due';
/** A queue that has not moved for this long may be about to get stuck, so its consumers are not called slow. */
const MOVING_MS = 20_000;
/** Only the groups that are furthest behind are named. */
const MAX_GROUPS = 10;
const MAX_NAMED_QUEUES = 8;
const BLOCKING: readonly string[] = ['crash-loop', 'not-polled', 'unresponsive'];

export function* delayLevelStuck(broker: BrokerSnapshot): Iterable<Finding> {
  for (const { level, delayMs, waiting, overdueMs: ms } of broker.delayLevels) {
    const isGone = delayMs === undefined;
    if (waiting === 0 || (!isGone && (ms ?? 0) < LATE_MS)) continue;
    const why = isGone
      ? 'messageDelayLevel no longer has that level'
      : `delivery is ${durationText(ms)} late, because ${knownCause(broker) ?? TOO_SLOW}`;
    yield {
      id: 'delay-level-stuck',
      severity: 'error',
      figures: { level, waiting, ms },
      text: `Delay level ${level} holds back ${countOf(waiting, 'message')}: ${why}.`,
      advice: isGone
        ? `Give messageDelayLevel at least ${level} levels, and restart the broker.`
        : `Search the broker's log for "delay level ${level}". If the disk is slow, set enableScheduleAsyncDeliver=true.`,
    };
  }
}

export function* timerBehind(broker: BrokerSnapshot): Iterable<Finding> {
  const { timer } = broker;
  if (timer === undefined) return;
  const waiting = timer.waiting + timer.unread;
  const ms = Math.max(timer.behindMs, timer.unreadMs ?? 0);
  if (waiting === 0 || ms < LATE_MS) return;
  yield {
    id: 'timer-behind',
    severity: 'warning',
    figures: { ms, waiting },
    text:
      `Delivery of timed messages is ${durationText(ms)} behind, with ` +
      `${countOf(waiting, 'message')} in the timer, because ${knownCause(broker) ?? `the timer is paused or ${TOO_SLOW}`}.`,
    advice:
      'Check that timerStopEnqueue and timerStopDequeue are false. ' +
      'If many messages are due in the same second, spread their delivery times.',
  };
}

function knownCause({ writeRefusal, log }: BrokerSnapshot): string | undefined {
  const isWaiting = log.waitMs.confirmed >= LATE_MS;
  return writeRefusal ?? (isWaiting ? 'writes to the CommitLog are waiting for the disk or for replicas' : undefined);
}

export function* hangingTransactions({ transactions: { oldest, open } }: BrokerSnapshot): Iterable<Finding> {
  if (oldest?.isOverdue !== true) return;
  const { ageMs: ms, group, hasProducer, topic } = oldest;
  const why = hasProducer
    ? `the producers of ${group} neither commit it nor roll it back`
    : `no producer of ${group} is connected`;
  yield {
    id: 'hanging-transactions',
    severity: 'warning',
    figures: { open, ms, group, topic },
    text: `A transaction on ${topic} has been open for ${durationText(ms)}: ${why} (${open} open in all).`,
    advice:
      'Start or fix the producer. To resolve the transaction yourself, find its id with "gantry transactions list", ' +
      'and run "gantry transactions commit ID" or "gantry transactions rollback ID".',
  };
}

/** Finds groups whose consumers are connected, but do not read some queues. */
export function queuesNotRead(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  return findingsOfFirst(worst(groups, isLeftAlone), MAX_GROUPS, ({ group, topic }): Finding => {
    const queues = topic.queues.filter(({ isNeglected }) => isNeglected);
    const { lag, lagMs: ms } = totalLag(queues);
    const ids = queues.slice(0, MAX_NAMED_QUEUES).map(({ queueId }) => queueId);
    const which = `${ids.length === 1 ? 'queue' : 'queues'} ${ids.join(', ')}${queues.length > ids.length ? ' and more' : ''}`;
    return {
      id: 'queues-not-read',
      severity: 'warning',
      figures: { group: group.group, topic: topic.topic, lag, ms },
      text:
        `No consumer of ${group.group} asks for messages from ${which} of ${topic.topic}, where ` +
        `${countOf(lag, 'message')} waited for up to ${durationText(ms)}.`,
      advice:
        "Check that none of the group's consumers is paused or hangs in an ordered listener, and that all " +
        'subscribe to the same topics, have different client ids, and have permission to read the topic.',
    };
  });
}

export function queuesNotReadable(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  return findingsOfFirst(
    worst(groups, (_group, { unreadable = 0 }) => unreadable > 0),
    MAX_GROUPS,
    ({ group, topic }): Finding => {
      return {
        id: 'queues-not-readable',
        severity: 'warning',
        figures: { group: group.group, topic: topic.topic, lag: topic.unreadable },
        text:
          `${group.group} cannot consume ${countOf(topic.unreadable!, 'message')} of ` +
          `${topic.topic}, in queues beyond the topic's readQueueNums.`,
        advice:
          'Raise readQueueNums with "gantry topics set --read-queues" until it covers all queues that ' +
          `"gantry lag ${shellWord(group.group)}" lists. Lower it only when the lag is 0.`,
      };
    },
  );
}

/** A queue that waits for another member of its group is asked for, although nothing of it is in flight. */
function isLeftAlone(group: GroupSnapshot, topic: TopicLag): boolean {
  const { difference, queues } = topic;
  const { clients, consumeEnable, silentMs } = group;
  if (topic.isUnattended || topic.isInHandlerTime) return false;
  if (!queues.some(({ isNeglected }) => isNeglected)) return false;
  if (
    difference?.protectedMs ||
    topic.quota !== undefined ||
    isFailingIn(group, topic) ||
    silentMs !== undefined ||
    isBlocked(group)
  ) {
    return false;
  }
  return consumeEnable && clients.length > 0;
}

/** A consumer that is stuck as a whole asks for no other queue either. */
function isBlocked({ topics }: GroupSnapshot): boolean {
  return topics.some(({ queues }) => queues.some(({ stuck }) => stuck !== undefined && BLOCKING.includes(stuck.cause)));
}

function isFailingIn({ topics }: GroupSnapshot, { failures, retryOf }: TopicLag): boolean {
  return (failures ?? topics.find(({ topic }) => topic === retryOf)?.failures)?.isFailing === true;
}

/** Whether another finding gives the reason for all of a topic's old messages. */
function isExplained(group: GroupSnapshot, topic: TopicLag): boolean {
  if (topic.isUnattended) return false;
  if (isBlocked(group) || (isFailingIn(group, topic) && group.clients.length > 0)) return true;
  const late = topic.queues.filter(({ lagMs = 0 }) => lagMs >= BEHIND_MS);
  return late.length > 0 && late.every(({ stuck }) => stuck !== undefined);
}

/**
 * Returns the pairs of a group and one of its topics that `isBad` chooses: live groups first, and then by lag. Each group's
 * worst topic comes before any group's second, so that one group can't crowd out the others.
 */
function worst(
  groups: readonly GroupSnapshot[],
  isBad: (group: GroupSnapshot, topic: TopicLag) => boolean,
): Array<{ group: GroupSnapshot; topic: TopicLag }> {
  return groups
    .filter((group) => isReported(group) && !group.isAbandoned)
    .flatMap((group) =>
      group.topics
        .filter((topic) => isBad(group, topic))
        .sort((a, b) => b.lag - a.lag)
        .map((topic, place) => ({ group, topic, place })),
    )
    .sort(
      (a, b) =>
        a.place - b.place ||
        Math.sign(b.group.clients.length) - Math.sign(a.group.clients.length) ||
        b.topic.lag - a.topic.lag,
    );
}

/** They share one note, so that they can't crowd out a service that has just gone down. */
export function* abandonedGroups(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const names = groups.filter((one) => one.isAbandoned && isReported(one) && one.lag > 0).map(({ group }) => group);
  if (names.length === 0) return;
  yield {
    id: 'groups-abandoned',
    severity: 'note',
    figures: { count: names.length },
    text:
      `There is a backlog for ${countOf(names.length, 'group')} that no consumer has used ` +
      `for longer than the retention time: ${listText(names, MAX_GROUPS)}.`,
    advice:
      'Start their consumers. If a group is no longer needed, run "gantry groups delete GROUP", or ' +
      '"gantry groups silence GROUP" to keep the group and stop these reports.',
  };
}

export function consumersBehind(_: BrokerSnapshot, groups: readonly GroupSnapshot[]): Iterable<Finding> {
  const isBehind = (group: GroupSnapshot, topic: TopicLag): boolean =>
    isLate(topic) && topic.lag !== topic.unreadable && !isLeftAlone(group, topic) && !isExplained(group, topic);
  return findingsOfFirst(worst(groups, isBehind), MAX_GROUPS, ({ group, topic }): Finding => {
    const { lag, lagMs: ms } = topic;
    const [why, remedy] = whyBehind(group, topic);
    return {
      id: 'consumers-behind',
      severity: 'warning',
      figures: { group: group.group, topic: topic.topic, lag, ms, clients: group.clients.length, quota: topic.quota },
      text: `${group.group} is ${countOf(lag, 'message')} and ${durationText(ms)} behind in ${topic.topic}: ${why}.`,
      advice: `${remedy} "gantry lag" shows the group's queues, and "gantry reset" skips messages.`,
    };
  });
}

function whyBehind(group: GroupSnapshot, topic: TopicLag): [why: string, remedy: string] {
  if (!group.consumeEnable)
    return ['the group is suspended (consumeEnable=false)', 'Run "gantry groups set GROUP --consume true".'];
  if (topic.difference?.protectedMs) {
    const { protectedMs } = topic.difference;
    const howLong = protectedMs < 0 ? 'Until then' : `For up to ${durationText(protectedMs)} more`;
    const remedy =
      'Finish the rollout, so that all consumers have the same subscription. ' +
      `${howLong}, the broker keeps messages for a consumer whose subscription matches them.`;
    return ['its members differ in their subscriptions', remedy];
  }
  if (topic.quota !== undefined) {
    return [
      `the quota ${topic.quota} is throttling the group`,
      'Raise the quota with "gantry quotas set", or wait. More consumers do not help.',
    ];
  }
  if (group.clients.length === 0) {
    return [
      'no consumer is connected',
      `Start a consumer, or run "gantry groups silence ${shellWord(group.group)}" if the group is abandoned.`,
    ];
  }
  if (topic.isUnattended && topic.isRetry && topic.retryOf === undefined) {
    return [
      'none of its connected consumers reads the retry topic',
      'Run a push consumer of the group until the retries are consumed.',
    ];
  }
  if (topic.isUnattended) {
    return [
      'none of its connected consumers subscribes to that topic',
      'Start a consumer that subscribes to the topic, or run "gantry groups ' +
        `unsubscribe ${shellWord(group.group)} ${shellWord(topic.retryOf ?? topic.topic)}".`,
    ];
  }
  if (group.silentMs !== undefined) {
    const why = `its consumers are connected, but have sent no heartbeat for ${durationText(group.silentMs)}`;
    return [why, 'Check whether their processes are frozen or their network is down.'];
  }
  if (topic.limit !== undefined) return whyLimited(topic.limit, topic);
  const standing = topic.queues.filter(({ lagMs = 0, stuck }) => lagMs >= BEHIND_MS && stuck === undefined);
  if (standing.length > 0 && standing.every(({ standsMs = 0 }) => standsMs >= MOVING_MS)) {
    const why = `its offset in queue ${standing[0]!.queueId} has not moved for ${durationText(standing[0]!.standsMs)}`;
    return [
      why,
      "The consumer's listener is slow, or hangs. Once a message has been " +
        'stuck for a minute, "gantry doctor" names it.',
    ];
  }
  const faster = 'Add consumers, or make them faster.';
  if (topic.rateOut > 0) return [`its consumers are too slow, and take only ${rateText(topic.rateOut)}`, faster];
  if (topic.inFlight > 0) return ['its consumers are too slow for the messages that they have fetched', faster];
  return [
    'its consumers are connected, but do not ask for messages',
    'Check that all of them subscribe to the same topics.',
  ];
}

function whyLimited(limit: PopLimit, { rateOut }: TopicLag): [why: string, remedy: string] {
  const faster = 'More consumers do not help: make the handler faster, or';
  switch (limit.by) {
    case 'key':
      return [
        `${countOf(limit.messages, 'message')} have the key ` +
          `${JSON.stringify(limit.key)}, and must be consumed one after the other`,
        `${faster} choose a sharding key that fewer messages share.`,
      ];
    case 'order':
      return [
        'its handlers are too slow, and ordered consumption allows no more messages to be handled in parallel',
        `${faster} switch the group to per-key order (--orderly key) and use more distinct sharding keys.`,
      ];
    case 'failures':
      return ['failing messages are blocking the messages behind them', "Read the consumer's log."];
    case 'slots':
      return [
        'its consumers are too slow: all their handlers are ' +
          `busy${rateOut > 0 ? `, and they take only ${rateText(rateOut)}` : ''}`,
        'Add consumers, raise their concurrency, or make them faster.',
      ];
    default:
      return [
        'its consumers are connected, but do not ask for messages',
        'Check that no consumer is paused, and that all subscribe to the same topics.',
      ];
  }
}
