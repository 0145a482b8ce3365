// Reads a queue for one member of a group whose members have different filters. A group has one offset per queue, so a
// message that one member's filter passes over is lost to all of them. A guarded read therefore selects twice:
//
//   the queue          10    11    12    13    14
//   any member wants   10          12    13            first select
//   this member wants  10                13            second select
//   the answer         10    ─ ends before 12, which waits for another member
//
// Once the protection has ended, the answer has 10 and 13, and 12 is counted as skipped.
//
// These rules decide whose filters count:
//
// - The rule is the same for tags and SQL92. Two tags with the same hash count as one.
// - A filter stops counting when its member leaves, or 5 s after its connection breaks. So two members that always
//   differ begin a new grace period whenever one restarts, unless the period is 0.
// - Pulling clients divide a topic's queues among all members, so the queues of a member that does not read the topic
//   stay unread until it leaves.
// - The broker saves a group's members and their differing filters. So the first member that returns after a restart or
//   a failover does not skip the messages of the absent members. The saved filters apply for 45 s, and absent members
//   keep their queues for 35 s. After a crash, the wait for absent members ends 3 s after the most recent member has
//   returned, unless the filters differ.
// - A slave learns of filters up to a second late, so a master does not direct a group with differing filters to read
//   from a slave. Members that already read there, or behind a Java proxy, can skip messages.
// - The proxy also takes a gRPC member's filter from its receive requests, because clients report a changed filter in
//   their settings only minutes later.

import {
  after,
  type Cursor,
  GetMessageStatus,
  type GetRequest,
  type GetResult,
  type TagFilter,
} from '../../../store/index.ts';

/** What a guarded read needs to know of the members' subscriptions. */
export interface ReadGuard {
  /** Whether a read must stop at a message that only other members want. */
  readonly isProtecting: boolean;
  /** Counts messages of a queue that only other members want. The offsets are ascending. */
  skipped(topic: string, queueId: number, offsets: readonly number[]): void;
}

export class GuardedRead {
  /** True if the last select has found nothing because the first message is for another member. */
  isBlocked = false;
  readonly #guard: ReadGuard;
  readonly #ofGroup: TagFilter;
  readonly #own: TagFilter;

  /** @param ofGroup matches at least those messages that other members want and `own` rejects */
  constructor(guard: ReadGuard, ofGroup: TagFilter, own: TagFilter) {
    this.#guard = guard;
    this.#ofGroup = ofGroup;
    this.#own = own;
  }

  /** Works like `Cursor.select`, with this member's filter in place of the request's. */
  select(cursor: Pick<Cursor, 'result' | 'select'>, request: GetRequest): Promise<void> | undefined {
    const { result } = cursor;
    this.isBlocked = false;
    return after(cursor.select({ ...request, filter: this.#ofGroup }), () => {
      if (!hasScanned(result)) return undefined;
      const to = result.nextBeginOffset;
      const offsets = offsetsOf(result);
      return after(cursor.select({ ...request, filter: this.#own }), () => this.#limit(request, result, offsets, to));
    });
  }

  /** `offsets` are those below `to` that any member wants. */
  #limit({ topic, queueId, offset }: GetRequest, result: GetResult, offsets: readonly number[], to: number): undefined {
    if (!hasScanned(result)) return;
    let end = Math.min(to, result.nextBeginOffset);
    const own = new Set(offsetsOf(result));
    const forOthers = offsets.filter((one) => one < end && !own.has(one));
    if (forOthers.length > 0) {
      if (this.#guard.isProtecting) end = forOthers[0]!;
      else this.#guard.skipped(topic, queueId, forOthers);
    }
    // A batch record may begin before the requested offset.
    this.isBlocked = end <= offset;
    if (end < result.nextBeginOffset) truncate(result, end, offset);
  }
}

/** Whether the offset was inside the queue. Any other result doesn't depend on the filter. */
function hasScanned({ status }: GetResult): boolean {
  const { FOUND, MESSAGE_WAS_REMOVING, NO_MATCHED_MESSAGE } = GetMessageStatus;
  return status === FOUND || status === NO_MATCHED_MESSAGE || status === MESSAGE_WAS_REMOVING;
}

function offsetsOf({ count, queueOffsets }: GetResult): number[] {
  return Array.from(queueOffsets.subarray(0, count));
}

/** Drops the records from `end` on. If the read doesn't advance at all, it looks as if the queue ended at `offset`. */
function truncate(result: GetResult, end: number, offset: number): void {
  const before = result.count;
  while (result.count > 0 && result.queueOffsets[result.count - 1]! >= end) {
    result.totalBytes -= result.sizes[--result.count]!;
  }
  // These two only feed statistics, so estimates will do.
  if (before > 0) result.batched = Math.round((result.batched * result.count) / before);
  result.coldBytes = Math.min(result.coldBytes, result.totalBytes);
  result.nextBeginOffset = Math.max(end, offset) as GetResult['nextBeginOffset'];
  if (end <= offset) result.status = GetMessageStatus.OFFSET_OVERFLOW_ONE;
  else if (result.count === 0) result.status = GetMessageStatus.NO_MATCHED_MESSAGE;
}
