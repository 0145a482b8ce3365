// Decides whether a master may write to a prefix, and where it continues (docs/formats/bucket.md, "One writer").
//
//   compare with the newest manifest ─► store the next epoch marker ─► compare with the newest manifest again
//
// The first comparison keeps an unrelated store from fencing the rightful writer with its epoch marker. The second one
// decides, because the previous writer may have added a manifest before the epoch marker was stored.
//
// What a master does, by what the bucket has:
//
// - no manifest ─► begins, unless its store has a backup at this very address (the directory may not be mounted), or
//   has one elsewhere and its log no longer begins at 0 (the address may be mistyped).
// - another cluster, broker name or length of files ─► refuses.
// - a higher `term` ─► refuses, unless its store wrote that manifest or was restored from it.
// - a log that its own log continues ─► goes on.
// - a log that ends before its own begins ─► goes on behind a gap if its store has the `storeId`; else refuses.
// - a log that begins like its own, and then is longer or differs ─► forks, if its term is higher: an election has
//   decided which log is the truth. Else it refuses.
// - a log that has nothing in common with its own ─► refuses.
//
// If the logs have no record in common, the `elections` of both show where they diverge. A log object that reaches
// beyond that place is copied up to it.
//
// `gantryBucketTakeOver` overrules a refusal for all but the second case. After a fork, the log objects of the other
// history stay until they expire, and so does the last manifest that names them.

import { bytesText, durationText, GantryError, HOUR_MS, timeText, viewOf, waitFor } from '../../common/index.ts';
import { BLANK_BYTES, frameSizeAt, isFillerAt } from '../../message/index.ts';
import {
  type BucketDamage,
  BucketLog,
  EPOCHS,
  earlierManifests,
  epochOf,
  type Manifest,
  manifestKey,
  readStoreNote,
  readTable,
  type StoreNote,
  unlessDamaged,
  writerId,
} from '../format/index.ts';
import { compareLogs, divergenceOf } from './compare-logs.ts';
import { ask, isAnswered, readEpochMarkers } from './epoch-markers.ts';
import { logObjectsBelow } from './kept-log-objects.ts';
import type { PendingLogStart } from './pending-log.ts';
import { type PackedTable, packTable, type TableCopy } from './pending-tables.ts';
import { readLocal, type UploadDependencies } from './source.ts';

/** This master must not write to the prefix as things stand. */
export class Refusal extends GantryError {
  /** Tells an operator what to do, in whole sentences. */
  readonly advice: string;

  constructor(reason: string, advice: string) {
    super('BUCKET', reason);
    this.advice = advice;
  }
}

/** The state that a new writer takes over from its predecessor. */
export interface Inheritance
  extends PendingLogStart,
    Pick<Manifest, 'storeId' | 'parent' | 'restored' | 'forks' | 'expiredMs' | 'compacted' | 'kept'> {
  readonly writer: string;
  readonly progress: TableCopy;
}

interface Verdict {
  /** The log in the bucket stays up to here. */
  readonly keptEnd: number;
  /** Whether the local log is known to continue that part. */
  readonly isOneHistory: boolean;
  /** Whether a record was found in both logs. */
  readonly isProven: boolean;
  /** Why this log may not continue or replace the bucket's. */
  readonly refusal?: Refusal;
}

const NO_PROGRESS: TableCopy = { tables: [], logEnd: 0, timeMs: 0 };
const OWN_PREFIX = 'Give each broker group a prefix of its own in gantryBucket.';

/**
 * Makes this master the writer of the prefix. `fenced` is the id under which it wrote earlier, if another writer has
 * replaced it since. `check` throws once the broker is no longer master.
 * @throws Refusal, BucketError, BucketDamage, and errors of the local disk.
 */
