// Opens `rocksdbstore/` at a start. It is also opened after its settings were turned off, since messages may wait in
// it.

import { GantryError } from '../../common/index.ts';
import { isDamage } from '../../io/rocksdb/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, TIMER_TOPIC } from '../../protocol/index.ts';
import { DAMAGE_NOTE, MessageRows, type MessageRowsDependencies } from './message-rows.ts';
import { holdsRows, openRowDatabase, ROWS_FOLDER } from './row-database.ts';

const SETTINGS = ['indexRocksDBEnable', 'timerRocksDBEnable', 'transRocksDBEnable'] as const;

/** `isCleanStart` says whether the last run ended with a graceful shutdown. */
type OpenDependencies = Omit<MessageRowsDependencies, 'db'> & { readonly isCleanStart: boolean };

/**
 * Returns undefined if the store has no use for the database.
 * @throws GantryError IO, DISK_FULL, CONFIG_UNSUPPORTED.
 */
export async function openRows(deps: OpenDependencies): Promise<MessageRows | undefined> {
  const setting = SETTINGS.find((name) => deps.config[name]);
  return await (setting === undefined ? loadLeftOver(deps) : loadOrReplace(deps, setting));
}

async function loadLeftOver(deps: OpenDependencies): Promise<MessageRows | undefined> {
  const { fs, config, queueStores, logger } = deps;
  const hasHalves = (queueStores.find(ROCKSDB_TRANS_HALF_TOPIC, 0)?.maxPhysicalEnd ?? 0) > deps.log.minimum;
  if (!hasHalves && !holdsRows(fs, config.storePathRootDir)) return undefined;
  try {
    return await loadOrReplace(deps, `the folder ${ROWS_FOLDER}`);
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'CONFIG_UNSUPPORTED') throw error;
    logger.error(`timed messages and open transactions in ${ROWS_FOLDER} may never be delivered: ${error.message}`);
    return undefined;
  }
}

async function loadOrReplace(deps: OpenDependencies, neededBy: string): Promise<MessageRows> {
  const { fs, config, logger } = deps;
  const root = config.storePathRootDir;
  const folder = `${root}/${ROWS_FOLDER}`;
  const note = `${root}/${DAMAGE_NOTE}`;
  let reason = 'the last run found corruption';
  try {
    if (fs.stat(note) === undefined) return await load(deps, neededBy, false);
  } catch (error) {
    if (!isDamage(error)) throw error;
    reason = error.message;
  }
  logger.error(`${folder} is moved to ${folder}.damaged and built from the log: ${reason}`);
  if (fs.stat(folder) !== undefined) {
    fs.removeTree(`${folder}.damaged`);
    fs.rename(folder, `${folder}.damaged`);
    fs.syncDirectory(root);
  }
  fs.remove(note);
  return await load(deps, neededBy, true);
}

async function load(deps: OpenDependencies, neededBy: string, wasLost: boolean): Promise<MessageRows> {
  const { log, config, queueStores } = deps;
  const db = openRowDatabase(deps, config.storePathRootDir, neededBy);
  try {
    const rows = new MessageRows({ ...deps, db }, wasLost);
    await rows.index.load();
    await rows.trans.load(deps.isCleanStart);
    await rows.timer.load(log.committed, queueStores.find(TIMER_TOPIC, 0)?.nextOffset ?? 0);
    return rows;
  } catch (error) {
    await db.close();
    throw error;
  }
}
