// Decides what one copy of a message shows about one group.
//
//   minOffset ... committed offset ... next to deliver ... maxOffset
//     skipped, filtered, │ skipped, filtered │  waiting
//     popped or passed   │ or in flight      │

import { shellWord, timeText } from '../../../common/index.ts';
import { normalTopicOf, PropertyName, propertiesText } from '../../../message/index.ts';
import { buildSubscription } from '../../../protocol/filter/index.ts';
import {
  broadcastGroup,
  type GroupFinding,
  isDeadLetterTopic,
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
} from '../../../protocol/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bindTopicOf } from '../../consume/lite/lite-metadata.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import { memberFilter, passes } from '../../state/filter/member-filters.ts';
import {
  type HistoryStep,
  type Jump,
  MAX_STEPS,
  placeOf,
  type Subscription,
  type TopicHistory,
} from '../../state/offset/group-history.ts';
import { lastPull } from '../../state/offset/group-positions.ts';
import type { Copy, SearchContext } from './copies.ts';
import { orderedVerdict } from './ordered-fate.ts';

export type GroupContext = SearchContext &
  Pick<
    BrokerContext,
    | 'clock'
    | 'config'
    | 'consumers'
    | 'groups'
    | 'locks'
    | 'offsets'
    | 'pop'
    | 'quotas'
    | 'replayed'
    | 'schedule'
    | 'subscriptions'
  >;

type Verdict = Partial<GroupFinding> & Pick<GroupFinding, 'state'>;

const NOT_SEEN =
  "The group's offset is past the message, but this broker has no record of delivering it. " +
  'A client either skipped the message, or fetched it from a slave or before a restart or failover.';

const NO_ID =
  'The retry is overdue. The message has no id, ' +
  'so it is uncertain whether the retry is already in the retry topic.';

export const unknown = (reason: string): { state: 'unknown'; reason: string } => ({ state: 'unknown', reason });

/** `copy` is in its own topic, or is a retry or dead letter of the group. */
export function groupVerdict(context: GroupContext, copy: Copy, group: string): Verdict {
  const verdict = verdictOfCopy(context, copy, group);
  if (verdict.state !== 'passed' && verdict.state !== 'in-flight') return verdict;
  // A reset that has delivered the copy again makes it newer than the retries and dead letters of earlier deliveries.
  const [entry, queue] = placeOf(group, copy.topic, copy.queueId);
  const rewind = context.offsets.history.of(entry).steps.findLast(({ from, offsets }) => {
    return from !== undefined && offsets[queue]! <= copy.queueOffset && copy.queueOffset < from[queue]!;
  });
  return rewind === undefined ? verdict : { ...verdict, sinceMs: Math.max(rewind.atMs, verdict.sinceMs ?? 0) };
}

