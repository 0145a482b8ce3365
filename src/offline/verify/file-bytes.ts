// Reads a folder of equally long files that are named after the position of their first byte.

import { viewOf } from '../../common/index.ts';
import { type FileSystem, withFile } from '../../io/index.ts';
import { segmentName } from '../../store/index.ts';

/** A name with a larger offset can't be real, and JavaScript has no exact number for it. */
export const SEGMENT_NAME: RegExp = /^0000[0-8]\d{15}$/;

export class FileBytes {
  readonly files: Array<{ path: string; base: number; size: number }>;
  /** The paths in the folder with other names. */
  readonly foreign: string[] = [];
  readonly folder: string;
  /** The length of a file. */
  readonly fileBytes: number;
  /** The position of the first byte, or Infinity without a file. */
  readonly first: number;
  /** The files with a wrong length or name. */
  readonly odd: Array<{ file: string; reason: string }> = [];
  block: Uint8Array;
  view: DataView;
  readonly #fs: FileSystem;
  #blockAt = 0;
  #blockBytes = 0;

  /**
   * Each read fetches `blockBytes` bytes. Files that are spread over several folders are passed as `listed`, in their
   * order.
   */
  constructor(
    fs: FileSystem,
    folder: string,
    unitBytes: number,
    blockBytes: number,
    listed?: Readonly<FileBytes['files']>,
  ) {
    this.#fs = fs;
    this.folder = folder;
    this.files = [...(listed ?? [])];
    const { files } = this;
    for (const name of listed === undefined ? fs.list(folder).sort() : []) {
      const path = `${folder}/${name}`;
      if (SEGMENT_NAME.test(name)) files.push({ path, base: Number(name), size: fs.stat(path)?.size ?? 0 });
      else this.foreign.push(path);
    }
    // If the newest file is empty, it was still being created, so ignore it.
    if (files.at(-1)?.size === 0) files.pop();
    this.first = files[0]?.base ?? Number.POSITIVE_INFINITY;
    this.fileBytes = Math.max(unitBytes, commonSize(files.map(({ size }) => size)) ?? 0);
    for (const [i, { path: file, base, size }] of files.entries()) {
      const expected = i === 0 ? base - (base % this.fileBytes) : files[i - 1]!.base + this.fileBytes;
      if (size % unitBytes !== 0) this.odd.push({ file, reason: `it has ${size} bytes, no multiple of ${unitBytes}` });
      else if (size !== this.fileBytes) this.odd.push({ file, reason: `it has ${size} bytes, not ${this.fileBytes}` });
      else if (base !== expected) this.odd.push({ file, reason: `${segmentName(expected)} is expected in its place` });
    }
    this.block = Buffer.allocUnsafe(blockBytes);
    this.view = viewOf(this.block);
  }

  /** Returns the index of these bytes in the block. Returns -1 if no file has all of them. @throws GantryError IO. */
  at(position: number, length: number): number {
    if (position < this.#blockAt || position + length > this.#blockAt + this.#blockBytes) {
      if (!this.#read(position, length)) return -1;
    }
    return position - this.#blockAt;
  }

  /** Sets the block size for later reads. */
  widen(blockBytes: number): void {
    this.block = new Uint8Array(blockBytes);
    this.view = viewOf(this.block);
    this.#blockBytes = 0;
  }

  #read(position: number, length: number): boolean {
    const inFile = position % this.fileBytes;
    const file = this.files.findLast(({ base }) => base === position - inFile);
    if (inFile + length > this.fileBytes || file === undefined) return false;
    if (length > this.block.length) this.widen(length);
    withFile(this.#fs, file.path, 'read', (handle) => {
      const wanted = Math.min(this.block.length, this.fileBytes - inFile);
      this.#blockBytes = handle.readSync(this.block, 0, wanted, inFile);
      this.#blockAt = position;
    });
    return this.#blockBytes >= length;
  }

  /** Returns whether all of `length` bytes at an index of the block are zeros. */
  isZero(at: number, length: number): boolean {
    for (let i = at; i < at + length; i++) if (this.block[i] !== 0) return false;
    return true;
  }

  /** Returns the file and the byte of a position. */
  place(position: number): { file: string; byte: number } {
    const byte = position % this.fileBytes;
    return { file: `${this.folder}/${segmentName(position - byte)}`, byte };
  }
}

/**
 * Returns the most frequent size above 0. Of equally frequent ones it takes the largest, since damage shortens files
 * more often than it lengthens them.
 */
export function commonSize(sizes: readonly number[]): number | undefined {
  if (sizes.length === 1) return sizes[0] || undefined;
  const counts = new Map<number, number>();
  for (const size of sizes) if (size > 0) counts.set(size, (counts.get(size) ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1] || b[0] - a[0])[0]?.[0];
}

/** Fills `target` from a file, with zeros past the file's end. */
export function readAt<T extends Uint8Array>(fs: FileSystem, path: string, position: number, target: T): T {
  return withFile(fs, path, 'read', (file) =>
    target.fill(0, position < 0 ? 0 : file.readSync(target, 0, target.length, position)),
  );
}
