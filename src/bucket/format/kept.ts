// The bucket's copies of the store's kept files (src/store/kept). A copy has the bytes of its file in parts, and each
// part is stored in blocks with checksums, as a log object is.

import { crc32On, isRecord } from '../../common/index.ts';
import { BLOCK_BYTES, type KeptBytes, type KeptName, parseKeptName } from '../../store/index.ts';
import type { Bucket } from '../target/index.ts';
import { type StoredObject, scanBlocks } from './blocks.ts';
import { BucketDamage } from './damage.ts';
import { writerOfKeptFolder } from './names.ts';

const CHECK_BYTES = 256 * 1024;

export interface KeptCopy extends KeptName {
  readonly folder: string;
  /** Each part but the last has this many bytes of the file. */
  readonly partBytes: number;
  /** When the writer found the file removed or rewritten. Only a restore to an earlier time still needs the copy. */
  readonly retiredMs?: number | undefined;
}

/** What a manifest says of kept files. */
export interface KeptList {
  readonly copies: readonly KeptCopy[];
  /** The files that are not uploaded yet, and whose messages a restore finds nowhere else. */
  readonly lacking: readonly KeptName[];
  /** The latest `retiredMs` of a copy that has left the list. Earlier progress needs messages that are gone. */
  readonly goneMs?: number | undefined;
}

export interface KeptPart extends StoredObject {
  /** Where the part begins in its file. */
  readonly at: number;
}

/** Returns the copies that progress of this time needs. Without a time, it returns those of the writer's files. */
export function copiesInUse(list: KeptList | undefined, atMs: number = Number.POSITIVE_INFINITY): KeptCopy[] {
  return (list?.copies ?? []).filter(({ retiredMs }) => retiredMs === undefined || retiredMs > atMs);
}

/** Returns the part that has the byte `at` of the file. */
export function keptPartAt({ folder, partBytes, size }: KeptCopy, at: number): KeptPart {
  const number = Math.floor(at / partBytes);
  return { key: `${folder}/${number}`, at: number * partBytes, stored: Math.min(partBytes, size - number * partBytes) };
}

export function keptParts(copy: KeptCopy): KeptPart[] {
  return Array.from({ length: Math.ceil(copy.size / copy.partBytes) }, (_, i) => keptPartAt(copy, i * copy.partBytes));
}

/** Returns the part of this name and its copy, unless the list no longer has it. */
export function findKeptPart(list: KeptList | undefined, key: string): [KeptCopy, KeptPart] | undefined {
  const copy = list?.copies.find(({ folder }) => key.startsWith(`${folder}/`));
  const part = copy && keptParts(copy).find((one) => one.key === key);
  return part && [copy, part];
}

/**
 * Returns up to `length` bytes of a file with one GET, so there are fewer at the end of a part.
 * @throws BucketError, BucketDamage
 */
export async function readKept(bucket: Bucket, copy: KeptCopy, at: number, length: number): Promise<Uint8Array> {
  if (at >= copy.size) return new Uint8Array(0);
  const part = keptPartAt(copy, at);
  const from = at - part.at;
  const bytes = Buffer.allocUnsafe(Math.min(length, part.stored - from));
  await scanBlocks(bucket, part, from, from + bytes.length, (taken, place) => bytes.set(taken, place - from));
  return bytes;
}

/**
 * Works like `readKept`, but lost and corrupt blocks read as zeros, which a store takes for corrupt records.
 * @throws BucketError, and what `onDamage` throws.
 */
export async function salvageKept(
  bucket: Bucket,
  copy: KeptCopy,
  at: number,
  length: number,
  onDamage: (damage: BucketDamage) => Promise<void> | void,
): Promise<Uint8Array> {
  try {
    return await readKept(bucket, copy, at, length);
  } catch (error) {
    if (!(error instanceof BucketDamage)) throw error;
    const part = keptPartAt(copy, at);
    const rest = Math.min(length, part.at + part.stored - at);
    if (!error.isMissing && rest > BLOCK_BYTES) return await salvageKept(bucket, copy, at, BLOCK_BYTES, onDamage);
    await onDamage(error);
    return new Uint8Array(rest);
  }
}

/** Reads a part for its checksums, and keeps none of it. @throws BucketError, BucketDamage */
export function checkKeptPart(bucket: Bucket, part: KeptPart): Promise<void> {
  return scanBlocks(bucket, part, 0, part.stored, () => {}, { isUncached: true });
}

/** Tells whether `crc`, that of all bytes of a file, is the one that ends its name. */
export function isCrcOf({ name }: KeptName, crc: number): boolean {
  return Number.parseInt(name.slice(-8), 16) === crc >>> 0;
}

/** Reads a file on a disk, and tells whether it has the content that its name stands for. */
export async function isIntactKeptFile(file: KeptBytes, pause: () => Promise<void>): Promise<boolean> {
  let crc = 0;
  for (let at = 0; at < file.size; at += CHECK_BYTES) {
    crc = crc32On(crc, await file.read(at, Math.min(CHECK_BYTES, file.size - at))) >>> 0;
    await pause();
  }
  return isCrcOf(file, crc);
}

/** A restore makes paths of the names, so each must be that of a kept file. */
export function isKeptList(value: unknown): value is KeptList {
  const isName = (item: unknown): item is Record<string, unknown> => {
    if (!isRecord(item)) return false;
    const name = parseKeptName(String(item['name']));
    return name !== undefined && Object.entries(name).every(([field, expected]) => item[field] === expected);
  };
  const isTime = (time: unknown): boolean => time === undefined || typeof time === 'number';
  const isCopy = (item: unknown): boolean =>
    isName(item) &&
    writerOfKeptFolder(String(item['folder'])) !== undefined &&
    Number.isSafeInteger(item['partBytes']) &&
    Number(item['partBytes']) > 0 &&
    isTime(item['retiredMs']);
  if (!isRecord(value)) return false;
  const { copies, goneMs, lacking } = value;
  return (
    Array.isArray(copies) && copies.every(isCopy) && Array.isArray(lacking) && lacking.every(isName) && isTime(goneMs)
  );
}
