// A queue that has lost its end gives the same offsets to new messages, and a consumer that had read the lost ones
// would skip those. A power failure, a failover to a replica that lags, a copy back, a restore and the deletion of a
// topic are all this one event. It sets a limit for each group that reads the queue: the queue's new end. A client
// beyond its limit is moved back, and its commits are ignored until it has pulled from a valid offset. A group whose
// client can't be moved is named in a finding. RocketMQ has no such check.
//
//   store.lostEnd.note(cause) ─► beforeLeading ─┬─► limits in GroupStarts, saved and copied ─► atPull, atCommit
//                               topicsDeleted ──┤
//            a group that the tables lacked ────┘   (noteReader, from the table of losses)
//
// A power failure can also take a retry whose consumer has gone on. So a group that hands failed messages back gets its
// saved offsets as limits. Those are never ahead of the retries on disk.
//
// limit-rules.ts has the rules of a single limit, and limit-checks.ts applies them. Pops need none, because the broker
// keeps their offsets.
//
// When a queue has lost its last messages, the broker rewinds the members that had fetched them. Gantry's client then
// continues at its first unhandled message, if that comes earlier. RocketMQ's stock clients drop what they had fetched
// but not yet handled. The broker cannot prevent that, because it does not know how far a member has consumed.
//
// This is how each cause is noticed:
//
// - a power failure: The store was not shut down gracefully, and the machine has booted since. The broker then assumes
//   that the end of its log is lost. Under `SYNC_FLUSH` it assumes that only if it is a master with a fixed role. On
//   macOS and Windows, Gantry can't tell whether the machine has booted, so it treats every crash as a power failure.
// - a failover: The new master assumes a loss whenever it may have lagged: it was a slave with a fixed role,
//   `allAckInSyncStateSet` is off, or the election may have been unclean. A DLedger leader also does so if one of its
//   voters has noted a loss or runs RocketMQ.
// - a master with a fixed role has lost part of its log: At its start, it finds a slave with a longer log.
// - a restore, or a copy of a store: `gantry restore` notes it. A start recognizes a copy because its files are not
//   those that the last run wrote.
// - a disk is rolled back to a snapshot: Unless the operator creates `gantry/lost-end`, the broker learns of the loss
//   only when a consumer pulls beyond the end of a queue, and protects only that group.
// - a truncation: A start truncates the log, or finds consumer offsets beyond the ends of their queues.
// - a topic is deleted: Its queues begin at 0 again if it is recreated.
//
// The broker records the cause in the file `gantry/lost-end`. A broker that becomes master with that file gives each
// group a limit for each queue. The limit is the queue's end after the loss, and a consumer that is beyond the limit
// must go back. The broker also remembers the loss for groups that it does not know yet. Before it accepts its first
// message, it writes the loss to the journal, so that a later master can derive the same limits.
//
// Only the groups that pull their retry topic get their saved offsets as limits, because others, such as Flink's, hand
// nothing back and may keep their offsets elsewhere.

import {
  type BaseDependencies,
  type Findings,
  isSlaveRole,
  listText,
  type RecordEvent,
  TimeSlice,
} from '../../../common/index.ts';
import {
  broadcastGroup,
  groupOfOwner,
  isBroadcast,
  isLightQueue,
  isRetryTopic,
  isSystemPullGroup,
  LIGHT_QUEUE_PREFIX,
} from '../../../protocol/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import { LOSS_CAUSES, type LossCause, type MessageStore, type ShortenedQueues } from '../../../store/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { TopicConfigManager } from '../topic/topic-config-manager.ts';
import type { Beginnings } from './beginnings.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';
import { LimitChecks, onlyCommits, type Position } from './limit-checks.ts';
import { MEMBERS_RETURN_MS, NAMED_MS, type OffsetLimit } from './limit-rules.ts';
import { RecentQuestions } from './recent-questions.ts';
import { SkippingGroups } from './skipping-groups.ts';

type QueueEnds = (topic: string, queueId: number) => number;

