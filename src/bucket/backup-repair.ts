// Finds objects of the backup that are lost or corrupt, and stores them again (docs/operate/backup.md, "Lost and
// corrupt objects").
//
// The damage is found by a read, the indexer, the scrub, or the check before a file leaves the disk. The repair depends
// on the kind of object:
//
//   a log object            is uploaded again from the disk, and so is a part of a kept file
//   a page or a section     is rebuilt from the log objects
//   a manifest or catalog   is replaced by a new version
//
// Log objects, parts and pages get their old names and contents again. So any broker may store them, whoever is the writer.

import {
  type BaseDependencies,
  countOf,
  crc32,
  errorText,
  type Findings,
  listText,
  nextTurn,
} from '../common/index.ts';
import type { FileSystem } from '../io/index.ts';
import { addChecksums, keptBytesAt, objectBytes, withPauses } from '../store/index.ts';
import { keptObjectOf, readLocal, rebuildPage, type UploadDependencies, type Uploader } from './backup/index.ts';
import { CATALOGS, type Catalog, checkSection } from './cold/index.ts';
import {
  type BucketDamage,
  type BucketLog,
  checkKeptPart,
  type Entry,
  endOfKey,
  findKeptPart,
  isIntactKeptFile,
  isLogObject,
  KEPT,
  LogIndex,
  type LogObject,
  logObjectKey,
  MANIFESTS,
  pageKey,
  unlessDamaged,
} from './format/index.ts';

const FINDING = 'backup-damaged';
/** Beyond this many objects, damage is left to the next scrub. */
const MAX_DAMAGED = 1000;

export interface BackupRepairDependencies extends BaseDependencies {
  readonly fs: FileSystem;
  readonly findings: Findings;
  readonly store: UploadDependencies['store'];
  readonly uploader: Pick<Uploader, 'manifest' | 'storeFullManifest'>;
  /** Returns the newest catalog, if one is known. */
  catalog(): Catalog | undefined;
  /** Returns the reader of the log in the bucket. It rejects if the bucket has no manifest. */
  log(): Promise<BucketLog>;
}

/** The cold tier's part in a repair. Only the writer has it. */
export interface SectionRepair {
  /** Returns false if the section can't be rebuilt, because it holds the only copy of its records. */
  rebuild(key: string): Promise<boolean>;
  saveCatalog(): Promise<true>;
}

export class BackupRepair {
  readonly #deps: BackupRepairDependencies;
  /** The objects that are known to be damaged, by key. They are in the order of their last repair attempts. */
  readonly #damaged = new Map<string, { text: string; isDue: boolean }>();

  constructor(deps: BackupRepairDependencies) {
    this.#deps = deps;
  }

  /** The number of objects that are known to be damaged. */
  get count(): number {
    return this.#damaged.size;
  }

