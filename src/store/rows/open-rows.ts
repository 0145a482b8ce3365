// Opens `rocksdbstore/` at a start. It is also opened after its settings were turned off, since messages may wait in it.

import { GantryError } from '../../common/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, TIMER_TOPIC } from '../../protocol/index.ts';
import { isDamage } from '../../rocksdb/index.ts';
import type { Engine } from '../engine.ts';
import type { StoreParts } from '../load-store.ts';
import { DAMAGE_NOTE, MessageRows } from './message-rows.ts';
import { holdsRows, openRowDatabase, ROWS_FOLDER } from './row-database.ts';

const SETTINGS = ['indexRocksDBEnable', 'timerRocksDBEnable', 'transRocksDBEnable'] as const;

/** Undefined if the store has no use for the database. @throws GantryError IO, DISK_FULL, CONFIG_UNSUPPORTED. */
export async function openRows(parts: StoreParts, engine: Engine): Promise<MessageRows | undefined> {
  const setting = SETTINGS.find((name) => parts.config[name]);
  const rows = await (setting === undefined ? loadLeftOver(parts, engine) : loadOrReplace(parts, engine, setting));
  if (rows === undefined) return undefined;
  engine.retention.addFloor(rows.trans);
  engine.retention.addFloor(rows.timer);
  engine.watchers.push(rows);
  rows.start();
  return rows;
}

async function loadLeftOver(parts: StoreParts, engine: Engine): Promise<MessageRows | undefined> {
  const { fs, config, kinds, logger } = parts;
  const hasHalves = (kinds.find(ROCKSDB_TRANS_HALF_TOPIC, 0)?.maxPhysicalEnd ?? 0) > engine.log.minimum;
  if (!hasHalves && !holdsRows(fs, config.storePathRootDir)) return undefined;
  try {
    return await loadOrReplace(parts, engine, `the folder ${ROWS_FOLDER}`);
  } catch (error) {
    if (!(error instanceof GantryError) || error.code !== 'CONFIG_UNSUPPORTED') throw error;
    logger.error(`timed messages and open transactions in ${ROWS_FOLDER} may never be delivered: ${error.message}`);
    return undefined;
  }
}

async function loadOrReplace(parts: StoreParts, engine: Engine, neededBy: string): Promise<MessageRows> {
  const { fs, config, logger } = parts;
  const root = config.storePathRootDir;
  const [folder, note] = [`${root}/${ROWS_FOLDER}`, `${root}/${DAMAGE_NOTE}`];
  let reason = 'the last run found damage';
  try {
    if (fs.stat(note) === undefined) return await load(parts, engine, neededBy);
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
  return Object.assign(await load(parts, engine, neededBy), { wasLost: true });
}

async function load(parts: StoreParts, { log, reader }: Engine, neededBy: string): Promise<MessageRows> {
  const { clock, logger, config, dispatcher, kinds } = parts;
  const db = openRowDatabase(parts, config.storePathRootDir, neededBy);
  try {
    const dispatched = (): number => dispatcher.dispatched;
    const rows = new MessageRows(parts, { db, clock, logger, log, dispatched, recordAt: (at) => reader.recordAt(at) });
    await rows.index.load();
    await rows.trans.load(parts.report.clean);
    await rows.timer.load(log.committed, kinds.find(TIMER_TOPIC, 0)?.nextOffset ?? 0);
    return rows;
  } catch (error) {
    await db.close();
    throw error;
  }
}
