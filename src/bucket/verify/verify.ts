// Checks that a backup can be restored, and that its cold tier can be read. It only reads, and a broker may go on
// writing meanwhile.

import { crc32On, GantryError, sumBy } from '../../common/index.ts';
import { Verify } from '../../message/index.ts';
import { objectBytes } from '../../store/index.ts';
import { delimitLogObject } from '../backup/index.ts';
import {
  BucketDamage,
  BucketLog,
  type Entry,
  findKeptPart,
  isCrcOf,
  isLogObject,
  KEPT,
  type KeptCopy,
  type KeptPart,
  keptParts,
  LogIndex,
  type LogObject,
  logObjectKey,
  type Manifest,
  manifestKey,
  manifestNames,
  readCompactedList,
  readCompactedQueue,
  readKept,
  readManifest,
  readTable,
} from '../format/index.ts';
import { type Bucket, folderOf, listAll } from '../target/index.ts';
import { ColdObjects } from './cold-objects.ts';

export interface VerifyOptions {
  /** Only compares the log objects, sections and kept files with a listing, and reads no manifest but the newest. */
  readonly quick?: boolean | undefined;
  /** Called with the number of bytes of the log, the cold tier and the kept files that are checked so far, and the total. */
  readonly progress?: ((done: number, total: number) => void) | undefined;
}

export interface BucketProblem {
  readonly key: string;
  /** The physical offsets that can't be restored, if the object holds a part of the log. */
  readonly range?: readonly [from: number, to: number] | undefined;
  readonly text: string;
}

export interface BucketReport {
  /** This manifest was the newest intact one. */
  readonly manifest: Manifest;
  readonly manifests: number;
  /** Counts the log objects. `backup verify --json` prints the report under these names. */
  readonly pieces: number;
  /** The number of the cold tier's sections, and their size. They hold its index and the repacked topics. */
  readonly sections: number;
  readonly sectionBytes: number;
  /** The number of the copies of kept files, and their size. */
  readonly keptFiles: number;
  readonly keptBytes: number;
  /** Only the first `MAX_PROBLEMS` are listed. `problemCount` counts them all. */
  readonly problems: readonly BucketProblem[];
  readonly problemCount: number;
}

const MAX_PROBLEMS = 1000;
const READS_AT_ONCE = 4;

/** Returns undefined if the bucket has no manifest. @throws BucketError, and BucketDamage if no manifest is intact. */
export async function verifyBucket(bucket: Bucket, options: VerifyOptions = {}): Promise<BucketReport | undefined> {
  const passed: BucketDamage[] = [];
  const log = await BucketLog.open(bucket, (damage) => passed.push(damage));
  return log && (await new Verification(log, options).run(passed));
}

class Verification {
  readonly #log: BucketLog;
  readonly #bucket: Bucket;
  /** The manifest that is checked. `#log` may switch to a newer one meanwhile. */
  readonly #manifest: Manifest;
  readonly #options: VerifyOptions;
  readonly #index: LogIndex;
  readonly #problems: BucketProblem[] = [];
  #problemCount = 0;
  #logObjects = 0;
  #manifests = 1;
  #checkedBytes = 0;
  #sectionBytes = 0;
  readonly #keptBytes: number;
  /** The sizes of the objects in the folder that was listed last. */
  #listed = { folder: '', sizes: new Map<string, number>() };

  constructor(log: BucketLog, options: VerifyOptions) {
    this.#log = log;
    this.#bucket = log.bucket;
    this.#manifest = log.manifest;
    this.#keptBytes = sumBy(log.manifest.kept?.copies ?? [], ({ size }) => size);
    this.#options = options;
    this.#index = new LogIndex(log.bucket);
  }

