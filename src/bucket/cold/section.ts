// Reads the parts of one section from the bucket, and finds sections in a chain. Every byte that is returned has passed
// a checksum.

import { firstReached, GantryError } from '../../common/index.ts';
import { BucketDamage, firstBlock, scanBlocks } from '../format/index.ts';
import type { Bucket, TakeBytes } from '../target/index.ts';
import type { ByteCache } from './byte-cache.ts';
import { type Chain, type ColdQueue, sectionKey } from './catalog.ts';
import {
  DIRECTORY_ENTRY_BYTES,
  KEY_BYTES,
  layoutOf,
  SECTION_VERSION,
  type SectionHead,
  type SectionLayout,
  slotOf,
  UNIT_BYTES,
  Units,
  WIDE,
} from './section-format.ts';

/** A search gives up after this many damaged sections in a row, since each costs a GET. */
const MAX_DAMAGED_PROBES = 16;

export interface SectionDependencies {
  readonly bucket: Bucket;
  readonly cache: ByteCache;
  /** Reads the physical offsets [from, to) from the log objects. */
  readLog(from: number, to: number): Promise<Uint8Array>;
  /** Is told of damage that a search has stepped over. */
  onDamage?(damage: BucketDamage): void;
  /** Works like `BucketLog.scan`. */
  scanLog(from: number, to: number, take: TakeBytes): Promise<void>;
}

/**
 * What a section has of one queue: the units [first, first + count), and the queue's end offset as of the end of the
 * section.
 */
export interface QueueRun {
  readonly first: number;
  readonly count: number;
  readonly end: number;
}

/** This stands for a queue that had not begun by the section's end. */
const NO_RUN: QueueRun = { first: 0, count: 0, end: 0 };

/** The queues of a section, in the order of their ids. */
export class Directory {
  readonly #bytes: Buffer;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  runOf({ id }: ColdQueue): QueueRun {
    const bytes = this.#bytes;
    const isReached = (i: number): boolean => bytes.readUInt32BE(i * DIRECTORY_ENTRY_BYTES) >= id;
    const at = firstReached(0, bytes.length / DIRECTORY_ENTRY_BYTES, isReached) * DIRECTORY_ENTRY_BYTES;
    if (at >= bytes.length || bytes.readUInt32BE(at) !== id) return NO_RUN;
    return {
      first: bytes.readUInt32BE(at + 4),
      count: bytes.readUInt32BE(at + 8),
      end: bytes.readUIntBE(at + 12, WIDE),
    };
  }
}

export class Section {
  readonly key: string;
  readonly number: number;
  readonly head: SectionHead;
  readonly #deps: SectionDependencies;
  readonly #layout: SectionLayout;
  /** The first block, which has the head, the slots and, unless there are very many queues, the directory. */
  readonly #start: Buffer;

  private constructor(deps: SectionDependencies, key: string, number: number, start: Buffer) {
    const { head, layout } = readHead(deps.bucket, key, start);
    this.head = head;
    this.key = key;
    this.number = number;
    this.#deps = deps;
    this.#layout = layout;
    this.#start = start;
  }

  /** Fetches the first block of a section. Like all methods of this class, it throws BucketError and BucketDamage. */
  static open(deps: SectionDependencies, chain: Chain, number: number): Promise<Section> {
    const key = sectionKey(chain, number);
    return deps.cache.load(key, async () => new Section(deps, key, number, await firstBlock(deps.bucket, key)));
  }

  /**
   * Returns the first section of a chain for which `passes` is true, or undefined. `passes` must be true for all later
   * sections too. The search begins at the number `guess` and widens its steps, so a good guess saves most of the GETs.
   *
   * It steps over damaged sections, and fails only if one of them may be the answer. A damaged section right before the
   * result may be the answer, unless `isFirst` tells from the result alone that no earlier section passes.
   */
  static async first(
    deps: SectionDependencies,
    chain: Chain,
    guess: number,
    passes: (section: Section) => boolean | Promise<boolean>,
    isFirst?: (section: Section) => boolean | Promise<boolean>,
  ): Promise<Section | undefined> {
    let low = chain.first;
    let high = chain.end;
    let found: Section | undefined;
    for (let next = guess, step = 1; low < high; step *= 2) {
      const number = Math.min(Math.max(next, low), high - 1);
      const probe = await Section.#probe(deps, chain, [low, number, high], passes);
      if (probe instanceof BucketDamage) {
        if (found === undefined || !(await isFirst?.(found))) throw probe;
        break;
      }
      if (probe.passes) [high, found] = [probe.section.number, probe.section];
      else low = probe.section.number + 1;
      const middle = Math.floor((low + high) / 2);
      next = probe.passes ? Math.max(middle, number - step) : Math.min(middle, number + step);
    }
    return found;
  }

  /** Returns the first section with a record that was stored at `time` or later. */
  static firstSince(deps: SectionDependencies, chain: Chain, time: number): Promise<Section | undefined> {
    const passes = ({ head }: Section): boolean => head.newest >= time;
    return Section.first(deps, chain, chain.first, passes, ({ head }) => head.oldest < time);
  }

