// A cursor makes one read of a queue, such as a pull. RocketMQ does this in DefaultMessageStore#getMessage.
//
//   select   walks the queue's units, applies the filter, and notes each record's position and size in `result`
//            ─► the caller reserves `result.totalBytes` of memory, usually in its answer
//   copy     reads those records into that memory, and checks them
//
// A unit is RocketMQ's name for an entry of a queue: the position, size and tag hash of one record. All bytes come
// through ../log/segment/range-reader.ts, which reads from the page cache until the first miss, and the rest in a
// thread.
//
// Each call returns undefined if it has finished, which it does while the bytes are in memory or in the page cache.
// Otherwise it returns a promise, and continues where it has waited (../log/segment/steps.ts). Until then the request,
// the result and the target belong to the cursor. Every failure to read rejects the promise.
//
// Messages may be truncated, expire or be deleted during a wait. A selection then begins again. A copy whose records
// are gone fails with REMOVED, and its caller selects again. For this, `consistently` compares a version before and
// after each wait, and restarts the steps if it has changed.

import { type FailStop, GantryError, reportBroken } from '../../common/index.ts';
import { type CommitLog, removed } from '../log/commit-log/index.ts';
import { consistently, resume, runAtOnce, type Steps } from '../log/segment/index.ts';
import type { GetRequest, GetResult } from './get.ts';
import type { MessageReader } from './message-reader.ts';
import type { QueueUnits } from './queue-units.ts';
import type { TieredReads } from './tiered-reads.ts';

interface CompactedTopics {
  has(topic: string): boolean;
  selectSteps(request: GetRequest, result: GetResult): Steps;
}

export interface CursorParts {
  readonly failStop: FailStop;
  readonly log: CommitLog;
  /** Reads the messages in the CommitLog. */
  readonly reader: MessageReader;
  /** Wraps `reader`, and adds the messages that have left the log for a bucket. So its versions cover both. */
  readonly older: TieredReads;
  readonly compaction: CompactedTopics | undefined;
}

export class Cursor {
  readonly result: GetResult;
  readonly #parts: CursorParts;
  /** The log's number of truncations when the positions in `result` were noted. */
  #truncations: number;

  /** A caller that knows the positions and sizes of its records fills `result` itself, and only copies. */
  constructor(parts: CursorParts, result: GetResult) {
    this.result = result;
    this.#parts = parts;
    this.#truncations = parts.log.truncations;
  }

  select(request: GetRequest): Promise<void> | undefined {
    return this.#run(this.selectSteps(request));
  }

  /**
   * Copies the selected records to `target` from `at` on. A corrupt record that can't be repaired is taken out of the
   * result, whose `count` and `totalBytes` shrink. If none is left, the status becomes MESSAGE_WAS_REMOVING. After a
   * failure, `result.copied` says how many records could be read.
   */
  copy(target: Uint8Array, at: number): Promise<void> | undefined {
    return this.#run(this.copySteps(target, at));
  }

  /**
   * Works like `copy`, for a target that can't be kept during a wait. If it returns false, call `copy` with another.
   */
  copyAtOnce(target: Uint8Array, at: number): boolean {
    return runAtOnce(this.copySteps(target, at));
  }

  /** Reads up to `count` units of a plain queue as they are. */
  units(topic: string, queueId: number, offset: number, count: number, units: QueueUnits): Promise<void> | undefined {
    return this.#run(this.#parts.older.fetchUnits(topic, queueId, offset, count, units));
  }

  selectSteps(request: GetRequest): Steps {
    const { compaction, log, older, reader } = this.#parts;
    const version = (): string => older.versionOf(request.topic, request.queueId, request.offset);
    return consistently(version, () => {
      this.#truncations = log.truncations;
      if (compaction?.has(request.topic)) return compaction.selectSteps(request, this.result);
      return (older.isUsed ? older : reader).selectSteps(request, this.result);
    });
  }

  copySteps(target: Uint8Array, at: number): Steps {
    const { log, reader } = this.#parts;
    const { result } = this;
    const version = (): string => `${log.truncations} ${result.positions[0]! < log.minimum}`;
    return consistently(version, () => {
      // After a truncation, other records may lie at the same positions. An expired file fails by itself when it is
      // read.
      if (log.truncations !== this.#truncations) throw removed(result.positions[0]!);
      // Records in a bucket or in the log of a compacted topic bring their own reader.
      return (result.elsewhere ?? reader.records).copySteps(result, target, at);
    });
  }

  #run(steps: Steps): Promise<void> | undefined {
    try {
      const { done, value: wait } = steps.next();
      if (done) return undefined;
      return new Promise((resolve, reject) => {
        resume(steps, wait, resolve, (error) => {
          reportBroken(this.#parts.failStop, error);
          reject(error);
        });
      });
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      return Promise.reject(error);
    }
  }
}

/** Calls `next` when a cursor's call has finished, which may be at once. It returns as such a call does. */
export function after(
  call: Promise<void> | undefined,
  next: () => Promise<void> | undefined,
): Promise<void> | undefined {
  return call === undefined ? next() : call.then(next);
}