export async function takeOver(
  deps: UploadDependencies,
  fenced: string | undefined,
  check: () => void,
): Promise<Inheritance> {
  const { bucket, clock, config, logger, random, store } = deps;
  const look = async (onDamage: (damage: BucketDamage) => void) => {
    const log = await BucketLog.open(bucket, onDamage);
    check();
    if (log === undefined) refuseIfVanished(deps);
    return log && { log, head: log.manifest, ...(await judge(deps, log, fenced)) };
  };
  const first = await look(() => {});
  const note = readStoreNote(deps.fs, store.config.storePathRootDir, deps.logger);
  const restoredEnd = first && note && (await chooseAfterRestore(deps, note, first, check));
  if (first?.refusal !== undefined) throw first.refusal;
  // The manifest's epoch is considered too, in case somebody has removed the epoch markers. A new backup continues from
  // the store's last epoch, so that a gantryBucketTakeOver that was left in the settings never matches again.
  const writers = [(await readEpochMarkers(bucket)).latest, (first?.head ?? note)?.writer];
  const epochs = writers.map((id) => (id === undefined ? 0 : epochOf(id)));
  const writer = writerId(Math.max(...epochs) + 1, random.fraction());
  check();
  const marker = { cluster: config.brokerClusterName, brokerName: config.brokerName, timeMs: clock.now() };
  await bucket.put(`${EPOCHS}${writer}`, Buffer.from(JSON.stringify({ ...marker, term: deps.term() })));
  const found = await look((damage) => logger.warn(`${damage.message}; the backup continues from the manifest before`));
  if (found?.refusal !== undefined) throw found.refusal;
  // Another master has taken the same epoch, and has written in it. Readers tell by the epoch whether a fork is newer
  // than what they know, so this master needs a later epoch.
  if (found !== undefined && epochOf(found.head.writer) === epochOf(writer)) {
    return await takeOver(deps, fenced, check);
  }
  const { minimum, committed } = store.watermarks;
  const empty = { writer, start: minimum, end: minimum, gaps: [], log: [] };
  if (found === undefined) {
    if (note !== undefined) {
      logger.warn(`a new backup begins in ${bucket.url} at ${minimum}; what only the earlier one has is out of reach`);
    }
    const storeId = Array.from({ length: 4 }, () => random.int(0x10000).toString(16).padStart(4, '0')).join('');
    return { ...empty, storeId, forks: [], progress: NO_PROGRESS };
  }
  const { head, isOneHistory } = found;
  const { log, keptEnd } = await logObjectsBelow(found.log, found.keptEnd, writer);
  // If no log object stays, the backup begins again with the local log, unless that is known to lead up to the backup's
  // start. The two logs may have parted in what has expired, and the cold tier may still have topics from there.
  const leadsToStart = head.start === minimum || (isOneHistory && head.start > minimum && head.start <= committed);
  const hasLog = keptEnd > head.start || (keptEnd === head.start && leadsToStart);
  if (!isOneHistory && keptEnd > head.start) {
    logger.warn(
      `${bucket.url} has the log from ${head.start} to ${keptEnd}, which can't be compared with this store's. It is ` +
        'taken for the older part of this log, so its readers also get any messages that an election has dropped there',
    );
  }
  const gaps = head.gaps.flatMap(([from, to]) => (from < keptEnd ? [[from, Math.min(to, keptEnd)] as const] : []));
  // A restore must not join two logs that may have assigned the same queue offsets. An empty gap keeps them apart.
  if (!isOneHistory && keptEnd > head.start && gaps.at(-1)?.[1] !== keptEnd) gaps.push([keptEnd, keptEnd]);
  const sharedEnd = hasLog ? keptEnd : Math.min(keptEnd, minimum);
  const isFork = sharedEnd < head.end;
  if (isFork) {
    logger.warn(
      `${bucket.url} has the log of an earlier master up to ${head.end}, and this log differs from it after offset ` +
        `${sharedEnd}. The backup follows this log; the other messages stay in reach of ${manifestKey(head)}`,
    );
  }
  const parent = { key: manifestKey(head), end: isOneHistory ? sharedEnd : 0 };
  return {
    ...(hasLog ? { writer, start: head.start, end: keptEnd, gaps, log } : empty),
    storeId: head.storeId,
    parent,
    restored:
      restoredEnd === undefined ? head.restored : { epoch: epochOf(writer), end: restoredEnd, atMs: clock.now() },
    forks: isFork ? [...head.forks, { epoch: epochOf(writer), at: sharedEnd }] : head.forks,
    expiredMs: head.expiredMs,
    // The copy of the compaction logs is kept even if it has messages of the abandoned history, because a restored
    // store removes those at its start.
    compacted: head.compacted && { ...head.compacted, covers: Math.min(head.compacted.covers, parent.end) },
    // A kept file beyond the shared log has records of the abandoned history.
    kept: head.kept && { ...head.kept, copies: head.kept.copies.filter(({ end }) => end <= sharedEnd) },
    progress: await progressWithin(deps, head, parent.end),
  };
}

/**
 * A directory that is not mounted looks like an empty bucket, and a new backup there would end up on the local disk. An
 * empty bucket at another address may be a typing mistake. A new backup there does harm once files have left the disk,
 * because consumers and timers would skip the messages that only the earlier backup has.
 */
