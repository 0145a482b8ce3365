// Each time that docs/concepts/guarantees.md promises, as a deadline on simulated time. The figures are written out and
// the brokers have their default periods, so a longer default fails here too.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { BROKER_TABLES, type SettingTexts } from '../../../src/common/config/index.ts';
import type { ExtFields } from '../../../src/remoting/index.ts';
import type { Watermarks } from '../../../src/store/index.ts';
import type { Machine } from './machine.ts';
import { createGroup } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { type Scenario, type ScenarioOptions, scenario, TOPIC } from './scenario.ts';
import { HOUR_MS } from './set-up.ts';

const GROUP = 'billing';
/** The time that the simulated disk and network need, once a period is over. */
const IO_MS = 50;
/** A producer would compress a body of 4 KiB. */
const BODY_BYTES = 4000;
/** The simulation shortens these. */
const PERIODS = [
  'flushConsumerOffsetInterval',
  'gantrySlaveSyncInterval',
  'gantryBucketMaxLagMillis',
  'fileReservedTime',
];
const DEFAULTS = Object.fromEntries(
  BROKER_TABLES.flatMap(({ settings }) => settings)
    .filter(({ key }) => PERIODS.includes(key))
    .map((setting) => [setting.key, String(setting.default)]),
);
const ASYNC = { flushDiskType: 'ASYNC_FLUSH', mappedFileSizeCommitLog: '1048576' };

function single(settings: SettingTexts = {}): ScenarioOptions {
  return { mode: 'single', settings: { ...DEFAULTS, ...settings } };
}

function sendFields(property: string, value: string): ExtFields {
  return { a: 'shop', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: 0, h: 0, i: `${property}\u0001${value}\u0002` };
}

function partsOf(broker: Machine): Broker['internals'] {
  return (broker.server as Broker).internals;
}

/**
 * Makes a change three times, and demands that it takes effect within `limitMs`. Each follows the effect of the one
 * before it, and so has to wait for a whole period. `change` returns the test for its effect.
 */
async function takesAtMost(s: Scenario, limitMs: number, change: () => Promise<() => boolean>): Promise<void> {
  for (let round = 0; round < 3; round++) {
    const hasEffect = await change();
    const deadline = s.time.elapsed + limitMs + IO_MS;
    while (!hasEffect()) {
      assert.ok(s.time.elapsed < deadline, `change ${round} has no effect after ${limitMs} ms`);
      await s.time.sleep(10);
    }
  }
}

/** Sends long messages, and returns the test for whether a watermark has passed them. */
async function sendPast(s: Scenario, mark: keyof Watermarks, count: number): Promise<() => boolean> {
  const { store } = partsOf(await s.master());
  await s.send(count, BODY_BYTES);
  const end = store.watermarks.wrote;
  return () => store.watermarks[mark] >= end;
}

/** Sends a message, commits the group's offset behind it, and returns that offset. */
async function consumeOne(s: Scenario): Promise<number> {
  await s.send();
  const commitOffset = (await s.read()).length;
  await s.operator.ask('UPDATE_CONSUMER_OFFSET', { consumerGroup: GROUP, topic: TOPIC, queueId: 0, commitOffset });
  return commitOffset;
}

async function crashAfter(s: Scenario, ms: number): Promise<Machine> {
  const broker = await s.master();
  await s.time.sleep(ms + IO_MS);
  broker.end('kill');
  broker.start();
  await s.until(() => broker.server);
  return broker;
}

scenario('ASYNC_FLUSH syncs 16 KiB within 0.5 s', single(ASYNC), (s) =>
  takesAtMost(s, 500, () => sendPast(s, 'flushed', 5)),
);

scenario('ASYNC_FLUSH syncs a lone message within 10 s', single(ASYNC), (s) =>
  takesAtMost(s, 10_000, () => sendPast(s, 'flushed', 1)),
);

scenario('the pool writes a message within 0.2 s', single({ ...ASYNC, transientStorePoolEnable: 'true' }), (s) =>
  takesAtMost(s, 200, () => sendPast(s, 'committed', 1)),
);

