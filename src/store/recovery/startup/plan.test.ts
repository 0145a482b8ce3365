// The decisions of a start, each for a named situation. The log has three files of 1000 bytes, and its records end at
// 2500.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FILES, ROCKSDB } from '../../derived/consume-queue/index.ts';
import { type BackendSurvey, chooseBackend } from './choose-backend.ts';
import { checkLogIsNotMissing } from './missing-log.ts';
import {
  describeStart,
  describeTruncation,
  type EndSurvey,
  planAfterGap,
  planAfterReplacing,
  planScan,
  planStart,
  planTruncation,
} from './plan.ts';
import type { Survey } from './survey.ts';

const files = [0, 1000, 2000].map((base) => ({ base, end: base + 1000 }));
const bounds = { known: true, lost: false, logMinimum: 0 };
const settings = {
  brokerRole: 'ASYNC_MASTER',
  enableAcceleratedRecovery: false,
  gantryDamagedRecord: 'refuse',
} as const;
const queue = { topic: 'T', queueId: 1 };
const STOPPED: Survey = {
  clean: true,
  settings,
  files,
  checkpoint: { position: 1200, basis: 'offset' },
  bounds,
  queuesEnd: 2500,
  shortQueues: [],
  lateQueues: [],
  truncatedQueues: [],
};
const crash = { clean: false };
const accelerated = { ...crash, settings: { ...settings, enableAcceleratedRecovery: true } };
const short = { ...queue, maxOffset: 3, bound: 9 };

const SCANS: Array<[string, Partial<Survey>, scanFrom: number, dispatchFrom: number, reason: RegExp]> = [
  ['a graceful shutdown', {}, 2000, 2500, /^the queues end here$/],
  ['a crash', crash, 1000, 1200, /^the checkpoint covers the queues/],
  [
    'a crash before the first checkpoint',
    { ...crash, checkpoint: { position: 0, basis: 'nothing' } },
    0,
    0,
    /covers nothing/,
  ],
  ['a checkpoint that claims more than the queues hold', { ...crash, queuesEnd: 700 }, 0, 700, /the queues end/],
  ['queues that reach beyond the last file', { queuesEnd: 3400 }, 2000, 3400, /the queues end/],
  ['a store that Java has stopped', { bounds: { ...bounds, known: false } }, 2000, 2000, /the queues end/],
  ['lost bounds', { bounds: { ...bounds, known: false, lost: true } }, 0, 0, /what was saved of the queues is lost/],
  ['a queue that has lost its end', { shortQueues: [{ ...short, maxPhysicalEnd: 1100 }] }, 1000, 1100, /T queue 1/],
  ['a queue that is gone', { shortQueues: [{ ...short, maxPhysicalEnd: -1 }] }, 0, 0, /T queue 1 has lost units/],
  [
    'a queue that this start has cut',
    { truncatedQueues: [{ queue, position: 300 }] },
    0,
    300,
    /T queue 1 has lost units/,
  ],
  ['an index that is behind', { indexEnd: 1800 }, 1000, 1800, /the index ends here/],
  ['an index that ends before the log begins', { files: files.slice(1), indexEnd: 0 }, 1000, 1000, /the index/],
  ['a switch to another kind of queues', { rebuildReason: 'they are missing' }, 0, 0, /they are missing/],
  [
    "Java's crash with RocksDB alone",
    { ...crash, database: { checkpoint: 2100, isAlone: true } },
    2000,
    2100,
    /RocksDB/,
  ],
  [
    'a crash with both sides',
    { ...crash, database: { checkpoint: 2100, isAlone: false } },
    1000,
    1200,
    /^the checkpoint/,
  ],
  ['enableAcceleratedRecovery', accelerated, 1200, 1200, /the log before is not looked at/],
  ['enableAcceleratedRecovery with a claim inside a record', { ...accelerated, noRecordAt: 1200 }, 1000, 1200, /here$/],
  ['enableAcceleratedRecovery and a graceful shutdown', { ...accelerated, clean: true }, 2000, 2500, /here$/],
  [
    'an interrupted recovery',
    { ...crash, queuesEnd: 400, bounds: { ...bounds, recovered: { from: 0, to: 1200 } } },
    1200,
    1200,
    /not looked at/,
  ],
];
for (const [name, change, scanFrom, dispatchFrom, reason] of SCANS) {
  test(`where the scan begins: ${name}`, () => {
    const plan = planScan({ ...STOPPED, ...change });
    assert.deepEqual([plan.scanFrom, plan.dispatchFrom], [scanFrom, dispatchFrom]);
    assert.match(plan.reason, reason);
  });
}

const late = { ...queue, firstKept: 100, firstRecord: 500, maxPhysicalEnd: 2500, saved: undefined };
const saved = { bound: 300, physicalEnd: 2500, minOffset: 0, minPhysicalOffset: 0 };
const expired = { files: files.slice(1) };
const LATE_QUEUES: Array<[string, Partial<Survey>, isRebuilt: boolean]> = [
  ['nothing has ever expired', { lateQueues: [late] }, true],
  ['nothing was saved of it, and the log has expired', { ...expired, lateQueues: [late] }, false],
  ['all bounds are lost', { ...expired, bounds: { ...bounds, lost: true }, lateQueues: [late] }, true],
  ['it began earlier at the last save', { lateQueues: [{ ...late, saved }] }, true],
  ['it began there at the last save', { lateQueues: [{ ...late, saved: { ...saved, minOffset: 100 } }] }, false],
  [
    'retention has moved on, and its first message has expired',
    { ...expired, lateQueues: [{ ...late, saved }] },
    false,
  ],
  [
    'retention has moved on, but its first message is there',
    { ...expired, lateQueues: [{ ...late, saved, firstRecord: 1500 }] },
    true,
  ],
];
for (const [name, change, isRebuilt] of LATE_QUEUES) {
  test(`a queue that does not begin at 0 is ${isRebuilt ? 'built again' : 'kept'} if ${name}`, () => {
    assert.equal(planStart({ ...STOPPED, ...change }).rebuild.length, Number(isRebuilt));
  });
}

