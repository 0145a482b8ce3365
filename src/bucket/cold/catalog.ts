// The catalog says which sections the cold tier has, and where each queue begins and ends in them
// (docs/formats/bucket.md). A section is the index of a stretch of the log. A topic that is kept longer than the log
// is repacked into sections of its own (`packs`), which hold its records too. The catalog's size grows with the number
// of queues, not with the number of messages.
//
// Only the writer of the backup stores a catalog. It stores the sections first, then the next number if that is free,
// and then checks by a listing that this is the highest. Only then does it remove anything. The last two catalogs stay.
//
// An attempt that fails leaves sections that no catalog names. They are removed when their chain expires past them.
// Those of a topic without a chain are removed with the next file of the log.

import { crc32, GantryError, isRecord, newMap } from '../../common/index.ts';
import type { Limit } from '../../store/index.ts';
import { BucketDamage, decodeDocument, encodeDocument, getNeeded } from '../format/index.ts';
import { type Bucket, faultOf, listAll } from '../target/index.ts';

export const CATALOGS = 'cold/catalog/';
export const LOG_FOLDER = 'cold/log/';
export const PACK_FOLDERS = 'cold/topics/';
const NUMBER_DIGITS = 12;
/** The catalog before the newest stays, and is used if the newest is damaged. */
const KEPT_CATALOGS = 2;

/** If a topic is deleted and created again, its queues are new queues with new ids. */
export interface ColdQueue {
  readonly topic: string;
  readonly queueId: number;
  readonly id: number;
  /** The tier has the queue offsets [first, end). Those below `packedEnd` are stored in the topic's own sections. */
  first: number;
  packedEnd: number;
  end: number;
  /** The physical offset of its last record, and that record's store time, which is 0 if it is not known. */
  last: number;
  lastMs: number;
}

/** A sequence of sections with the numbers [first, end), in the order of the log. */
export interface Chain {
  readonly folder: string;
  first: number;
  end: number;
  /** The physical offsets that they cover. */
  from: number;
  to: number;
  /** The latest store time in the last section. */
  newest: number;
  /**
   * A token is a random part of a section's name, so that no writer replaces another's section. Each entry gives the
   * token for the sections from the number `first` on.
   */
  tokens: Array<readonly [first: number, token: string]>;
}

/** A removal that is still to be done: the objects in `folder` with numbers less than `below` are no longer needed. */
export interface Sweep {
  readonly folder: string;
  readonly below: number;
}

/**
 * The tier has left out a topic's records up to the one at `last`, because the topic was deleted at the physical offset
 * `at`. A restore to an earlier time undoes that deletion.
 */
export interface Deletion {
  readonly at: number;
  readonly last: number;
  /** The topic's repacked messages, which stay until `untilMs`. `logFrom` is where the log began at the deletion. */
  readonly packed?: { chain: Chain; queues: ColdQueue[]; logFrom: number; untilMs: number } | undefined;
}

/** The catalog's JSON. `Catalog` and `ColdQueue` explain the fields that have no comment here. */
interface Saved {
  /** The backup that it describes. A catalog of another one is ignored. */
  storeId: string;
  /**
   * The writer's epoch. A fork of a later epoch below `log.to` voids the sections from that file on, also those of
   * repacked topics, which keep their records before the fork if the log no longer has that file. No section has
   * records of two files.
   */
  epoch: number;
  /** The next queue's `id`. */
  nextId: number;
  nextPack?: number;
  /** The chain of the log's sections. It begins and ends with a file of the log. */
  log: Chain;
  packs: Array<[topic: string, chain: Chain]>;
  queues: Array<
    [
      topic: string,
      queueId: number,
      id: number,
      first: number,
      packedEnd: number,
      end: number,
      last: number,
      lastMs: number,
    ]
  >;
  sweeps: Sweep[];
  /** A writer whose store lacks such a deletion indexes the log again. */
  deleted?: Array<[topic: string, deletion: Deletion]>;
  /** The retention in force in ms for a topic, or with the name "" for the log. */
  kept?: Array<[name: string, time: Limit]>;
}

export function emptyChain(folder: string, at: number, first = 0): Chain {
  return { folder, first, end: first, from: at, to: at, newest: 0, tokens: [] };
}