export interface LimitDependencies extends BaseDependencies {
  readonly findings: Findings;
  readonly recordEvent: RecordEvent;
  readonly config: { readonly brokerName: string };
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
  readonly offsets: ConsumerOffsetManager;
  readonly consumers: ConsumerManager;
  readonly beginnings: Pick<Beginnings, 'noteReading'>;
  readonly subscriptions: { pullsWithRetries(group: string, topic: string): boolean };
  /** The state of ordered pops. */
  readonly orders: {
    clearBeyond(endOf: QueueEnds): void;
    saved(): Promise<void>;
    readonly byKey: { saved(): Promise<void> };
  };
}

/** A group that reads a topic. The name of a broadcasting one ends in `@broadcast`. */
interface Reader {
  readonly owner: string;
  readonly topic: string;
  readonly queueIds: Iterable<number>;
  /** See `OffsetLimit.resumeAt`. */
  readonly resumeAt?: ReadonlyMap<number, number>;
}

/** A group that has not committed this long after a message keeps its offsets elsewhere, and must not reread it. */
const FIRST_COMMIT_MS = 60_000;
/** How long `doctor` mentions a stop whose cause is unknown. */
const UNKNOWN_STOP_MS = 86_400_000;

export class OffsetLimits {
  readonly #deps: LimitDependencies;
  readonly #questions: RecentQuestions;
  readonly #skipping: SkippingGroups;
  readonly #checks: LimitChecks;
  readonly #tools = new WeakSet<Channel>();
  /** Whether the limits of the store's noted loss are set, but could not be saved yet. */
  #isUnsaved = false;
  /** Where the log ended when this broker last began to lead. */
  #ledFrom = Number.POSITIVE_INFINITY;
  #newLoss: string | undefined;

