// Keeps a bucket up to date with the log and the tables of a master. It runs a round (writer.ts) at fixed intervals,
// and uploads full log objects in between. The broker never waits for it: if the bucket fails, the uploader falls
// behind, reports the cause, and tries again.

import {
  BackOffs,
  backOffMs,
  errorText,
  GantryError,
  RateLimitedWarning,
  reportBroken,
  SharedRun,
  sumBy,
  type Timer,
} from '../../common/index.ts';
import { BucketLog, epochOf, type Manifest } from '../format/index.ts';
import { type Bucket, directoryOfBucket, faultOf } from '../target/index.ts';
import { AnswerWatch } from './answer-watch.ts';
import { KeptInventory } from './kept-inventory.ts';
import type { UploadDependencies } from './source.ts';
import type { UploadStatus } from './status.ts';
import { Refusal, takeOver } from './take-over.ts';
import { Fenced, Writer } from './writer.ts';

/** How often the uploader checks whether the log has grown by a full log object. */
const POLL_INTERVAL_MS = 100;
/**
 * The interval between rounds, as a fraction of gantryBucketMaxLagMillis. The remaining time is left for the round's
 * requests. With the default of 10 s and two PUTs in a round, a quiet broker makes at most 18 PUTs in a minute.
 */
const ROUND_PART = 0.7;
/** A master that is not allowed to write tries again this many rounds later. */
const REFUSED_ROUNDS = 4;
/**
 * The pause after a failure doubles up to so many rounds. An outage ends by itself, and the backup should follow soon.
 * Other failures wait for a person, and every attempt is billed. A fenced writer uploads its log again each time.
 */
const MAX_PAUSE_ROUNDS = { away: 1, other: 8, fenced: 64 };

const FINDINGS = ['backup-failing', 'backup-refused'];

const ADVICE = {
  away: 'The broker keeps trying. Check the network and the server of the bucket.',
  directoryAway: 'The broker keeps trying. Check that the directory exists, and that its disk is mounted and answers.',
  directoryRefusing: 'Check that the directory exists, that its disk is mounted, and that the broker may write to it.',
  refusing:
    'Check gantryBucket, its endpoint and region, and the credentials and their ' +
    'permissions. "gantry backup check" tests each of these.',
  full: 'Make room in the bucket, or raise its quota.',
  missing: 'Create the bucket, or correct its name in gantryBucket, and check its endpoint.',
  other: 'The broker keeps trying. "gantry backup verify" checks the bucket, and "gantry doctor" the local disk.',
};

/** The uploader's state from when the broker becomes master until it ceases to be. */
interface MasterTerm {
  writer?: Writer | undefined;
  /** The id under which this master wrote until another master took over. */
  fenced?: string | undefined;
  /** How often another master has taken over since the last committed manifest. */
  timesFenced?: number;
  timer?: Timer | undefined;
  isSweeping?: boolean;
  failure?: { readonly error: unknown; readonly count: number } | undefined;
  roundAtMs: number;
  /** The wall-clock time up to which the bucket has everything. It starts as the time of becoming master. */
  completeMs: number;
  /** The callers of `uploadNow` that wait for the next round. */
  waiting: Array<{ resolve(): void; reject(error: unknown): void }>;
}

export class Uploader {
  readonly inventory: KeptInventory;
  readonly #deps: UploadDependencies;
  /** Readers use the bucket itself, since their requests say nothing about the upload. */
  readonly #bucket: Bucket;
  readonly #answers: AnswerWatch;
  readonly #warnings: RateLimitedWarning;
  #term: MasterTerm | undefined;
  #manifest: Manifest | undefined;
  #expireBelow = 0;
  #log: BucketLog | undefined;
  readonly #opening = new SharedRun<BucketLog | undefined>();