/** The checksum keeps apart topics whose names differ only in case or in characters that a key can't have. */
export function packFolder(topic: string): string {
  return `${PACK_FOLDERS}${topic.replace(/[^\w-]/g, '_').slice(0, 100)}-${crc32(Buffer.from(topic)).toString(16)}/`;
}

export function digits(number: number): string {
  return String(number).padStart(NUMBER_DIGITS, '0');
}

export function sectionKey(chain: Chain, number: number): string {
  return `${chain.folder}${digits(number)}-${chain.tokens.findLast(([first]) => first <= number)?.[1]}`;
}

export function sectionKeys(chain: Chain): string[] {
  return Array.from({ length: chain.end - chain.first }, (_, i) => sectionKey(chain, chain.first + i));
}

/** Adds a section that ends at `to` to a chain, and returns the key under which it must be stored. */
export function extendChain(chain: Chain, token: string, to: number, newest: number): string {
  chain.to = to;
  chain.newest = newest;
  if (chain.tokens.at(-1)?.[1] !== token) chain.tokens.push([chain.end, token]);
  return sectionKey(chain, chain.end++);
}

/** Readers share a catalog, so it is never changed once it is saved. A writer changes a `copy`. */
export class Catalog {
  /** This is 0 for a catalog that was never saved. */
  number = 0;
  readonly storeId: string;
  /**
   * The epoch of the backup's writer at the last save. The catalog does not yet reflect forks of later epochs
   * (forks.ts).
   */
  epoch: number;
  nextId: number;
  /**
   * The first number of a new chain of a repacked topic. It is above the numbers of all chains that have ended. If a
   * topic's next chain used those again, readers would find the old sections in their caches, and a late removal of the
   * old sections would remove the new sections.
   */
  nextPack: number;
  readonly log: Chain;
  readonly packs: Map<string, Chain>;
  readonly topics: Map<string, Map<number, ColdQueue>> = new Map();
  sweeps: Sweep[];
  readonly deleted: Map<string, Deletion>;
  /** This is false for the catalog of an earlier version, which left deleted topics out without recording that. */
  readonly listsDeletions: boolean;
  /** The retention times in ms, by topic (repack/grace.ts). */
  kept: ReadonlyMap<string, Limit>;

  private constructor(saved: Saved) {
    this.storeId = saved.storeId;
    this.epoch = saved.epoch;
    this.nextId = saved.nextId;
    this.nextPack = saved.nextPack ?? 0;
    this.log = structuredClone(saved.log);
    this.packs = new Map(structuredClone(saved.packs));
    this.sweeps = [...saved.sweeps];
    this.deleted = new Map(structuredClone(saved.deleted));
    this.listsDeletions = saved.deleted !== undefined;
    this.kept = new Map(saved.kept);
    for (const [topic, queueId, id, first, packedEnd, end, last, lastMs] of saved.queues) {
      this.#set({ topic, queueId, id, first, packedEnd, end, last, lastMs });
    }
  }

  static empty(storeId: string, epoch: number, start: number): Catalog {
    return new Catalog({
      storeId,
      epoch,
      nextId: 1,
      log: emptyChain(LOG_FOLDER, start),
      packs: [],
      queues: [],
      sweeps: [],
      deleted: [],
    });
  }

  /**
   * Returns the newest catalog, or undefined if there is none. `known` is returned without a GET if it is the newest.
   * @throws BucketError, and BucketDamage if no catalog is intact.
   */
  static async load(
    bucket: Bucket,
    known?: Catalog,
    onDamage?: (damage: BucketDamage) => void,
  ): Promise<Catalog | undefined> {
    const numbers = await catalogNumbers(bucket);
    const newest = numbers.at(-1);
    if (newest === undefined) {
      if (known === undefined || known.number === 0) return undefined;
      throw new BucketDamage(bucket.url, CATALOGS + digits(known.number), 'is missing', true);
    }
    if (known?.number === newest) return known;
    let failure: BucketDamage | undefined;
    for (const number of numbers.reverse()) {
      const key = CATALOGS + digits(number);
      try {
        const saved = decodeDocument(bucket.url, key, await getNeeded(bucket, key));
        if (!isSaved(saved)) throw new BucketDamage(bucket.url, key, 'is no valid catalog');
        return Object.assign(new Catalog(saved), { number: newest });
      } catch (error) {
        if (!(error instanceof BucketDamage)) throw error;
        failure ??= error;
        onDamage?.(error);
      }
    }
    throw failure;
  }

