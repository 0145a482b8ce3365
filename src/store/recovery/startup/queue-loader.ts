// Opens the plain queues that the settings ask for, whatever kind the store had before (docs/design/store.md).
//
//   load           loads the backends on disk that can be trusted; may refuse the start, and changes no queue
//   beginChanges   empties the backends that are needed and not trusted; recovery or the back-fill builds them again
//   noteProgress   during a long recovery: notes the leading backend as whole, so that the next start keeps it
//   finish         after recovery: notes the state of both backends, before the log accepts a message
//
// If a store has more than `gantryQueuesLookedAt` (1,000) queues, a starting broker trusts the saved end of each queue,
// and opens only the queue files that it must write to. After a crash of the machine, it examines all queues. Only on
// Linux can the broker tell such a crash from a killed process (`gantry/boot`), so on other systems it examines all
// queues after both.

import { errorText, GantryError, promised, silentLogger } from '../../../common/index.ts';
import type { StateFile } from '../../../io/index.ts';
import {
  ConsumeQueueStore,
  FILES,
  isLightQueue,
  otherBackend,
  QUEUE_BACKENDS,
  type QueueBackend,
  type QueueLayout,
  type QueueStore,
  queueLayout,
  ROCKSDB,
} from '../../derived/consume-queue/index.ts';
import { nameRulesOf, TopicFolders } from '../../derived/queue-names/index.ts';
import {
  CombinedQueues,
  checkedDatabasePath,
  clashesWithDatabase,
  hasQueueDatabase,
  queueDatabasePath,
  RocksDbQueues,
  removeQueueDatabase,
  topicFolders,
} from '../../derived/rocksdb-queues/index.ts';
import type { RangeReader } from '../../log/segment/index.ts';
import {
  type BackendState,
  damageNote,
  isSameBoot,
  noBounds,
  type QueueBounds,
  readBackendState,
  saveBackendState,
} from '../../state-files/index.ts';
import { chooseBackend } from './choose-backend.ts';
import { SurveyedBackend } from './compare-backends.ts';
import { QueueEnds } from './recover-queues.ts';
import { findShortCopies, trimSecondary } from './recover-secondary.ts';
import { QUEUES_ARE_BUILT, queueProgress } from './report.ts';
import type { SavedStore } from './survey.ts';

interface QueueLoaderOptions extends SavedStore {
  ranges: RangeReader;
  /** Whether Gantry wrote the checkpoint last. */
  isOurs: boolean;
  logMinimum: number;
}

/** What the backends on disk tell the plan of the start. */
export interface BackendFindings {
  /** Why all plain queues are built again. */
  rebuildReason?: string | undefined;
  /** The checkpoint that RocksDB keeps in a row. `isAlone` means that Java kept no other checkpoint of the queues. */
  database?: { checkpoint: number; isAlone: boolean };
}

export interface LoadedQueues {
  readonly queues: QueueStore;
  readonly ends: QueueEnds;
  readonly findings: BackendFindings;
}

export class QueueLoader {
  /** Whether the database has turned out to be damaged since this start began. */
  #metDamage = false;
  readonly #findings: BackendFindings = {};
  readonly #options: QueueLoaderOptions;
  readonly #layout: QueueLayout;
  readonly #folder: string;
  readonly #note: StateFile;
  readonly #files: ConsumeQueueStore;
  readonly #rocksDb: RocksDbQueues | undefined;
  /** Whether the database on disk has its own folder; undefined if there is none. */
  readonly #isSeparate: boolean | undefined;
  /** What queue-sides.json says, if that is still true. */
  #saved: BackendState | undefined;
  #keepsDatabase = false;
  #keepsFolder: (topic: string) => boolean = () => true;
  /** The former ends of the queues that must be built again, as found by comparing the backends. */
  readonly #surveyedEnds: QueueBounds['queues'] = new Map();

