// The scan of a start (start.ts): reads the log as the plan says, and dispatches its records again. If a record is
// already in its queue, it is skipped as a repeat. After a crash no unit of a scanned record is trusted, since a torn
// unit can look valid.

import { isOfLibrary, type RecordView } from '../../../message/index.ts';
import type { AnyQueue } from '../../derived/consume-queue/index.ts';
import type { LogDispatcher } from '../../derived/dispatch/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import { hasLostBytes, type ScanResult, scanLog, scanProgress } from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import { isCopiedStore, isSameBoot } from '../../state-files/index.ts';
import { isConfirmedByOthers } from '../../store-config.ts';
import { dropUnitOf, rebuildFrom } from '../truncation/index.ts';
import { checkpointPosition, lowerCheckpoint, recordBeginsAt } from './checkpoint-position.ts';
import type { DamageCheck } from './damage.ts';
import type { LogSyncs } from './log-syncs.ts';
import type { ScanPlan } from './plan.ts';
import { ProgressSaver } from './save-progress.ts';
import type { FoundStore } from './survey.ts';

/** What the scan and the steps after it share. */
export interface Recovery extends FoundStore {
  readonly index: IndexService | undefined;
  readonly dispatcher: LogDispatcher;
  readonly damage: DamageCheck;
  /** The queues whose records are dispatched again. None of their old units is trusted. */
  readonly rebuilt: Set<AnyQueue>;
  /** Records that end above this offset are not dispatched. */
  readonly confirmed: number;
  /** Syncs the log while it is scanned; undefined after a graceful shutdown. */
  readonly syncs: LogSyncs | undefined;
}

export interface Replayed extends ScanResult {
  /** The number of records that were dispatched again. */
  dispatched: number;
  /** The start of the first record that other brokers have yet to confirm; Infinity if there is none. */
  unconfirmedFrom: number;
  /**
   * A queue that turned out to lack units for records before the start of the scan. If there is one, the scan has
   * stopped early.
   */
  gap: AnyQueue | undefined;
}

export async function replay(input: Recovery, plan: ScanPlan): Promise<Replayed> {
  const { clock, logger, config, files, queueStores, index, dispatcher, damage, clean, rebuilt, bounds } = input;
  const indexFrom = index?.durableOffset ?? 0;
  const { dispatchFrom } = plan;
  input.syncs?.also(files.findLastIndex((file) => file.base <= plan.scanFrom));
  const { at, records, last } = behindChecked(input, plan);
  const total = files.at(-1)!.end - at;
  // The units from `dispatchFrom` on are about to be rewritten, and won't be durable until the next flush, so the
  // checkpoint must not cover them.
  if (dispatchFrom < checkpointPosition(files, input.checkpoint)) lowerCheckpoint(input.checkpoint, dispatchFrom);
  queueStores.queues.doubtFrom(dispatchFrom);
  if (dispatchFrom < dispatcher.times.from) dispatcher.times.beginAt(dispatchFrom);
  const recoveryFrom = Math.min(dispatchFrom, bounds.recovered?.from ?? dispatchFrom);
  const saver = new ProgressSaver(input, recoveryFrom, async () => {
    await input.syncs?.finish(input);
    return { flushed: damage.checked.to, newest: damage.last.storeTimestamp };
  });
  let gap: AnyQueue | undefined;
  const showProgress = scanProgress(clock, logger, total, plan.reason);
  let dispatched = 0;
  let unconfirmedFrom = Number.POSITIVE_INFINITY;
  dispatcher.observe({
    onRecovered: (queue, queueOffset, physicalOffset) => {
      if (rebuilt.has(queue)) return;
      rebuilt.add(queue);
      if (!clean) rebuildFrom(queueStores, queue, queueOffset, physicalOffset, dispatchFrom);
      if (queueOffset <= queue.maxOffset || recoveryFrom <= files[0]!.base) return;
      gap ??= queue;
      saver.stop();
    },
    onSetAside: (record) => {
      if (!clean) dropUnitOf(queueStores, record, rebuilt);
    },
  });
  if (records > 0) {
    dispatcher.lastStoreTimestamp = last.storeTimestamp;
    dispatcher.lastPhysicalOffset = last.physicalOffset;
  }
  let again = 0;
  const truncatesTorn = !clean && mayDropUnsynced(input);
  const mayBeTorn = (record: RecordView): boolean => !clean && !damage.wasDurable(record);
  let isTorn = false;
  const scan = await scanLog({
    files,
    from: at,
    verify: damage.verify,
    parser: input.parser,
    tornTail: !clean,
    tornFrom: damage.tornFrom,
    checkedTo: damage.checked.from <= plan.scanFrom ? damage.checked.to : 0,
    visit: (bytes, record) => {
      // After a gap this scan ends, and the caller scans the whole log.
      if (gap !== undefined) return false;
      if (mayBeTorn(record) && hasLostBytes(bytes, record, config.mappedFileSizeCommitLog)) {
        // A `Store` has a checksum of its properties, so its zeros are not what a client has sent.
        isTorn = truncatesTorn || isOfLibrary(bytes, record);
        if (isTorn) return false;
        logger.warn(
          `the record at offset ${record.physicalOffset} has zeros in its topic or properties, and may have been written in part. It is kept, since acknowledged messages may follow it`,
        );
        // A light queue may still have a unit that points to this torn record. That unit is removed only after the
        // scan. Stop saving progress: if this start were killed, the next one would resume past the record and keep the
        // unit.
        saver.stop();
      }
      if (record.physicalOffset < damage.checked.to) again++;
      if (record.physicalOffset < dispatchFrom) return dispatcher.skipRecord(record);
      if (record.physicalOffset + record.totalSize > input.confirmed) {
        unconfirmedFrom = Math.min(unconfirmedFrom, record.frameOffset);
        return;
      }
      dispatcher.dispatchRecord(bytes, record, record.physicalOffset >= indexFrom);
      dispatched++;
      saver.lastOffset = record.physicalOffset;
      saver.lastTime = record.storeTimestamp;
    },
    progress: (scanned) => {
      while (queueStores.sweep());
      if (saver.isDue) return saver.save().then(() => showProgress(scanned));
      return queueStores.queues.backlog()?.then(() => showProgress(scanned)) ?? showProgress(scanned);
    },
  });
  dispatcher.observe({});
  if (isTorn) scan.damage = 'a record has zeros in its topic or properties: it was written in part';
  if (at > plan.scanFrom) {
    scan.records += records - again;
    scan.scannedBytes += at - plan.scanFrom;
    scan.lastRecord = Math.max(scan.lastRecord, last.physicalOffset);
  }
  return { ...scan, dispatched, unconfirmedFrom, gap };
}