  constructor(deps: UploadDependencies) {
    this.#bucket = deps.bucket;
    this.#answers = new AnswerWatch(deps.bucket, deps.clock);
    this.#deps = { ...deps, bucket: this.#answers.bucket };
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    this.inventory = new KeptInventory(deps.store);
    deps.store.watchLog({
      truncated: (offset) => {
        if (this.#term?.writer?.survivesCut(offset) !== false) return;
        this.stop();
        this.start();
      },
      topicDeleted: (topic) => this.#term?.writer?.compacted.topicDeleted(topic),
    });
  }

  /** Returns the newest manifest that this broker has committed since it became master (see writer.ts). */
  get manifest(): Manifest | undefined {
    return this.#manifest;
  }

  /** Returns whether this broker holds the newest epoch, as far as it knows. */
  get isWriter(): boolean {
    return this.writer !== undefined;
  }

  /** Returns the id in the names of this broker's objects, while it is the writer. */
  get writer(): string | undefined {
    return this.#term?.writer?.manifest?.writer;
  }

  get status(): UploadStatus {
    const { bucket, clock, config, store } = this.#deps;
    const term = this.#term;
    const { start = 0, end = 0, gaps = [], kept, writer } = this.#manifest ?? {};
    const error = term?.failure?.error;
    const { confirmed, minimum } = store.watermarks;
    const lackingBytes = sumBy(kept?.lacking ?? [], ({ size }) => size);
    const behindBytes = term === undefined ? 0 : Math.max(0, confirmed - Math.max(end, minimum)) + lackingBytes;
    const isBehind = term !== undefined && (behindBytes > 0 || error !== undefined);
    const gapBytes = gaps.reduce((sum, [from, to]) => sum + to - from, 0);
    const working = this.isWriter ? 'uploading' : 'starting';
    const troubled = error instanceof Refusal || error instanceof Fenced ? 'refused' : 'failing';
    return {
      url: bucket.url,
      state: term === undefined ? 'standby' : error === undefined ? working : troubled,
      problem: error === undefined ? undefined : errorText(error),
      fault: faultOf(error),
      epoch: writer === undefined ? 0 : epochOf(writer),
      start,
      end,
      bytes: end - start - gapBytes,
      keptBytes: kept && sumBy(kept.copies, ({ size }) => size),
      gapBytes,
      behindBytes,
      behindMs: isBehind ? Math.max(0, clock.now() - term.completeMs) : 0,
      unansweredMs: term === undefined ? 0 : this.#answers.unansweredMs,
      maxLagMs: config.gantryBucketMaxLagMillis,
      counts: { ...bucket.counts },
    };
  }

  /**
   * Returns the reader of the log in the bucket, or undefined if the bucket has no manifest. On a master, the reader
   * knows everything that was uploaded. On a slave, it sees new uploads only after `refresh`.
   * @throws as `BucketLog.open`
   */
  async log(): Promise<BucketLog | undefined> {
    if (this.#manifest !== undefined) {
      this.#log ??= new BucketLog(this.#bucket, this.#manifest);
      this.#log.use(this.#manifest);
    }
    if (this.#log !== undefined) return this.#log;
    const warn = ({ message }: Error): void => this.#deps.logger.warn(message);
    const opened = await this.#opening.run(() => BucketLog.open(this.#bucket, warn));
    this.#log ??= opened;
    return this.#log;
  }

  /** Call this when the broker has become master. */
  start(): void {
    const { clock } = this.#deps;
    if (this.#term !== undefined) return;
    this.#term = { roundAtMs: clock.monotonic(), completeMs: clock.now(), waiting: [] };
    this.#wakeIn(this.#term, 0);
  }

  /**
   * Call this before the broker ceases to be master. Requests that are under way may still reach the bucket, but no new
   * one is sent.
   */
  stop(): void {
    const term = this.#term;
    if (term === undefined) return;
    this.#term = undefined;
    this.#manifest = undefined;
    this.#expireBelow = 0;
    term.timer?.cancel();
    for (const { reject } of term.waiting.splice(0)) reject(notMaster());
    for (const id of FINDINGS) this.#deps.findings.withdraw(id);
  }

  /**
   * Runs a round immediately. If the backlog is long, one round may not upload all of it. @throws the round's error.
   */
  uploadNow(): Promise<void> {
    const term = this.#term;
    if (term === undefined) return Promise.reject(notMaster());
    return new Promise((resolve, reject) => {
      term.waiting.push({ resolve, reject });
      if (term.timer !== undefined) this.#wakeIn(term, 0);
    });
  }

  /**
   * Drops the whole files below `offset` from the log in the bucket, and resolves after the next round. By then
   * `manifest.start` has moved, unless compacted topics must be copied first. The objects are removed in the
   * background.
   * @throws as `uploadNow`.
   */
  expireBelow(offset: number): Promise<void> {
    this.#expireBelow = Math.max(this.#expireBelow, offset);
    return this.uploadNow();
  }

  /** Uploads the kept files that the bucket lacks, and then runs a round. @throws as `uploadNow`. */
  async storeKept(): Promise<void> {
    await this.#term?.writer?.kept.upload();
    await this.uploadNow();
  }

  /** Replaces a manifest that is lost or corrupt. @throws as `uploadNow`. */
  storeFullManifest(): Promise<void> {
    this.#term?.writer?.distrustManifests();
    return this.uploadNow();
  }

  /** Asks the bucket whether this broker is still its writer. @throws Fenced if it is not, and BucketError. */
  async requireLatest(): Promise<void> {
    const writer = this.#term?.writer;
    if (writer === undefined) throw notMaster();
    await writer.requireLatest();
  }

  get #roundMs(): number {
    return this.#deps.config.gantryBucketMaxLagMillis * ROUND_PART;
  }

  #wakeIn(term: MasterTerm, delayMs: number): void {
    const { clock } = this.#deps;
    term.timer?.cancel();
    term.timer = clock.after(delayMs, () => this.#wake(term));
    // If a caller waits for this round, the process must not exit before it. `soon` keeps the process alive, and a
    // timer does not.
    if (term.waiting.length > 0) clock.soon(() => this.#wake(term));
  }

  /** Does nothing while a step is under way. */
  #wake(term: MasterTerm): void {
    if (term.timer === undefined || this.#term !== term) return;
    term.timer.cancel();
    term.timer = undefined;
    void this.#step(term);
  }

  async #step(term: MasterTerm): Promise<void> {
    const { clock, failStop } = this.#deps;
    const waiting = term.waiting.splice(0);
    let pauseMs: number;
    try {
      await this.#work(term, waiting.length > 0);
      pauseMs = Math.min(POLL_INTERVAL_MS, term.roundAtMs - clock.monotonic());
      for (const { resolve } of waiting) resolve();
    } catch (error) {
      for (const { reject } of waiting) reject(error);
      if (this.#term !== term || reportBroken(failStop, error)) return;
      pauseMs = this.#failed(term, error);
    }
    if (this.#term === term) this.#wakeIn(term, Math.max(0, pauseMs));
  }

  async #work(term: MasterTerm, isAsked: boolean): Promise<void> {
    const { bucket, clock, logger, findings, failStop } = this.#deps;
    const check = (): void => {
      if (this.#term !== term) throw notMaster();
    };
    const goesOn = (): boolean => clock.monotonic() < term.roundAtMs;
    term.writer ??= new Writer(this.#deps, await takeOver(this.#deps, term.fenced, check), this.inventory, check);
    const { writer } = term;
    check();
    if (!isAsked && goesOn() && term.failure === undefined) {
      return writer.log.uploadWhole(() => goesOn() && term.waiting.length === 0);
    }
    term.roundAtMs = clock.monotonic() + this.#roundMs;
    const isFirst = writer.manifest === undefined;
    // Until a writer has stored its first manifest, its predecessor may take the prefix back. So the first round ends
    // after half the usual time.
    const endMs = term.roundAtMs - (isFirst ? this.#roundMs / 2 : 0);
    const completeMs = await writer.round(this.#expireBelow, () => clock.monotonic() < endMs);
    check();
    this.#manifest = writer.manifest;
    term.completeMs = Math.max(term.completeMs, completeMs);
    term.failure = undefined;
    term.timesFenced = 0;
    for (const id of FINDINGS) findings.clear(id);
    if (isFirst) logger.info(`the backup goes to ${bucket.url}, in epoch ${epochOf(writer.id)}`);
    for (const [what, copier] of [
      ['compacted topics', writer.compacted],
      ['kept files', writer.kept],
    ] as const) {
      const failure = copier.takeFailure();
      if (failure === undefined || reportBroken(failStop, failure.error)) continue;
      const cause = errorText(failure.error);
      this.#warnings.warn(what, `${what} cannot be copied, so the bucket's log stays (${cause}); tried again`);
    }
    void this.#sweep(term, writer);
  }

  /** Runs concurrently with the rounds, since there may be thousands of objects to remove. */
  async #sweep(term: MasterTerm, writer: Writer): Promise<void> {
    if (term.isSweeping) return;
    term.isSweeping = true;
    try {
      await writer.sweeper.sweep(writer.manifest!);
    } catch (error) {
      if (this.#term !== term || reportBroken(this.#deps.failStop, error)) return;
      this.#warnings.warn('sweep', `old objects cannot be removed from the bucket (${errorText(error)}); tried again`);
    } finally {
      term.isSweeping = false;
    }
  }

  /** Notes a failure, and returns the time until the next try. */
  #failed(term: MasterTerm, error: unknown): number {
    const { bucket, clock, config, logger, findings } = this.#deps;
    const count = (term.failure?.count ?? 0) + 1;
    term.failure = { error, count };
    if (error instanceof Fenced) {
      term.fenced = term.writer!.id;
      term.writer = undefined;
      logger.warn(`the backup to ${bucket.url} is interrupted: ${error.message}`);
      term.timesFenced = (term.timesFenced ?? 0) + 1;
      return backOffMs(term.timesFenced, { firstMs: this.#roundMs, maxMs: this.#roundMs * MAX_PAUSE_ROUNDS.fenced });
    }
    if (error instanceof Refusal) {
      const text = `This broker has no backup. It does not write to ${bucket.url}, because ${error.message}.`;
      findings.clear('backup-failing');
      findings.raise({ id: 'backup-refused', severity: 'warning', text, advice: error.advice });
      return this.#roundMs * REFUSED_ROUNDS;
    }
    const fault = faultOf(error);
    // A short outage is reported only once the backup is further behind than its limit.
    if (fault !== 'away' || clock.now() - term.completeMs > config.gantryBucketMaxLagMillis) {
      const text = `The backup to ${bucket.url} fails: ${errorText(error)}.`;
      findings.raise({ id: 'backup-failing', severity: 'warning', text, advice: adviceOn(error, bucket) });
    }
    return backOffMs(count, {
      ...BackOffs.STEADY,
      maxMs: this.#roundMs * MAX_PAUSE_ROUNDS[fault === 'away' ? 'away' : 'other'],
    });
  }
}

function adviceOn(error: unknown, bucket: Bucket): string {
  const fault = faultOf(error);
  const isDirectory = directoryOfBucket(bucket) !== undefined;
  if (isDirectory && fault === 'away') return ADVICE.directoryAway;
  if (isDirectory && fault === 'refusing') return ADVICE.directoryRefusing;
  return ADVICE[errorText(error).includes('NoSuchBucket') ? 'missing' : (fault ?? 'other')];
}

function notMaster(): GantryError {
  return new GantryError('BUCKET', 'only a master writes to the bucket');
}