  /** Tests the first intact section from `number` up, or else from there down. Returns the damage if there is none. */
  static async #probe(
    deps: SectionDependencies,
    chain: Chain,
    [low, number, high]: readonly [number, number, number],
    passes: (section: Section) => boolean | Promise<boolean>,
  ): Promise<{ section: Section; passes: boolean } | BucketDamage> {
    let damage: BucketDamage | undefined;
    for (let n = 0; n < Math.min(high - low, MAX_DAMAGED_PROBES); n++) {
      try {
        const section = await Section.open(deps, chain, number + n < high ? number + n : high - 1 - n);
        return { section, passes: await passes(section) };
      } catch (error) {
        if (!(error instanceof BucketDamage)) throw error;
        deps.onDamage?.(error);
        damage ??= error;
      }
    }
    if (high - low > MAX_DAMAGED_PROBES) throw damage;
    return damage!;
  }

  get byteLength(): number {
    return this.#start.length;
  }

  async directory(): Promise<Directory> {
    return new Directory(await this.#cached(this.#layout.directory, this.#layout.keys));
  }

  /** Returns the units of each of a topic's queues. They are stored side by side, so one GET fetches them all. */
  async unitsOf(queues: readonly ColdQueue[]): Promise<Units[]> {
    const directory = await this.directory();
    const runs = queues.map((queue) => directory.runOf(queue));
    const filled = runs.filter(({ count }) => count > 0);
    const to = filled.reduce((end, { first, count }) => Math.max(end, first + count), 0);
    const from = filled.reduce((start, { first }) => Math.min(start, first), to);
    const all = await this.units(from, to);
    return runs.map(({ first, count }) =>
      count === 0 ? all.slice(0, 0) : all.slice(first - from, first - from + count),
    );
  }

  async units(from: number, to: number): Promise<Units> {
    return new Units(await this.#cached(this.#layout.units + from * UNIT_BYTES, this.#layout.units + to * UNIT_BYTES));
  }

  /** Returns the numbers of the units whose records may have a key with this hash, the newest first. */
  async candidates(hash: number): Promise<number[]> {
    const slot = this.#layout.slots + 4 * slotOf(hash);
    const bounds = await this.#cached(slot, slot + 8);
    const { keys: base } = this.#layout;
    const keys = await this.#cached(
      base + bounds.readUInt32BE(0) * KEY_BYTES,
      base + bounds.readUInt32BE(4) * KEY_BYTES,
    );
    const found = new Set<number>();
    for (let at = keys.length - KEY_BYTES; at >= 0; at -= KEY_BYTES) {
      if (keys.readUInt32BE(at) === hash) found.add(keys.readUInt32BE(at + 4));
    }
    return [...found];
  }

  /** Hands the bytes [from, to) of the records to `take` as they arrive. Positions are counted like `Units.at`. */
  scanRecords(from: number, to: number, take: TakeBytes): Promise<void> {
    const isInLog = this.head.recordBytes === 0;
    const base = isInLog ? this.head.from : this.#layout.records;
    const shifted: TakeBytes = (bytes, at) => take(bytes, at - base);
    return isInLog ? this.#deps.scanLog(base + from, base + to, shifted) : this.#scan(base + from, base + to, shifted);
  }

  /** Fetches one record. It is not cached. */
  record(units: Units, i: number): Promise<Uint8Array> {
    const from = units.at(i);
    const to = units.at(i) + units.size(i);
    if (this.head.recordBytes === 0) return this.#deps.readLog(this.head.from + from, this.head.from + to);
    return this.#fetch(this.#layout.records + from, this.#layout.records + to);
  }

  async #cached(from: number, to: number): Promise<Buffer> {
    if (to <= this.#start.length || from === to) return this.#start.subarray(from, to);
    const bytes = await this.#deps.cache.load(`${this.key} ${from} ${to}`, () => this.#fetch(from, to));
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  async #fetch(from: number, to: number): Promise<Uint8Array> {
    const target = Buffer.allocUnsafeSlow(to - from);
    await this.#scan(from, to, (bytes, at) => target.set(bytes, at - from));
    return target;
  }

  #scan(from: number, to: number, take: TakeBytes): Promise<void> {
    return scanBlocks(this.#deps.bucket, { key: this.key, stored: this.#layout.end }, from, to, take);
  }
}

/** Reads all of a section for its checksums, and keeps none of it. @throws BucketError, BucketDamage */
export async function checkSection(bucket: Bucket, key: string): Promise<void> {
  const start = await firstBlock(bucket, key);
  const { end } = readHead(bucket, key, start).layout;
  if (start.length < end) await scanBlocks(bucket, { key, stored: end }, start.length, end, () => {});
}

/** `start` is the section's first block. */
function readHead({ url }: Bucket, key: string, start: Buffer): { head: SectionHead; layout: SectionLayout } {
  const headBytes = start.readUInt32BE(0);
  const head = JSON.parse(start.toString('utf8', 4, 4 + headBytes)) as SectionHead;
  if (head.version !== SECTION_VERSION) {
    throw new GantryError('BUCKET', `${key} in ${url} has version ${head.version}, which this Gantry can't read`);
  }
  return { head, layout: layoutOf(head, headBytes) };
}