scenario('the backup has a message within 10 s', { ...single(), hasBucket: true }, async (s) => {
  const { backup, store } = partsOf(await s.master());
  await takesAtMost(s, 10_000, async () => {
    await s.send();
    const end = store.watermarks.wrote;
    return () => (backup!.uploader.manifest?.end ?? 0) >= end;
  });
});

scenario('a committed offset survives a crash 5 s later', single(), async (s) => {
  await createGroup(s, GROUP);
  for (let round = 0; round < 3; round++) {
    const offset = await consumeOne(s);
    const broker = await crashAfter(s, 5000);
    assert.equal(partsOf(broker).offsets.query(GROUP, TOPIC, 0), offset);
  }
});

/** Pops two messages and acknowledges the second, so that the group's offset alone can't tell what is finished. */
async function finishSecond(s: Scenario, order: boolean): Promise<{ pops: RawPops; first: Popped }> {
  await createGroup(s, GROUP);
  const pops = new RawPops(s.operator, GROUP, TOPIC);
  await s.send(2);
  const [first, second] = (await pops.pop({ order, invisibleTime: 60_000 }))!;
  assert.ok(await pops.ack(second!));
  return { pops, first: first! };
}

scenario('the acknowledgement of an ordered pop survives a crash 10 s later', single(), async (s) => {
  const { pops, first } = await finishSecond(s, true);
  const broker = await crashAfter(s, 10_000);
  await s.until(() => pops.ack(first));
  assert.equal(partsOf(broker).offsets.query(GROUP, TOPIC, 0), 2);
});

const BUFFERED = single({ enablePopBufferMerge: 'true' });

scenario('the acknowledgement of a buffered pop survives a crash 15 s later', BUFFERED, async (s) => {
  const { pops } = await finishSecond(s, false);
  await crashAfter(s, 15_000);
  await s.time.sleep(60_000);
  const repeated = await s.until(() => pops.pop({ invisibleTime: 60_000 }));
  assert.deepEqual(
    repeated.map(({ message }) => Buffer.from(message.body).toString()),
    ['m0'],
  );
});

for (const mode of ['controller', 'dledger'] as const) {
  scenario(`${mode}: the slaves have a committed offset within 1 s`, { mode, settings: DEFAULTS }, async (s) => {
    await createGroup(s, GROUP);
    const slaves = await s.slaves();
    await takesAtMost(s, 1000, async () => {
      const offset = await consumeOne(s);
      return () => slaves.every((slave) => partsOf(slave).offsets.query(GROUP, TOPIC, 0) === offset);
    });
  });
}

for (const delay of ['DELAY', 'TIMER_DELAY_SEC']) {
  const options = { mode: 'controller', settings: DEFAULTS } as const;
  scenario(`a failover does not repeat a message with ${delay} that fell due 1 s before`, options, async (s) => {
    const master = await s.master();
    await s.operator.ask('SEND_MESSAGE_V2', sendFields(delay, '2'), 'due');
    await s.until(() => partsOf(master).store.maxOffsetInQueue(TOPIC, 0) === 1, 10);
    await s.time.sleep(1000 + IO_MS);
    master.end('kill');
    const later = await s.send();
    await s.time.sleep(5000);
    assert.deepEqual(await s.read(), ['due', ...later]);
  });
}

scenario('a repeated send is dropped for 10 minutes', single({ gantrySendDeduplicationEnable: 'true' }), async (s) => {
  const fields = sendFields('UNIQ_KEY', 'A'.repeat(32));
  await s.operator.ask('SEND_MESSAGE_V2', fields, 'once');
  s.time.skip(597_000);
  await s.time.sleep(2000);
  await s.operator.ask('SEND_MESSAGE_V2', fields, 'once');
  assert.deepEqual(await s.read(), ['once']);
});

scenario('a message is kept for 72 hours, and then expires', single(), async (s) => {
  const { store } = partsOf(await s.master());
  await s.send(5, BODY_BYTES);
  s.time.skip(72 * HOUR_MS - 60_000);
  await s.time.sleep(50_000);
  assert.equal(store.minOffsetInQueue(TOPIC, 0), 0);
  await s.until(() => store.minOffsetInQueue(TOPIC, 0) > 0);
});
