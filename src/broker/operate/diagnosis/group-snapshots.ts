// Works out how far consumer groups lag. Unlike Gantry, RocketMQ's ConsumerLagCalculator leaves out groups that are
// offline.
//
//   minOffset ... consumer offset ... next to deliver ... maxOffset
//                        └── in flight ──┘└──── ready ────┘
//
// A pop moves the consumer offset immediately, so for pops the messages in flight come from PendingMessages.

import { NOT_READ_MS, nextTurn, TimeSlice, totalLag } from '../../../common/index.ts';
import {
  consumedHours,
  isLightQueue,
  isOrderedByKey,
  isRetryTopic,
  isSystemPullGroup,
  popRetryTopicV1,
  popRetryTopicV2,
  REPLAY_GROUP_PREFIX,
  retryTopic,
  SCHEDULE_TOPIC,
} from '../../../protocol/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bindTopicOf } from '../../consume/lite/lite-metadata.ts';
import type { Outstanding } from '../../consume/pending/queries.ts';
import { MessageState } from '../../consume/popped/open-message.ts';
import type { Unfinished } from '../../consume/popped/tracker.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import { ALL_TOPICS } from '../../state/unconsumed/subscriptions.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { deadLetterState } from './dead-letter-state.ts';
import { BEHIND_MS, groupState } from './group-state.ts';
import { handlerMsOf, MIN_HANDLER_MS } from './handler-time.ts';
import { addJobs } from './jobs.ts';
import { isAwaited, keyLag } from './ordered-lag.ts';
import { expiryOfSuccessors, popLimitOf } from './popping-groups.ts';
import { liteStandstills, silenceOf, standstillOf } from './standstill.ts';
import type { GroupSnapshot, QueueLag, TopicLag } from './types.ts';
import { ageOf } from './waiting-messages.ts';
import { type RetryCounts, retryKey } from './waiting-retries.ts';

export type GroupSource = Pick<
  BrokerContext,
  | 'claims'
  | 'clock'
  | 'config'
  | 'consumers'
  | 'failing'
  | 'groups'
  | 'history'
  | 'lite'
  | 'offsets'
  | 'orders'
  | 'unconsumed'
  | 'peerClock'
  | 'pop'
  | 'quotas'
  | 'schedule'
  | 'store'
  | 'subscriptions'
  | 'timer'
  | 'topics'
  | 'traffic'
  | 'watch'
>;

const MODES = { CONSUME_ACTIVELY: 'pull', CONSUME_PASSIVELY: 'push', CONSUME_POP: 'pop' } as const;
/** The disk reads of this many groups run together. */
const GROUPS_AT_ONCE = 32;
/** The search for queues that were taken away ends after this many in a row that never had a message. */
const MAX_QUEUE_GAP = 32;
/** A client can commit an offset for any id, so the search needs an end of its own. */
const MAX_QUEUE_ID = 65_535;
/**
 * Most rebuilds of the job tables end within this time. A snapshot just after a start waits this long, so that it need
 * not report the lag as unknown.
 */
const MAX_REBUILD_WAIT_MS = 200;
const MIN_ABANDONED_HOURS = 72;

/** Returns all groups, or only the named one. */
export async function groupSnapshots(context: GroupSource, only?: string): Promise<GroupSnapshot[]> {
  const snapshots = await snapshotsWithoutJobs(context, only);
  if (only !== undefined) for (const one of snapshots) await addJobs(context, one, new TimeSlice(context.clock));
  return snapshots;
}

/** Works like `groupSnapshots`, without the lists of a named group's jobs, which take reads of their messages. */
export async function snapshotsWithoutJobs(context: GroupSource, only?: string): Promise<GroupSnapshot[]> {
  const { clock, groups } = context;
  await context.pop.pending.queries.rebuilt(context.peerClock, MAX_REBUILD_WAIT_MS);
  const configs = [...groups.all()].filter(({ groupName }) => only === undefined || groupName === only);
  const topics = await topicsByGroup(context, configs);
  const retries = await context.watch.retries.count(context.schedule.offsets, context.timer.metrics);
  if (only === undefined) context.watch.lags.keepOnly((group) => topics.has(group));
  const snapshots = new Array<GroupSnapshot>(configs.length);
  const waiting = configs.entries();
  const slice = new TimeSlice(clock);
  const lane = async (): Promise<void> => {
    for (const [i, config] of waiting) {
      snapshots[i] = await groupSnapshot(context, config, topics.get(config.groupName)!, retries, slice);
    }
  };
  await Promise.all(configs.slice(0, GROUPS_AT_ONCE).map(lane));
  return snapshots;
}

