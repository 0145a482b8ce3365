// What a manifest says, and its bytes (docs/formats/bucket.md).
//
//   [ magic | version | length | CRC ][ the manifest, as deflated JSON ][ the tables that are stored here, deflated ]

import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { crc32, errorText, GantryError, isRecord, viewOf } from '../../common/index.ts';
import type { Epoch } from '../../store/log/history/index.ts';
import type { Bucket } from '../target/index.ts';
import { BucketDamage, getNeeded } from './damage.ts';
import { copiesInUse, isKeptList, type KeptList } from './kept.ts';
import { type ManifestName, manifestKey, parseManifestKey, type Range, WRITER } from './names.ts';

const FIRST_VERSION = 1;
/** A manifest that needs kept files has this version, so that Gantry 0.12.0 refuses it instead of ignoring them. */
const KEPT_VERSION = 2;
/** These are the letters GBKT. */
const MAGIC = 0x47424b54;
const HEAD_BYTES = 16;
/** One GET of this many bytes is enough for nearly every manifest's JSON, and fetches little of its tables. */
const FIRST_READ_BYTES = 64 * 1024;
const MAX_JSON_BYTES = 64 * 1024 * 1024;

interface Stretch extends Range {
  /** No record in the stretch was stored later. */
  readonly newestMs: number;
}

/** One object with bytes of the log. It holds whole records of one file. */
export interface LogObject extends Stretch {
  readonly level: 0;
  /**
   * The object has this many bytes of the log. The rest up to `end` is the inside of a filler (the padding that ends a
   * file), and reads as zeros.
   */
  readonly stored: number;
  /** Where the last record begins, and the CRC of the stored bytes from there on. Logs are compared by this CRC. */
  readonly last: number;
  readonly lastCrc: number;
}

/** One object that lists entries of lower levels. */
export interface Page extends Stretch {
  readonly level: number;
  /** The CRC of the page's object. */
  readonly crc: number;
}

export type Entry = LogObject | Page;

export function isLogObject(entry: Entry): entry is LogObject {
  return entry.level === 0;
}

export interface TableRef {
  /** This is a path in the store, or one of the names in `tables.ts`. */
  readonly name: string;
  /**
   * The table records progress through the log, such as consumer offsets, so it is valid only with the log up to
   * `progressAt`.
   */
  readonly isProgress: boolean;
  /** The key of the manifest that holds the table's bytes. `at` counts from the end of that manifest's JSON. */
  readonly key: string;
  readonly at: number;
  readonly length: number;
  /** The length and the CRC after inflating. */
  readonly size: number;
  readonly crc: number;
}

/**
 * The writer of `epoch` had a log that diverged from the bucket's at the physical offset `at`, and replaced the
 * bucket's log from there on.
 */
export interface Fork {
  readonly epoch: number;
  readonly at: number;
}

/** A copy of the compaction logs, as `compacted.ts` describes it. */
export interface CompactedCopy {
  readonly folder: string;
  /** The newest message of every key is either in the copy, or in the log at or after this physical offset. */
  readonly covers: number;
  readonly topics: readonly string[];
}

