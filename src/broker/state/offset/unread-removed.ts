// Finds the messages that retention deletes before a group has consumed them. It warns before the deletion, and then
// records the loss in the history. Messages that a client has received but not committed count as unread. RocketMQ
// doesn't report them.

import {
  type BaseDependencies,
  InTurns,
  innerList,
  type OffsetRange,
  type RecordEvent,
  SeldomWarning,
  sumBy,
} from '../../../common/index.ts';
import { BUILT_IN_GROUP, isInternalTopic, isSystemPullGroup } from '../../../protocol/index.ts';
import type { MessageStore, Removal } from '../../../store/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { isBroadcast } from './broadcast-names.ts';
import type { ConsumerOffsetManager, GroupOffsets } from './consumer-offset-manager.ts';

/** A warning names at most this many groups. */
const NAMED = 5;

interface Dependencies extends BaseDependencies {
  readonly recordEvent: RecordEvent;
  readonly offsets: ConsumerOffsetManager;
  readonly consumers: Pick<ConsumerManager, 'hasLeft'>;
  readonly store: Pick<MessageStore, 'config'>;
}

const countIn = (ranges: readonly OffsetRange[]): number => sumBy(ranges, ({ from, to }) => to - from);

export class UnreadRemoved {
  /** The number of unread messages removed since startup, by group. */
  readonly byGroup: Map<string, number> = new Map();
  total = 0;
  readonly #deps: Dependencies;
  readonly #seldom: SeldomWarning;
  readonly #counting: InTurns;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#counting = new InTurns(deps.clock);
    this.#seldom = new SeldomWarning(deps.clock, deps.logger);
  }

  /**
   * Counts the unread messages of a removal that is about to happen, or that retention announces in advance. With very
   * many queues, counting continues in later turns.
   */
  note(removal: Removal): void {
    this.#counting.run(this.#note(removal));
  }

  *#note(removal: Removal): Generator<undefined, void> {
    const unread = new Map<string, number>();
    for (const [offsets, ranges] of yield* this.#unread(removal)) {
      unread.set(offsets.group, (unread.get(offsets.group) ?? 0) + countIn(ranges));
      if (removal.soon === undefined && this.#isLoss(offsets))
        recordLoss(this.#deps.recordEvent, removal, offsets, ranges);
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
    this.#seldom.warn(
      removal.soon === undefined ? 'now' : 'soon',
      `${what} ${removal.soon === undefined ? 'are removed now' : `will be removed ${removal.soon}`}; groups: ${named.join(', ')}`,
    );
  }

  /**
   * A slave's offsets trail its master's, and the offset of a broadcasting group is only that of its slowest member. A
   * group that has unsubscribed does not want the messages.
   */
  #isLoss({ group, topic }: GroupOffsets): boolean {
    const { consumers, store } = this.#deps;
    if (store.config.brokerRole === 'SLAVE' || isBroadcast(group) || consumers.hasLeft(group, topic)) return false;
    return !isSystemPullGroup(group) && !BUILT_IN_GROUP.test(group) && !isInternalTopic(topic);
  }

  /** Returns the removed messages that each group has not consumed. */
  *#unread(removal: Removal): Generator<undefined, Map<GroupOffsets, OffsetRange[]>> {
    const byTopic = new Map<string, GroupOffsets[]>();
    for (const offsets of this.#deps.offsets.entries()) {
      innerList(byTopic, offsets.topic).push(offsets);
      yield;
    }
    const unread = new Map<GroupOffsets, OffsetRange[]>();
    for (const { topic, queueId, from, to } of removal.moves) {
      yield;
      for (const offsets of byTopic.get(topic) ?? []) {
        const offset = offsets.committed.get(queueId);
        if (offset !== undefined && offset < to)
          innerList(unread, offsets).push({ queueId, from: Math.max(from, offset), to });
      }
    }
    return unread;
  }
}

function recordLoss(
  recordEvent: RecordEvent,
  { forced }: Removal,
  { group, topic }: GroupOffsets,
  ranges: OffsetRange[],
): void {
  const [kind, text] = forced
    ? (['deleted-for-space', 'The oldest files were deleted early, to make room on the disk.'] as const)
    : (['expired-unread', 'Their retention time ended before the group had consumed them.'] as const);
  recordEvent({ kind, text, topic, group, count: countIn(ranges), ranges });
}
