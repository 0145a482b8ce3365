// Runs self-repair in an open store (docs/operate/store.md).
//
//   new bytes, still in memory ──► checksum-table.ts ◄──── compared by ──┬── the background pass (scrubber.ts)
//                                                                        ├── reads from the disk (read-guard.ts)
//                                                                        └── a start (at-start.ts)
//   what differs ──► repairer.ts ◄── a replica or the bucket (log-source.ts)
//
// The checksums are made from memory, so they describe what was meant to be written, whatever the disk has actually
// stored.
//
// Who checks what, and what happens while it is repaired:
//
// - the background pass: the whole log against its checksums, each record's CRC, and queues and index against the
//   records. Nothing waits.
// - a consumer's read from the disk or the page cache: the checksums, if whole blocks are read; otherwise the record's
//   CRC. The consumer waits.
// - a read from the disk for a replica or for the bucket: the checksums; where there are none yet, the records' CRCs.
//   The replica or the upload waits.
// - a start: the part of the log that it scans, which is at least the newest file. It compares checksums only if the
//   broker has replicas or a bucket. The start waits.
//
// Bytes that the disk cannot read count as corrupt, and are written again.

import {
  errorText,
  type FailStop,
  type Findings,
  GantryError,
  RateLimitedWarning,
  type RecordEvent,
  reportBroken,
  type Timer,
  unlessFailing,
} from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import type { LogDispatcher, LogParts } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import type { TimeSurvey } from '../../derived/time-order/index.ts';
import type { CommitLog } from '../../log/commit-log/index.ts';
import { bytesAt } from '../../log/scan/index.ts';
import { type SegmentFile, segmentAt } from '../../log/segment/index.ts';
import type { MessageReader } from '../../read/index.ts';
import type { DeletedTopics } from '../../state-files/index.ts';
import type { IsGiven } from '../../store-config.ts';
import { BLOCK_BYTES, checksumOf, endsBy, fitsChecksum, Rest } from './checksum-table.ts';
import type { RepairStatistics } from './damage-registry.ts';
import { DamageDiscard } from './discard.ts';
import { IndexCheck } from './index-check.ts';
import { LogCheck } from './log-check.ts';
import { QueueCheck } from './queue-check.ts';
import { RepairingGuard } from './read-guard.ts';
import type { Repairer } from './repairer.ts';
import { Scrubber } from './scrubber.ts';

/** At this interval, new checksums are saved and the pass is woken. */
const TICK_MS = 1000;

export interface SelfRepairDependencies extends DiskDependencies, LogParts {
  readonly findings: Findings;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  readonly isGiven: IsGiven;
  readonly index: IndexService | undefined;
  readonly deleted: DeletedTopics;
  readonly dispatcher: LogDispatcher;
  readonly reader: MessageReader;
  readonly survey: TimeSurvey;
}

export class SelfRepair {
  readonly #deps: SelfRepairDependencies;
  readonly #log: CommitLog;
  readonly #repairer: Repairer;
  readonly #queues: QueueCheck;
  readonly #index: IndexCheck | undefined;
  readonly #check: LogCheck;
  readonly #scrubber: Scrubber;
  readonly #discard: DamageDiscard;
  readonly #warnings: RateLimitedWarning;
  /** Bytes below this offset have been taken from memory into the checksums. */
  #summed: number;
  #minimum = 0;
  #tick: Timer | undefined;
  #rest: Timer | undefined;
  #work: Promise<void> | undefined;
  #isRunning = false;
  /** Damage is offered or given up once in a tick at most, so that a failure is not repeated without a pause. */
  #mayDiscard = false;

