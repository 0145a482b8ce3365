// How closely the checkpoint follows a log that grows by gigabytes. The log and the queues are only their positions.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, onlyLogging } from '../../../common/index.ts';
import { type Done, MemoryFileSystem } from '../../../io/index.ts';
import { DeletedTopics } from '../../state-files/deleted-topics.ts';
import { AdmissionControl } from './admission.ts';
import { Checkpointer } from './checkpointer.ts';

const MIB = 1024 * 1024;
const STEP_MS = 10;

/** A sender offers `mibPerSecond` for a minute, and pauses while the store is pressed. */
async function load(mibPerSecond: number, flushMs: number) {
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const fs = new MemoryFileSystem({ clock });
  fs.makeDirectory('/s/gantry');
  const after = (ms: number) => (done: Done) => clock.after(ms, () => done(undefined));
  const log = {
    status: {},
    wrote: 0,
    minimum: 0,
    fileSize: 1024 * MIB,
    resume() {},
    syncTo: (_: number, done: Done) => done(undefined),
  };
  const dispatcher = { lastStoreTimestamp: 1, times: { dropBelow() {} } };
  const checkpoint = { logicsPhysicalOffset: 0, flushAsync: after(2 * STEP_MS) };
  const deps = {
    ...onlyLogging(logger),
    ...{ clock, logger, fs, root: '/s', log, dispatcher, checkpoint, disk: {} },
    config: {},
    deleted: DeletedTopics.load(fs, '/s', logger),
    queueStores: { queues: { toFlush: 20_000 }, all: () => [], flush: after(flushMs) },
    replicas: { limit: Infinity },
  } as never;
  const checkpointer = new Checkpointer(deps);
  const admission = new AdmissionControl(deps);
  const checkpoints = new Set<number>();
  let behindMib = 0;
  let pauseMs = 0;
  let longestPauseMs = 0;
  for (let ms = 0; ms < 60_000; ms += STEP_MS) {
    pauseMs = admission.pressed ? pauseMs + STEP_MS : 0;
    for (let part = 0; part < 50 && !admission.pressed; part++) {
      const end = log.wrote + Math.round((mibPerSecond * MIB * STEP_MS) / 1000 / 50);
      Object.assign(log, { wrote: end, committed: end, flushed: end });
      Object.assign(dispatcher, { dispatched: end, lastPhysicalOffset: end });
      checkpointer.logGrew();
    }
    behindMib = Math.max(behindMib, (log.wrote - checkpoint.logicsPhysicalOffset) / MIB);
    longestPauseMs = Math.max(longestPauseMs, pauseMs);
    checkpoints.add(checkpoint.logicsPhysicalOffset);
    clock.advance(STEP_MS);
    await new Promise(setImmediate);
  }
  return { behindMib, longestPauseMs, flushes: checkpoints.size - 1 };
}

test('a flush that keeps up runs once for each 568 MiB with 20,000 queues, and slows nobody', async () => {
  const { behindMib, longestPauseMs, flushes } = await load(100, 2000);
  assert.deepEqual([flushes, longestPauseMs], [10, 0]);
  assert.ok(behindMib < 800, `${behindMib} MiB`);
});

test('a slow flush pauses no sender, although gigabytes lie behind the checkpoint', async () => {
  const { behindMib, longestPauseMs } = await load(200, 15_000);
  assert.ok(behindMib > 5000, `${behindMib} MiB`);
  assert.equal(longestPauseMs, 0);
});