  async run(passed: readonly BucketDamage[]): Promise<BucketReport> {
    const { quick } = this.#options;
    const manifest = this.#manifest;
    for (const damage of passed) this.#note(damage);
    for (const table of manifest.tables) await this.#attempt(() => readTable(this.#bucket, table));
    const cold = await ColdObjects.list(this.#bucket, manifest.storeId, (damage) => this.#note(damage));
    this.#sectionBytes = cold.sections.reduce((sum, { size = 0 }) => sum + size, 0);
    await inParallel(this.#wholeLog(), quick ? 1 : READS_AT_ONCE, (logObject) => this.#checkLogObject(logObject));
    await inParallel(cold.sections.values(), READS_AT_ONCE, async ({ key, size }) => {
      if (!quick || size === undefined) await cold.check(key);
      this.#advance(size ?? 0);
    });
    const copies = manifest.kept?.copies ?? [];
    await inParallel(copies.values(), quick ? 1 : READS_AT_ONCE, (copy) => this.#checkKept(copy));
    if (!quick) {
      await this.#checkCompacted();
      const names = manifestNames(this.#bucket, manifestKey(manifest));
      await inParallel(names, READS_AT_ONCE, ({ key }) => this.#checkOlderManifest(key));
    }
    const counts = { manifests: this.#manifests, pieces: this.#logObjects, problemCount: this.#problemCount };
    const ofColdTier = { sections: cold.sections.length, sectionBytes: this.#sectionBytes };
    const ofKept = { keptFiles: copies.length, keptBytes: this.#keptBytes };
    return { manifest, ...counts, ...ofColdTier, ...ofKept, problems: this.#problems };
  }

  /** Yields all log objects that can be found, and notes each range that has no log object and is not a known gap. */
  async *#wholeLog(): AsyncGenerator<LogObject> {
    const { start, end, gaps, log } = this.#manifest;
    let at = start;
    const reach = (offset: number): void => {
      if (offset <= at || gaps.some(([from, to]) => from <= at && offset <= to)) return;
      const key = manifestKey(this.#manifest);
      this.#note(new BucketDamage(this.#bucket.url, key, 'names no piece for a part of the log'), [at, offset]);
    };
    for await (const entry of this.#leaves(log)) {
      reach(entry.start);
      at = entry.end;
      if (isLogObject(entry)) yield entry;
    }
    reach(end);
  }

  /** Yields the log objects, and the pages that can't be read. */
  async *#leaves(entries: readonly Entry[]): AsyncGenerator<Entry> {
    for (const entry of entries) {
      if (entry.end <= this.#manifest.start) continue;
      const inner = isLogObject(entry) ? undefined : await this.#attempt(() => this.#index.entriesOf(entry), entry);
      if (inner === undefined) yield entry;
      else yield* this.#leaves(inner);
    }
  }

  async #checkLogObject(logObject: LogObject): Promise<void> {
    const { fileSize } = this.#manifest;
    const key = logObjectKey(logObject, fileSize);
    this.#logObjects++;
    // A log object that the listing lacks may have been merged since. Reading its range shows whether it is really
    // lost.
    if (!this.#options.quick || (await this.#listedSize(key)) !== objectBytes(logObject.stored)) {
      const bytes = await this.#attempt(
        () => this.#log.read(logObject.start, logObject.start + logObject.stored),
        logObject,
      );
      const fileEnd = logObject.start - (logObject.start % fileSize) + fileSize;
      const cut =
        bytes &&
        delimitLogObject(
          { bytes, start: logObject.start, fileEnd, limit: logObject.start + logObject.stored },
          Verify.BODY_CRC,
        );
      if (typeof cut === 'object' && cut.damage !== undefined) {
        const reason = `holds a record that was corrupt before its upload, ${cut.damage}`;
        this.#note(new BucketDamage(this.#bucket.url, key, reason));
      }
    }
    this.#advance(logObject.end - logObject.start);
  }

  #advance(bytes: number): void {
    this.#checkedBytes += bytes;
    const { end, start } = this.#manifest;
    this.#options.progress?.(this.#checkedBytes, end - start + this.#sectionBytes + this.#keptBytes);
  }

  async #checkKept(copy: KeptCopy): Promise<void> {
    let crc: number | undefined = 0;
    for (const part of keptParts(copy)) {
      const isListed = this.#options.quick && (await this.#listedSize(part.key, KEPT)) === objectBytes(part.stored);
      const bytes = isListed ? undefined : await this.#readPart(copy, part);
      crc = bytes === undefined || crc === undefined ? undefined : crc32On(crc, bytes) >>> 0;
      this.#advance(part.stored);
    }
    if (crc === undefined || isCrcOf(copy, crc)) return;
    this.#note(new BucketDamage(this.#bucket.url, copy.folder, 'holds a kept file that was corrupt before its upload'));
  }

  async #readPart(copy: KeptCopy, { at, key, stored }: KeptPart): Promise<Uint8Array | undefined> {
    try {
      return await readKept(this.#bucket, copy, at, stored);
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      await this.#log.refresh();
      if (findKeptPart(this.#log.manifest.kept, key) !== undefined) this.#note(error);
      return undefined;
    }
  }

  async #checkCompacted(): Promise<void> {
    const copy = this.#manifest.compacted;
    if (copy === undefined) return;
    try {
      for (const queue of await readCompactedList(this.#bucket, copy)) {
        for await (const _checked of readCompactedQueue(this.#bucket, copy, queue));
      }
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      await this.#log.refresh();
      if (this.#log.manifest.compacted?.folder === copy.folder) this.#note(error);
    }
  }

  async #listedSize(key: string, folder: string = folderOf(key)): Promise<number | undefined> {
    if (this.#listed.folder !== folder) {
      this.#listed = { folder, sizes: new Map() };
      for await (const object of listAll(this.#bucket, folder)) this.#listed.sizes.set(object.key, object.size);
    }
    return this.#listed.sizes.get(key);
  }

  /** A restore to an earlier time needs the older manifests. One that was removed since the listing is not an error. */
  async #checkOlderManifest(key: string): Promise<void> {
    try {
      const { tables } = await readManifest(this.#bucket, key);
      for (const table of tables) if (table.key === key) await readTable(this.#bucket, table);
      this.#manifests++;
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      if (!error.isMissing) this.#note(error);
    }
  }

  /** Notes damage, unless the entry has expired or was truncated since the check began. */
  async #attempt<T>(read: () => Promise<T>, entry?: Entry): Promise<T | undefined> {
    try {
      return await read();
    } catch (error) {
      if (error instanceof GantryError && error.code === 'REMOVED') return undefined;
      if (!(error instanceof BucketDamage)) throw error;
      if (entry !== undefined && !isLogObject(entry)) await this.#log.refresh();
      if (entry === undefined) this.#note(error);
      else if (entry.end > this.#log.manifest.start) this.#note(error, [entry.start, entry.end]);
      return undefined;
    }
  }

  #note({ key, message }: BucketDamage, range?: BucketProblem['range']): void {
    if (++this.#problemCount <= MAX_PROBLEMS) this.#problems.push({ key, range, text: message });
  }
}

async function inParallel<T>(
  items: AsyncGenerator<T> | IterableIterator<T>,
  lanes: number,
  work: (item: T) => Promise<void>,
): Promise<void> {
  const lane = async (): Promise<void> => {
    for await (const item of items) await work(item);
  };
  await Promise.all(Array.from({ length: lanes }, lane));
}