  copy(): Catalog {
    return Object.assign(new Catalog(this.#saved()), { number: this.number + 1 });
  }

  /**
   * Stores a pending catalog as the newest catalog. @throws BucketError, and GantryError BUCKET if another writer was
   * faster.
   */
  async save(bucket: Bucket): Promise<void> {
    const key = CATALOGS + digits(this.number);
    const isNew = await bucket.put(key, encodeDocument(this.#saved()), { ifAbsent: true });
    // Old catalogs are removed, so the PUT of a writer that is far behind can succeed. The listing reveals this case,
    // because it contains a higher number.
    const numbers = await catalogNumbers(bucket);
    if (!isNew || numbers.at(-1) !== this.number) {
      throw new GantryError('BUCKET', `${key} in ${bucket.url} is outdated`);
    }
    try {
      for (const old of numbers.slice(0, -KEPT_CATALOGS)) await bucket.delete(CATALOGS + digits(old));
    } catch (error) {
      // The catalog is saved even without the right to delete, and the broker reports that lack by itself.
      if (faultOf(error) !== 'refusing') throw error;
    }
  }

  /** Returns whether no later catalog has been stored. @throws BucketError */
  async isNewest(bucket: Bucket): Promise<boolean> {
    return (await catalogNumbers(bucket)).at(-1) === this.number;
  }

  /** @throws BucketDamage if the bucket has neither this catalog nor a later one, and BucketError. */
  async requireStored(bucket: Bucket): Promise<void> {
    if (((await catalogNumbers(bucket)).at(-1) ?? 0) < this.number) {
      throw new BucketDamage(bucket.url, CATALOGS + digits(this.number), 'is missing', true);
    }
  }

  find(topic: string, queueId: number): ColdQueue | undefined {
    return this.topics.get(topic)?.get(queueId);
  }

  queuesOf(topic: string): ColdQueue[] {
    return [...(this.topics.get(topic)?.values() ?? [])];
  }

  chains(): Chain[] {
    return [this.log, ...this.packs.values()];
  }

  hasSection(key: string): boolean {
    return this.chains().some((chain) => key.startsWith(chain.folder) && sectionKeys(chain).includes(key));
  }

  /** Yields all queues, those of one topic together. */
  *queues(): Generator<ColdQueue> {
    for (const queues of this.topics.values()) yield* queues.values();
  }

  /** Begins a queue at `offset`. An earlier one of the same name is forgotten. */
  begin(topic: string, queueId: number, offset: number, position: number): ColdQueue {
    return this.#set({
      topic,
      queueId,
      id: this.nextId++,
      first: offset,
      packedEnd: 0,
      end: offset,
      last: position,
      lastMs: 0,
    });
  }

  /** Notes that the record at `position` is left out, because its topic was deleted at `at`. */
  leaveOut(topic: string, position: number, at: number, packed?: Deletion['packed']): void {
    const old = this.deleted.get(topic);
    if (packed !== undefined && old?.packed !== undefined) this.#sweepAll(old.packed.chain);
    this.deleted.set(topic, { at, last: Math.max(position, old?.last ?? 0), packed: packed ?? old?.packed });
  }

  /**
   * Forgets the queues that are empty or whose topic was deleted, and the sections that only they needed. The repacked
   * messages of a deleted topic stay for `keptMs`, or until the log no longer reaches back to before the deletion.
   */
  prune(deletedBelow: (topic: string) => number, nowMs: number, keptMs: number): void {
    for (const [topic, queues] of this.topics) {
      const at = deletedBelow(topic);
      const filled = [...queues.values()].filter(({ first, end }) => first < end);
      const gone = filled.filter(({ last }) => last < at);
      queues.clear();
      for (const queue of filled) if (queue.last >= at) queues.set(queue.queueId, queue);
      if (queues.size === 0) this.topics.delete(topic);
      for (const { last } of gone) this.leaveOut(topic, last, at);
      const chain = this.packs.get(topic);
      if (chain === undefined || [...queues.values()].some(isPacked)) continue;
      this.packs.delete(topic);
      this.nextPack = Math.max(this.nextPack, chain.end);
      const packed = { chain, queues: gone.filter(isPacked), logFrom: this.log.from, untilMs: nowMs + keptMs };
      if (packed.queues.length > 0) this.leaveOut(topic, 0, at, packed);
      else this.#sweepAll(chain);
    }
    for (const [topic, { at, last, packed }] of this.deleted) {
      if (at <= this.log.from) this.deleted.delete(topic);
      else if (packed !== undefined && packed.untilMs <= nowMs) this.deleted.set(topic, { at, last });
      else continue;
      if (packed !== undefined) this.#sweepAll(packed.chain);
    }
  }

  /** Gives a topic its repacked messages back. The log's chain must be empty, so that the rest is indexed again. */
  undelete(topic: string): void {
    const { packed } = this.deleted.get(topic) ?? {};
    this.deleted.delete(topic);
    if (packed === undefined) return;
    this.packs.set(topic, packed.chain);
    for (const queue of packed.queues) {
      this.#set({ ...queue, end: queue.packedEnd, last: packed.chain.to - 1, lastMs: 0 });
    }
  }

  #sweepAll({ folder, end }: Chain): void {
    this.sweeps.push({ folder, below: end });
  }

  /** Makes a chain begin with the section `first`, at the physical offset `from`. */
  shorten(chain: Chain, first: number, from: number): void {
    chain.first = first;
    chain.from = from;
    chain.tokens = chain.tokens.filter((_, i) => (chain.tokens[i + 1]?.[0] ?? Infinity) > first);
    this.sweeps.push({ folder: chain.folder, below: first });
  }

  #set(queue: ColdQueue): ColdQueue {
    this.topics.getOrInsertComputed(queue.topic, newMap).set(queue.queueId, queue);
    return queue;
  }