function verdictOfCopy(context: GroupContext, copy: Copy, group: string): Verdict {
  const { consumers, groups, locks, offsets, pop, schedule, store } = context;
  const { topic, queueId, queueOffset, sentTo, storeTimestamp } = copy;
  const config = groups.find(group);
  if (copy.group !== undefined && isDeadLetterTopic(topic)) {
    const pops = context.subscriptions.find(group, sentTo)?.mode === 'ordered-pop' && !bindTopicOf(config);
    const to = (config?.consumeMessageOrderly && !pops) || locks.hasLiveLock(group) ? ` --to ${shellWord(sentTo)}` : '';
    const letter = { state: 'dead-letter', atMs: storeTimestamp, retry: Math.max(0, copy.reconsumeTimes - 1) } as const;
    if (context.replayed.isSettled(group, copy)) return letter;
    return { ...letter, replay: `gantry dead-letters replay ${shellWord(group)}${to}` };
  }
  if (topic === SCHEDULE_TOPIC) return { state: 'retrying', atMs: storeTimestamp + schedule.delayOf(queueId + 1) };
  if (topic === TIMER_TOPIC) {
    return { state: 'retrying', atMs: Number(copy.properties.get(PropertyName.TIMER_DELIVER_MS)) };
  }
  const members = consumers.find(group);
  const mode = context.subscriptions.find(group, sentTo)?.mode;
  const hasOnlyBroadcast = offsets.find(broadcastGroup(group), topic) && !offsets.find(group, topic)?.committed.size;
  if (members?.isBroadcasting ?? (mode === undefined ? hasOnlyBroadcast : mode === 'broadcast')) {
    return unknown('The members of a broadcasting group keep their offsets themselves.');
  }
  if (config !== undefined && bindTopicOf(config) !== undefined)
    return unknown('The group consumes lite topics, whose progress a trace does not cover.');

  const committed = offsets.query(group, topic, queueId);
  const pulled = lastPull(context, group, topic, queueId);
  const clientAt = (address: string | undefined): string | undefined =>
    [...(members?.channels.values() ?? [])].find(({ channel }) => channel.remoteAddress === address)?.clientId ??
    address;
  const ordered = orderedVerdict(context, group, copy, clientAt);
  if (ordered?.retry !== undefined) return ordered;
  if (ordered !== undefined) return skipOf(context, copy, group, ordered.state === 'waiting') ?? ordered;
  const next = Math.max(pop.nextOffset(topic, group, queueId), pulled?.offset ?? 0);
  const isUnread = queueOffset >= next;
  const reads = members?.subscriptions.has(sentTo) ?? false;
  // A message that the filter rejects wakes no waiting request, so the group's offset may stay before it for a while.
  const skip = isUnread && !reads ? undefined : skipOf(context, copy, group, isUnread);
  // An open pop settles a doubt about whether the group got the message.
  if (skip !== undefined && skip.state !== 'unknown') return skip;
  if (isUnread) {
    const ahead = Math.max(0, queueOffset - Math.max(committed, store.minOffsetInQueue(topic, queueId)));
    const why =
      mode === 'ended'
        ? 'The group is unsubscribed from the topic.'
        : 'No member of the group that subscribes to the topic is connected.';
    const absent = reads ? undefined : why;
    const quota = context.quotas.slowing(group, sentTo);
    const reason = quota === undefined ? absent : `The quota ${quota} is throttling the group.`;
    return {
      state: 'waiting',
      ahead,
      reason: config?.consumeEnable === false ? 'The group is suspended (consumeEnable=false).' : reason,
    };
  }
  if (queueOffset >= committed && pulled !== undefined) {
    return skip ?? { state: 'in-flight', client: clientAt(pulled.address) };
  }

  const job = pop.pending.queries.jobAt({ group, topic, queueId }, queueOffset);
  if (job !== undefined) return verdictOfJob(context, copy, job, clientAt(job.holder?.remoteAddress));
  // Any group may have popped earlier. A slave never knows, and says so only of those that may pop now.
  const mayHaveJobs = pop.pending.queries.isCounting(group) || (mode ?? 'pop') === 'pop';
  if (!pop.pending.queries.knows(group) && pulled === undefined && mayHaveJobs) {
    const why = pop.pending.queries.isCounting(group)
      ? 'This master is still counting its unacknowledged messages, so try again shortly.'
      : 'Only the master tracks unacknowledged messages.';
    return unknown(`The group may have popped the message without acknowledging it yet. ${why}`);
  }
  return skip ?? doubtOf(context, copy, group) ?? { state: 'passed' };
}

function verdictOfJob({ clock }: GroupContext, copy: Copy, job: Unfinished, client: string | undefined): Verdict {
  const { attempts, dueMs: atMs, lastError, popTime: sinceMs, state } = job;
  const isOverdue = atMs <= clock.now();
  if (!isOverdue && state !== MessageState.FAILED) return { state: 'in-flight', atMs, sinceMs, client };
  // After a restart, the revive service recognizes a retry that it has stored before only by its id.
  const isUncertain = isOverdue && !copy.properties.has(PropertyName.UNIQ_KEY);
  return {
    state: 'retrying',
    atMs,
    sinceMs,
    retry: copy.reconsumeTimes + attempts,
    ...(lastError && { lastError }),
    ...(isUncertain && { reason: NO_ID }),
  };
}

function jumpOver({ jumps }: TopicHistory, queue: string, offset: number): Jump | undefined {
  return jumps?.findLast(({ from, queueId, to }) => `${queueId}` === queue && from <= offset && offset < to);
}

/** Returns whether an offset lies before the one at which the group began, and no reset has gone back to it. */
function isBeforeBeginning({ began, steps }: TopicHistory, queue: string, offset: number): boolean {
  return offset < (began?.[queue] ?? 0) && !steps.some(({ from, offsets }) => from && offsets[queue]! <= offset);
}