function refuseIfVanished({ bucket, config, fs, store }: UploadDependencies): void {
  const note = readStoreNote(fs, store.config.storePathRootDir);
  if (note?.url === undefined || config.gantryBucketTakeOver === epochOf(note.writer)) return;
  const setting = `set gantryBucketTakeOver=${epochOf(note.writer)}.`;
  if (note.url === bucket.url) {
    throw new Refusal(
      "this store's earlier backup is no longer there",
      `Check that the directory is mounted, or the endpoint is right. To begin a new backup there, ${setting}`,
    );
  }
  if (store.watermarks.minimum === 0) return;
  throw new Refusal(
    `it is empty, and this store's old messages are in ${note.url}`,
    'Check gantryBucket. To begin a new backup there, after which the broker ' +
      `can no longer read those old messages, ${setting}`,
  );
}

/**
 * A restored store has the same log as the store that it was restored from, so comparing logs can't tell which of the
 * two is in use.
 *
 * - The restored store takes the backup over unless it is a rehearsal, or the original has outlived the restore: it has
 *   stored a manifest since, or it answers a question (epoch-markers.ts). No question is asked if
 *   `gantryBucketTakeOver` names the original's writer epoch, or if the restored store has since copied newer messages
 *   of the backup from a master.
 * - After that, the original is superseded. It takes the backup back only if it has new messages, the bucket has none
 *   of the restored store, and the restored store does not answer. The restore was a rehearsal then, and is superseded.
 *
 * Returns where the restored log ended, if this store supersedes the other one now.
 * @throws Refusal, BucketError
 */
async function chooseAfterRestore(
  deps: UploadDependencies,
  { storeId, writer, restored, isRehearsal }: StoreNote,
  { head, isProven, keptEnd, refusal }: Verdict & { head: Manifest },
  check: () => void,
): Promise<number | undefined> {
  const { bucket, clock, config, logger, store } = deps;
  const epoch = epochOf(head.writer);
  const successor = epochOf(writer) < (head.restored?.epoch ?? 0) ? head.restored : undefined;
  const end = (restored ?? successor)?.end;
  if (storeId !== head.storeId) return end;
  // If the store has replicated messages since the restore that the backup has too, it is a real member of the group.
  const isMember = end === undefined || (isProven && keptEnd > (await afterFiller(store, end)));
  if (config.gantryBucketTakeOver === epoch) return isMember ? undefined : end;
  const override = `set gantryBucketTakeOver=${epoch}.`;
  if (isRehearsal) {
    throw new Refusal(
      'this store was restored for a rehearsal',
      `If this broker is meant to replace the original broker, ${override}`,
    );
  }
  if (isMember) return undefined;
  if (restored !== undefined) {
    if (refusal !== undefined) throw refusal;
    // A manifest that seems to be a successor's may be this store's own first manifest, if the broker stopped before it
    // had noted that manifest.
    const isOutlived = successor === undefined && manifestKey(head) < (restored.manifest ?? '');
    // An answer holds only for the writer that was asked. If the bucket has a later writer, the store asks again.
    if (!isOutlived && !(await isWriterRunning(deps, head, `${restored.atMs}-${epoch}`, check))) return end;
    throw new Refusal(
      'this store was restored from that backup, and the original master was still running after the restore',
      `To test a restore, use "gantry restore --rehearse". If the original master is now permanently gone, ${override}`,
    );
  }
  const taken = `another broker took the backup over after a restore, at ${timeText(successor?.atMs ?? head.timeMs)}`;
  // If the backup has dropped messages since, an operator has chosen the other store, and the dropped messages may be
  // the new messages of this store.
  const isOverruled = head.forks.some((fork) => fork.epoch > epochOf(writer));
  const isInUse =
    refusal === undefined && !isOverruled && keptEnd === head.end && store.watermarks.confirmed > head.end;
  const hourly = `${clock.now() - (clock.now() % HOUR_MS)}-${epoch}`;
  if (isInUse && !(await isWriterRunning(deps, head, hourly, check))) {
    logger.warn(`${taken}. It has added no message and does not answer, so this broker takes ${bucket.url} back`);
    return end;
  }
  const added =
    head.end > end ? ` The backup then drops the ${bytesText(head.end - end)} that the other broker has added.` : '';
  throw new Refusal(
    taken,
    `If this is the old machine, shut it down. If the other broker was only a rehearsal, this store has lost nothing: stop that broker and ${override}${added}`,
  );
}

/**
 * Skips the filler at an offset, if there is one. Two logs can have the same filler although their next records differ.
 */
async function afterFiller(store: UploadDependencies['store'], offset: number): Promise<number> {
  const { minimum, committed } = store.watermarks;
  if (offset < minimum || offset + BLANK_BYTES > committed) return offset;
  const head = Buffer.alloc(BLANK_BYTES);
  await readLocal(store, offset, head);
  return isFillerAt(viewOf(head), 0) ? offset + frameSizeAt(viewOf(head), 0) : offset;
}