async function topicsByGroup(
  {
    claims,
    clock,
    config: { useStaticSubscription },
    consumers,
    groups,
    offsets,
    pop,
    store,
    subscriptions,
    topics,
  }: GroupSource,
  configs: readonly SubscriptionGroupConfig[],
): Promise<Map<string, Set<string>>> {
  const byGroup = new Map(configs.map(({ groupName }) => [groupName, new Set<string>()]));
  const only = configs.length === 1 ? configs[0]!.groupName : undefined;
  await forEachInTurns(clock, byGroup, ([group, found]) => {
    for (const topic of claims.topicsOf(group)) {
      if (isLightQueue(topic) || !topics.has(topic)) continue;
      found.add(topic);
      for (const retry of popRetriesOf({ groups, topics }, group, topic)) found.add(retry);
    }
  });
  // After a crash, a new group may have check points, but no saved offset.
  await forEachInTurns(clock, pop.pending.queries.queuesWithJobs(only), ({ group, topic }) => {
    if (topics.has(topic) && subscriptions.isSubscribed(group, topic)) byGroup.get(group)?.add(topic);
  });
  await forEachInTurns(clock, configs, (config) => {
    for (const { topic } of (useStaticSubscription && config.subscriptionDataSet) || []) {
      if (topics.has(topic)) byGroup.get(config.groupName)!.add(topic);
    }
    // A consumer may have ended before it found its retry topic. Another group's offsets show that the name is shared.
    const retry = retryTopic(config.groupName);
    const isMissing = !byGroup.get(config.groupName)!.has(retry) && topics.has(retry);
    const isUnread = isMissing && store.maxOffsetInQueue(retry, 0) > 0 && offsets.groupsOf(retry).length === 0;
    if (isUnread && subscriptions.isSubscribed(config.groupName, retry)) byGroup.get(config.groupName)!.add(retry);
    const online = consumers.find(config.groupName);
    if (online === undefined || online.isBroadcasting || bindTopicOf(config) !== undefined) return;
    for (const topic of online.subscriptions.keys()) {
      // Clients also send heartbeats to a broker from which their topic has moved away.
      if (topics.select(topic)?.perm === 0) continue;
      // Every push consumer subscribes to its retry topic, which would only clutter the lists while it is empty.
      if (topics.has(topic) && !isLightQueue(topic) && topic !== retryTopic(config.groupName)) {
        byGroup.get(config.groupName)!.add(topic);
      }
    }
  });
  return byGroup;
}

