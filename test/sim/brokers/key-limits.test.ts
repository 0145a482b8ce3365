// Order by key loses no message where a read meets a limit.

import assert from 'node:assert/strict';
import { Producer } from '../../../src/client/index.ts';
import { createGroup } from './model/feature.ts';
import { RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const BY_KEY = { order: true, gantryOrder: 'key', invisibleTime: 500_000 };
/** The manual's limit of open keys in a queue. */
const MAX_OPEN_KEYS = 10_000;
const settings = {
  mappedFileSizeCommitLog: '4194304',
  maxMessageSize: '1048576',
  mappedFileSizeConsumeQueue: '400000',
  maxIndexNum: '20000',
};

/** Sends one message for each of `count` keys. */
async function begin(s: Scenario, count: number, bytes: number): Promise<RawPops> {
  const producer = new Producer({ ...s.clientOptions(), group: 'keys', compressMsgBodyOverHowmuch: 2 * bytes });
  await Promise.all([producer.start(), createGroup(s, 'workers')]);
  const messages = Array.from({ length: count }, (_, i) => ({
    topic: TOPIC,
    body: 'x'.repeat(bytes),
    shardingKey: `k${i}`,
  }));
  while (messages.length > 0) await Promise.all(messages.splice(0, 500).map((message) => producer.send(message)));
  return new RawPops(s.operator, 'workers', TOPIC);
}

async function popAll(pops: RawPops) {
  const all = [];
  for (;;) {
    const popped = await pops.pop(BY_KEY);
    if (popped!.length === 0) return all;
    all.push(...popped!);
  }
}

scenario('the keys that do not fit into one answer come with the next', { mode: 'single', settings }, async (s) => {
  const pops = await begin(s, 12, 100_000);
  for (const attempt of [0, 1]) {
    const popped = await popAll(pops);
    const offsets = popped.map(({ message }) => message.queueOffset).sort((a, b) => a - b);
    assert.deepEqual(offsets, [...Array(12).keys()], `attempt ${attempt}`);
    // All keys become ready together.
    s.time.skip(BY_KEY.invisibleTime);
    await s.time.sleep(6000);
  }
});

scenario('the keys that a full table has refused come when there is room', { mode: 'single', settings }, async (s) => {
  const pops = await begin(s, MAX_OPEN_KEYS + 40, 1);
  const open = await popAll(pops);
  assert.equal(open.length, MAX_OPEN_KEYS);
  for (const [i, done] of open.slice(0, 40).entries()) {
    await pops.ack(done);
    assert.deepEqual(
      (await popAll(pops)).map(({ message }) => message.queueOffset),
      [MAX_OPEN_KEYS + i],
    );
  }
});
