// Checks of the log and the disk.

import { bytesText, countOf, countText, durationText, isSlaveRole, percentText } from '../../../common/index.ts';
import { isWriteable } from '../../state/topic/topic-config.ts';
import type { BrokerSnapshot, Finding } from './types.ts';

/** A watermark counts as stalled when it has lagged this long. */
export const STALL_MS = 5000;
/**
 * Syncs count as slow if they take this long on average. The first value applies when senders wait for syncs, the
 * second when they don't.
 */
const SLOW_SYNC_MS = 100;
const SLOW_ASYNC_MS = 2000;
/** The warning comes when the used fraction of the disk is within this margin of the lower of its two limits. */
const DISK_MARGIN = 0.05;
const COLD_BYTES_A_MINUTE = 1024 * 1024;
const MIN_OTHER_KEYS = 20;
const LONG_START_MS = 10_000;

/** Explains the keys of `BrokerSnapshot.refusals`. */
const SEND_FAILURES: Readonly<Record<string, string>> = {
  timedOut: 'the flush to disk timed out (FLUSH_DISK_TIMEOUT)',
  unreplicated: 'too few replicas confirmed the message in time',
  unsynced: 'an fsync failed',
  syncFailed: 'an earlier fsync had failed',
  abandoned: 'a write to the CommitLog failed',
  writeFailed: 'an earlier write to the CommitLog had failed',
  waitedTooLong: 'the request waited too long in the broker',
  closing: 'the broker was shutting down',
  slave: 'the broker was a slave',
  tooFewReplicas: 'too few replicas were in sync',
  diskFull: 'the disk was full',
  syncOverdue: 'an earlier fsync was overdue',
  diskStalls: 'the disk was stalled',
  dispatchBehind: 'dispatch was too far behind the CommitLog',
  topicDeleted: 'the topic was being deleted',
  poolExhausted: 'the transient store pool was exhausted',
};

export function* sendsRefused(broker: BrokerSnapshot): Iterable<Finding> {
  if (isSlaveRole(broker.replication.role)) return;
  const isReadOnly = !isWriteable(broker.permission);
  const reason = isReadOnly ? `brokerPermission is ${broker.permission}` : broker.unwritableReason;
  const { refused } = broker.lastMinute;
  if (reason !== undefined) {
    yield {
      id: 'sends-refused',
      severity: 'error',
      watermark: 'wrote',
      figures: { reason, refused },
      text: `The broker refuses sends: ${reason.replace(/\.$/, '')}.`,
      advice: isReadOnly
        ? 'Run "gantry config set brokerPermission 6".'
        : 'Sends resume when the cause is gone. If an fsync has failed, or another program has changed the files ' +
          'of the store, check the disk and restart the broker.',
    };
  } else if (refused > 0) {
    const causes = Object.keys(broker.refusals);
    const explained = causes.map((cause) => SEND_FAILURES[cause] ?? cause).join('; ');
    yield {
      id: 'sends-refused',
      severity: 'warning',
      figures: { reason: causes.join(', '), refused },
      text: `${countOf(refused, 'send')} did not get SEND_OK in the last minute. The causes since the broker started: ${explained}.`,
      advice:
        "A send that timed out is stored, but not acknowledged. Look for a stall in the broker's log. " +
        'Watch "gantry top" to see whether flushing, replication or dispatch falls behind under load.',
    };
  }
}

export function* slowSync({ lastMinute, log, replication }: BrokerSnapshot): Iterable<Finding> {
  const sendersWait = log.flushDiskType === 'SYNC_FLUSH';
  const hangs = log.hungMs !== undefined;
  const ms = log.hungMs ?? Math.max(log.slowSyncMs ?? 0, lastMinute.syncMs / Math.max(1, lastMinute.syncs));
  if (!hangs && ms < (sendersWait ? SLOW_SYNC_MS : SLOW_ASYNC_MS)) return;
  const bytes = Math.max(0, log.watermarks.wrote - log.watermarks.flushed);
  const orAsync =
    sendersWait && replication.role === 'ASYNC_MASTER'
      ? ' With flushDiskType=ASYNC_FLUSH senders do not wait, but a power failure can lose messages.'
      : '';
  yield {
    id: 'slow-sync',
    severity: hangs && sendersWait ? 'error' : 'warning',
    watermark: 'flushed',
    figures: { ms, bytes },
    text: hangs
      ? `Flushing of the CommitLog is stalled, with ${bytesText(bytes)} not yet on disk: the ` +
        `disk has not finished a write or sync for ${durationText(ms)}.`
      : `Flushing of the CommitLog is slow: lately the disk has taken ${durationText(ms)} for each sync.`,
    advice: hangs
      ? 'Check the disk, or the storage server if it is a network volume ("iostat -x ' +
        '1", "dmesg"). A restart on the same disk does not help.'
      : 'Look for other processes that use the disk ("iostat -x 1"), or put ' +
        `storePathCommitLog on a faster disk.${orAsync}`,
  };
}