async function groupSnapshot(
  context: GroupSource,
  config: SubscriptionGroupConfig,
  names: Set<string>,
  retries: RetryCounts,
  slice: TimeSlice,
): Promise<GroupSnapshot> {
  const { groupName: group, consumeEnable } = config;
  if (slice.step()) await slice.next();
  const wasUncounted = isUncounted(context, group, names);
  const lags = new Map<string, TopicLag>();
  // Jobs move from a topic to its retry topics, which may be created meanwhile. In this order, none is missed.
  for (const areRetries of [false, true]) {
    for (const topic of [...names].filter((name) => isRetryTopic(name) === areRetries)) {
      lags.set(topic, await topicLag(context, group, topic, retries, slice));
      if (!areRetries) for (const retry of popRetriesOf(context, group, topic)) names.add(retry);
      if (slice.step()) await slice.next();
    }
  }
  const topics = Array.from(names, (topic) => lags.get(topic)!);
  const retry = retryTopic(group);
  if (!names.has(retry) && retries.byQueue.size > 0) {
    const lag = await topicLag(context, group, retry, retries, slice);
    if (lag.retrying !== undefined) topics.push(lag);
  }
  const parent = bindTopicOf(config);
  if (parent !== undefined && context.subscriptions.isSubscribed(group, parent)) {
    topics.push(await liteLag(context, group, parent));
  }
  const online = context.consumers.find(group);
  const type = online?.behaviour.consumeType;
  const pops = topics.some(({ topic, queues }) =>
    queues.some(({ queueId }) => context.pop.pending.queries.of({ topic, group, queueId })),
  );
  const handlerMs = context.subscriptions.find(group, ALL_TOPICS)?.handlerMs;
  const silences = Array.from(online?.channels.values() ?? [], (client) => silenceOf(context, client) ?? 0);
  const silentMs = silences.length === 0 ? 0 : Math.round(Math.min(...silences));
  const hasUncountedJobs = wasUncounted || isUncounted(context, group, names);
  const snapshot = {
    group,
    isSystem: isSystemPullGroup(group) || group.startsWith(REPLAY_GROUP_PREFIX),
    consumeEnable,
    ...(config.consumeMessageOrderly && { order: isOrderedByKey(config) ? ('key' as const) : ('queue' as const) }),
    ...(context.history.isSilenced(group) && { isSilenced: true }),
    ...(isAbandoned(context, group) && { isAbandoned: true }),
    mode: pops ? 'pop' : type && MODES[type],
    clients: [...(online?.channels.values() ?? [])].map(({ channel, clientId, language, properties, version }) => ({
      clientId,
      address: channel.remoteAddress,
      language,
      library: properties?.get('gantryLibrary'),
      version,
    })),
    ...(silentMs > 0 && { silentMs }),
    ...(handlerMs !== undefined && { handlerMs }),
    ...(await deadLetterState(context, group)),
    ...((hasUncountedJobs || !retries.isComplete) && { hasUncountedRetries: true }),
    ...(hasUncountedJobs && { hasUncountedJobs }),
    topics,
    ...totalLag(topics),
  } satisfies GroupSnapshot;
  const lagByMinute = context.watch.lags.note(group, snapshot.lag, context.clock.monotonic());
  // A spread would give each of thousands of snapshots a hidden class of its own, which makes every reader slow.
  return Object.assign(snapshot, { state: groupState(snapshot) }, lagByMinute && { lagByMinute });
}

/**
 * The retry topics of pops are found by name, since they have no offset before their first pop. The V1 name is left out if
 * it is also that of another group's retry topic.
 */
function popRetriesOf(
  { groups, topics }: Pick<GroupSource, 'groups' | 'topics'>,
  group: string,
  topic: string,
): string[] {
  const retries = [popRetryTopicV2(topic, group)];
  if (!groups.has(`${group}_${topic}`)) retries.push(popRetryTopicV1(topic, group));
  return retries.filter((retry) => topics.has(retry));
}

/** Any group may have popped earlier. A slave never knows, and says so only of those that pop now. */
function isUncounted({ pop, subscriptions }: GroupSource, group: string, topics: ReadonlySet<string>): boolean {
  if (pop.pending.queries.knows(group)) return false;
  return [...topics].some(
    (topic) => pop.pending.queries.isCounting(group) || subscriptions.find(group, topic)?.mode === 'pop',
  );
}

/** With a short retention, a service that is down over a weekend must still be reported as such. */
function isAbandoned({ consumers, store, subscriptions }: GroupSource, group: string): boolean {
  const hours = Math.max(consumedHours(store), MIN_ABANDONED_HOURS);
  return !consumers.find(group)?.channels.size && subscriptions.unusedMs(group) > hours * 3_600_000;
}