  constructor(deps: SelfRepairDependencies, repairer: Repairer) {
    const { clock, logger, findings, log, queueStores, index, deleted, dispatcher, reader } = deps;
    const { registry } = repairer;
    this.#deps = deps;
    this.#log = log;
    this.#repairer = repairer;
    this.#summed = log.committed;
    this.#warnings = new RateLimitedWarning(clock, logger);
    const deletedBelow = (topic: string) => deleted.endOf(topic);
    const recordAt = (at: number) => reader.recordAt(at);
    this.#queues = new QueueCheck({ logger, findings, queueStores, registry, deletedBelow, recordAt });
    this.#index = index && new IndexCheck(index, findings, registry);
    this.#check = new LogCheck({ log, repairer, queues: this.#queues, index: this.#index });
    this.#discard = new DamageDiscard({ ...deps, repairer, check: this.#check });
    const limit = (): number => Math.min(log.flushed, dispatcher.dispatched);
    // Lost keys are repaired only in memory.
    const hasDamage = (): boolean => registry.open.size + this.#queues.wrong.size + registry.repaired.index > 0;
    this.#scrubber = new Scrubber({
      ...deps,
      check: this.#check,
      limit,
      hasDamage,
      onEnd: () => this.#index?.endPass(),
    });
    for (const place of repairer.repairedAtStart) this.#scrubber.revisit(place);
    repairer.follow({
      get truncations() {
        return log.truncations;
      },
      changed: (_file, place) => this.#scrubber.revisit(place),
      syncFailed: (error) => log.status.fail('sync', error),
    });
    log.reads.guard = new RepairingGuard(log, repairer, this.#check, deps);
  }

  get statistics(): RepairStatistics {
    const { repaired, places } = this.#repairer.registry;
    const unrepaired = { log: places.length, queues: this.#queues.wrong.size, index: this.#index?.unrepaired ?? 0 };
    return {
      repaired: { ...repaired },
      unrepaired,
      checkedBytes: this.#check.checkedBytes,
      passes: this.#scrubber.count,
    };
  }

  start(): void {
    this.#isRunning = true;
    this.#tick = this.#deps.clock.every(TICK_MS, () => {
      this.save();
      this.#mayDiscard = true;
      this.#wake();
    });
  }

  /** Ends the pass and all repairs. The checksums keep being updated until the last `save`. */
  async stop(): Promise<void> {
    if (!this.#isRunning) return;
    this.#isRunning = false;
    this.#tick?.cancel();
    this.#rest?.cancel();
    await this.#repairer.stop();
    await this.#work;
    if (!this.#log.status.isHalted) this.#scrubber.save();
  }

  /** Call this in each turn in which the log has grown. It costs one comparison until a block is full. */
  logGrew(): void {
    const { committed } = this.#log;
    if (committed - this.#summed >= BLOCK_BYTES) {
      this.#withChecksums(() => this.#computeChecksums(this.#repairer.checksums.blockOf(committed)));
    }
  }

  /** Adds the durable bytes to the checksums, saves these, and forgets what has expired. */
  save(): void {
    const { checksums, registry } = this.#repairer;
    const { committed, flushed, minimum, status } = this.#log;
    if (status.isHalted) return;
    this.#withChecksums(() => {
      // Only the durable bytes are checksummed here. A checksum that also covered later bytes could not be saved yet.
      this.#computeChecksums(flushed);
      checksums.save(flushed);
      if (minimum === this.#minimum) return;
      this.#minimum = minimum;
      registry.close(({ start }) => start < minimum);
      this.#queues.keepWithin(minimum, committed);
      checksums.dropBelow(minimum);
    });
  }

  /**
   * The store calls this right before a truncation, while the block of `offset` can still be compared with its
   * checksum. The part of the block that stays gets a checksum of its own. Without one, the pass would make it from
   * whatever the disk holds.
   */
  beforeTruncation(offset: number): void {
    const { checksums } = this.#repairer;
    const block = checksums.blockOf(offset);
    const file = segmentAt(this.#log.files, offset);
    this.#withChecksums(() => {
      const checksum = checksums.get(block);
      if (file === undefined || block === offset || checksum === undefined || endsBy(checksum, offset - block)) return;
      const bytes = storedBytes(file, block, Math.max(checksum.used, offset - block));
      const isIntact = checksum.rest !== Rest.DOUBTFUL && fitsChecksum(checksum, bytes);
      checksums.replace(block, checksumOf(bytes.subarray(0, offset - block), isIntact ? Rest.OPEN : Rest.DOUBTFUL));
      if (!isIntact) this.#scrubber.revisit({ start: block, end: offset });
    });
  }

  /** The store calls this after a truncation, before anything is appended. @throws GantryError IO. */
  truncate(offset: number): void {
    this.#summed = Math.min(this.#summed, offset);
    this.#scrubber.truncate(offset);
    this.#repairer.registry.close(({ end }) => end > offset);
    this.#queues.keepWithin(0, offset);
    this.#repairer.checksums.truncate(offset);
  }

  #computeChecksums(to: number): void {
    const log = this.#log;
    const { checksums } = this.#repairer;
    for (let at = Math.max(this.#summed, log.minimum); at < to; this.#summed = at) {
      const chunk = log.chunkAt(at);
      if (chunk !== undefined) {
        const end = Math.min(to, chunk.start + chunk.used);
        checksums.extend(at, chunk.bytes.subarray(at - chunk.start, end - chunk.start));
        at = end;
      } else if (at % log.fileSize !== 0 && log.chunkAt(at - 1) !== undefined) {
        // Chunks leave the memory oldest first, so a gap after a chunk must be the unused rest of a file, after its
        // filler.
        checksums.endFile(at, Rest.ZEROS);
        at += log.fileSize - (at % log.fileSize);
      } else {
        // These bytes have left the memory already. The pass reads them from the disk.
        at = Math.min(to, checksums.blockEnd(at));
      }
    }
  }

  /**
   * Runs `work`, and only warns if the disk is full or fails, so that no send fails because of the checksums. The
   * blocks then have no checksums until the next pass.
   */
  #withChecksums(work: () => void): void {
    try {
      work();
    } catch (error) {
      if (!(error instanceof GantryError) || error.code === 'INVARIANT') throw error;
      this.#summed = Math.max(this.#summed, this.#log.committed);
      this.#repairer.checksums.dropUnsaved();
      this.#warnings.warn(
        'sums',
        `the checksums of the log cannot be kept (${error.message}); the next pass makes them`,
      );
    }
  }

  #wake(): void {
    if (!this.#isRunning || this.#work !== undefined) return;
    const { clock, failStop } = this.#deps;
    const [open] = this.#repairer.registry.open.values();
    const isRetry = open !== undefined && this.#repairer.hasSources && !this.#repairer.hasFailedLately(open);
    const isDiscard = !isRetry && this.#mayDiscard && this.#discard.isDue;
    if (!isRetry) this.#mayDiscard = false;
    const dueInMs = isRetry || isDiscard ? 0 : this.#scrubber.dueInMs;
    this.#rest?.cancel();
    if (dueInMs > 0) {
      if (dueInMs < TICK_MS) this.#rest = clock.after(Math.ceil(dueInMs), () => this.#wake());
      return;
    }
    this.#withChecksums(() => this.#computeChecksums(this.#log.flushed));
    const work: Promise<unknown> = isRetry
      ? this.#repairer.repair(open)
      : isDiscard
        ? this.#discard.run()
        : this.#scrubber.step();
    const failed = (error: unknown): void => {
      reportBroken(failStop, error);
      if (this.#isRunning) this.#warnings.warn('pass', `a part of the store cannot be checked: ${errorText(error)}`);
    };
    this.#work = work
      .then(() => {}, failed)
      .then(() => {
        this.#work = undefined;
        if (this.#isRunning) this.#rest = clock.after(1, () => this.#wake());
      });
  }
}

/** Bytes that the disk cannot read come back as zeros, and so count as damaged. */
function storedBytes(file: SegmentFile, offset: number, length: number): Uint8Array {
  return unlessFailing(() => bytesAt(file, offset, length)) ?? new Uint8Array(length);
}