export function* dispatchBehind({ log: { troubles, waitMs, watermarks } }: BrokerSnapshot): Iterable<Finding> {
  for (const watermark of ['dispatched', 'indexed'] as const) {
    const part = watermark === 'dispatched' ? 'queues' : 'index';
    const work = watermark === 'dispatched' ? 'Dispatch to the ConsumeQueues' : 'Dispatch to the IndexFile';
    const ms = waitMs[watermark];
    const reason = troubles[part];
    if (ms < STALL_MS && reason === undefined) continue;
    const bytes = Math.max(0, watermarks.confirmed - watermarks[watermark]);
    const [text, advice] =
      reason === undefined
        ? [
            `is ${bytesText(bytes)} and ${durationText(ms)} behind the CommitLog: the ${part} cannot keep up with sends`,
            'Give the broker a CPU core of its own, or spread the load over more brokers.',
          ]
        : [
            `is not reaching the disk, because the ${part} cannot be written: ${reason}`,
            'Check the free space and permissions of that folder, and "ulimit -n". ' +
              'A restart rebuilds the missing entries from the CommitLog.',
          ];
    const figures = { ms, bytes, reason };
    yield { id: 'dispatch-behind', severity: 'warning', watermark, figures, text: `${work} ${text}.`, advice };
  }
}

export function* diskNearlyFull({ disk, retention }: BrokerSnapshot): Iterable<Finding> {
  if (disk === undefined) return;
  const { used, forcedAt, fullAt, sparesUnread } = disk;
  const limit = Math.min(forcedAt ?? 1, fullAt);
  // A limit that follows the free bytes is so high that the usual margin would be many times those bytes.
  if (used < limit - Math.min(DISK_MARGIN, 2 * (1 - (forcedAt ?? 0)))) return;
  const forced =
    forcedAt === undefined
      ? ''
      : ` Above ${percentText(forcedAt)} ${sparesUnread ? 'consumed' : 'the oldest'} messages are deleted before their retention time is over.`;
  yield {
    id: 'disk-nearly-full',
    severity: used > fullAt ? 'error' : 'warning',
    figures: { used, forcedAt, fullAt },
    text: `The disk is ${percentText(used)} full.${forced} Above ${percentText(fullAt)} sends are refused.`,
    advice:
      `Add space. "gantry capacity" shows how much retention the disk has room for (now ${retention.hours} hours). ` +
      'A lower gantryKeepConsumedHours frees consumed messages sooner, and spares unread ones.',
  };
}

export function* logFolders({ disk, log: { folders = [] } }: BrokerSnapshot): Iterable<Finding> {
  for (const { path: folder, exists, files, isWritable, used = 0 } of folders) {
    const isFull = isWritable && disk !== undefined && used > Math.min(disk.forcedAt ?? 1, disk.fullAt);
    if (exists && !isFull) continue;
    yield {
      id: 'log-folder',
      severity: !exists && files > 0 ? 'error' : 'warning',
      figures: { folder, files, used },
      text: exists
        ? `The disk of ${folder} is ${percentText(used)} full. New CommitLog files go ` +
          'to the other folders, as long as one of them has room.'
        : `${folder}, a CommitLog folder with ${countOf(files, 'file')}, is missing.`,
      advice: exists
        ? 'Add space, or wait until its files expire.'
        : "Mount the folder's disk. If the folder had no files, you can remove it from the settings instead.",
    };
  }
}

export function* filesNotDeleted({ retention: { isStillNeeded, obstacle } }: BrokerSnapshot): Iterable<Finding> {
  if (obstacle === undefined) return;
  yield {
    id: 'files-not-deleted',
    severity: 'warning',
    watermark: 'minimum',
    figures: { reason: obstacle },
    text: `Disk space is not being freed, because an expired CommitLog file cannot be deleted: ${obstacle}.`,
    advice: isStillNeeded
      ? 'The broker deletes the file once it is no longer needed. If that takes long, see the other findings.'
      : 'Check the permissions of the folder.',
  };
}

export function* coldReads({ coldGroup: group, lastMinute }: BrokerSnapshot): Iterable<Finding> {
  const bytes = lastMinute.coldBytes;
  if (bytes < COLD_BYTES_A_MINUTE) return;
  yield {
    id: 'cold-reads',
    severity: 'warning',
    figures: { bytes, group },
    text:
      `In the last minute consumers such as ${group} read ${bytesText(bytes)} of messages ` +
      'too old for the page cache. These reads compete with sends for the disk.',
    advice: 'Limit them with coldDataFlowControlEnable=true, or let a slave serve them with slaveReadEnable=true.',
  };
}

export function* slowKeyLookups({ lastMinute }: BrokerSnapshot): Iterable<Finding> {
  const { keyReads: reads, keyStrangers: others } = lastMinute;
  if (others < MIN_OTHER_KEYS || others < reads / 2) return;
  yield {
    id: 'key-strangers',
    severity: 'warning',
    figures: { reads, strangers: others },
    text:
      `Look-ups by key are slow: ${countText(others)} of the ${countText(reads)} records that ` +
      'they read in the last minute had a different key with the same hash.',
    advice:
      'Give look-ups a time range, and avoid keys that many messages share. "gantry store verify" checks the index.',
  };
}

export function* longRestart({ start }: BrokerSnapshot): Iterable<Finding> {
  const { clean, reason, scannedBytes: bytes, tookMs: ms } = start;
  if (ms < LONG_START_MS) return;
  yield {
    id: 'long-restart',
    severity: 'note',
    figures: { ms, bytes, reason },
    text: `The last start took ${durationText(ms)}. It scanned ${bytesText(bytes)} of the CommitLog, because ${reason}.`,
    advice: clean
      ? 'When you move or restore a store, keep the folders consumequeue, index and gantry together with the ' +
        'CommitLog, so that they need not be rebuilt. Delete topics that nobody uses.'
      : 'Stop the broker with SIGTERM and let it finish ("docker stop -t", terminationGracePeriodSeconds).',
  };
}