  #saved(): Saved {
    const { storeId, epoch, nextId, nextPack, log, sweeps } = this;
    const deleted = [...this.deleted];
    const kept = [...this.kept];
    const queues: Saved['queues'] = [];
    for (const q of this.queues()) {
      queues.push([q.topic, q.queueId, q.id, q.first, q.packedEnd, q.end, q.last, q.lastMs]);
    }
    return { storeId, epoch, nextId, nextPack, log, packs: [...this.packs], queues, sweeps, deleted, kept };
  }
}

function isPacked({ first, packedEnd }: ColdQueue): boolean {
  return first < packedEnd;
}

async function catalogNumbers(bucket: Bucket): Promise<number[]> {
  const numbers: number[] = [];
  for await (const { key } of listAll(bucket, CATALOGS)) {
    const name = key.slice(CATALOGS.length);
    if (/^\d+$/.test(name)) numbers.push(Number(name));
  }
  return numbers;
}

/** Sweeps remove objects, so no folder may lead out of `cold/`. */
function isFolder(value: unknown): boolean {
  return isRecord(value) && typeof value.folder === 'string' && /^cold\/(log|topics\/[\w-]+)\/$/.test(value.folder);
}

function isChain(value: unknown): boolean {
  if (!isRecord(value) || !isFolder(value) || !Array.isArray(value.tokens)) return false;
  return [value.first, value.end, value.from, value.to, value.newest].every(Number.isSafeInteger);
}

function isDeletion(value: unknown): boolean {
  return isRecord(value) && (value.packed === undefined || isChain(Object(value.packed).chain));
}

function isSaved(value: unknown): value is Saved {
  if (!isRecord(value) || typeof value.storeId !== 'string' || !isChain(value.log)) return false;
  const isList = (list: unknown, passes: (item: unknown) => boolean): boolean =>
    Array.isArray(list) && list.every(passes);
  return (
    isList(value.packs, (pack) => Array.isArray(pack) && isChain(pack[1])) &&
    isList(value.queues, (queue) => Array.isArray(queue) && queue.slice(1).every(Number.isSafeInteger)) &&
    isList(value.sweeps, isFolder) &&
    isList(value.deleted ?? [], (pair) => isDeletion(Object(pair)[1])) &&
    isList(value.kept ?? [], (pair) => Array.isArray(pair) && isRecord(pair[1]))
  );
}
