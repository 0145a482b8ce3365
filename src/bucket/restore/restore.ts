// Makes a store out of a bucket, and never changes the bucket.
//
//   plan ─► write tables and kept files ─┬─► fetch the log ─────────────┬─► build queues, index, timer ─► let brokers in
//                                        └─► check and sum its records ─┘
//
// Every attempt makes a new plan from the newest manifest, and keeps what an earlier one has done as far as it fits.
// So an attempt may be killed at any step, and the next may even ask for another point in time.

import { bytesText, crc32, GantryError, type Logger, silentLogger, sumBy, viewOf } from '../../common/index.ts';
import type { DiskDependencies, FileSystem } from '../../io/index.ts';
import { BLANK_BYTES, headBytesAt } from '../../message/index.ts';
import type { StoreSettings } from '../../offline/index.ts';
import { checkAhead } from '../../store/index.ts';
import { BucketDamage, epochOf, manifestKey, wholeFrom } from '../format/index.ts';
import type { Bucket } from '../target/index.ts';
import { type BuiltStore, buildStore } from './build-store.ts';
import { LogFetch, RANGE_BYTES, SAVE_EVERY_BYTES } from './fetch-log.ts';
import { patientReader } from './patient-bucket.ts';
import { planRestore, type RestorePlan, type RestoreSpec } from './plan.ts';
import { settingsFor } from './settings.ts';
import { WorkDirectory } from './work-directory.ts';
import { writeCompacted } from './write-compacted.ts';
import { writeKept } from './write-kept.ts';
import { writeTables } from './write-tables.ts';

export interface RestoreOptions extends RestoreSpec {
  /** The settings of the broker that will run on the store. The default is what the backup says. */
  readonly settings?: Partial<StoreSettings> | undefined;
  readonly patienceMs?: number;
  readonly saveEveryBytes?: number;
  readonly rangeBytes?: number;
}

export interface RestoreDependencies extends DiskDependencies {
  /** Receives reports of damage, of what was left out, and of the progress of building. */
  readonly logger: Logger;
  /** Called with the number of log bytes fetched so far, and the total to fetch. */
  readonly progress?: (done: number, total: number) => void;
}

export interface Restored extends BuiltStore {
  readonly cluster: string;
  readonly brokerName: string;
  /** The physical offsets of the restored log. */
  readonly logStart: number;
  readonly logEnd: number;
  /** This many bytes of the log were left in the bucket, and a broker reads them from there. */
  readonly olderBytes: number;
  /** The size of the kept files, which hold the waiting messages from before the log. */
  readonly keptBytes: number;
  /** An earlier attempt had fetched this many bytes of the log. */
  readonly resumedBytes: number;
  /** When the manifest with the topics, groups and offsets was written. */
  readonly tablesMs: number;
  /** The settings that the broker's configuration file must contain. It is empty if such a file was given. */
  readonly settings: Readonly<Record<string, string>>;
  /** Set if the bucket's log is longer than the restored one: the gantryBucketTakeOver that a broker then needs. */
  readonly takeOver: number | undefined;
  readonly fetchMs: number;
  readonly buildMs: number;
}

const PATIENCE_MS = 300_000;

/**
 * Restores a store from the bucket. Nobody else may use `root` meanwhile.
 * @throws GantryError BUCKET, REMOVED, CONFIG_VALUE, CONFIG_UNSUPPORTED, STORE_DAMAGED, IO, DISK_FULL
 */