test('the plan of a start can be printed', () => {
  const print = (change: Partial<Survey>): string => describeStart(planStart({ ...STOPPED, ...change }));
  assert.equal(
    print({ lateQueues: [late] }),
    'build T queue 1 again; scan the log from offset 2000 and dispatch from 2500, since the queues end here; ' +
      'if a durable record is corrupt, refuse the start',
  );
  assert.equal(print({ files: [] }), 'remove all queues and the index, since the log has no files');
  const skip = { ...settings, gantryDamagedRecord: 'skip' } as const;
  assert.match(print({ settings: skip }), /replace the record$/);
  assert.match(print({ settings: { ...skip, brokerRole: 'SLAVE' } }), /refuse the start \(brokerRole is SLAVE\)$/);
  assert.match(print({ settings: skip, replicaFile: 'dledger-n0' }), /refuse the start \(dledger-n0\)$/);
});

test('the scan begins earlier after records were replaced before it, or after a gap', () => {
  const plan = planScan(STOPPED);
  assert.equal(planAfterReplacing(plan, files, 2500), plan);
  const { scanFrom, dispatchFrom } = planAfterReplacing(plan, files, 1300);
  assert.deepEqual([scanFrom, dispatchFrom], [1000, 1300]);
  assert.equal(planAfterGap(files.slice(1), queue).dispatchFrom, 1000);
});

const END: EndSurvey = {
  end: 2500,
  isCleanEnd: true,
  lastFileBase: 2000,
  queuesPosition: 2500,
  indexPosition: 2500,
  confirmPosition: 2500,
};
const torn = { isCleanEnd: false };
const CUTS: Array<[string, Partial<EndSurvey>, string]> = [
  ['a graceful shutdown', {}, 'nothing after it'],
  ['a file that was made in advance', { lastFileBase: 3000 }, 'the files after it'],
  ['a torn end', torn, 'the bytes after it'],
  [
    'an index that was further than the log',
    { indexPosition: 2600 },
    'nothing after it; take back what was saved of the index',
  ],
  [
    'a lost end',
    { ...torn, queuesPosition: 2600 },
    'the bytes after it; take back what was saved of the queues and index',
  ],
  ['a lost end that was confirmed', { ...torn, confirmPosition: 2600 }, 'the bytes after it; lower the confirm offset'],
];
for (const [name, change, text] of CUTS) {
  test(`what is cut: ${name}`, () => {
    assert.equal(
      describeTruncation(planTruncation({ ...END, ...change })),
      `end the log at offset 2500 and remove ${text}`,
    );
  });
}

const FILLING: BackendSurvey = {
  layout: { sides: [FILES, ROCKSDB], leader: FILES, reader: FILES },
  present: [FILES, ROCKSDB],
  state: { whole: [FILES], filling: ROCKSDB, inUse: [FILES], filesLackLight: false },
  isNoted: true,
  clean: true,
  hasLog: true,
};
const toRocksDb: Partial<BackendSurvey> = { layout: { sides: [ROCKSDB], leader: ROCKSDB, reader: ROCKSDB } };
const fillingFiles: Partial<BackendSurvey> = {
  layout: { sides: [FILES, ROCKSDB], leader: ROCKSDB, reader: ROCKSDB },
  state: { whole: [ROCKSDB], filling: FILES, inUse: [ROCKSDB], filesLackLight: false },
};
const SIDES: Array<[string, Partial<BackendSurvey>, string]> = [
  ['RocksDB continues filling after a crash', crash, `keep ${FILES},${ROCKSDB}`],
  ['files continue filling after a graceful shutdown', fillingFiles, `keep ${FILES},${ROCKSDB}`],
  ['files are filled again after a crash', { ...fillingFiles, ...crash }, `keep ${ROCKSDB}`],
  ['a side that is filling cannot lead', toRocksDb, 'refuse'],
  ['a side that is filling cannot serve reads', { layout: { ...FILLING.layout, reader: ROCKSDB } }, 'refuse'],
  ['without a note, the new side is built from the log', { ...toRocksDb, isNoted: false }, 'rebuild'],
  ['a leading side that is gone is built from the log', { present: [ROCKSDB] }, 'rebuild'],
  ['without a log, any switch is allowed', { ...toRocksDb, hasLog: false }, `keep ${FILES}`],
];
for (const [name, change, expected] of SIDES) {
  test(`which side is kept: ${name}`, () => {
    const { refusal, rebuildReason, keep } = chooseBackend({ ...FILLING, ...change });
    assert.equal(refusal ? 'refuse' : rebuildReason ? 'rebuild' : `keep ${keep}`, expected);
  });
}

test('a store without a log is refused only if its checkpoint knows of messages', () => {
  const checkpoint = {
    isAbsent: false,
    confirmPhyOffset: 0,
    logicsPhysicalOffset: 0,
    physicMsgTimestamp: 0,
    logicsMsgTimestamp: 0,
  };
  const store = { root: '/s', logFolder: '/s/commitlog', checkpoint, durable: undefined, bounds };
  checkLogIsNotMissing(store);
  assert.throws(() => checkLogIsNotMissing({ ...store, durable: { flushed: 9, newest: 1 } }), {
    code: 'STORE_DAMAGED',
  });
});
