import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { HOUR_MS } from '../../../common/index.ts';
import { reviveTimeOf } from '../../../message/index.ts';
import { PopBroker } from '../pop/pop-broker.test.support.ts';

const QUEUE = { group: 'G', topic: 'T', queueId: 0 };
const UNFINISHED = 3000;
/** Of this many pops, one is unfinished. */
const POPS_FOR_EACH = 11;
const POPS_A_SECOND = 330;
/** The heap is measured after this many of the timer's batches, and when the pops enter the job tables. */
const SAMPLE_BATCHES = 150;
/** This includes what the test and the compiler allocate meanwhile. Holding the finished pops takes over 2,500. */
const MAX_BYTES_FOR_EACH = 900;

setFlagsFromString('--expose-gc');
const collectGarbage: () => void = runInNewContext('gc');

function usedBytes(): number {
  collectGarbage();
  return getHeapStatistics().used_heap_size;
}

async function storePops(w: PopBroker, invisibleTimeMs: number): Promise<void> {
  const { jobs, revive } = w.context.pop;
  for (let offset = 0; offset < UNFINISHED * POPS_FOR_EACH; offset++) {
    const ck = jobs.checkPointOf(QUEUE, offset, { popTime: w.clock.now(), invisibleTimeMs, isLease: false });
    assert.ok(revive.checkPoint(ck, 0));
    if (offset % POPS_FOR_EACH > 0) assert.ok(revive.ack({ ...ck, ackOffset: offset }, 0, reviveTimeOf(ck)));
    if (offset % POPS_A_SECOND > 0) continue;
    w.endTurn();
    await w.pass(1000, 250);
  }
  w.endTurn();
  await w.pass(3000, 250);
}

for (const [where, invisibleTimeMs, options] of [
  ['the wheel', HOUR_MS, {}],
  ['the wheel, where only acknowledgements are rolled', 48 * HOUR_MS, {}],
  ['the wheel, where check points are rolled sooner', 64 * HOUR_MS, {}],
  ['the wheel, where both are rolled alike', 70 * HOUR_MS, {}],
  ["the timer's queue", HOUR_MS, { broker: { timerStopEnqueue: true } }],
  ['the revive topic', 5000, {}],
] as const) {
  test(`the memory of a rebuild follows the unfinished jobs, with finished ones in ${where}`, async (t) => {
    const w = await PopBroker.open({ ...options, store: { mappedFileSizeCommitLog: 16 * 1024 * 1024 } });
    const { groups, pop, timer } = w.context;
    groups.findOrCreate(QUEUE.group);
    await w.send(['m0']);
    await storePops(w, invisibleTimeMs);
    pop.stop();
    pop.queues.forget();

    const before = usedBytes();
    let most = before;
    const pending = timer.pending.bind(timer);
    // A mock of the test runner would keep what each call returns.
    timer.pending = async function* (topics) {
      let batches = 0;
      for await (const batch of pending(topics)) {
        yield batch;
        if (++batches % SAMPLE_BATCHES === 0) most = Math.max(most, usedBytes());
      }
      most = Math.max(most, usedBytes());
    };
    const of = pop.queues.of.bind(pop.queues);
    t.mock.method(pop.queues, 'of').mock.mockImplementationOnce((...place) => {
      most = Math.max(most, usedBytes());
      t.mock.restoreAll();
      return of(...place);
    });
    pop.start();
    await w.settle(new Promise<void>((resolve) => pop.rebuild.whenDone(resolve)));

    assert.equal(pop.pending.queries.outstanding(QUEUE, Number.POSITIVE_INFINITY).count, UNFINISHED);
    const bytesForEach = Math.round((most - before) / UNFINISHED);
    t.diagnostic(`${bytesForEach} bytes for each unfinished job`);
    assert.ok(bytesForEach < MAX_BYTES_FOR_EACH, `${bytesForEach} bytes for each unfinished job`);
  });
}