  constructor(deps: LimitDependencies) {
    this.#deps = deps;
    this.#questions = new RecentQuestions(deps.clock);
    this.#skipping = new SkippingGroups(deps.logger, deps.findings, () => deps.config.brokerName);
    this.#checks = new LimitChecks({ ...deps, questions: this.#questions, skipping: this.#skipping });
    deps.offsets.whenReset((group, topic, queueId) => this.#checks.wasReset(group, topic, queueId));
    deps.store.lostEnd.whenUncovered((queues) => this.#nameReaders(queues));
  }

  // --- The event

  /**
   * Sets the limits if the store has noted a loss. Call this when the log is final, and before it takes a message. A
   * failed save is repeated by `tidy`, because a broker must start on a full disk too.
   */
  async beforeLeading(): Promise<void> {
    const { clock, logger, offsets, orders, store } = this.#deps;
    this.#ledFrom = store.watermarks.wrote;
    await forEachInTurns(clock, offsets.starts.limited(), ([owner, topic]) => this.#checks.report(owner, topic));
    const { cause, mayLackRetries, missedSinceMs } = store.lostEnd;
    if (mayLackRetries) await this.#limitToSavedOffsets();
    if (cause === undefined) return store.lostEnd.clear();
    // This comes first, for a group that turns up between the slices below.
    this.#newLoss = offsets.losses.add({ atMs: Math.floor(clock.now()), position: this.#ledFrom });
    const endOf = (topic: string, queueId: number): number => store.maxOffsetInQueue(topic, queueId, false);
    const slice = new TimeSlice(clock);
    for (const pair of this.#readers()) {
      if (slice.step()) await slice.next();
      if (pair === undefined) continue;
      const { owner, topic } = pair;
      const reader = { owner, topic, queueIds: this.#queueIds(owner, topic) };
      const resumeAt = await this.#resumeOffsets(reader);
      const ends = missedSinceMs === undefined ? undefined : await this.#endsBefore(reader, missedSinceMs);
      const maxOffsetInQueue: QueueEnds = (_, queueId) => ends?.get(queueId) ?? endOf(topic, queueId);
      // Nothing waits between these two. A commit in between could void the limit.
      offsets.clampTo({ maxOffsetInQueue }, [offsets.find(owner, topic)]);
      this.#limit({ owner, topic, queueIds: reader.queueIds, resumeAt }, maxOffsetInQueue);
    }
    await forEachInTurns(clock, offsets.entries(), (entry) => offsets.clampTo(store, [entry]));
    orders.clearBeyond(endOf);
    logger.warn(`queues may have lost their ends ${LOSS_CAUSES[cause]}; consumers that are beyond them are moved back`);
    this.#reportUnsynced(cause);
    this.#isUnsaved = true;
    const saves = await Promise.allSettled(
      [offsets.starts, offsets.losses, offsets, orders, orders.byKey].map((one) => one.saved()),
    );
    this.#noteSaved(saves.every(({ status }) => status === 'fulfilled'));
  }

  async #limitToSavedOffsets(): Promise<void> {
    const { clock, logger, offsets, store, subscriptions } = this.#deps;
    const slice = new TimeSlice(clock);
    const groups = new Set<string>();
    for (const pair of this.#readers()) {
      if (slice.step()) await slice.next();
      if (pair === undefined || !subscriptions.pullsWithRetries(pair.owner, pair.topic)) continue;
      const { owner, topic } = pair;
      const reader = { owner, topic, queueIds: this.#queueIds(owner, topic) };
      const begins = await this.#resumeOffsets(reader);
      const committed = offsets.find(owner, topic)?.committed;
      this.#limit(reader, (_, queueId) => {
        const end = store.maxOffsetInQueue(topic, queueId, false);
        return Math.min(end, committed?.get(queueId) ?? begins.get(queueId) ?? end);
      });
      groups.add(owner);
    }
    if (groups.size === 0) return;
    logger.warn(
      `a power failure may have taken the last retries, so running consumers go back to their saved offsets: ${listText([...groups])}`,
    );
    // The broker's timer repeats a save that fails.
    await offsets.starts.saved().catch(() => {});
  }

  /** Returns the key of the loss that `beforeLeading` has added to the table of losses, once. */
  takeNewLoss(): string | undefined {
    const key = this.#newLoss;
    this.#newLoss = undefined;
    return key;
  }

  /** Acknowledged messages can be lost only if their sends have waited neither for a sync nor for a replica. */
  #reportUnsynced(cause: LossCause): void {
    const { findings, recordEvent, store } = this.#deps;
    if (store.config.flushDiskType === 'SYNC_FLUSH' || store.replication.needed > 0) return;
    if (cause === 'power-failure') {
      const text = 'The machine may have lost its power, and under ASYNC_FLUSH the last messages were not synced yet.';
      recordEvent({ kind: 'possibly-lost', text });
    } else if (cause === 'kill-or-power-failure') {
      // This is only a note, because a kill is the ordinary way in which a Windows program stops its child process, and
      // in which Docker stops RocketMQ.
      findings.raise({
        id: 'stop-cause-unknown',
        severity: 'note',
        forMs: UNKNOWN_STOP_MS,
        text:
          'The broker did not shut down gracefully. Gantry cannot tell whether the process was killed or the machine ' +
          'lost power, because RocketMQ ran last or this operating system does not say.',
        advice:
          'If only the process was killed, no message was lost. If the machine crashed or lost power, the last ' +
          "messages may be lost under ASYNC_FLUSH: compare with the producers' records.",
      });
    }
  }

  /**
   * Removes the offsets of topics that are being deleted, and sets their limits. If one is created again, its groups begin
   * at its first message. Call this after their queues are gone, and while they are still in the table.
   */
  async topicsDeleted(names: ReadonlySet<string>): Promise<void> {
    const { clock, logger, offsets } = this.#deps;
    const seen = new Set<string>();
    const removed: string[] = [];
    await forEachInTurns(clock, this.#usersOf(names), (pair) => {
      if (pair === undefined || isSystemPullGroup(pair[0])) return;
      const [owner, topic] = pair;
      const key = `${topic}@${owner}`;
      if (seen.has(key)) return;
      seen.add(key);
      // A group reads these from their start anyway, so only a client that is pulling them has an old offset.
      if ((isRetryTopic(topic) || isLightQueue(topic)) && !offsets.find(owner, topic)?.pullers) return;
      const queueIds = this.#queueIds(owner, topic);
      // An earlier attempt may have removed the offsets without journaling that. So the removal is made a change again.
      offsets.of(owner, topic);
      // Nothing waits between the removal and the limit. A commit in between could void the limit.
      offsets.removeOfGroups(topic, [owner]);
      offsets.starts.topicDeleted(owner, topic);
      this.#limit({ owner, topic, queueIds }, () => 0);
      this.#checks.report(owner, topic);
      removed.push(key);
    });
    if (removed.length > 0) logger.info(`offsets of ${listText(removed)} are removed`);
    offsets.removeTopics(names);
  }