async function topicLag(
  context: GroupSource,
  group: string,
  topic: string,
  retries: RetryCounts,
  slice: TimeSlice,
): Promise<TopicLag> {
  const queues: QueueLag[] = [];
  const retry = retryTopic(group);
  const { readQueueNums = 0 } = context.topics.select(topic) ?? {};
  if (context.config.enableNotifyBeforePopCalculateLag) await wakePops(context, group, topic, readQueueNums);
  for (let queueId = 0; queueId < readQueueNums; queueId++) {
    const retrying = topic === retry ? retries.byQueue.get(retryKey(topic, queueId)) : undefined;
    const queue = await queueLag(context, group, topic, queueId);
    const retryingMs = retrying ? await oldestRetryMs(context, retries, retryKey(topic, queueId)) : 0;
    const expiresAtMs = queue.inFlight > 0 && (await expiryOfSuccessors(context, { group, topic, queueId }, queue.lag));
    if (expiresAtMs) Object.assign(queue, { expiresAtMs });
    if (retrying) {
      Object.assign(queue, { retrying: retrying + (queue.retrying ?? 0) }, retryingMs > 0 && { retryingMs });
    }
    queues.push(queue);
    if (slice.step(queue.inFlight)) await slice.next();
  }
  let unreadable = 0;
  for (const queueId of unreadableQueues(context, group, topic)) {
    // No consumer can be blamed for neglecting a queue that the route doesn't show.
    const { isNeglected, ...queue } = await queueLag(context, group, topic, queueId);
    if (queue.lag > 0) queues.push(queue);
    unreadable += queue.lag;
  }
  const isRetry = topic.startsWith(retry);
  const retryOf = isRetry && topic !== retry ? topic.slice(retry.length + 1) : undefined;
  const differs = context.consumers.differences.of(group, topic);
  const difference = differs && {
    protectedMs: Number.isFinite(differs.protectedMs) ? Math.ceil(differs.protectedMs) : -1,
    skipped: differs.skippedCount,
  };
  const failures = context.failing.stateOf(topic, group);
  const lag = {
    topic,
    ...(failures && { failures }),
    isRetry,
    retryOf,
    queues,
    unreadable,
    ...(context.consumers.hasLeft(group, topic) && { isUnattended: true }),
    ...(isOnlyHandedOver(context, group, topic) && { isUntouched: true }),
    ...deliveries(context, group, topic),
    ...totalLag(queues),
  };
  const limit = popLimitOf(context, group, lag);
  if (limit !== undefined && limit.by !== 'nobody') lag.queues = queues.map(({ isNeglected, ...queue }) => queue);
  const sampledKeys = isRetry ? undefined : context.pop.pending.queries.sampledKeys(topic, group);
  return Object.assign(
    lag,
    limit && { limit },
    sampledKeys && { sampledKeys },
    difference && { difference },
    isInHandlerTime(context, group, lag) && { isInHandlerTime: true },
  );
}

/** Tells whether a group has its claim from another broker, and has never come to this one. */
function isOnlyHandedOver({ consumers, offsets, subscriptions }: GroupSource, group: string, topic: string): boolean {
  const isHere =
    Boolean(offsets.find(group, topic)?.committed.size) || consumers.subscription(group, topic) !== undefined;
  return !isHere && subscriptions.find(group, topic)?.hasClaim === true;
}

/** Returns 0 if no age is known. */
async function oldestRetryMs(context: GroupSource, { heads }: RetryCounts, key: string): Promise<number> {
  let oldest = 0;
  for (const { queueId, offset } of heads.get(key) ?? []) {
    oldest = Math.max(oldest, (await ageOf(context, SCHEDULE_TOPIC, queueId, offset)) ?? 0);
  }
  return oldest;
}

/** Messages may also wait behind a long job. But handlers that take one after the other have an ordinary backlog. */
function isInHandlerTime(context: GroupSource, group: string, lag: TopicLag): boolean {
  const { inFlight, isUnattended, lagMs = 0, queues, rateOut, readyMs = 0, topic } = lag;
  if (lagMs < Math.min(BEHIND_MS, NOT_READ_MS) || isUnattended || !context.consumers.find(group)) return false;
  const late = queues.filter((queue) => (queue.lagMs ?? 0) >= BEHIND_MS || queue.isNeglected);
  if (late.length > 0 && late.every((queue) => queue.isAwaited)) return true;
  if (readyMs >= BEHIND_MS && rateOut * 60 > 2 * inFlight) return false;
  const busy = lag.isLite ? [0] : queues.filter((queue) => queue.inFlight > 0).map(({ queueId }) => queueId);
  return busy.some((queueId) => {
    const handlerMs = handlerMsOf(context, { group, topic, queueId });
    return handlerMs > MIN_HANDLER_MS && lagMs < handlerMs + BEHIND_MS;
  });
}