  /** @throws GantryError CONFIG_VALUE. */
  constructor(options: QueueLoaderOptions) {
    const { fs, root, config } = options;
    this.#options = options;
    this.#layout = queueLayout(config);
    this.#folder = `${root}/consumequeue`;
    this.#note = damageNote(fs, root);
    this.#files = this.#allocator();
    this.#isSeparate = [false, true].find((isSeparate) => hasQueueDatabase(fs, queueDatabasePath(root, isSeparate)));
    if (!this.#layout.sides.includes(ROCKSDB)) return;
    checkedDatabasePath(fs, config);
    this.#rocksDb = new RocksDbQueues({ ...options, onDamage: (error) => this.#noteDamage(error) });
  }

  /** @throws GantryError CONFIG_VALUE, CONFIG_UNSUPPORTED, STORE_FILE_SIZE, STORE_DAMAGED, IO. */
  async load(): Promise<LoadedQueues> {
    const { fs, root, config, bounds, logMinimum, isOurs } = this.#options;
    const { sides, leader, lightLeader } = this.#layout;
    const rocksDb = this.#rocksDb;
    this.#saved = isOurs ? readBackendState(fs, root, this.#options.logger) : undefined;
    if (this.#knowsRocksDb) await this.#chooseBackends();
    const isLightApart = lightLeader !== leader;
    const showProgress = queueProgress(this.#options, 'listed');
    const isWanted = (topic: string): boolean => {
      showProgress();
      return this.#keepsFolder(topic) && !(isLightApart && isLightQueue(topic));
    };
    if (sides.includes(FILES)) this.#files.load(isWanted);
    // The saved bounds are those of the leading backend.
    const ends = this.#findEnds(this.#files, leader === FILES ? config.gantryQueuesLookedAt : Number.POSITIVE_INFINITY);
    for (const [topic, ofTopic] of this.#surveyedEnds) bounds.queues.set(topic, ofTopic);
    if (rocksDb !== undefined && this.#keepsDatabase) {
      rocksDb.load(logMinimum, this.#saved !== undefined);
      // Gantry's checkpoint row can become durable before the log does. So the scan relies on the row alone only if
      // Gantry has never run on this store.
      const isAlone = sides.length === 1 && !isOurs && readBackendState(fs, root) === undefined;
      if (leader === ROCKSDB && !bounds.known) this.#findings.database = { checkpoint: rocksDb.checkpoint, isAlone };
    }
    const queues =
      sides.length === 1
        ? (rocksDb ?? this.#files)
        : new CombinedQueues({ default: this.#files, defaultRocksDB: rocksDb! }, this.#layout);
    const blocked = [...bounds.queues.keys(), ...Array.from(rocksDb?.all() ?? [], ({ topic }) => topic)].find((topic) =>
      this.#clashes(topic),
    );
    if (blocked === undefined) return { queues, ends, findings: this.#findings };
    const advice = 'run gantry store migrate on the stopped store';
    throw new GantryError(
      'CONFIG_VALUE',
      `the topic ${blocked} can have no folder beside the files of RocksDB: ${advice}`,
    );
  }

  /**
   * Whether a topic cannot have a folder, because the folder would have the name of a file of the database, or an
   * escaped name that is too long.
   */
  readonly isBlocked = (topic: string): boolean => {
    const { fs } = this.#options;
    if (!this.#layout.sides.includes(FILES)) return false;
    return this.#clashes(topic) || (fs instanceof TopicFolders && fs.isTooLong(this.#folder, topic));
  };

  #clashes(topic: string): boolean {
    const sharesFolder = this.#isSeparate === false || this.#rocksDb?.path === this.#folder;
    const name = sharesFolder && nameRulesOf(this.#options.fs).ignoresCase ? topic.toUpperCase() : topic;
    return sharesFolder && this.#layout.sides.includes(FILES) && clashesWithDatabase(name);
  }

  /** False for a store that has only ever had files. */
  get #knowsRocksDb(): boolean {
    return this.#rocksDb !== undefined || this.#isSeparate !== undefined || this.#saved !== undefined;
  }

  async #chooseBackends(): Promise<void> {
    const { fs, logger, bounds, clean, isOurs, files } = this.#options;
    const { leader } = this.#layout;
    // A Java broker with RocksDB doesn't update logicsPhysicalOffset, so outdated bounds would go unnoticed. They are
    // dropped.
    if (!isOurs) Object.assign(bounds, noBounds());
    const hasDatabase = this.#isSeparate !== undefined && !this.#note.exists;
    const present = QUEUE_BACKENDS.filter((backend) =>
      backend === ROCKSDB ? hasDatabase : topicFolders(fs, this.#folder).length > 0,
    );
    const needsSurvey =
      present.some((backend) => backend !== leader) &&
      (this.#saved === undefined || (!bounds.known && !this.#saved.whole.includes(leader)));
    const surveyed = needsSurvey ? await this.#survey(present) : undefined;
    const state = this.#saved ?? surveyed ?? { whole: present, inUse: [], filesLackLight: false };
    // A backend that was in use is built again, and the start is not refused. Even an outdated queue-sides.json is
    // accepted as proof that a backend was in use.
    const inUse = [...state.inUse, ...(readBackendState(fs, this.#options.root)?.inUse ?? [])];
    const isNoted = this.#saved !== undefined;
    const plan = chooseBackend({
      layout: this.#layout,
      present,
      state: { ...state, inUse },
      isNoted,
      clean,
      hasLog: files.length > 0,
    });
    if (plan.refusal !== undefined) throw new GantryError('CONFIG_VALUE', plan.refusal);
    this.#keepsDatabase = plan.keep.includes(ROCKSDB);
    this.#keepsFolder = (topic) => plan.keep.includes(FILES) && !(state.filesLackLight && isLightQueue(topic));
    this.#findings.rebuildReason = plan.rebuildReason;
    if (plan.rebuildReason !== undefined) logger.warn(`${plan.rebuildReason}: ${QUEUES_ARE_BUILT}`);
  }

  /** Compares the backends on disk. It opens them in temporary stores, which it closes again. */
  async #survey(present: QueueBackend[]): Promise<BackendState> {
    const { config, bounds, deleted, clean, checkpoint, logMinimum, isOurs } = this.#options;
    const { leader, lightLeader, sides } = this.#layout;
    const files = this.#allocator();
    const rocksDb = this.#newSurveyDatabase();
    try {
      files.load();
      this.#findEnds(files, Number.POSITIVE_INFINITY);
      const isRead = present.includes(ROCKSDB) && this.#loadForSurvey(rocksDb);
      const found = {
        default: new SurveyedBackend(
          files,
          logMinimum,
          clean ? Number.POSITIVE_INFINITY : checkpoint.logicsPhysicalOffset,
        ),
        defaultRocksDB: new SurveyedBackend(
          isRead ? rocksDb : this.#newSurveyDatabase(),
          logMinimum,
          rocksDb.checkpoint,
        ),
      };
      const lacks = (backend: QueueBackend, light: boolean): boolean =>
        found[backend].lacks(found[otherBackend(backend)], light);
      // A database that cannot be read may be newer than the files.
      const isBlind = !isRead && !isOurs && !sides.includes(ROCKSDB);
      const whole = isBlind ? [] : present.filter((backend) => (isRead || backend === FILES) && !lacks(backend, false));
      const isNew = !whole.includes(leader);
      const addEnds = (light: boolean): void =>
        found.default.addEnds(found.defaultRocksDB, light, this.#surveyedEnds, deleted);
      if (isNew) addEnds(false);
      if (isNew || lacks(lightLeader, true)) addEnds(true);
      if (!bounds.known) bounds.logMinimum = logMinimum;
      // Light queues may have gone to the database only.
      if (config.enableLmq && !isOurs) this.#findings.database = { checkpoint: rocksDb.checkpoint, isAlone: false };
      // After a crash, a backend may be short although it was complete and in use.
      return { whole, filling: ROCKSDB, inUse: clean ? [] : present, filesLackLight: lacks(FILES, true) };
    } finally {
      files.close();
      await rocksDb.close();
    }
  }

  #newSurveyDatabase(): RocksDbQueues {
    const config = { ...this.#options.config, useSeparateStorePathForRocksdbCQ: this.#isSeparate ?? false };
    return new RocksDbQueues({
      ...this.#options,
      config,
      onDamage: (error) => this.#rocksDb && this.#noteDamage(error),
    });
  }

  /** Returns false if the settings don't ask for the database, and it cannot be read. */
  #loadForSurvey(rocksDb: RocksDbQueues): boolean {
    const { logMinimum, isOurs } = this.#options;
    try {
      rocksDb.load(logMinimum, false);
      return true;
    } catch (error) {
      if (!(error instanceof GantryError) || this.#rocksDb !== undefined) throw error;
      if (isOurs || logMinimum === 0) return false;
      throw new GantryError(
        error.code,
        `only the database in ${rocksDb.path} knows the offsets of queues whose messages have all expired, and it cannot be ` +
          `read (${error.message}). To start without these offsets, delete ${rocksDb.path}/CURRENT`,
      );
    }
  }

  async beginChanges({ queues, ends }: LoadedQueues): Promise<void> {
    const { fs, logMinimum } = this.#options;
    if (this.#knowsRocksDb && this.#layout.sides.includes(FILES)) {
      const stale = topicFolders(fs, this.#folder).filter((topic) => !this.#keepsFolder(topic));
      for (const topic of stale) fs.removeTree(`${this.#folder}/${topic}`);
      fs.syncDirectory(this.#folder);
    }
    if (this.#rocksDb !== undefined && !this.#keepsDatabase) {
      removeQueueDatabase(fs, this.#rocksDb.path);
      this.#note.remove();
    }
    await this.#rocksDb?.beginWrites();
    ends.truncate(queueProgress(this.#options, 'truncated'));
    await this.#files.syncTruncations();
    if (queues instanceof CombinedQueues) trimSecondary(queues, logMinimum);
  }

  /**
   * Call this before a checkpoint covers what recovery has built so far. The checkpoint covers the leading backend
   * only: the other one may have fallen behind, or is not written at all. @throws GantryError IO, DISK_FULL.
   */
  noteProgress(): void {
    const state = this.#state(this.#layout.sides.length === 1);
    if (!this.#knowsRocksDb || JSON.stringify(state) === JSON.stringify(this.#saved)) return;
    saveBackendState(this.#options.fs, this.#options.root, state);
    this.#saved = state;
  }

  async finish({ queues }: LoadedQueues): Promise<void> {
    const { fs, root, logMinimum } = this.#options;
    await this.#files.syncTruncations();
    if (!this.#knowsRocksDb && readBackendState(fs, root) === undefined) return;
    const fill = queues instanceof CombinedQueues ? queues.fill : undefined;
    if (queues instanceof CombinedQueues) findShortCopies(queues, logMinimum);
    if (this.#metDamage) throw new GantryError('STORE_DAMAGED', `${this.#rocksDb?.path} lacks units`);
    const state = this.#state(fill?.isLevel ?? true);
    if (JSON.stringify(state) !== JSON.stringify(this.#saved)) {
      await promised((done) => queues.flush(done));
      saveBackendState(fs, root, state);
    }
    await queues.syncTruncations();
    fill?.saveStateWith((isComplete) => saveBackendState(fs, root, this.#state(isComplete)));
  }

  #state(isComplete: boolean): BackendState {
    const { sides, leader, reader, lightLeader } = this.#layout;
    return {
      whole: isComplete ? [...sides] : [leader],
      filling: isComplete ? undefined : otherBackend(leader),
      inUse: [...new Set([leader, reader])],
      filesLackLight: lightLeader !== leader,
    };
  }

  /** Closes both backends after a failed start. */
  async close(): Promise<void> {
    this.#files.close();
    await this.#rocksDb?.close();
  }

  #noteDamage(error: GantryError): void {
    if (this.#metDamage) return;
    const { logger } = this.#options;
    this.#metDamage = true;
    this.#options.onDamagedDatabase();
    logger.error(`${error.message}; a start of the broker builds the queues in RocksDB again`);
    try {
      this.#note.save(error.message);
    } catch (failure) {
      logger.error(`the corruption cannot be noted for that start (${errorText(failure)}); run gantry store rebuild`);
    }
  }

  #allocator(): ConsumeQueueStore {
    return new ConsumeQueueStore({
      ...this.#options,
      root: this.#folder,
      truncationsNote: this.#layout.sides.length === 1 ? `${this.#options.root}/gantry/truncating` : undefined,
      fileSize: this.#options.config.mappedFileSizeConsumeQueue,
    });
  }

  #findEnds(files: ConsumeQueueStore, maxQueuesRead: number): QueueEnds {
    const { fs, root, clean, bounds } = this.#options;
    const logger = files === this.#files ? this.#options.logger : silentLogger;
    const known = [...files.all()];
    const nothingLost = clean || isSameBoot(fs, root);
    const ends = new QueueEnds(files, { clean, bounds, count: known.length, maxQueuesRead, nothingLost, logger });
    const showProgress = queueProgress(this.#options, 'opened');
    for (const queue of known) {
      ends.find(queue);
      showProgress();
    }
    return ends;
  }
}
