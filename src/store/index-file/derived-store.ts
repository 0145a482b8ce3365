// Describes what recovery, flushing and the checkpoint need from a store that is derived from the CommitLog. Dispatch
// is not part of it, because each store needs different parts of a record.

import type { Done } from '../../io/index.ts';

export interface DerivedStore {
  /** Reports call the store by this name. */
  readonly name: string;
  /**
   * Every record that starts below this physical offset is durably in the store; dispatch goes on from here after a
   * start.
   */
  readonly durableOffset: number;
  /** Drops what came from records that start at or beyond the offset; durable when the promise resolves. */
  truncateTo(physicalOffset: number): Promise<void>;
  /** Makes everything dispatched so far durable, and advances `durableOffset`. */
  flush(done: Done): void;
  close(): Promise<void>;
  /** Removes all files. */
  destroy(): Promise<void>;
}
