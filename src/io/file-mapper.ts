// This is the interface for memory-mapped files. mmap.ts implements it by FFI, and memory-file-system.ts simulates it.
// Without it the store uses buffered segments.

import type { GantryError } from '../common/index.ts';
import type { FileHandle } from './file-system.ts';

/**
 * A range of a file, mapped into memory. What is written to `bytes` is in the file immediately, and durable after a
 * sync of the file.
 */
export interface Mapping {
  readonly bytes: Uint8Array;
  /** Unmaps the range, so `bytes` no longer shows the file. Call it once, when the bytes are no longer in use. */
  end(): void;
  /** Why the pages are not locked, although that was asked for. */
  readonly lockRefusal?: string;
}

export interface MapOptions {
  /** Makes the pages ready to be written, not only to be read; the system treats them as dirty from then on. */
  writable: boolean;
  /** Keeps the pages in memory (mlock). */
  lock: boolean;
}

export type DoneMapping = (error: GantryError | undefined, mapping: Mapping | undefined) => void;

export interface FileMapper {
  /** Mappings begin at a multiple of this many bytes. */
  readonly pageBytes: number;
  /**
   * Reserves disk blocks for a range inside the file and maps it, in the background. DISK_FULL can occur here, but not
   * in later writes to the range. The handle may be closed after `done`.
   */
  map(handle: FileHandle, position: number, length: number, options: MapOptions, done: DoneMapping): void;
}