/** A manifest's JSON. `writer`, `sequence`, `timeMs` and `isFull` are as in its name. */
export interface Manifest extends ManifestName {
  /** A random id of the backup. It is chosen for the first manifest of a prefix, and never changes. */
  readonly storeId: string;
  readonly cluster: string;
  readonly brokerName: string;
  /** The number of the election that made the writer master, or 0 with fixed roles. */
  readonly term: number;
  /** Where each election begins in the writer's log. Only a master under a controller has this. */
  readonly elections?: readonly Epoch[] | undefined;
  /** The previous writer's manifest that this writer continued, and the offset up to which it kept that log. */
  readonly parent?: { readonly key: string; readonly end: number } | undefined;
  /**
   * When the backup last passed between a restored store and the store that it was restored from, and where the
   * restored log ended.
   */
  readonly restored?: { readonly epoch: number; readonly end: number; readonly atMs?: number } | undefined;
  /** This is mappedFileSizeCommitLog. */
  readonly fileSize: number;
  /**
   * From this physical offset on the log consists of DLedger entries. It is 0 if the writer had nothing of a plain log
   * before them, so a restore then looks at the files.
   */
  readonly entriesFrom?: number | undefined;
  /**
   * The settings that decide how the store's files are read, as they would be written in a broker's configuration file.
   */
  readonly settings: Readonly<Record<string, string>>;
  /** The bucket has the log from `start`, where a file begins, to `end`, where a record ends, except for `gaps`. */
  readonly start: number;
  readonly end: number;
  /**
   * These ranges had left the broker's disk before they could be uploaded. Each ends where a file begins. An empty one
   * lies between two logs that could not be shown to belong together. A restored log begins behind the last.
   */
  readonly gaps: ReadonlyArray<readonly [from: number, to: number]>;
  readonly forks: readonly Fork[];
  /** The entries are in the order of the log. The first may begin before `start`. */
  readonly log: readonly Entry[];
  readonly tables: readonly TableRef[];
  /**
   * Where the log ended when the tables of progress, such as consumer offsets, were copied. It is never above `end`.
   */
  readonly progressAt: number;
  /**
   * The bucket has everything that the broker had confirmed by this time. It is 0 until the first upload has caught up.
   */
  readonly completeMs: number;
  /**
   * The writer's gantryBucketMaxLagMillis. A running writer answers a restored store's question within this time
   * (bucket/backup/epoch-markers.ts).
   */
  readonly maxLagMs?: number | undefined;
  /**
   * The latest store time of the messages that have expired, if any have. Older manifests are removed. The last full
   * one of them stays.
   */
  readonly expiredMs?: number | undefined;
  readonly compacted?: CompactedCopy | undefined;
  readonly kept?: KeptList | undefined;
}

/** Returns the physical offset from which the bucket has the log without a gap. A restored log begins there. */
export function wholeFrom(manifest: Pick<Manifest, 'start' | 'gaps'>): number {
  return Math.max(manifest.start, manifest.gaps.at(-1)?.[1] ?? 0);
}

/** Returns the lowest offset from which a writer after `epoch` has replaced the log, or Infinity if none has. */
export function firstForkAfter({ forks }: Manifest, epoch: number): number {
  return Math.min(...forks.filter((fork) => fork.epoch > epoch).map(({ at }) => at));
}

/** Tells whether a restore of this manifest needs kept files. */
export function needsKept({ completeMs, kept }: Pick<Manifest, 'completeMs' | 'kept'>): boolean {
  return copiesInUse(kept, completeMs).length + (kept?.lacking.length ?? 0) > 0;
}

/** Returns the head and the JSON of a manifest. */
export function encodeManifest(manifest: Manifest): Uint8Array {
  return encodeDocument(manifest, needsKept(manifest) ? KEPT_VERSION : FIRST_VERSION);
}

/** Returns the head and the JSON of a page, a list or a catalog. */
export function encodeDocument(value: unknown, version: number = FIRST_VERSION): Uint8Array {
  const json = deflateRawSync(JSON.stringify(value));
  const bytes = Buffer.concat([Buffer.alloc(HEAD_BYTES), json]);
  for (const [i, field] of [MAGIC, version, json.length, crc32(json)].entries()) {
    bytes.writeInt32BE(field, 4 * i);
  }
  return bytes;
}

/**
 * Returns the combined length of head and JSON. `bytes` must hold at least the head. @throws BucketDamage, GantryError
 * CONFIG_UNSUPPORTED
 */
export function documentBytes(url: string, key: string, bytes: Uint8Array): number {
  const view = viewOf(bytes);
  if (bytes.length < HEAD_BYTES || view.getInt32(0) !== MAGIC) throw new BucketDamage(url, key, 'has no valid head');
  const version = view.getInt32(4);
  const length = view.getInt32(8);
  if (version !== FIRST_VERSION && version !== KEPT_VERSION) {
    const text = `${key} in ${url} has version ${version} of the format, and this Gantry knows only ${FIRST_VERSION} and ${KEPT_VERSION}`;
    throw new GantryError('CONFIG_UNSUPPORTED', text);
  }
  if (length < 0 || length > MAX_JSON_BYTES) throw new BucketDamage(url, key, 'has no valid head');
  return HEAD_BYTES + length;
}