export async function restoreStore(
  bucket: Bucket,
  root: string,
  options: RestoreOptions,
  deps: RestoreDependencies,
): Promise<Restored> {
  const { fs, clock, logger, progress = () => {} } = deps;
  const startedAt = clock.monotonic();
  const plan = await planRestore(patientReader(bucket, options.patienceMs ?? PATIENCE_MS, deps), options, deps);
  const { newest, from, end, tablesOf } = plan;
  const settings = settingsFor(root, newest, options.settings);
  const work = new WorkDirectory(fs, settings.store, await firstEntryFile(plan));
  if (work.state?.step === 'done') {
    work.finish();
    throw new GantryError('CONFIG_VALUE', `an earlier restore into ${root} is complete, so the store can be used`);
  }

  const checksum = checksumOf([settings.store, plan.kept.map(({ name }) => name), plan.takesLosses]);
  const recipe = `${newest.storeId} ${from} ${end} ${manifestKey(tablesOf)} ${checksum}${plan.isRehearsal ? ' rehearsal' : ''}`;
  const isFetched = work.state?.step === 'building' && work.state.recipe === recipe;
  const resumedBytes = (isFetched ? end : work.keptFor(plan)) - from;
  if (!isFetched) {
    requireRoom(fs, work, plan);
    work.begin(plan, recipe);
    for (const name of await writeTables(deps, root, plan)) logger.warn(`the unknown table ${name} is left out`);
    await writeCompacted(fs, settings.store, plan);
    await writeKept(deps, root, plan);
    const { saveEveryBytes = SAVE_EVERY_BYTES, rangeBytes = RANGE_BYTES } = options;
    const fetch = new LogFetch(plan, work, { fs, logger, progress, saveEveryBytes, rangeBytes });
    let summed = from;
    await fetch.run(async () => {
      // If no checksums have to be made, the records are checked only by the store's start.
      if (!settings.store.gantrySelfRepair) return;
      // The check reads the files from `from` on in every attempt, so it keeps no state that a kill could corrupt. Its
      // progress is shown only when that of the fetch has ended.
      const afterFetch = { ...silentLogger, info: (text: string) => (fetch.isOver ? logger.info(text) : undefined) };
      const log = { start: from, end, fileSize: newest.fileSize, read: fetch.readBack };
      summed = await checkAhead({ fs, clock, logger: afterFetch }, settings.store, log);
    });
    work.note({ step: 'building', summed });
  }
  const fetchedAt = clock.monotonic();
  const built = await buildStore(deps, settings.store, plan, work.state?.summed ?? from);
  work.finish();
  return {
    cluster: newest.cluster,
    brokerName: newest.brokerName,
    ...built,
    logStart: from,
    logEnd: end,
    olderBytes: plan.leavesOlder ? from - wholeFrom(newest) : 0,
    keptBytes: keptBytesOf(plan),
    resumedBytes,
    tablesMs: tablesOf.timeMs,
    settings: settings.needed,
    takeOver: end < newest.end ? epochOf(newest.writer) : undefined,
    fetchMs: Math.round(fetchedAt - startedAt),
    buildMs: Math.round(clock.monotonic() - fetchedAt),
  };
}

/**
 * Returns the physical offset from which the log consists of DLedger entries, if it has any. The manifest says 0 if its
 * writer had nothing of the plain log before them, but the bucket may still have that. So the files' first bytes
 * decide.
 */
async function firstEntryFile({ end, from, log, newest }: RestorePlan): Promise<number | undefined> {
  const { entriesFrom, fileSize } = newest;
  if (entriesFrom !== 0 || from >= end) return entriesFrom;
  const isPlain = async (base: number): Promise<boolean> => {
    const head = await log.read(base, base + BLANK_BYTES).catch((error: unknown) => {
      // The fetch names all damage at once.
      if (!(error instanceof BucketDamage)) throw error;
    });
    return head !== undefined && headBytesAt(viewOf(head), 0) === 0;
  };
  if (!(await isPlain(from))) return 0;
  let plain = from / fileSize;
  let entries = Math.ceil(end / fileSize);
  while (entries - plain > 1) {
    const middle = (plain + entries) >>> 1;
    if (await isPlain(middle * fileSize)) plain = middle;
    else entries = middle;
  }
  return entries * fileSize;
}

function checksumOf(value: unknown): number {
  return crc32(Buffer.from(JSON.stringify(value)));
}

function keptBytesOf({ kept }: RestorePlan): number {
  return sumBy(kept, ({ size }) => size);
}

/**
 * Refuses a restore for which the disk has no room, so that it does not fail hours later. A resumed restore is not
 * checked, because the space that its files already take up is not known.
 */
function requireRoom(fs: FileSystem, work: WorkDirectory, plan: RestorePlan): void {
  const bytes = plan.end - plan.from + keptBytesOf(plan);
  let folder = work.onlyLogFolder;
  if (folder === undefined || work.state !== undefined) return;
  while (fs.stat(folder) === undefined && folder.includes('/')) folder = folder.slice(0, folder.lastIndexOf('/'));
  const total = fs.partitionBytes(folder);
  const used = fs.usedFraction(folder);
  if (total < 0 || used < 0 || bytes <= total * (1 - used)) return;
  const lack = `${plan.kept.length > 0 ? 'log and kept files have' : 'the log has'} ${bytesText(bytes)}, and ${folder} has room for ${bytesText(total * (1 - used))}`;
  throw new GantryError('DISK_FULL', `${lack}; --recent fetches only the newest part`);
}
