// Reads the backup only to see that it is intact: a file's log objects before the file leaves the disk, and everything
// else slowly in the background. backup-repair.ts handles what they find.

import {
  type BaseDependencies,
  errorText,
  type FailStop,
  HOUR_MS,
  type Random,
  Rounds,
  reportBroken,
  SharedRun,
  within,
} from '../common/index.ts';
import type { MessageStore, Removal, RetentionFloor } from '../store/index.ts';
import type { Uploader } from './backup/index.ts';
import { type BackupRepair, checkLogObject } from './backup-repair.ts';
import { type Catalog, checkSection, sectionKeys } from './cold/index.ts';
import { BucketDamage, type BucketLog, checkKeptPart, type KeptPart, keptParts, manifestKey } from './format/index.ts';
import { RetryPause } from './retry-pause.ts';
import { verifyBucket } from './verify/index.ts';

/**
 * Retention waits for a check only while a log object arrives this often, so a bucket that hangs can't keep a disk
 * full.
 */
const PROGRESS_MS = 1000;
/**
 * If a file is still on the disk this long after its check, because something else has kept it, it is checked again.
 */
const CHECK_LASTS_MS = HOUR_MS;
/** The scrub reads at least this many objects between two listings of the whole backup. */
const MIN_READS_PER_LISTING = 30;

export interface BackupChecksDependencies extends BaseDependencies {
  readonly failStop: FailStop;
  readonly store: MessageStore;
  readonly uploader: Pick<Uploader, 'manifest' | 'isWriter'>;
  readonly repair: BackupRepair;
  readonly random: Random;
  /** Returns the catalog, if one is known. */
  catalog(): Catalog | undefined;
  /**
   * Returns the reader of the log in the bucket, after looking for a newer manifest if the reader's manifest ends
   * before `end`.
   */
  log(end: number): Promise<BucketLog>;
}

/** Keeps a file on the disk until this broker has read all of its log objects from the bucket. */
export class RemovalCheck implements RetentionFloor {
  readonly name = 'the backup, which has not verified their upload yet';
  readonly countsBytes = true;
  readonly #deps: BackupChecksDependencies;
  readonly #retry: RetryPause;
  /** The file that begins at `start` has intact log objects up to `to`. The check began at `atMs`. */
  #checked = { start: -1, to: -1, atMs: 0 };
  readonly #checking = new SharedRun();
  #isStopped = false;

  constructor(deps: BackupChecksDependencies) {
    this.#deps = deps;
    this.#retry = new RetryPause(deps.clock);
  }

  stop(): void {
    this.#isStopped = true;
  }

  needed({ start, end }: Pick<Removal, 'start' | 'end'>): number {
    const { catalog, clock } = this.#deps;
    // If the cold tier has not indexed the file yet, the cold tier's own RetentionFloor decides whether the file is
    // kept.
    if (end > (catalog()?.log.to ?? 0)) return 0;
    const { start: checked, to, atMs } = this.#checked;
    return checked === start && to >= end && clock.monotonic() - atMs < CHECK_LASTS_MS ? 0 : end - start;
  }