/** An answer stays in the bucket, so each question is asked only once. @throws BucketError */
async function isWriterRunning(
  { bucket, clock, config, logger }: UploadDependencies,
  { maxLagMs = config.gantryBucketMaxLagMillis, writer }: Manifest,
  question: string,
  check: () => void,
): Promise<boolean> {
  if (await isAnswered(bucket, question)) return true;
  check();
  await ask(bucket, question);
  logger.info(
    `after a restore, this store writes to ${bucket.url} only if no master answers in ${durationText(maxLagMs)}; ` +
      `gantryBucketTakeOver=${epochOf(writer)} ends the wait`,
  );
  const isOverruled = (): boolean => {
    check();
    return config.gantryBucketTakeOver === epochOf(writer);
  };
  if (await waitFor(clock, isOverruled, { limitMs: maxLagMs, everyMs: Math.min(maxLagMs, 1000) })) return false;
  return await isAnswered(bucket, question);
}

/** @throws Refusal if no setting can overrule it. */
async function judge(deps: UploadDependencies, log: BucketLog, fenced: string | undefined): Promise<Verdict> {
  const { config, fs, store } = deps;
  const { manifest: head } = log;
  const { mappedFileSizeCommitLog, storePathRootDir } = store.config;
  if (head.cluster !== config.brokerClusterName || head.brokerName !== config.brokerName) {
    throw new Refusal(`it holds the backup of ${head.brokerName} in the cluster ${head.cluster}`, OWN_PREFIX);
  }
  if (head.fileSize !== mappedFileSizeCommitLog) {
    throw new Refusal(`it holds a log with mappedFileSizeCommitLog=${head.fileSize}`, OWN_PREFIX);
  }
  const { isProven, sharedEnd: comparedEnd } = await compareLogs(log, store);
  const divergence = isProven ? undefined : divergenceOf(head, deps);
  const sharedEnd = Math.min(comparedEnd, divergence ?? Infinity);
  const epoch = epochOf(head.writer);
  const note = readStoreNote(fs, storePathRootDir);
  const isOwn = (head.writer === note?.writer && !note.isOfSlave) || head.writer === fenced;
  // Every group has an election 1 at offset 0, so elections alone don't show that this is the same store.
  const isOneHistory = isProven || isOwn || (divergence !== undefined && note?.storeId === head.storeId);
  const verdict = { keptEnd: sharedEnd, isOneHistory, isProven };
  if (config.gantryBucketTakeOver === epoch) return verdict;

  const override = `To let this broker take the prefix over, set gantryBucketTakeOver=${epoch}.`;
  const refuse = (reason: string, advice: string) => ({
    ...verdict,
    refusal: new Refusal(reason, `${advice} ${override}`),
  });
  const term = deps.term();
  if (term < head.term && !isOwn) {
    return refuse(
      `a newer master (epoch ${head.term}) has written there`,
      'This broker should become a slave by itself.',
    );
  }
  const isEmpty = head.start === head.end;
  if (!isProven && !isEmpty && note?.storeId !== head.storeId) {
    return refuse(
      "it holds the backup of another store: this store's log has nothing in common with it",
      `If this broker has lost its store, get it back with "gantry restore --take-over". ${OWN_PREFIX}`,
    );
  }
  if (sharedEnd < head.end && term <= head.term) {
    return refuse(
      `it has messages from ${sharedEnd} to ${head.end} that this store lacks`,
      'This store may be outdated. Restore the store from the backup, or ' +
        'give this broker another prefix in gantryBucket.',
    );
  }
  // Two copies of a store that both run as master would otherwise take the prefix from each other for ever.
  if (fenced !== undefined && !isOwn && term === head.term && store.watermarks.confirmed <= head.end) {
    return refuse('another master, which runs on a clone of this store, writes there', OWN_PREFIX);
  }
  return verdict;
}

/**
 * Returns the newest copy of the progress tables, such as consumer offsets, that refers only to the log up to `end`.
 */
async function progressWithin(deps: UploadDependencies, head: Manifest, end: number): Promise<TableCopy> {
  const { bucket, logger } = deps;
  const warn = (damage: BucketDamage): void => logger.warn(`${damage.message}; the tables are uploaded again`);
  for await (const manifest of earlierManifests(bucket, head, Number.POSITIVE_INFINITY, warn)) {
    if (manifest.progressAt > end) continue;
    return (await unlessDamaged(readProgress(deps, manifest), warn)) ?? NO_PROGRESS;
  }
  return NO_PROGRESS;
}

async function readProgress({ bucket }: UploadDependencies, manifest: Manifest): Promise<TableCopy> {
  const tables: PackedTable[] = [];
  for (const table of manifest.tables) {
    if (table.isProgress) tables.push(await packTable(table.name, true, await readTable(bucket, table)));
  }
  return { tables, logEnd: manifest.progressAt, timeMs: manifest.completeMs };
}
