// Finds the messages that a written limit deletes before a group has consumed them. It warns before the deletion, and then
// records the loss in the history. Messages that a client has received but not committed count as unread. RocketMQ
// doesn't report them.

import {
  type BaseDependencies,
  InTurns,
  isSlaveRole,
  type OffsetRange,
  RateLimitedWarning,
  type RecordEvent,
  SharedRun,
  sumBy,
  TimeSlice,
  within,
} from '../../../common/index.ts';
import { dlqTopic, HIDING_MARKS, isInternalTopic, isSystemPullGroup } from '../../../protocol/index.ts';
import type { MessageStore, Removal, RetentionFloor } from '../../../store/index.ts';
import type { ConsumptionTables } from '../dependencies.ts';
import type { Claims } from './claims.ts';
import type { UnconsumedMessages } from './unconsumed-messages.ts';

/**
 * Before it removes a file, retention waits at most this long while the groups' filters are applied to their unread
 * messages, to find out which messages each group will lose. Messages that were not examined by then count as matching.
 */
const MAX_EXAMINE_MS = 2000;
/** A warning names at most this many groups. */
const NAMED = 5;

interface Dependencies extends BaseDependencies, Pick<ConsumptionTables, 'offsets'> {
  readonly claims: Claims;
  readonly recordEvent: RecordEvent;
  readonly unconsumed: UnconsumedMessages;
  readonly store: MessageStore;
}

/** The unconsumed messages of one topic that one group loses when retention deletes them. */
interface Unread {
  readonly group: string;
  readonly topic: string;
  readonly ranges: OffsetRange[];
  count: number;
}

/**
 * This class implements RetentionFloor only so that it can apply the groups' filters and find their starts before retention asks whether a
 * file has unread messages. It never prevents a deletion.
 */
export class UnreadRemoved implements RetentionFloor {
  readonly name = 'consumer groups';
  /** The number of unread messages removed since startup, by group. */
  readonly byGroup: Map<string, number> = new Map();
  total = 0;
  readonly #deps: Dependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #counting: InTurns;
  readonly #examining = new SharedRun<void>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#counting = new InTurns(deps.clock);
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  needed(): number {
    return 0;
  }

  prepare(): Promise<void> {
    const examining = this.#examining.run(() => this.#examine());
    return within(this.#deps.clock, MAX_EXAMINE_MS, examining, undefined);
  }

  async #examine(): Promise<void> {
    const { claims, clock, offsets, unconsumed, store } = this.#deps;
    const slice = new TimeSlice(clock);
    for (const [group, topic] of offsets.starts.entries()) {
      for (const queueId of store.queueIdsOf(topic)) {
        if (offsets.query(group, topic, queueId) < 0) await claims.findStart({ group, topic, queueId }).catch(() => {});
        if (slice.step()) await slice.next();
      }
    }
    for (const { committed, group, topic } of offsets.entries()) {
      for (const [queueId, offset] of committed) {
        const queue = { group, topic, queueId };
        // Read errors are ignored, because an unreadable queue must not keep retention from freeing disk space.
        if (offset < store.maxOffsetInQueue(topic, queueId) && unconsumed.isFiltered(queue)) {
          await unconsumed.examine(queue).catch(() => {});
        }
        if (slice.step()) await slice.next();
      }
    }
  }

  /**
   * Counts the unread messages that retention is about to delete, or announces that it will delete, and warns about
   * them. With very many queues, counting continues in later turns of the event loop.
   */
  note(removal: Removal): void {
    const { offsets, store } = this.#deps;
    // A message that is purged or has a copy is not lost with its file.
    const moves = removal.moves.map((move) => {
      const marks = HIDING_MARKS.map((mark) => offsets.query(mark, move.topic, move.queueId));
      // What a topic's own retention time hides was counted at that moment.
      const countedTo = removal.what === undefined ? store.older.limitInLog(move.topic, move.queueId) : 0;
      const hiddenTo = Math.min(move.to, Math.max(countedTo, ...marks));
      return hiddenTo > move.from ? { ...move, from: hiddenTo } : move;
    });
    this.#counting.run(this.#note({ ...removal, moves }));
  }

  *#note(removal: Removal): Generator<undefined, void> {
    const unread = new Map<string, number>();
    for (const one of yield* this.#unread(removal)) {
      unread.set(one.group, (unread.get(one.group) ?? 0) + one.count);
      if (removal.soon === undefined && this.#isLoss(one)) recordLoss(this.#deps.recordEvent, removal, one);
      yield;
    }
    if (unread.size === 0) return;
    const sum = sumBy(unread.values(), (count) => count);
    if (removal.soon === undefined) {
      this.total += sum;
      for (const [group, count] of unread) this.byGroup.set(group, (this.byGroup.get(group) ?? 0) + count);
    }
    const groups = [...unread].sort((a, b) => b[1] - a[1]);
    const named = groups.slice(0, NAMED).map(([group, count]) => `${group} (${count})`);
    if (groups.length > NAMED) named.push(`${groups.length - NAMED} more`);
    const where = removal.what ?? `the CommitLog from ${removal.start} to ${removal.end}`;
    const what = `of ${where}, ${sum} unread messages`;
    this.#warnings.warn(
      removal.soon === undefined ? 'now' : 'soon',
      `${what} ${removal.soon === undefined ? 'are removed now' : `will be removed ${removal.soon}`}; groups: ${named.join(', ')}`,
    );
  }

  /**
   * Returns whether removed unread messages should be recorded as a loss. A slave records none, because its offsets lag
   * behind its master's. System groups and internal topics are ignored too.
   */
  #isLoss({ group, topic }: Unread): boolean {
    if (isSlaveRole(this.#deps.store.config.brokerRole)) return false;
    return !isSystemPullGroup(group) && !isInternalTopic(topic);
  }

  /** Returns the removed messages that each group has not consumed. */
  *#unread(removal: Removal): Generator<undefined, Iterable<Unread>> {
    const unread = new Map<string, Unread>();
    for (const move of removal.moves) {
      yield;
      const { queueId, to, topic } = move;
      for (const { count, first, group } of this.#deps.claims.onRemoved(move)) {
        if (count === 0 || group === '') continue;
        const sum = unread.getOrInsertComputed(
          `${topic}@${group}`,
          (): Unread => ({ group, topic, ranges: [], count: 0 }),
        );
        sum.ranges.push({ queueId, from: first, to });
        sum.count += count;
      }
    }
    return unread.values();
  }
}

function recordLoss(recordEvent: RecordEvent, { forced, isExternal }: Removal, unread: Unread): void {
  if (isExternal) {
    const text = 'Another program has deleted the oldest files of the CommitLog.';
    return recordEvent({ kind: 'deleted-externally', text, ...unread });
  }
  const before =
    unread.topic === dlqTopic(unread.group) ? 'anybody had replayed these dead letters' : 'the group had consumed them';
  const [kind, text] = forced
    ? (['deleted-for-space', 'The oldest files were deleted early, to make room on the disk.'] as const)
    : (['expired-unread', `Their retention time ended before ${before}.`] as const);
  recordEvent({ kind, text, ...unread });
}