  async prepare(file: Pick<Removal, 'start' | 'end' | 'forced'>): Promise<void> {
    const { clock, logger, failStop } = this.#deps;
    if (file.forced || this.#isStopped || this.needed(file) === 0 || !this.#retry.isOver) return;
    const failed = (error: unknown): void => {
      if (this.#isStopped || reportBroken(failStop, error)) return;
      logger.debug(`the bucket's copy of the file at ${file.start} is not checked yet: ${errorText(error)}`);
    };
    void this.#checking.run(() => this.#check(file).catch(failed));
    for (let to = Number.NaN; this.#checking.current !== undefined && to !== this.#checked.to;) {
      to = this.#checked.to;
      await within(clock, PROGRESS_MS, this.#checking.current, undefined);
    }
  }

  /** After a failure, the next check continues with the log object that has failed. */
  async #check({ start, end }: Pick<Removal, 'start' | 'end'>, repaired?: string): Promise<void> {
    const { clock, repair, uploader } = this.#deps;
    if (this.#checked.start !== start || this.#checked.to >= end) {
      this.#checked = { start, to: start, atMs: clock.monotonic() };
    }
    const log = await this.#deps.log(end);
    try {
      for await (const logObject of log.logObjects(this.#checked.to, end)) {
        if (this.#isStopped) return;
        await checkLogObject(log, logObject);
        this.#checked.to = logObject.end;
      }
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      this.#retry.failed();
      if (error.key !== repaired && (await repair.repairLog(error.key))) {
        return await this.#check({ start, end }, error.key);
      }
      if (uploader.isWriter) repair.note(error);
      throw error;
    }
    this.#checked.to = end;
    this.#retry.succeeded();
  }
}

/**
 * The writer's background pass. It alternates between a listing, which finds every lost or truncated object, and
 * reads of whole objects, which find altered bytes.
 */
export class Scrub {
  readonly #deps: BackupChecksDependencies;
  readonly #rounds: Rounds;
  /** The scrub reads this many more objects before the next listing. */
  #readsLeft = 0;
  /**
   * Where the next log object begins. The pass starts at a random place, so that a broker that often restarts does not
   * always check the same log objects.
   */
  #nextLogObject: number | undefined;
  /** The sections that the pass has yet to read. They are read after the last log object. */
  #sections: string[] = [];
  /** The parts of kept files are read after the sections. */
  #parts: KeptPart[] = [];

  constructor(deps: BackupChecksDependencies) {
    const perHour = (): number => deps.store.config.gantryBucketScrubRequestsPerHour;
    let requests = 1;
    const work = async (): Promise<void> => {
      requests = perHour() === 0 ? 1 : await this.step();
    };
    const pauseMs = (): number => (requests * HOUR_MS) / (perHour() || 60);
    this.#deps = deps;
    this.#rounds = new Rounds({ ...deps, failure: 'cannot scrub the bucket', work, pauseMs });
  }

  start(): void {
    this.#rounds.start();
  }

  stop(): void {
    this.#rounds.stop();
  }

  /** Makes the next check, and returns about how many requests that took. It never rejects. */
  async step(): Promise<number> {
    const { logger, failStop, repair, uploader } = this.#deps;
    if (!uploader.isWriter) return 1;
    const requests = repair.count > 0 ? 2 : 1;
    repair.retryOne();
    try {
      const log = await this.#deps.log(0);
      if (this.#readsLeft-- <= 0) return requests + (await this.#list(log));
      await this.#read(log);
    } catch (error) {
      if (error instanceof BucketDamage) repair.note(error);
      // The uploader reports a bucket that fails.
      else if (!reportBroken(failStop, error)) logger.debug(`the scrub of the bucket waits: ${errorText(error)}`);
    }
    return requests;
  }

  async #list({ bucket, manifest }: BucketLog): Promise<number> {
    const { repair } = this.#deps;
    // A listing takes a request for each file of the log and each page of 64 log objects, and two for each table.
    const requests = 2 * (Math.ceil((manifest.end - manifest.start) / manifest.fileSize) + manifest.tables.length);
    this.#readsLeft = Math.max(MIN_READS_PER_LISTING, requests);
    const report = await verifyBucket(bucket, { quick: true });
    for (const { key, text } of report?.problems ?? []) repair.note({ key, message: text });
    const key = manifestKey(manifest);
    // The keys of newer manifests sort first.
    if (report !== undefined && manifestKey(report.manifest) > key) {
      repair.note(new BucketDamage(bucket.url, key, 'is missing'));
    }
    await this.#deps.catalog()?.requireStored(bucket);
    return requests;
  }

  async #read(log: BucketLog): Promise<void> {
    const { catalog, random } = this.#deps;
    const section = this.#sections.pop();
    if (section !== undefined) return await checkSection(log.bucket, section);
    const part = this.#parts.pop();
    if (part !== undefined) return await checkKeptPart(log.bucket, part);
    const { start, end } = log.manifest;
    const from = this.#nextLogObject ?? start + Math.floor(random.fraction() * (end - start));
    // If a page can't be read, the next step goes on with the next file.
    this.#nextLogObject = from + log.manifest.fileSize;
    for await (const logObject of log.logObjects(from, end)) {
      this.#nextLogObject = logObject.end;
      return await checkLogObject(log, logObject);
    }
    this.#nextLogObject = start;
    this.#sections = catalog()?.chains().flatMap(sectionKeys) ?? [];
    this.#parts = log.manifest.kept?.copies.flatMap(keptParts) ?? [];
  }
}
