// This is the store's interface for replication (`MessageStore.replication`). The confirm offset follows one of three
// policies:
//
//   local              where no send waits for replicas: what is written, or synced under SYNC_FLUSH
//   in-sync replicas   a master calls `confirm` with the end of the slowest replica that sends wait for
//   the master's       under a controller, a slave calls `confirm` with the offset that its master sends
//
// The last two never go beyond the first.

import { GantryError, pause, viewOf } from '../../../common/index.ts';
import { RecordOutcome, RecordView, readRecord, Verify } from '../../../message/index.ts';
import {
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  FILLER_SIZE,
  isUnit,
  unitOffset,
  unitSize,
} from '../../derived/consume-queue/index.ts';
import { scanLog } from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import type { MessageReader } from '../../read/index.ts';
import { copyAside, reserveOffsets, type TruncationOptions, truncate } from '../../recovery/truncation/index.ts';
import type {
  AckQueue,
  AdmissionControl,
  DiskMonitor,
  PerFullLevel,
  ReplicaState,
  WritePipeline,
} from '../../write/pipeline/index.ts';
import type { MessageAppender } from '../../write/put/index.ts';
import { DiskProgress } from './disk-progress.ts';
import { ElectionEligibility, type EligibilityDependencies } from './election-eligibility.ts';
import { QueueState, type QueueStateDependencies } from './queue-state.ts';

/** Before an empty log is moved to another offset, files that are being made get this long to be finished. */
const NEW_FILES_MS = 5000;

export type ReplicationDependencies = EligibilityDependencies &
  QueueStateDependencies &
  TruncationOptions & {
    acks: AckQueue;
    appender: MessageAppender;
    replicas: ReplicaState;
    disk: DiskMonitor;
    admission: AdmissionControl;
    pipeline: WritePipeline;
    reader: MessageReader;
  };

export class Replication {
  readonly queues: QueueState;
  readonly disk: DiskProgress;
  readonly #deps: ReplicationDependencies;
  #standing: ElectionEligibility | undefined;
  readonly #truncations = new Set<Promise<unknown>>();

  constructor(deps: ReplicationDependencies) {
    this.#deps = deps;
    this.queues = new QueueState(deps);
    this.disk = new DiskProgress(deps);
  }

  /**
   * Returns how far a group may rely on this replica. The object is made at its first use, since a broker without a
   * group needs none.
   * @throws GantryError IO
   */
  get standing(): ElectionEligibility {
    const { log, disk } = this.#deps;
    const diskFault = (): string | undefined => {
      disk.probe();
      return log.status.error?.message ?? disk.reason;
    };
    this.#standing ??= new ElectionEligibility(this.#deps, diskFault, () => this.disk.blockedMs);
    return this.#standing;
  }

  /** Clients must see nothing from this offset on, since other brokers have not confirmed it. */
  get limit(): number {
    return this.#deps.replicas.limit;
  }

  /**
   * Lets consumers see the log up to `offset`. A lower offset than before is ignored. With Infinity they see
   * everything, until `hold`.
   */
  confirm(offset: number): void {
    const { replicas, pipeline } = this.#deps;
    if (offset <= replicas.limit) return;
    replicas.limit = offset;
    pipeline.scheduleTurn();
  }

  /** Keeps the confirm offset where it is now, until the next `confirm`. */
  hold(): void {
    const { replicas, pipeline } = this.#deps;
    replicas.mayWait = true;
    replicas.limit = pipeline.confirmed;
  }

  /** Returns the number of replicas that `park` waits for. */
  get needed(): number {
    return this.#deps.replicas.needed;
  }
  set needed(count: number) {
    this.#deps.replicas.needed = count;
  }

  /** While this is set, messages whose senders wait are refused with IN_SYNC_REPLICAS_NOT_ENOUGH. */
  get shortage(): string | undefined {
    return this.#deps.replicas.shortage;
  }
  set shortage(reason: string | undefined) {
    this.#deps.replicas.shortage = reason;
  }

  /** Measures this replica's disk, so that a slave can tell its master. */
  measureDisk(): PerFullLevel | undefined {
    return this.#deps.disk.measureRoom();
  }

  /** See `ReplicaState.diskEnds`. */
  set slavesDiskEnds(ends: PerFullLevel | undefined) {
    this.#deps.replicas.diskEnds = ends;
  }

