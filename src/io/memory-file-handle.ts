// This is a file handle of the in-memory disk. It checks that an operation is allowed, and delegates it to the disk.

import { GantryError, setNewest } from '../common/index.ts';
import type { Done, DoneBytes, FileHandle } from './file-system.ts';
import type { MemoryFileSystem } from './memory-file-system.ts';
import type { FileNode } from './memory-node.ts';
import { ioError } from './memory-tree.ts';

/** The simulated page cache of a handle holds the blocks that it has last read off the loop. */
const CACHE_BLOCK_BYTES = 64 * 1024;
const MAX_CACHED_BLOCKS = 256;

export class MemoryFileHandle implements FileHandle {
  readonly path: string;
  readonly fd = -1;
  readonly node: FileNode;
  /** The simulated descriptor. `fd` stays -1, so that it is never passed to the real system. */
  readonly number: number;
  readonly #disk: MemoryFileSystem;
  readonly #epoch: number;
  readonly #writable: boolean;
  #open = true;
  #cached: Map<number, true> | undefined;

  constructor(disk: MemoryFileSystem, path: string, node: FileNode, writable: boolean) {
    this.path = path;
    this.node = node;
    this.#disk = disk;
    this.#epoch = disk.epoch;
    this.#writable = writable;
    this.number = disk.handleOpened(this);
  }

  readSync(target: Uint8Array, targetStart: number, length: number, position: number): number {
    this.#require('read', false);
    return this.#disk.readNow(this, target, targetStart, length, position);
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number, done: DoneBytes): void {
    const ended: DoneBytes = (error, got) => {
      this.#cached ??= new Map();
      if (got > 0) for (const block of blocksOf(position, got)) setNewest(this.#cached, block, true, MAX_CACHED_BLOCKS);
      done(error, got);
    };
    this.#later(
      'read',
      false,
      () => this.#disk.readLater(this, target, targetStart, length, position, ended),
      (error) => done(error, 0),
    );
  }

  readCached(target: Uint8Array, targetStart: number, length: number, position: number): number {
    const isUsable = this.#open && this.#epoch === this.#disk.epoch && !this.#disk.isDown;
    if (!isUsable || !blocksOf(position, length).every((block) => this.#cached?.has(block))) return 0;
    return this.node.seen.read(target, targetStart, length, position);
  }

  refusesCachedReads(): boolean {
    return false;
  }

  writeSync(source: Uint8Array, sourceStart: number, length: number, position: number): void {
    this.#require('write', true);
    // The bytes are copied even from a Buffer, whose `slice` would share its memory.
    this.#disk.writeNow(this, new Uint8Array(source.subarray(sourceStart, sourceStart + length)), position);
  }

  write(source: Uint8Array, sourceStart: number, length: number, position: number, done: Done): void {
    const bytes = source.subarray(sourceStart, sourceStart + length);
    this.#later('write', true, () => this.#disk.writeLater(this, bytes, position, done), done);
  }

  sync(done: Done): void {
    this.#later('sync', false, () => this.#disk.syncLater(this, done), done);
  }

  syncSync(): void {
    this.#require('sync', false);
    this.#disk.syncNow(this);
  }

  truncateSync(length: number): void {
    this.#require('change the length of', true);
    this.#disk.truncateNow(this, length);
  }

  readNoMore(): void {}

  size(): number {
    this.#require('look at', false);
    return this.node.seen.length;
  }

  isReplaced(): boolean {
    this.#require('look at', false);
    const named = this.#disk.stat(this.path);
    if (named === undefined) throw ioError('look at', this.path, 'ENOENT');
    return named.id !== this.#disk.idOf(this.node);
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    this.#disk.handleClosed(this.#epoch, this.number);
  }

  #require(action: string, write: boolean): void {
    if (!this.#open || this.#epoch !== this.#disk.epoch) throw ioError(action, this.path, 'EBADF');
    if (write && !this.#writable) throw ioError(action, this.path, 'EBADF');
    if (this.#disk.isDown) throw powerError(action, this.path);
  }

  /** Starts asynchronous work. A failure to start goes to the callback, as with a real disk. */
  #later(action: string, write: boolean, start: () => void, fail: (error: GantryError) => void): void {
    try {
      this.#require(action, write);
      start();
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#disk.failLater(fail, error);
    }
  }
}

function blocksOf(position: number, length: number): number[] {
  const blocks: number[] = [];
  for (let at = position - (position % CACHE_BLOCK_BYTES); at < position + length; at += CACHE_BLOCK_BYTES) {
    blocks.push(at);
  }
  return blocks;
}

export function powerError(action: string, path: string): GantryError {
  return ioError(action, path, 'the power is off');
}
