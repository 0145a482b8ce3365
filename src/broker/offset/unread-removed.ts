// Counts and logs messages that retention deletes before a group has consumed them. The warning names the groups and
// comes before the deletion. Messages that a client has received but not committed count as unread. RocketMQ doesn't
// report them.

import { type Clock, innerList, type Logger, SeldomWarning, sumBy } from '../../common/index.ts';
import type { Removal } from '../../store/index.ts';
import { InTurns } from '../in-turns.ts';
import type { ConsumerOffsetManager, GroupOffsets } from './consumer-offset-manager.ts';

/** A warning names at most this many groups. */
const NAMED = 5;

export class UnreadRemoved {
  /** The number of unread messages removed since startup, by group. */
  readonly byGroup: Map<string, number> = new Map();
  total = 0;
  readonly #offsets: ConsumerOffsetManager;
  readonly #seldom: SeldomWarning;
  readonly #counting: InTurns;

  constructor(offsets: ConsumerOffsetManager, clock: Clock, logger: Logger) {
    this.#offsets = offsets;
    this.#counting = new InTurns(clock);
    this.#seldom = new SeldomWarning(clock, logger);
  }

  /**
   * Counts the unread messages of a removal that is about to happen, or that retention announces in advance. With very
   * many queues, counting continues in later turns.
   */
  note(removal: Removal): void {
    this.#counting.run(this.#note(removal));
  }

  *#note(removal: Removal): Generator<undefined, void> {
    const unread = yield* this.#unread(removal);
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

  /** How many of the removed messages each group has not consumed. */
  *#unread(removal: Removal): Generator<undefined, Map<string, number>> {
    const byTopic = new Map<string, GroupOffsets[]>();
    for (const offsets of this.#offsets.entries()) {
      innerList(byTopic, offsets.topic).push(offsets);
      yield;
    }
    const unread = new Map<string, number>();
    for (const { topic, queueId, from, to } of removal.moves) {
      yield;
      for (const { group, committed } of byTopic.get(topic) ?? []) {
        const offset = committed.get(queueId);
        if (offset === undefined || offset >= to) continue;
        unread.set(group, (unread.get(group) ?? 0) + to - Math.max(from, offset));
      }
    }
    return unread;
  }
}
