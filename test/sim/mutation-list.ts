// Deliberate engine bugs that the simulation must detect. Each replaces texts in the compiled code, so production code
// needs no switch. Each text must occur exactly once, so an outdated mutation is noticed at once.

import { CLUSTER_MUTATIONS } from './brokers/election-mutations.ts';
import { STATE_MUTATIONS } from './brokers/mutation-list.ts';
import { NETWORK_MUTATIONS } from './brokers/network-mutations.ts';
import { BUCKET_MUTATIONS } from './bucket/mutation-list.ts';
import { DLEDGER_MUTATIONS } from './dledger/mutation-list.ts';
import { RAFT_MUTATIONS } from './raft/mutation-list.ts';

export interface Change {
  /** File below `src`, as compiled. */
  file: string;
  /** Must be in the file exactly once. */
  find: string;
  replace: string;
}

export interface Mutation {
  /** What the engine does wrong. */
  name: string;
  changes: readonly Change[];
  /** Which histories are to notice; default: those of the engine. */
  histories?: `--${string}`;
  /** Of the histories of `--brokers`, only those run that draw all of these, as with `--draws`. */
  draws?: readonly string[];
  /** The first of the seeds, where what it takes is rare among the first; default 0. */
  from?: number;
  /** If no known seed reaches the fault, this test file below `src`, as compiled, must notice it instead. */
  test?: string;
}

const LOG_SYNC = 'store/log/commit-log/log-sync.js';
const STORE = 'store/message-store.js';
const ENGINE = 'store/engine.js';
const TURNS = 'store/write/pipeline/write-pipeline.js';
const TRUNCATION = 'store/recovery/truncation/truncation.js';
const SEGMENTS = 'store/log/segment/segment-directory.js';
const SAVE = 'io/whole-file.js';
const REVIVE_QUEUE = 'broker/consume/unordered/revive/revive-queue.js';