/**
 * Yields the ids of the stored queues that no consumer reads: those that only take sends, and those that were taken
 * away. The topic no longer says how many there were, so the search goes on past the highest one known.
 */
function* unreadableQueues({ offsets, store, topics }: GroupSource, group: string, topic: string): Iterable<number> {
  const { readQueueNums = 0, writeQueueNums = 0 } = topics.select(topic) ?? {};
  let highest = Math.max(readQueueNums, writeQueueNums);
  for (const queueId of offsets.find(group, topic)?.committed.keys() ?? []) highest = Math.max(highest, queueId);
  for (let queueId = readQueueNums; queueId <= Math.min(highest + MAX_QUEUE_GAP, MAX_QUEUE_ID); queueId++) {
    if (!store.hasQueue(topic, queueId)) continue;
    highest = Math.max(highest, queueId);
    yield queueId;
  }
}

/**
 * Wakes the group's waiting pops, so that they move past the messages that their filter rejects. Such messages don't
 * wake a pop when they arrive, and would otherwise count as lag.
 */
async function wakePops({ clock, pop }: GroupSource, group: string, topic: string, queues: number): Promise<void> {
  const popped = Array.from({ length: queues }, (_, id) => id).filter((id) =>
    pop.pending.queries.orderOf({ topic, group, queueId: id }),
  );
  for (const queueId of popped) pop.wakeIfAny(topic, group, queueId);
  if (popped.length > 0) await nextTurn(clock);
}

/** The lag of all of a group's lite topics is reported under their parent topic. */
async function liteLag(context: GroupSource, group: string, topic: string): Promise<TopicLag> {
  const unvisited = await context.lite.lags.unvisited(group, topic);
  const total = (await context.lite.lags.byCount(group, 0)).total + unvisited.total;
  const stuckLiteTopics = await liteStandstills(context, group);
  const { oldest } = context.lite.lags.byTime(group, topic, 1);
  let ageMs = oldest < 0 ? undefined : Math.max(0, context.clock.now() - oldest);
  for (const queue of unvisited.samples) {
    const ms = await ageOf(context, queue, 0, context.store.minOffsetInQueue(queue, 0));
    if (ms !== undefined) ageMs = Math.max(ms, ageMs ?? 0);
  }
  const lagMs = total === 0 ? 0 : ageMs;
  const lag = { lag: total, ready: total, inFlight: 0, lagMs, readyMs: lagMs };
  const whole = {
    topic,
    isRetry: false,
    retryOf: undefined,
    isLite: true,
    ...(stuckLiteTopics.length > 0 && { stuckLiteTopics }),
    queues: [],
    ...deliveries(context, group, topic),
    ...lag,
  };
  return isInHandlerTime(context, group, whole) ? { ...whole, isInHandlerTime: true } : whole;
}

function deliveries(
  { quotas, traffic }: GroupSource,
  group: string,
  topic: string,
): Pick<TopicLag, 'messagesOut' | 'quota' | 'rateOut'> {
  const key = traffic.groupKey(topic, group);
  const quota = quotas.slowing(group, topic);
  return {
    messagesOut: traffic.gets.find(key)?.messages ?? 0,
    rateOut: traffic.gets.tps(key),
    ...(quota && { quota }),
  };
}