  /** Tells whether an object has expired or was replaced. A read that began before that finds it missing. */
  isObsolete(key: string): boolean {
    if (key.startsWith(MANIFESTS) || key.startsWith(CATALOGS)) return false;
    if (key.startsWith(KEPT)) return findKeptPart(this.#deps.uploader.manifest?.kept, key) === undefined;
    if (key.startsWith('cold/')) return this.#deps.catalog()?.hasSection(key) === false;
    return (endOfKey(key) ?? Infinity) <= (this.#deps.uploader.manifest?.start ?? 0);
  }

  /** Remembers damage for `repairDue`. */
  note({ key, message }: Pick<BucketDamage, 'key' | 'message'>): void {
    if (this.#damaged.has(key) || this.#damaged.size >= MAX_DAMAGED || this.isObsolete(key)) return;
    this.#damaged.set(key, { text: message, isDue: true });
    this.#report();
  }

  /** Lets `repairDue` try the object again that has waited longest. Somebody may have put it back. */
  retryOne(): void {
    const [oldest] = this.#damaged.values();
    if (oldest !== undefined) oldest.isDue = true;
  }

  /** Forgets all damage. Call this on a broker that is not the writer, since it can't keep the list up to date. */
  forget(): void {
    this.#damaged.clear();
    this.#deps.findings.withdraw(FINDING);
  }

  /** Tries each damaged object once. Returns false if none was due. @throws BucketError */
  async repairDue(sections: SectionRepair): Promise<boolean> {
    const [key, damage] = [...this.#damaged].find(([, { isDue }]) => isDue) ?? [];
    if (key === undefined || damage === undefined) return false;
    this.#damaged.delete(key);
    this.#damaged.set(key, { ...damage, isDue: false });
    // The repair may need another object that is damaged too.
    const isOver = await unlessDamaged(this.#repair(key, sections), (other) => this.note(other));
    if (isOver) this.#damaged.delete(key);
    this.#report();
    return true;
  }

  async #repair(key: string, sections: SectionRepair): Promise<boolean> {
    if (key.startsWith(MANIFESTS)) return await this.#deps.uploader.storeFullManifest().then(() => true);
    if (key.startsWith(CATALOGS)) return await sections.saveCatalog();
    if (key.startsWith(KEPT)) return await this.#repairKept(key);
    if (!key.startsWith('cold/')) return await this.repairLog(key);
    const { bucket } = await this.#deps.log();
    return this.isObsolete(key) || (await isIntact(checkSection(bucket, key))) || (await sections.rebuild(key));
  }

  /**
   * Returns true if a log object or page is intact now, or is not needed any more. A log object needs its bytes on this
   * disk.
   * @throws BucketError, BucketDamage, and errors of the local disk.
   */
  async repairLog(key: string): Promise<boolean> {
    const log = await this.#deps.log();
    const entry = await entryOf(log, key);
    if (entry === undefined) return endOfKey(key) !== undefined;
    const check = () =>
      isIntact(isLogObject(entry) ? checkLogObject(log, entry) : new LogIndex(log.bucket).entriesOf(entry));
    if (await check()) return true;
    const object = isLogObject(entry) ? await this.#logObjectFromDisk(key, entry) : await rebuildPage(log, entry);
    return object !== undefined && (await this.#storeAgain(log, key, object, check));
  }

  async #repairKept(key: string): Promise<boolean> {
    const { clock, fs, store } = this.#deps;
    const log = await this.#deps.log();
    const [copy, part] = findKeptPart(log.manifest.kept, key) ?? [];
    if (copy === undefined || part === undefined) return true;
    const check = () => isIntact(checkKeptPart(log.bucket, part));
    if (await check()) return true;
    const own = store.kept?.all.find(({ name }) => name === copy.name);
    if (own === undefined) return false;
    const pause = (): Promise<void> => nextTurn(clock);
    const file = keptBytesAt(fs, own.path, copy);
    const bytes = await file.read(part.at, part.stored);
    // New checksums would hide the damage of a corrupt file, and the part may still have what the file lacks.
    if (!(await isIntactKeptFile(file, pause))) return false;
    return await this.#storeAgain(log, key, await keptObjectOf(part, bytes, pause), check);
  }

  async #storeAgain(log: BucketLog, key: string, object: Uint8Array, check: () => Promise<boolean>): Promise<boolean> {
    await log.bucket.put(key, object);
    if (!(await check())) return false;
    this.#deps.logger.warn(`${key} in ${log.bucket.url} was lost or corrupt, and has been stored again`);
    return true;
  }

  async #logObjectFromDisk(key: string, { start, stored, last, lastCrc }: LogObject): Promise<Uint8Array | undefined> {
    const { clock, logger, store } = this.#deps;
    if (start < store.watermarks.minimum || start + stored > store.watermarks.committed) return undefined;
    const pause = (): Promise<void> => nextTurn(clock);
    const buffer = Buffer.allocUnsafe(objectBytes(stored));
    // Self-repair has tried its other sources by now, and a log object with one corrupt block is better than none.
    const takesDamage = (error: unknown): boolean => {
      logger.warn(`${errorText(error)}; these bytes go into the bucket as they are`);
      return true;
    };
    await readLocal(store, start, buffer.subarray(0, stored), takesDamage, pause);
    // The last record shows that the disk has the same history as the log object.
    if (crc32(buffer, last - start, stored) !== lastCrc) return undefined;
    return await withPauses(addChecksums(key, buffer, stored), pause);
  }

  #report(): void {
    const { findings } = this.#deps;
    const [first] = this.#damaged.values();
    if (first === undefined) return findings.clear(FINDING);
    const which = this.count === 1 ? first.text : listText(this.#damaged.keys());
    findings.raise({
      id: FINDING,
      severity: 'error',
      text: `The backup has ${countOf(this.count, 'lost or corrupt object')}: ${which}.`,
      advice:
        'The broker uploads the affected data again if it is still on the local disk. ' +
        "Restore the other objects from another backup, or from the bucket's object versions. " +
        '"gantry backup verify" names every affected object, and the part of the CommitLog that a restore ' +
        'would lack.',
    });
  }
}

/** Reads a log object for its checksums, and keeps none of it. @throws as `BucketLog.scan` */
export function checkLogObject(log: BucketLog, { start, stored }: LogObject): Promise<void> {
  return log.scan(start, start + stored, () => {}, { isUncached: true });
}

async function isIntact(read: Promise<unknown>): Promise<boolean> {
  return (await unlessDamaged(read.then(() => true))) ?? false;
}

/** Returns the log object or page of this name, unless the log no longer has it. */
async function entryOf({ bucket, manifest }: BucketLog, key: string): Promise<Entry | undefined> {
  const [end = 0, index] = [endOfKey(key), new LogIndex(bucket)];
  for (let entries = manifest.log; end > manifest.start;) {
    const entry = entries.find((each) => each.end >= end);
    if (entry === undefined) break;
    if (isLogObject(entry)) return logObjectKey(entry, manifest.fileSize) === key ? entry : undefined;
    if (pageKey(entry) === key) return entry;
    entries = await index.entriesOf(entry);
  }
  return undefined;
}