/**
 * Tells whether the log is truncated at a torn record that intact ones follow. Nothing after such a record was synced,
 * but a client may have sent the zeros, so those records must be safe elsewhere or not have been promised. A replica
 * copies them again; otherwise its log would differ from the master's for ever. A SYNC_MASTER copies them back from its
 * slave. ASYNC_FLUSH promises nothing about them in a power failure.
 */
function mayDropUnsynced({ checkpoint, config, durable, fs, root }: Recovery): boolean {
  if (isConfirmedByOthers(config) || config.brokerRole !== 'ASYNC_MASTER') return true;
  // RocketMQ leaves no mark of the boot in which it ran.
  const wasOurs = durable !== undefined || checkpoint.physicMsgTimestamp === 0;
  const canTell = wasOurs && fs.bootId() !== undefined && !isCopiedStore(fs, root);
  return config.flushDiskType === 'ASYNC_FLUSH' && canTell && !isSameBoot(fs, root);
}

/**
 * Returns where the scan begins to read. Records that were checked and need no dispatch are not read again; their
 * number and the last one are returned.
 */
function behindChecked(
  { files, damage, clean }: Recovery,
  { scanFrom, dispatchFrom }: ScanPlan,
): { at: number; records: number; last: DamageCheck['last'] } {
  const { checked, last } = damage;
  const file = segmentAt(files, dispatchFrom);
  const isKnown =
    file !== undefined &&
    file === segmentAt(files, scanFrom) &&
    damage.replacedFrom === Number.POSITIVE_INFINITY &&
    checked.from === scanFrom &&
    (clean || dispatchFrom <= damage.tornFrom);
  if (isKnown) {
    // `dispatchFrom` may come from the index, which saves its progress as the offset of its last record plus 1. So also
    // look for a record at `dispatchFrom - 1`.
    for (const at of [dispatchFrom, dispatchFrom - 1]) {
      if (at < scanFrom || at > checked.to) continue;
      if (at === checked.to || recordBeginsAt(file, at)) return { at, records: damage.records, last };
    }
  }
  return { at: scanFrom, records: 0, last };
}
