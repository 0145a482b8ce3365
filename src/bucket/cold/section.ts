// Reads the parts of one section from the bucket, and finds sections in a chain. Every byte that is returned has passed
// a checksum.

import { GantryError } from '../../common/index.ts';
import { type ByteCache, readHead, SECTION_VERSION, SectionIndex, type Units } from '../../store/index.ts';
import { BucketDamage, firstBlock, scanBlocks } from '../format/index.ts';
import type { Bucket, TakeBytes } from '../target/index.ts';
import { type Chain, sectionKey } from './catalog.ts';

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

export class Section extends SectionIndex {
  readonly key: string;
  readonly number: number;
  readonly #deps: SectionDependencies;
  /** The first block, which has the head, the slots and, unless there are very many queues, the directory. */
  readonly #start: Buffer;

  private constructor(deps: SectionDependencies, key: string, number: number, start: Buffer) {
    super(requireVersion(deps.bucket, key, start));
    this.key = key;
    this.number = number;
    this.#deps = deps;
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

  /** Hands the bytes [from, to) of the records to `take` as they arrive. Positions are counted like `Units.at`. */
  scanRecords(from: number, to: number, take: TakeBytes): Promise<void> {
    const isInLog = this.head.recordBytes === 0;
    const base = isInLog ? this.head.from : this.layout.records;
    const shifted: TakeBytes = (bytes, at) => take(bytes, at - base);
    return isInLog ? this.#deps.scanLog(base + from, base + to, shifted) : this.#scan(base + from, base + to, shifted);
  }

  /** Fetches one record. It is not cached. */
  record(units: Units, i: number): Promise<Uint8Array> {
    const from = units.at(i);
    const to = units.at(i) + units.size(i);
    if (this.head.recordBytes === 0) return this.#deps.readLog(this.head.from + from, this.head.from + to);
    return this.#fetch(this.layout.records + from, this.layout.records + to);
  }

  protected async read(from: number, to: number): Promise<Buffer> {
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
    return scanBlocks(this.#deps.bucket, { key: this.key, stored: this.layout.end }, from, to, take);
  }
}

/** Reads all of a section for its checksums, and keeps none of it. @throws BucketError, BucketDamage */
export async function checkSection(bucket: Bucket, key: string): Promise<void> {
  const start = await firstBlock(bucket, key);
  const { end } = readHead(requireVersion(bucket, key, start)).layout;
  if (start.length < end) await scanBlocks(bucket, { key, stored: end }, start.length, end, () => {});
}

/** Returns `start`, which is the section's first block. */
function requireVersion({ url }: Bucket, key: string, start: Buffer): Buffer {
  const { version } = readHead(start).head;
  if (version === SECTION_VERSION) return start;
  throw new GantryError('BUCKET', `${key} in ${url} has version ${version}, which this Gantry can't read`);
}