/** Returns undefined if the group's offset being past the copy shows that the group got it. */
function doubtOf({ offsets }: GroupContext, copy: Copy, group: string): Verdict | undefined {
  const [entry, queue] = placeOf(group, copy.topic, copy.queueId);
  const history = offsets.history.of(entry);
  if (jumpOver(history, queue, copy.queueOffset) !== undefined) return unknown(NOT_SEEN);
  if (isBeforeBeginning(history, queue, copy.queueOffset)) {
    return unknown(
      "The group's offset was already past the message when this broker began to track the " +
        'group, so the broker cannot tell whether the message was delivered.',
    );
  }
  if (copy.storeTimestamp > (history.jumpsDroppedMs ?? 0)) return undefined;
  return unknown(
    "Clients have moved the group's offsets so often since the message was stored " +
      'that the broker no longer knows whether it was skipped.',
  );
}

/** Returns why the group did not, or will not, get the copy. The result is undefined if no reason is known. */
function skipOf(
  { consumers, offsets }: GroupContext,
  copy: Copy,
  group: string,
  isUnread: boolean,
): Verdict | undefined {
  const { topic, queueId, queueOffset } = copy;
  const [entry, queue] = placeOf(group, topic, queueId);
  const history = offsets.history.of(entry);
  const { steps } = history;
  const isAtOrAfter = (offset: number | undefined): boolean => offset !== undefined && queueOffset >= offset;
  // The last step that put the group at or before the copy, or that moved it past the copy, decides.
  const step = steps.findLast(
    ({ from, offsets, unfinished }) =>
      isUnread ||
      (from === undefined
        ? isAtOrAfter(offsets[queue] ?? 0)
        : isAtOrAfter(offsets[queue]) || isAtOrAfter(unfinished?.[queue] ?? from[queue])),
  );
  if (!isUnread) {
    if (step?.from !== undefined && !isAtOrAfter(step.offsets[queue])) {
      if (isAtOrAfter(step.from[queue])) return { state: 'skipped-by-reset', atMs: step.atMs };
      const when = `when an offset reset moved the group past it at ${timeText(step.atMs)}`;
      return unknown(
        `A consumer had fetched the message and not yet committed it ${when}, so it may never have been handled.`,
      );
    }
    const jump = jumpOver(history, queue, queueOffset);
    if (jump !== undefined && !jump.isUncertain) {
      return {
        state: 'skipped-by-reset',
        atMs: jump.atMs,
        reason: 'A client committed an offset beyond the message without fetching the message.',
      };
    }
    const startMs = offsets.starts.sinceMs(group, topic) ?? 0;
    if (isBeforeBeginning(history, queue, queueOffset) && copy.storeTimestamp <= startMs) {
      return { state: 'before-start', atMs: startMs };
    }
    if (step === undefined && steps.length === MAX_STEPS)
      return unknown(
        "The group's subscription or offsets have been changed so often that the " +
          "broker's history no longer reaches back to this message.",
      );
  }
  const live = consumers.subscription(group, normalTopicOf(topic, group))?.data;
  const filters: HistoryStep['filters'] = step?.filters.length ? step.filters : live ? [live] : [];
  const bytes = Buffer.from(propertiesText(copy.properties));
  const rejects = ({ subString, expressionType }: Subscription): boolean =>
    !passes(memberFilter(buildSubscription(topic, subString, expressionType)), bytes, 0, bytes.length);
  if (filters.length > 0 && filters.every(rejects)) {
    return { state: 'filtered', filter: filters.map(({ subString }) => subString).join('; ') };
  }
  if (isUnread || step === undefined) return undefined;
  if (
    step.isApproximate &&
    copy.storeTimestamp <= step.atMs &&
    steps[steps.indexOf(step) - 1]?.filters.every(rejects)
  ) {
    return unknown(
      "The group's previous filter did not match the message. A consumer may have read this part of the " +
        'queue from another replica while that filter applied, and so skipped the message.',
    );
  }
  if (!step.isUnprotected || !filters.some(rejects)) return undefined;
  return unknown(
    'Only some members of the group had a filter that matches the message, and the broker did not keep it ' +
      'for them (see gantrySubscriptionGracePeriodMs). Another member may have skipped it.',
  );
}
