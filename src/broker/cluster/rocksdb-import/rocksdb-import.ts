// RocketMQ and earlier releases can keep the index, timed messages, open transactions and unfinished pops in RocksDB.
// Gantry imports them once, and then runs on its files.
//
//   what                by whom                        how
//   the index           every broker, at its start     the store builds the index files from the log
//   timed messages      every broker, at its start     the timer reads its queue again (store/rocksdb-import)
//   open transactions   a master, with its role        half-import.ts
//   unfinished pops     a master, with its role        pop-import.ts
//
// Each step may be repeated after a crash, and a database is removed only when nothing depends on it any more. A master
// serves clients meanwhile, so that consumers can free a disk which is too full for the import.

import { BackOff, BackOffs, countOf, listText, Rounds, SLOW_RETRY_MS } from '../../../common/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import {
  holdsRows,
  importTimerRows,
  isConfirmedByOthers,
  POPS_FOLDER,
  ROWS_FOLDER,
  removeDatabase,
  removeLeftOvers,
} from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { MasterDuty } from '../replication/role/role.ts';
import { HalfImport, type HalfImportContext } from './half-import.ts';
import { ImportAttempt } from './import-attempt.ts';
import { PopImport, type PopImportContext } from './pop-import.ts';

type Context = HalfImportContext & PopImportContext & Pick<BrokerContext, 'settings'>;

/** With these values RocketMQ would look for messages in RocksDB, or would leave the files without new entries. */
const ENGINE_SETTINGS = {
  popConsumerKVServiceInit: true,
  popConsumerKVServiceEnable: true,
  popConsumerFSServiceInit: false,
  timerRocksDBEnable: true,
  timerStopEnqueue: true,
  transRocksDBEnable: true,
  transWriteOriginTransHalfEnable: false,
  indexRocksDBEnable: true,
  indexFileWriteEnable: false,
  indexFileReadEnable: false,
};

export class RocksDbImport implements MasterDuty {
  readonly #context: Context;
  readonly #halves: HalfImport;
  #pops: PopImport | undefined;
  /** What has been imported, and is not yet reported. */
  readonly #done: string[] = [];
  #rounds: Rounds | undefined;
  #attempt: ImportAttempt | undefined;

  private constructor(context: Context) {
    this.#context = context;
    this.#halves = new HalfImport(context);
  }

  /**
   * Does the part of every broker, and adds the rest to the duties of a master. Call it before the timer is loaded.
   * @throws GantryError CONFIG_UNSUPPORTED if RocksDB's library is needed and missing; STORE_DAMAGED, IO
   */
  static async prepare(context: Context): Promise<void> {
    const { fs, logger, pop, role, store } = context;
    const root = store.config.storePathRootDir;
    const duty = new RocksDbImport(context);
    removeLeftOvers(fs, root);
    if (holdsRows(fs, root, POPS_FOLDER)) pop.imported = duty.#pops = await PopImport.open(context);
    if (holdsRows(fs, root)) await duty.#importRows();
    store.retention.addFloor(duty.#halves);
    store.watchLog({ truncated: () => duty.#cancelAttempt() });
    role.addMasterDuty(duty);
    const mayFollow = role.isSlave || isConfirmedByOthers(store.config);
    if (!duty.#hasWork || mayFollow) duty.#report();
    if (duty.#pops !== undefined && mayFollow) {
      logger.info(`the pops in ${root}/${POPS_FOLDER} are imported when this broker becomes master`);
    }
  }

  async #importRows(): Promise<void> {
    const { config, fs, store } = this.#context;
    const root = store.config.storePathRootDir;
    const mayHaveTimers = store.maxOffsetInQueue(TIMER_TOPIC, 0, false) > store.minOffsetInQueue(TIMER_TOPIC, 0);
    if (mayHaveTimers && (await importTimerRows(this.#context, root, config.mappedFileSizeTimerLog))) {
      this.#done.push('the timed messages');
    }
    if (store.config.indexRocksDBEnable) this.#done.push('the index');
    fs.remove(`${root}/gantry/${ROWS_FOLDER}-damaged`);
    removeDatabase(fs, root, ROWS_FOLDER);
  }

  get #hasWork(): boolean {
    return this.#pops !== undefined || this.#halves.hasWork;
  }

  start(): void {
    if (!this.#hasWork) return this.#report();
    const { logger, peerClock: clock } = this.#context;
    // An attempt of an earlier term may still be closing its database.
    const earlier = this.#attempt && this.#rounds?.idle();
    const backOff = new BackOff(BackOffs.STEADY);
    const rounds: Rounds = new Rounds({
      clock,
      logger,
      failure: 'the pops and transactions of RocksDB are not imported yet',
      work: () => (earlier === undefined ? this.#import(rounds) : earlier.then(() => this.#import(rounds))),
      // A new master takes no record until enough replicas follow it.
      quietMs: SLOW_RETRY_MS,
      pauseMs: () => backOff.failed(),
    });
    this.#rounds = rounds;
    void rounds.run();
  }

  stop(): void {
    this.#rounds?.stop();
    this.#cancelAttempt();
  }

  #cancelAttempt(): void {
    if (this.#attempt !== undefined) this.#attempt.isCancelled = true;
  }

  async #import(rounds: Rounds): Promise<void> {
    if (rounds.stopped) return;
    const attempt = new ImportAttempt(this.#context.peerClock, this.#context.store);
    this.#attempt = attempt;
    const results = await Promise.allSettled([this.#importPops(attempt), this.#importHalves(attempt)]);
    this.#attempt = undefined;
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    rounds.stop();
    this.#report();
  }

  async #importPops(attempt: ImportAttempt): Promise<void> {
    if (this.#pops === undefined) return;
    await this.#pops.run(attempt);
    this.#done.push(countOf(this.#pops.count, 'unfinished pop'));
    this.#context.pop.imported = this.#pops = undefined;
  }

  async #importHalves(attempt: ImportAttempt): Promise<void> {
    if (!this.#halves.hasWork) return;
    await this.#halves.run(attempt);
    this.#done.push(countOf(this.#halves.count, 'open transaction'));
  }

  #report(): void {
    const { logger, settings } = this.#context;
    if (this.#done.length === 0) return;
    const written = Object.entries(ENGINE_SETTINGS).filter(([key, value]) => settings.value(key) === value);
    const names = written.map(([key]) => key);
    const advice = names.length === 0 ? '' : `. Before a return to RocketMQ, remove these settings: ${listText(names)}`;
    logger.info(`imported from RocksDB, and kept in files from now on: ${listText(this.#done.splice(0))}${advice}`);
  }
}
