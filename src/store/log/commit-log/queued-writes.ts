// Hands long writes of the log to the copy lane, several at a time, so that the loop reads the next requests meanwhile.
//
//      written      in the lane      in memory only
//   ------------|-----|-----|-----|-----------------|
//           committed           handedTo          wrote
//
// The writes in the lane are adjacent, lie in one file, and end in their order. After one that fails, the lane skips
// the others, so the file never has bytes behind a hole. The log then repeats the write in its ordinary way, which
// finds the cause and deals with it.

import { assert, type Clock, type FailStop, guarded, mark } from '../../../common/index.ts';
import type { CopyLane, DoneBytes, FileHandle } from '../../../io/index.ts';
import type { Chunk } from '../segment/index.ts';

export interface QueuedWritesDependencies {
  readonly clock: Clock;
  readonly failStop: FailStop;
  readonly lane: CopyLane;
  readonly log: { readonly committed: number; readonly wrote: number; chunkAt(offset: number): Chunk | undefined };
  /** Called for each write that is handed over. */
  onHanded(bytes: number): void;
  /** Called when the first `used` bytes of a chunk are in the file. */
  onWritten(chunk: Chunk, used: number): void;
  /** Called from the event loop after one or more writes have ended. */
  onEnded(): void;
}

export class QueuedWrites {
  readonly #deps: QueuedWritesDependencies;
  readonly #tell: () => void;
  #handle: FileHandle | undefined;
  #pending = 0;
  #handedTo = 0;
  #hasFailed = false;
  #willTell = false;

  constructor(deps: QueuedWritesDependencies) {
    this.#deps = deps;
    this.#tell = guarded(deps.failStop, () => {
      this.#willTell = false;
      deps.onEnded();
    });
  }

  get isBusy(): boolean {
    return this.#pending > 0;
  }

  /** Offers the unwritten bytes, which begin in this file, to an idle lane. Returns whether it has taken any. */
  begin(handle: FileHandle): boolean {
    const { lane, log } = this.#deps;
    const isRepetition = this.#hasFailed;
    this.#hasFailed = false;
    if (isRepetition || !lane.takesWrite(log.wrote - log.committed)) return false;
    this.#handle = handle;
    this.#handedTo = log.committed;
    this.#handOver();
    return this.isBusy;
  }

  /** Takes note of the writes that have ended, and queues new bytes behind the others. */
  continue(): void {
    if (this.isBusy) this.#deps.lane.collectWrites();
    if (this.isBusy && !this.#hasFailed) this.#handOver();
  }

  #handOver(): void {
    const { failStop, lane, log } = this.#deps;
    while (this.#handedTo < log.wrote && lane.hasRoom) {
      const offset = this.#handedTo;
      const chunk = log.chunkAt(offset);
      if (chunk === undefined || chunk.file.openHandle !== this.#handle) return;
      const { bytes, file, start, used } = chunk;
      const length = start + used - offset;
      const ended: DoneBytes = (_, written) => {
        this.#pending--;
        if (written > 0 && written < length) mark('the copy lane has written a part');
        this.#hasFailed ||= written < length;
        if (!this.#willTell) this.#deps.clock.soon(this.#tell);
        this.#willTell = true;
        if (this.#hasFailed) return;
        assert(offset === log.committed, 'writes of the log end out of their order', failStop);
        this.#deps.onWritten(chunk, used);
      };
      this.#pending++;
      this.#handedTo += length;
      this.#deps.onHanded(length);
      lane.write(this.#handle!, bytes, offset - start, length, offset - file.base, guarded(failStop, ended));
    }
  }
}