export const MUTATIONS: readonly Mutation[] = [
  {
    name: 'skip the sync',
    changes: [
      { file: LOG_SYNC, find: 'return handle.sync(ended)', replace: 'return clock.soon(() => ended(undefined))' },
      { file: LOG_SYNC, find: 'lane.sync(handle, ended)', replace: 'clock.soon(() => ended(undefined))' },
    ],
  },
  {
    name: 'acknowledge before the sync',
    changes: [{ file: STORE, find: "level === 'synced' && this.#syncFlush", replace: 'false' }],
  },
  {
    name: 'acknowledge what an old mark covers after a cut of the log',
    changes: [
      {
        file: TRUNCATION,
        find: 'acks.progress(log.committed, log.flushed);\n        deleted.lowerTo(offset);',
        replace: 'deleted.lowerTo(offset);',
      },
    ],
  },
  {
    name: 'checkpoint early: it covers the queues before they are synced',
    changes: [
      {
        file: 'store/write/pipeline/checkpointer.js',
        find: 'compaction.flush();\n        await promised((done) => queueStores.flush(done));',
        replace: 'compaction.flush();',
      },
    ],
  },
  {
    name: 'checkpoint early: the log is said to be durable when it is written',
    changes: [
      {
        file: TURNS,
        find: 'this.#committedTimestamp = this.#deps.appender.lastStoreTimestamp;\n        if',
        replace:
          'this.#deps.checkpoint.physicMsgTimestamp = this.#committedTimestamp = this.#deps.appender.lastStoreTimestamp;\n        if',
      },
    ],
  },
  {
    name: 'checkpoint late: a cut of the log leaves its claims',
    changes: [
      {
        file: 'store/write/pipeline/checkpointer.js',
        find: 'if (checkpoint.logicsPhysicalOffset <= end)',
        replace: 'if (true)',
      },
    ],
  },
  {
    name: 'checkpoint again: a flush claims what the log was cut of',
    from: 700,
    changes: [
      {
        file: 'store/derived/dispatch/dispatcher.js',
        find: 'Math.min(this.lastPhysicalOffset, offset)',
        replace: 'this.lastPhysicalOffset',
      },
    ],
  },
  {
    name: 'cut in memory only',
    changes: [{ file: SEGMENTS, find: 'zeroTail(last, offset - last.base)', replace: 'false' }],
  },
  {
    name: 'cut in the cache only',
    changes: [
      {
        file: SEGMENTS,
        find: 'offset - last.base))\n        last.handle().syncSync();',
        replace: 'offset - last.base)) {}',
      },
    ],
  },
  {
    name: 'dispatch past the confirm offset',
    changes: [
      {
        file: TURNS,
        find: 'this.#dispatcher.run(this.#log, this.confirmed,',
        replace: 'this.#dispatcher.run(this.#log, this.#log.committed,',
      },
    ],
  },
  {
    name: 'confirm what is not synced',
    changes: [
      {
        file: TURNS,
        find: '? this.#log.flushed : this.#log.committed',
        replace: '? this.#log.committed : this.#log.committed',
      },
    ],
  },
  {
    name: 'no CRC on recovery',
    changes: [{ file: 'store/recovery/startup/damage.js', find: '!config.checkCRCOnRecover', replace: 'true' }],
  },
  {
    name: 'drop a pin: of a file that is being read',
    test: 'store/log/segment/read-scheduler.test.js',
    changes: [
      {
        file: 'store/log/segment/read-scheduler.js',
        find: 'file.pin();\n        this.#waiting.push',
        replace: 'this.#waiting.push',
      },
      {
        file: 'store/log/segment/read-scheduler.js',
        find: 'file.unpin();\n            this.#reads--',
        replace: 'this.#reads--',
      },
    ],
  },
  {
    name: 'reuse a queue offset: after a start',
    changes: [
      {
        file: 'store/derived/consume-queue/consume-queue.js',
        find: 'this.maxOffset = offset;\n        this.nextOffset = offset;',
        replace: 'this.maxOffset = offset;\n        this.nextOffset = Math.max(0, offset - 1);',
      },
    ],
  },
  {
    name: 'skip a queue offset: a failed write does not give it back',
    changes: [{ file: ENGINE, find: 'this.appender.takeBackOffsets();', replace: '' }],
  },
  {
    name: 'persist consumer offsets without rename: whole',
    changes: [
      {
        file: SAVE,
        find: '.tmp`;',
        replace: '`;',
      },
      { file: SAVE, find: 'if (fs.stat(path) !== undefined)', replace: 'if (false)' },
      { file: SAVE, find: 'fs.rename(fresh, path);', replace: '' },
    ],
  },
  {
    name: 'persist consumer offsets without rename: in slices',
    changes: [
      { file: 'broker/base/sliced-save.js', find: '.next`', replace: '`' },
      { file: 'broker/base/sliced-save.js', find: 'if (fs.stat(this.#path) !== undefined)', replace: 'if (false)' },
      { file: 'broker/base/sliced-save.js', find: 'fs.rename(this.#fresh, this.#path);', replace: '' },
    ],
  },
  {
    name: "forget the directory's fsync: of a table that is saved",
    changes: [
      {
        file: SAVE,
        find: 'fs.rename(fresh, path);\n    fs.syncDirectory(folder);',
        replace: 'fs.rename(fresh, path);',
      },
    ],
  },
  {
    name: "forget the directory's fsync: of a table that is saved in slices",
    changes: [
      {
        file: 'broker/base/sliced-save.js',
        find: 'fs.syncDirectoryLater(folder, (failure) => this.#done(failure, this.#cancelled));',
        replace: 'this.#done(undefined, this.#cancelled);',
      },
    ],
  },
  {
    name: "forget the directory's fsync: of the marker that says that the store runs",
    changes: [{ file: 'store/recovery/startup/start.js', find: 'fs.syncDirectory(root);', replace: '{}' }],
  },
  {
    name: "forget the directory's fsync: of queue files",
    changes: [
      {
        file: 'store/derived/consume-queue/unsynced-files.js',
        find: 'fs.syncDirectoryLater(folder, (error) => {',
        replace: '((done) => this.#options.clock.soon(() => done(undefined)))((error) => {',
      },
    ],
  },
  {
    name: 'keep an index that is turned off as it is when the log is cut',
    from: 200,
    changes: [{ file: TRUNCATION, find: 'await truncateIdleIndex(offset);', replace: '' }],
  },
  {
    name: 'bring pops back when their time is over, though acknowledgements are still under way',
    histories: '--pop',
    changes: [
      { file: REVIVE_QUEUE, find: 'if (point.reviveMs > this.#knownMs)', replace: 'if (point.reviveMs > now)' },
    ],
  },
  {
    name: 'save the offset of a pop before its check point is synced',
    test: 'broker/consume/pop/pop-offsets.test.js',
    changes: [
      { file: 'broker/consume/unordered/pop-queue.js', find: 'ranges[done].logEnd <= flushed', replace: 'true' },
    ],
  },
  ...CLUSTER_MUTATIONS,
  ...BUCKET_MUTATIONS,
  ...STATE_MUTATIONS,
  ...NETWORK_MUTATIONS,
  ...RAFT_MUTATIONS,
  ...DLEDGER_MUTATIONS,
];