  /** Yields the groups that subscribe to these topics or have read them, some repeatedly, and undefined in between. */
  *#usersOf(names: ReadonlySet<string>): Generator<[owner: string, topic: string] | undefined> {
    const { consumers, offsets } = this.#deps;
    for (const info of consumers.groups()) {
      for (const topic of [...info.subscriptions.keys()].filter((name) => names.has(name))) {
        for (const id of info.isBroadcasting ? info.clientIds(topic) : []) {
          offsets.starts.noteMember(info.groupName, topic, id);
        }
        yield [info.groupName, topic];
      }
      yield undefined;
    }
    for (const pair of offsets.starts.entries()) yield names.has(pair[1]) ? pair : undefined;
    for (const { committed, group, pulled, topic } of offsets.entries()) {
      yield names.has(topic) && committed.size + pulled.size > 0 ? [group, topic] : undefined;
    }
  }

  /** @param lostMs the time of the loss, if that is earlier than now */
  #limit({ owner, queueIds, resumeAt, topic }: Reader, endOf: QueueEnds, lostMs?: number): void {
    const { clock, offsets } = this.#deps;
    const atMs = lostMs ?? Math.floor(clock.now());
    const endMs = lostMs === undefined ? undefined : lostMs + MEMBERS_RETURN_MS;
    const members = offsets.starts.members(owner, topic);
    const awaited = members.length > 0 ? members : undefined;
    this.#checks.forgetOver(owner, topic);
    const limits = Array.from(queueIds, (queueId): OffsetLimit => {
      const offset = endOf(topic, queueId);
      const earlier = resumeAt?.get(queueId) ?? offset;
      return { queueId, offset, resumeAt: earlier < offset ? earlier : undefined, atMs, endMs, awaited };
    });
    offsets.starts.addLimits(owner, topic, limits);
  }

  /** Yields each group that may have pulled a topic once. In between it yields undefined, so that the caller can pause. */
  *#readers(): Generator<{ owner: string; topic: string } | undefined> {
    const { offsets, topics } = this.#deps;
    const seen = new Set<string>();
    const reader = (owner: string, topic: string) => {
      const key = `${topic}@${owner}`;
      if (seen.has(key) || isSystemPullGroup(owner) || !(isLightQueue(topic) || topics.has(topic))) return undefined;
      seen.add(key);
      return { owner, topic };
    };
    for (const [owner, topic] of offsets.starts.entries()) yield reader(owner, topic);
    for (const { committed, group, pulled, topic, wasPulled } of offsets.entries()) {
      // Lite topics are popped.
      const isLite = topic.startsWith(`${LIGHT_QUEUE_PREFIX}$`);
      yield wasPulled || pulled.size > 0 || (committed.size > 0 && !isLite) ? reader(group, topic) : undefined;
    }
  }

  #queueIds(owner: string, topic: string): number[] {
    const { offsets, topics } = this.#deps;
    const count = isLightQueue(topic) ? 1 : (topics.select(topic)?.readQueueNums ?? 0);
    const { committed, pulled } = offsets.find(owner, topic) ?? {};
    const limited = offsets.starts.limitsOf(owner, topic)?.map(({ queueId }) => queueId) ?? [];
    const all = Array.from({ length: count }, (_, queueId) => queueId);
    return [...new Set([...all, ...(committed?.keys() ?? []), ...(pulled?.keys() ?? []), ...limited])];
  }

  /** Finds where a clustering group has begun in the queues in which it has not committed yet. */
  async #resumeOffsets({ owner, queueIds, topic }: Reader): Promise<Map<number, number>> {
    const { offsets, store } = this.#deps;
    const found = new Map<number, number>();
    if (isBroadcast(owner) || isLightQueue(topic)) return found;
    // The progress is about as old as the newest message, however long the broker was away.
    const ms = Math.max(offsets.starts.sinceMs(owner, topic) ?? 0, store.lastStoreTimestamp - FIRST_COMMIT_MS);
    for (const queueId of queueIds) {
      if (offsets.query(owner, topic, queueId) >= 0 || store.maxOffsetInQueue(topic, queueId) === 0) continue;
      found.set(queueId, await this.#offsetAtTime(topic, queueId, ms));
    }
    return found;
  }

  /**
   * Finds how far a group has read what this log has, although a missed master has reused offsets from `sinceMs` on.
   * The group's offset alone does not tell, because its clients may have committed to this broker while it was a slave.
   */
  async #endsBefore({ owner, queueIds, topic }: Reader, sinceMs: number): Promise<Map<number, number>> {
    const { offsets, store } = this.#deps;
    const ends = new Map<number, number>();
    const { committed } = offsets.find(owner, topic) ?? {};
    for (const queueId of queueIds) {
      if (store.maxOffsetInQueue(topic, queueId) === 0) continue;
      const offset = await this.#offsetAtTime(topic, queueId, sinceMs);
      ends.set(queueId, Math.min(offset, committed?.get(queueId) ?? offset));
    }
    return ends;
  }

  /** An unreachable cold tier or a corrupt record must not keep a master offline. The log's start skips nothing new. */
  #offsetAtTime(topic: string, queueId: number, ms: number): Promise<number> {
    const { store } = this.#deps;
    return store.offsetInQueueByTime(topic, queueId, ms, 'LOWER').catch(() => store.older.localMin(topic, queueId));
  }

  /** Names the groups of queues that this replica has truncated to follow a master which sets no limits. */
  #nameReaders(shortened: ShortenedQueues): void {
    for (const { owner, topic } of [...this.#readers()].filter((pair) => pair !== undefined)) {
      const queues = Array.from(shortened.get(topic) ?? [], ([queueId, offset]) => ({ queueId, offset }));
      if (queues.length === 0) continue;
      const group = groupOfOwner(owner);
      const reason = 'the master runs RocketMQ, which may not move its consumers back';
      this.#skipping.name(`${topic}@${group} under another master`, { group, topic, queues, reason, forMs: NAMED_MS });
    }
  }

  // --- Clients

  /** Notes that a client has asked for an offset in a queue. `group` is empty if the request names none. */
  asked(channel: Channel, group: string, topic: string, queueId: number): void {
    this.#questions.note(channel, group, topic, queueId);
  }

  /** Notes that a connection has asked for the progress of a group, which no consumer does. */
  progressAsked(channel: Channel): void {
    this.#tools.add(channel);
  }

  /** Returns whether a commit comes from a tool that has read the present offsets, as `mqadmin cloneGroupOffset` does. */
  isTool(channel: Channel, { group, queueId, topic }: Position): boolean {
    const { consumers, offsets } = this.#deps;
    if (!this.#tools.has(channel) || consumers.find(group)?.channels.has(channel)) return false;
    return offsets.find(group, topic)?.pullers?.get(queueId) !== channel.remoteAddress;
  }

  /** A gateway asks for a session's offset when it begins that again. It never pulls, so this also delivers a reset. */
  offsetAsked(group: string, topic: string, queueId: number): void {
    const { offsets } = this.#deps;
    if (!onlyCommits(offsets, group, topic)) return;
    offsets.takeReset(group, topic, queueId);
    offsets.starts.dropLimits(group, topic, ({ passedMs }) => passedMs === undefined);
  }

  /**
   * Sets the limits that a group lacks although its queues have lost their ends. Call this for each pull, before the
   * group's beginning is noted.
   */
  noteReader(channel: Channel, group: string, topic: string, queueId: number, offset: number): void {
    const { consumers, offsets, store } = this.#deps;
    if (offsets.find(group, topic)?.flows?.has(queueId) || isSystemPullGroup(group)) return;
    if (this.#isUnknown(group, topic)) return this.#limitUnknown({ group, topic, queueId, offset }, 0);
    // A member beyond the end of its queue shows a loss that the store could not notice, such as a disk's rollback.
    const isBeyond = consumers.find(group) !== undefined && offset > store.maxOffsetInQueue(topic, queueId, false);
    if (isBeyond && !this.#questions.has(channel, group, topic, queueId)) {
      this.#limitUnnoticed(this.#ownerOf(group), topic, queueId);
    }
  }

  #ownerOf(group: string): string {
    return this.#deps.consumers.find(group)?.isBroadcasting ? broadcastGroup(group) : group;
  }

  #isUnknown(group: string, topic: string): boolean {
    const { offsets } = this.#deps;
    const entry = offsets.find(group, topic);
    if (entry?.committed.size || entry?.pulled.size || entry?.wasPulled || isSystemPullGroup(group)) return false;
    return [group, broadcastGroup(group)].every((name) => offsets.starts.sinceMs(name, topic) === undefined);
  }

  /** Sets a limit for each loss since `sinceMs`. A group that is really new asks where to begin, and passes them. */
  #limitUnknown({ group, offset, queueId, topic }: Position, sinceMs: number): void {
    const { beginnings, offsets, store } = this.#deps;
    const owner = this.#ownerOf(group);
    for (const { atMs, position } of offsets.losses.list().filter(({ atMs }) => atMs >= sinceMs)) {
      const queueIds = this.#queueIds(owner, topic);
      const endOf = (_: string, id: number): number => store.offsetAtPosition(topic, id, position);
      // There are too many light queues and retry topics to give each of their new readers a limit.
      if ((isLightQueue(topic) || isRetryTopic(topic)) && offset <= endOf(topic, queueId)) continue;
      beginnings.noteReading(group, topic, false);
      this.#limit({ owner, topic, queueIds }, endOf, atMs);
    }
  }

  #limitUnnoticed(owner: string, topic: string, queueId: number): void {
    const { logger, offsets, store } = this.#deps;
    const isLimited = offsets.starts.limitsOf(owner, topic)?.some((one) => one.queueId === queueId && !one.checked);
    if (isSlaveRole(store.config.brokerRole) || isLimited || offsets.hasReset(owner, topic, queueId)) return;
    const endOf = (_: string, id: number): number => store.offsetAtPosition(topic, id, this.#ledFrom);
    const { committed, flows } = offsets.find(owner, topic) ?? {};
    const queueIds = this.#queueIds(owner, topic).filter(
      (id) => !flows?.has(id) && !offsets.hasReset(owner, topic, id),
    );
    // The member's commits may have come before its first pull.
    for (const id of queueIds) {
      if ((committed?.get(id) ?? -1) > endOf(topic, id)) offsets.commit('a limit', owner, topic, id, endOf(topic, id));
    }
    this.#limit({ owner, topic, queueIds }, endOf);
    logger.warn(
      `group ${groupOfOwner(owner)} is beyond the end of ${topic} queue ${queueId}, and is moved back; if this store was rolled back, other groups may skip messages`,
    );
  }

  /**
   * Returns where a client must go on if its offset may stem from lost messages, and otherwise -1.
   * @param floor where the queue begins, if that is not at its first message, as in a static topic
   */
  atPull(channel: Channel, position: Position, floor = 0): number {
    return this.#checks.check(channel, position, true, floor);
  }

  /** Returns where a client must pull before its commit counts, or -1 if it counts. */
  atCommit(channel: Channel, position: Position): number {
    const { clock, offsets } = this.#deps;
    const { group, queueId, topic } = position;
    if (offsets.losses.size > 0 && this.#isUnknown(group, topic)) {
      // A gateway's new session may commit long after it has asked where to begin, and must not be named for that.
      if (!onlyCommits(offsets, group, topic)) {
        this.#limitUnknown(position, 0);
      } else if (!this.#questions.has(channel, group, topic, queueId)) {
        this.#limitUnknown(position, clock.now() - MEMBERS_RETURN_MS);
      }
    }
    return this.#checks.check(channel, position, false, 0);
  }

  /** Ends the limits of a queue whose members were all told their new offset. */
  membersWereReset(group: string, topic: string, queueId: number): void {
    for (const owner of [group, broadcastGroup(group)]) {
      this.#deps.offsets.starts.dropLimits(owner, topic, (limit) => limit.queueId === queueId);
      this.#checks.report(owner, topic);
    }
  }

  // --- Upkeep

  /** Call this every few seconds. Limits name clients for each queue, which would slow every save. */
  tidy(): void {
    const { losses, starts } = this.#deps.offsets;
    this.#noteSaved(!starts.changed && !losses.changed);
    const { config, lostEnd } = this.#deps.store;
    // This setting can change while the broker runs.
    if (config.readUnCommitted) lostEnd.showsOnlySynced(false);
    starts.forgetAbsentMembers();
    losses.forgetOld(this.#deps.clock.now());
    this.#checks.tidy();
  }

  #noteSaved(isSaved: boolean): void {
    if (!this.#isUnsaved || !isSaved) return;
    this.#isUnsaved = false;
    this.#deps.store.lostEnd.clear();
  }
}