/** @throws BucketDamage, GantryError CONFIG_UNSUPPORTED */
export function decodeDocument(url: string, key: string, bytes: Uint8Array): unknown {
  const end = documentBytes(url, key, bytes);
  if (bytes.length < end) throw new BucketDamage(url, key, `is truncated: it ends before byte ${end}`);
  const json = bytes.subarray(HEAD_BYTES, end);
  if (crc32(json) !== viewOf(bytes).getInt32(12)) throw new BucketDamage(url, key, 'is corrupt: its checksum is wrong');
  try {
    return JSON.parse(inflateRawSync(json, { maxOutputLength: MAX_JSON_BYTES }).toString());
  } catch (error) {
    throw new BucketDamage(url, key, `cannot be read: ${errorText(error)}`);
  }
}

/** Returns where the tables begin in the manifest `key`. @throws as `readManifest` */
export async function tablesStart(bucket: Bucket, key: string): Promise<number> {
  return documentBytes(bucket.url, key, await getNeeded(bucket, key, { start: 0, length: HEAD_BYTES }));
}

/** @throws BucketDamage, BucketError, GantryError CONFIG_UNSUPPORTED */
export async function readManifest(bucket: Bucket, key: string): Promise<Manifest> {
  let bytes = await getNeeded(bucket, key, { start: 0, length: FIRST_READ_BYTES });
  const length = documentBytes(bucket.url, key, bytes);
  if (length > FIRST_READ_BYTES) bytes = await getNeeded(bucket, key, { start: 0, length });
  const value = decodeDocument(bucket.url, key, bytes);
  if (!isManifest(value)) throw new BucketDamage(bucket.url, key, 'is no valid manifest');
  if (manifestKey(value) !== key) throw new BucketDamage(bucket.url, key, `holds the manifest ${manifestKey(value)}`);
  return value;
}

function hasCounts(value: unknown, ...names: string[]): value is Record<string, unknown> {
  return isRecord(value) && names.every((name) => Number.isSafeInteger(value[name]) && (value[name] as number) >= 0);
}

/** Returns whether `value` is a list of entries in the order of the log, all with a level below `belowLevel`. */
export function isEntryList(value: unknown, belowLevel: number): value is Entry[] {
  let end = 0;
  const isNext = (item: unknown): boolean => {
    if (!hasCounts(item, 'start', 'end', 'level') || !WRITER.test(String(item['writer']))) return false;
    const entry = item as unknown as Entry;
    if (entry.start < end || entry.end <= entry.start || entry.level >= belowLevel) return false;
    end = entry.end;
    return !isLogObject(entry) || (hasCounts(item, 'stored', 'last') && entry.stored <= entry.end - entry.start);
  };
  return Array.isArray(value) && value.every(isNext);
}

/** No part of the path is empty or begins with a dot, so a table can't be written outside the store. */
const TABLE_NAME = /^\w[\w.%|-]*(\/[\w%|-][\w.%|-]*)*$/;

function isTableRef(value: unknown): boolean {
  if (!hasCounts(value, 'at', 'length', 'size', 'crc')) return false;
  return TABLE_NAME.test(String(value['name'])) && parseManifestKey(String(value['key'])) !== undefined;
}

function isManifest(value: unknown): value is Manifest {
  const numbers = ['sequence', 'timeMs', 'term', 'fileSize', 'start', 'end', 'progressAt', 'completeMs'];
  if (!hasCounts(value, ...numbers) || value['fileSize'] === 0 || !isRecord(value['settings'])) return false;
  const { compacted, elections = [], gaps, forks, kept, log, tables } = value;
  if (kept !== undefined && !isKeptList(kept)) return false;
  if (compacted !== undefined && !(hasCounts(compacted, 'covers') && Array.isArray(compacted['topics']))) return false;
  return (
    ['writer', 'storeId', 'cluster', 'brokerName'].every((name) => typeof value[name] === 'string') &&
    Array.isArray(gaps) &&
    gaps.every((gap) => Array.isArray(gap) && gap.length === 2 && gap.every(Number.isSafeInteger)) &&
    Array.isArray(elections) &&
    elections.every((election) => hasCounts(election, 'epoch', 'startOffset')) &&
    Array.isArray(forks) &&
    forks.every((fork) => hasCounts(fork, 'epoch', 'at')) &&
    isEntryList(log, Number.POSITIVE_INFINITY) &&
    Array.isArray(tables) &&
    tables.every(isTableRef)
  );
}
