// Searches by time in logs whose store times step back. Each result is compared with a look at every message.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { SeededRandom, viewOf } from '../../common/index.ts';
import { readWhole, writeWhole } from '../../io/index.ts';
import { LogFiles, LogTimes, readMarks } from '../../offline/verify/index.ts';
import { Bench, ROOT } from '../derived/consume-queue/queue-stores.test.support.ts';
import { TimeOrder } from '../derived/time-order/index.ts';

const NOW = 1_700_000_000_000;
const STORE_TIME_AT = 56;
const TOPICS = ['T', 'U', 'B'];

interface Stored {
  topic: string;
  offset: number;
  place: number;
  time: number;
}

/** A stopped store whose records have the given times, as a Java broker can leave it. `B` has batch queues. */
async function storeWith(times: readonly number[]): Promise<{ bench: Bench; messages: Stored[] }> {
  const bench = new Bench(NOW, {}, ['B']);
  await bench.open();
  const messages: Stored[] = [];
  for (const [n, time] of times.entries()) {
    const topic = TOPICS[n % TOPICS.length]!;
    const put = topic === 'B' ? await bench.putInner(topic, 2) : await bench.put(topic, { KEYS: 'key' }, 200);
    messages.push({ topic, offset: put.queueOffset, place: put.wroteOffset, time });
  }
  await bench.store.close();
  for (const name of bench.fs.list(`${ROOT}/commitlog`)) {
    const bytes = readWhole(bench.fs, `${ROOT}/commitlog/${name}`)!;
    for (const { place, time } of messages) {
      const at = place - Number(name);
      if (at >= 0 && at < bytes.length) viewOf(bytes).setBigInt64(at + STORE_TIME_AT, BigInt(time));
    }
    writeWhole(bench.fs, `${ROOT}/commitlog/${name}`, bytes);
  }
  for (const name of ['consumequeue', 'batchconsumequeue', 'index', 'gantry']) bench.fs.removeTree(`${ROOT}/${name}`);
  return { bench, messages };
}

function someTimes(messages: readonly Stored[]): number[] {
  const step = Math.ceil(messages.length / 12);
  return [1, NOW * 2, ...messages.filter((_, n) => n % step === 0).flatMap(({ time }) => [time, time + 1])];
}

async function checkQueues({ store }: Bench, messages: readonly Stored[]): Promise<void> {
  for (const topic of TOPICS) {
    const own = messages.filter((message) => message.topic === topic);
    for (const time of someTimes(messages)) {
      const first = own.find((message) => message.time >= time)?.offset ?? store.maxOffsetInQueue(topic, 0);
      assert.equal(await store.offsetInQueueByTime(topic, 0, time, 'LOWER'), first, `${topic} since ${time}`);
      const last = own.findLast((message) => message.time <= time)?.offset ?? 0;
      assert.equal(await store.offsetInQueueByTime(topic, 0, time, 'UPPER'), last, `${topic} until ${time}`);
    }
  }
}

async function checkKeys({ store }: Bench, messages: readonly Stored[]): Promise<void> {
  for (const begin of someTimes(messages)) {
    const { records } = await store.queryMessage('T', 'key', 64, begin, begin + 20, 'K');
    const found = records.map((record) => Number(viewOf(record).getBigInt64(28)));
    for (const { topic, time, place } of messages) {
      if (topic === 'T' && time >= begin && time <= begin + 20) assert.ok(found.includes(place), `key at ${time}`);
    }
  }
}

function checkOffline({ fs }: Bench, messages: readonly Stored[]): void {
  const times = new LogTimes(fs, ROOT, new LogFiles(fs, ROOT, {}), readMarks(fs, ROOT));
  for (const time of someTimes(messages)) {
    const start = times.startOf(time);
    const end = times.endOf(time);
    const first = messages.find((message) => message.time >= time);
    assert.ok(first === undefined ? start > messages.at(-1)!.place : start === first.place, `offline since ${time}`);
    assert.ok(end > (messages.findLast((message) => message.time < time)?.place ?? -1), `offline until ${time}`);
  }
}

function drawTimes(count: number, step: (random: SeededRandom) => number): number[] {
  const random = new SeededRandom(count);
  let time = NOW;
  return Array.from({ length: count }, () => (time += step(random)));
}

const LOGS: Record<string, number[]> = {
  'a few long steps': drawTimes(90, (random) => (random.int(25) === 0 ? -100_000 : 7000)),
  'more small steps than there are stretches': drawTimes(240, (random) => random.int(900) - 400),
};

for (const [name, times] of Object.entries(LOGS)) {
  test(`a search by time skips no message: ${name}`, async () => {
    const { bench, messages } = await storeWith(times);
    checkOffline(bench, messages);
    // The first start dispatches the log, and the second has what the first saved. The third must survey the log.
    for (const forgets of [false, false, true]) {
      if (forgets) bench.fs.removeTree(`${ROOT}/gantry`);
      await bench.open();
      await checkQueues(bench, messages);
      await checkKeys(bench, messages);
      await bench.store.close();
      checkOffline(bench, messages);
    }
  });
}

test('a clock that is set back while the store runs, and a cut of the log', async () => {
  const bench = new Bench(NOW, {}, ['B']);
  const hour = 3_600_000;
  let shift = 0;
  bench.clock.now = () => NOW + shift;
  await bench.open();
  const messages: Stored[] = [];
  const send = async (...shifts: number[]): Promise<void> => {
    for (shift of shifts) {
      const { queueOffset, wroteOffset, storeTimestamp } = await bench.put('T');
      messages.push({ topic: 'T', offset: queueOffset, place: wroteOffset, time: storeTimestamp });
    }
    await bench.store.whenDispatched(Number.POSITIVE_INFINITY);
    await checkQueues(bench, messages);
  };
  await send(5 * hour, 6 * hour, hour, 2 * hour, 3 * hour, 4 * hour, 7 * hour);
  await bench.store.truncateTo(messages.splice(4)[0]!.place);
  await send(0, 1, 2, 3, 4, 5, hour);
  await bench.store.close();
});

test('a search does not read a long inherited log, and the background pass finds its steps', async (t) => {
  const bench = new Bench(NOW, { mappedFileSizeCommitLog: 4 << 20, gantryCheckBytesPerSecond: 1 << 30 }, []);
  let time = NOW;
  bench.clock.now = () => time;
  await bench.open();
  const messages: Stored[] = [];
  for (let n = 0; n < 80; n++) {
    time += n === 10 ? -36_000_000 : 60_000;
    const { queueOffset, wroteOffset, storeTimestamp } = await bench.put('T', {}, 700_000);
    messages.push({ topic: 'T', offset: queueOffset, place: wroteOffset, time: storeTimestamp });
  }
  // A start on Java's store knows the times only from the end of its log on.
  const end = bench.store.watermarks.committed;
  const saved = t.mock.getter(TimeOrder.prototype, 'saved', () => ({ from: end, to: end - 1, stretches: [] }));
  await bench.store.close();
  saved.mock.restore();
  // This turns self-repair on.
  bench.fs.makeDirectory(`${ROOT}/gantry/sums`);
  await bench.open();
  const reads = t.mock.method(bench.fs, 'readLater');
  assert.equal(await bench.store.offsetInQueueByTime('T', 0, messages[5]!.time, 'LOWER'), 80, 'as in RocketMQ');
  assert.ok(reads.mock.calls.reduce((bytes, call) => bytes + call.arguments[3], 0) < 10_000);
  while (bench.store.statistics.repair!.passes === 0) {
    bench.clock.advance(50);
    await turn();
  }
  await checkQueues(bench, messages);
  await bench.store.close();
});