async function queueLag(context: GroupSource, group: string, topic: string, queueId: number): Promise<QueueLag> {
  const { claims, config, offsets, unconsumed, store, watch } = context;
  const place = { group, topic, queueId };
  const maxOffset = store.maxOffsetInQueue(topic, queueId);
  const committed = offsets.query(group, topic, queueId);
  // A queue that cannot be searched must not make the whole snapshot fail or wait.
  if (committed < 0)
    await watch.learn(() => claims.findStart(place), { topic, queueId, offset: claims.beginOf(place) });
  const first = Math.min(maxOffset, claims.beginOf(place));
  const isFiltered = first < maxOffset && unconsumed.isFiltered(place);
  if (isFiltered) await watch.learn(() => unconsumed.examine(place, first), { topic, queueId, offset: first });
  const popped = context.pop.pending.queries.of(place);
  if (popped?.order === 'key') {
    // These were popped before the group had an order.
    const earlier = context.pop.pending.queries.outstanding(place, first);
    const lag = await keyLag(context, place, popped, (offset) => ageOf(context, topic, queueId, offset));
    const retrying = (lag.retrying ?? 0) + earlier.retrying;
    const counts = { lag: lag.lag + earlier.count, inFlight: lag.inFlight + earlier.count };
    return Object.assign(lag, counts, retrying > 0 && { retrying });
  }
  const isReset = offsets.hasReset(group, topic, queueId);
  const delivered = popped?.readTo ?? offsets.queryPull(group, topic, queueId);
  const next = isReset ? first : Math.min(maxOffset, Math.max(first, delivered));
  const held = unconsumed.between(place, first, next);
  const waiting = unconsumed.between(place, next, maxOffset);
  const flow = offsets.find(group, topic)?.flows?.get(queueId);
  if (isFiltered && popped === undefined && flow?.isWaiting) flow.skipTo(held.first);
  const outstanding = context.pop.pending.queries.outstanding(
    place,
    popped?.order === 'none' ? Math.max(next, context.pop.nextOffset(topic, group, queueId)) : first,
  );
  const ordered = popped?.order === 'queue' ? popped.unfinished : [];
  const pulled = config.estimateAccumulation ? held.count : next - first;
  const inFlight = outstanding.count + (popped === undefined ? pulled : ordered.length);
  const retrying = outstanding.retrying + ordered.filter(hasFailed).length;
  const ready = config.estimateAccumulation ? waiting.count : maxOffset - next;
  const readyMs = waiting.count > 0 ? await ageOf(context, topic, queueId, waiting.first) : 0;
  const firstPulled = popped === undefined && held.count > 0 ? held.first : undefined;
  const firstHeld = lowestOf(ordered, outstanding.popped.firstNotFailed) ?? firstPulled;
  const lagMs =
    firstHeld === undefined ? readyMs : await ageOf(context, topic, queueId, Math.min(held.first, firstHeld));
  const retryingMs = outstanding.retrying > 0 ? await oldestFailureMs(context, place, outstanding) : undefined;
  const consumerOffset = committed < 0 ? undefined : committed;
  // A slow consumer that pulls always has messages in flight. One that pops may have none, but has asked lately.
  const isAsked =
    inFlight > outstanding.delayed.count || (popped !== undefined && context.clock.now() - popped.usedMs < NOT_READ_MS);
  const neglect = !isAsked && (readyMs ?? 0) >= NOT_READ_MS ? { isNeglected: true } : undefined;
  const isEstimate = config.estimateAccumulation ? (waiting.isEstimate ?? held.isEstimate) : isFiltered || undefined;
  const counts = {
    lag: ready + inFlight,
    ready,
    inFlight,
    ...(isEstimate && { isEstimate }),
    ...(retrying > 0 && { retrying }),
  };
  const stands = flow?.isWaiting && { standsMs: Math.round(context.clock.monotonic() - flow.sinceMs) };
  const stuck = stands || inFlight > 0 ? await standstillOf(context, place) : undefined;
  return {
    queueId,
    maxOffset,
    consumerOffset,
    ...counts,
    lagMs,
    readyMs,
    ...(retryingMs !== undefined && { retryingMs }),
    ...neglect,
    ...((lagMs ?? 0) >= NOT_READ_MS && isAwaited(context, place, held.first, readyMs) && { isAwaited: true }),
    ...stands,
    ...(stuck === 'paused' ? { isNeglected: true } : stuck && { stuck }),
  };
}

function hasFailed({ state }: Unfinished): boolean {
  return state === MessageState.FAILED;
}

async function oldestFailureMs(
  context: GroupSource,
  { queueId, topic }: GroupQueue,
  { delayed, popped: { firstFailed } }: Outstanding,
): Promise<number | undefined> {
  const ageMs = firstFailed === undefined ? undefined : await ageOf(context, topic, queueId, firstFailed);
  return delayed.count === 0 ? ageMs : Math.max(ageMs ?? 0, context.clock.now() - delayed.oldestBornMs);
}

function lowestOf(messages: readonly Unfinished[], other: number | undefined): number | undefined {
  return messages.reduce((lowest, { offset }) => Math.min(offset, lowest ?? offset), other);
}