  /** Called as soon as more of the log is written or synced, before it is dispatched. */
  set onWritten(listener: (() => void) | undefined) {
    this.#deps.replicas.onWritten = listener;
  }

  /**
   * Writes and dispatches the bytes from the master now. A slave calls this after each read from the socket, because a
   * whole turn of the event loop can deliver many megabytes.
   */
  endRead(): void {
    this.#deps.pipeline.endTurn();
    this.#deps.pipeline.progress();
  }

  /** Answers FLUSH_SLAVE_TIMEOUT to all that wait for replicas. */
  abandonWaits(reason: string): void {
    this.#deps.acks.abandonReplicas(-1, reason);
    this.#deps.acks.replicated([]);
  }

  /**
   * Returns the start of a record near the log's end. If none is known, it returns the start of the last file that has
   * bytes.
   */
  get recentRecord(): number {
    const { minimum, wrote, fileSize } = this.#deps.log;
    const { lastPhysicalOffset } = this.#deps.dispatcher;
    const known = lastPhysicalOffset < wrote ? lastPhysicalOffset : this.#lastInQueues();
    return Math.max(minimum, known < wrote ? known : 0, Math.floor((wrote - 1) / fileSize) * fileSize);
  }

  #lastInQueues(): number {
    const { queues } = this.#deps.queueStores;
    let last: ConsumeQueue | undefined;
    for (const queue of queues.all()) if (queue.maxPhysicalEnd > (last?.maxPhysicalEnd ?? 0)) last = queue;
    const unit = new Uint8Array(CQ_UNIT_BYTES);
    if (last !== undefined) queues.readUnitsSync(last, last.maxOffset - 1, 1, unit);
    return unitOffset(viewOf(unit), 0);
  }

  /**
   * Resolves when the whole log is synced and its confirmed part is dispatched. Nothing may be stored meanwhile.
   * @throws GantryError IO, DISK_FULL.
   */
  async settle(): Promise<void> {
    const { pipeline, admission, log } = this.#deps;
    await pipeline.drain(admission.closing);
    // After a failed sync or write nobody knows what the disk holds.
    const failure = log.status.error ?? log.writeDelayed;
    if (failure !== undefined) throw failure;
  }

  /**
   * Works like `settle`, before a slave becomes a master: new messages get queue offsets after those of all records in
   * the log.
   */
  async prepareToLead(): Promise<void> {
    const { log } = this.#deps;
    await this.settle();
    await reserveOffsets(this.#deps, log.files, this.#deps.dispatcher.dispatched, log.wrote);
    this.#deps.appender.forgetQueues();
  }

  /** Returns the physical offsets of a topic's records that are in the log but not dispatched yet. */
  async undispatched(topic: string): Promise<number[]> {
    const { dispatcher, log } = this.#deps;
    const name: Buffer = Buffer.from(topic);
    const found: number[] = [];
    const from = dispatcher.dispatched;
    const to = log.committed;
    if (from >= to) return found;
    await scanLog({
      ...{ files: log.files.filter(({ base }) => base < to), from, to, verify: Verify.STRUCTURE },
      visit: (bytes, { physicalOffset, topicEnd, topicStart }) => {
        if (name.equals(bytes.subarray(topicStart, topicEnd))) found.push(physicalOffset);
      },
    });
    return found;
  }

  hasBatchQueues(topic: string): boolean {
    return this.#deps.queueStores.batch.has(topic);
  }

  /**
   * Call this when the configs of topics have arrived. Records of a BatchCQ topic that came earlier may be in plain
   * queues, and move to batch queues. It blocks, so that no newer record gets there first. @throws GantryError IO.
   */
  correctQueueKinds(): void {
    const { queueStores, dispatcher } = this.#deps;
    const wrong = [...queueStores.queues.all()].filter(({ topic }) => queueStores.isBatch(topic));
    if (wrong.length === 0) return;
    const { lastPhysicalOffset, lastStoreTimestamp } = dispatcher;
    dispatcher.forgetTopics();
    try {
      for (const queue of wrong) this.#dispatchAgain(queue);
      for (const { topic } of wrong) queueStores.queues.remove(topic);
    } catch (error) {
      // A batch queue that is only partly filled must get no newer records. The next start builds it from the log.
      if (error instanceof GantryError) this.#deps.log.status.fail('queues', error);
      throw error;
    } finally {
      Object.assign(dispatcher, { lastPhysicalOffset, lastStoreTimestamp });
    }
  }

  #dispatchAgain(queue: ConsumeQueue): void {
    const { queueStores, dispatcher, logger } = this.#deps;
    const unit = new Uint8Array(CQ_UNIT_BYTES);
    const view = viewOf(unit);
    const record = new RecordView();
    for (let queueOffset = queue.minOffset; queueOffset < queue.maxOffset; queueOffset++) {
      if (queueStores.queues.readUnitsSync(queue, queueOffset, 1, unit) === 0 || !isUnit(view, 0)) continue;
      const offset = unitOffset(view, 0);
      const size = unitSize(view, 0);
      const file = segmentAt(this.#deps.log.files, offset);
      if (size === FILLER_SIZE || file === undefined) continue;
      const bytes = Buffer.allocUnsafe(size);
      const length = file.handle().readSync(bytes, 0, size, offset - file.base);
      const outcome = readRecord(bytes, viewOf(bytes), 0, length, Verify.STRUCTURE, record);
      if (outcome === RecordOutcome.RECORD) dispatcher.dispatchRecord(bytes, record, false);
      else logger.warn(`${queue.topic} queue ${queue.queueId}: the record at ${offset} is corrupt and is set aside`);
    }
  }

  /**
   * Returns up to `length` bytes of one file, with which another replica repairs its log. The array is empty if this
   * log lacks them, and the result is undefined if self-repair is off. @throws GantryError STORE_DAMAGED, REMOVED, IO.
   */
  readForRepair(offset: number, length: number): Promise<Uint8Array> | undefined {
    return this.#deps.log.reads.guard?.serve(offset, length);
  }

  /** Tells whether a record or a filler starts at `offset`. */
  isBoundary(offset: number): Promise<boolean> {
    return this.#deps.reader.isBoundary(offset);
  }

  /** `MessageStore.truncateTo` describes this. */
  async truncateTo(offset: number): Promise<boolean> {
    const { log } = this.#deps;
    if (offset >= log.wrote) return true;
    return await this.#asTruncation(async () => {
      await this.settle();
      return offset >= log.minimum && (await this.isBoundary(offset)) && (await truncate(this.#deps, offset));
    });
  }

  /**
   * Copies the log from `offset` on to a file in `gantry/cut`, and then truncates it there, both durably. Returns the path
   * of the copy. `offset` must be the end of a record or a file. @throws GantryError IO, DISK_FULL, REMOVED.
   */
  truncateAndKeep(offset: number): Promise<string> {
    const { fs, clock, config, log } = this.#deps;
    return this.#asTruncation(async () => {
      await this.settle();
      const path = await copyAside(fs, clock, log, offset, `${config.storePathRootDir}/gantry/cut`);
      if (await truncate(this.#deps, offset)) return path;
      throw new GantryError('REMOVED', `the log cannot be truncated at ${offset}: that file has expired`);
    });
  }

  /** Truncates the whole log, which must be settled. @throws GantryError IO, DISK_FULL. */
  async truncateAll(): Promise<void> {
    await this.#asTruncation(() => truncate(this.#deps, this.#deps.log.minimum));
  }

  /** Makes an empty log begin at `base`, the start of one of the master's files. @throws GantryError IO, DISK_FULL. */
  beginAt(base: number): Promise<void> {
    const { clock, log } = this.#deps;
    return this.#asTruncation(async () => {
      const deadline = clock.monotonic() + NEW_FILES_MS;
      while (log.makesFiles) {
        if (clock.monotonic() > deadline) throw new GantryError('IO', 'the first files of the log are not made yet');
        await pause(clock, 1);
      }
      await truncate(this.#deps, 0, base);
    });
  }

  /** Waits for the running truncations. The store must not close its files under them. */
  async truncationsEnded(): Promise<void> {
    await Promise.allSettled(this.#truncations);
  }

  async #asTruncation<T>(work: () => Promise<T>): Promise<T> {
    if (this.#deps.admission.closing) throw new GantryError('STORE_CLOSED', 'the store is being closed');
    const running = work();
    this.#truncations.add(running);
    try {
      return await running;
    } finally {
      this.#truncations.delete(running);
    }
  }
}
