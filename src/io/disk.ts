// What a program sees of a disk. All other members of `FileSystem` and `MemoryFileSystem` can change with any release.

import type { Clock, Random } from '../common/index.ts';
import type { FaultRule, Hold, InjectedFault, Operation } from './memory-faults.ts';

/**
 * The real disk, or a `MemoryFileSystem`. A program passes this value on, and does not implement it. So every `Disk` is
 * a whole `FileSystem`.
 */
export interface Disk {
  /** Returns the names in a folder, unsorted. The list is empty if the folder does not exist. */
  list(path: string): string[];
}

/** A disk in memory, which can fail, fill up and be slow. */
export interface MemoryDisk extends Disk {
  /** Makes matching operations fail: the next one, or as many as `rule.times` says. */
  fail(rule: FaultRule): InjectedFault;
  /** Holds the completions of matching asynchronous operations until they are released. */
  hold(operation: Operation, path?: string | RegExp): Hold;
  /** Leaves room for `bytes` more in blocks of 4 KiB; a write beyond that does what fits and fails with DISK_FULL. */
  fillAfter(bytes: number): void;
  /** Removes the limit that `fillAfter` has set. */
  freeSpace(): void;
}

export interface MemoryDiskOptions {
  /** Gives modification times, and runs asynchronous completions. The default is the real clock. */
  clock?: Clock;
  /** Decides which data reaches the disk when a sync fails. Without it, none does. */
  random?: Random;
  /** These folders exist, durably, from the start. */
  directories?: readonly string[];
}
