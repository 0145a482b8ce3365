import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '../../../common/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { TimerBroker } from './timer-broker.test.support.ts';

const FILE_BYTES = 256 * 1024;
const SHORT = 0.87;

class KeepingBroker extends TimerBroker {
  constructor(store: Partial<MessageStoreConfig>, config: Partial<BrokerConfig> = {}, seed?: number) {
    super(config, { mappedFileSizeCommitLog: FILE_BYTES, ...store }, seed);
  }

  protected override async open(): Promise<void> {
    await super.open();
    this.context.timer.copyMark.table.load();
    // Nothing is kept aside until the broker knows its popped messages.
    this.context.pop.start();
  }

  recall(timeMs: number, id: string): Promise<unknown> {
    return this.send({ TIMER_DELIVER_MS: String(timeMs), TIMER_DEL_UNIQKEY: id }, id);
  }

  /** Begins a new file of the log, and returns its start. */
  async nextFile(): Promise<number> {
    this.haveTopics('RMQ_SYS_TRACE_TOPIC');
    const filler = messageWith({ topic: 'RMQ_SYS_TRACE_TOPIC', body: Buffer.alloc(150_000) });
    for (let i = 0; i < 2; i++) await this.settle(this.broker.put(filler));
    await this.pass(1500, 100);
    const { wrote } = this.context.store.watermarks;
    return wrote - (wrote % FILE_BYTES);
  }

  /** Lets retention work on a short disk, and returns where the log begins then. */
  async clean(): Promise<number> {
    this.fs.reportedUsedFraction = SHORT;
    this.context.store.retention.request();
    await this.pass(2000, 50);
    return this.context.store.watermarks.minimum;
  }

  async listed(): Promise<number | undefined> {
    return (await this.settle(this.context.timer.countWaiting(new Set(['T'])))).get('T')?.count;
  }
}

test(`kept messages free their file, are counted once, and come once at their time`, async () => {
  const w = await new KeepingBroker({}).start();
  assert.equal(await w.settle(w.context.timer.holder()), undefined);
  await w.at(w.clock.now() + 1000, 'early');
  const { wrote: position } = w.context.store.watermarks;
  const sinceMs = w.clock.now();
  const due = sinceMs + 120_500;
  for (const id of ['a', 'cancelled before', 'cancelled in a new file', 'cancelled after', 'b']) await w.at(due, id);
  await w.recall(due, 'cancelled before');
  await w.pass(4000, 100);
  const end = await w.nextFile();
  await w.recall(due, 'cancelled in a new file');
  await w.pass(2000, 100);
  const holder = (await w.settle(w.context.timer.holder()))!;
  assert.deepEqual([holder.kind, holder.topic, holder.count, holder.position], ['timers', 'T', 3, position]);
  assert.equal(holder.sinceMs, sinceMs);
  assert.equal(await w.clean(), end);
  assert.ok((await w.settle(w.context.timer.holder()))!.position >= end);
  assert.equal(w.context.store.kept.all.length, 1);

  await w.recall(due, 'cancelled after');
  for (const step of ['running', 'restarted']) {
    await w.pass(2000, 100);
    const { timer } = w.context;
    const counts = [timer.metrics.count('T'), ...timer.dueBefore([due + 2000]), await w.listed()];
    await w.settle(timer.reviseMetrics());
    counts.push(timer.metrics.count('T'), Number(timer.runtime()['timerCongestNum']));
    assert.deepEqual(counts, [2, 2, 2, 2, 2], step);
    await w.stop();
    await w.start();
  }
  await w.pass(due - w.clock.now() - 100, 1000);
  assert.deepEqual(await w.bodies(), ['early']);
  await w.pass(3000, 100);
  assert.deepEqual([await w.bodies(), w.context.timer.statistics.setAside], [['early', 'a', 'b'], 0]);
  await w.pass(3000, 100);
  await w.clean();
  assert.deepEqual(
    w.context.store.kept.all[0]!.runs.map(({ topic }) => topic),
    ['T'],
  );
  await w.stop();
});

test(`moves at any moment lose no message, and repeat none without a crash`, async () => {
  for (let seed = 1; seed <= 6; seed++) {
    const random = new SeededRandom(seed);
    const crashes = seed % 2 === 0;
    const w = await new KeepingBroker({ flushDiskType: 'SYNC_FLUSH' }, { timerRollWindowSlot: 12 }, seed).start();
    const waiting = new Map<string, number>();
    let moves = 0;
    for (const id of numbered(40)) {
      const due = w.clock.now() + 500 + random.int(30_000);
      await w.at(due, id);
      waiting.set(id, due);
      await w.pass(random.int(1000), 100);
      const step = random.int(8);
      const [victim, victimMs] = [...waiting][random.int(waiting.size)]!;
      if (step === 0 && victimMs > w.clock.now() + 3000) {
        await w.recall(victimMs, victim);
        waiting.delete(victim);
      } else if (step === 1) {
        await w.stop();
        await w.start();
      } else if (step === 2 && crashes) {
        await w.nextFile();
        w.context.store.retention.request();
        await w.pass(random.int(30), 5);
        w.die((fs) => fs.powerCut(random));
        await w.start();
      } else if (step < 6) {
        await w.nextFile();
        await w.clean();
      }
      moves += w.context.store.kept.all.length;
    }
    assert.ok(moves > 0);
    await w.pass(35_000, 250);
    const bodies = await w.bodies();
    assert.deepEqual((crashes ? [...new Set(bodies)] : bodies).sort(), [...waiting.keys()].sort(), `seed ${seed}`);
    for (const { messageId, storeTimestamp } of await w.drain()) assert.ok(storeTimestamp >= waiting.get(messageId)!);
    await w.stop();
  }
});

test('a purge frees the records of its timed messages, which are then not taken for lost', async () => {
  const w = await new KeepingBroker({}).start();
  const due = w.clock.now() + 60_000;
  await w.at(due, 'purged');
  await w.pass(1000, 100);
  const bound = { below: Number.MAX_SAFE_INTEGER, storedMs: w.clock.now(), bornMs: 0 };
  await w.at(due, 'later');
  w.context.purges.addBound('T', bound);
  const end = await w.nextFile();
  assert.equal(await w.clean(), end);
  assert.deepEqual(
    w.context.store.kept.all[0]!.runs.map(({ messages }) => messages),
    [1],
  );
  await w.pass(65_000, 500);
  const { metrics, statistics } = w.context.timer;
  assert.deepEqual([await w.bodies(), statistics.setAside, metrics.count('T')], [['later'], 0, 0]);
  await w.stop();
});

for (const [what, logEnd, bodies] of [
  ['hides the originals', 0, []],
  ['is void if the log has lost the copies', 2 ** 40, ['a']],
] as const) {
  test(`the mark of the copies that 0.12.0 has made ${what}`, async () => {
    const w = await new KeepingBroker({}).start();
    await w.at(w.clock.now() + 30_000, 'a');
    await w.pass(2000);
    w.context.timer.copyMark.table.set('copied', { below: w.context.store.watermarks.wrote, logEnd });
    await w.settle(w.context.timer.copyMark.table.saved());
    await w.stop();
    await w.start();
    await w.nextFile();
    await w.clean();
    assert.equal(w.context.store.kept.all.length, bodies.length);
    await w.pass(30_000, 500);
    assert.deepEqual([await w.bodies(), w.context.timer.statistics.setAside], [bodies, 0]);
    await w.stop();
  });
}

test('the messages of a timer that is switched off are kept aside too', async () => {
  const w = await new KeepingBroker({}).start();
  for (const id of ['a', 'b']) await w.at(w.clock.now() + 30_000, id);
  await w.pass(2000);
  await w.stop();
  w.config.timerWheelEnable = false;
  await w.start();
  const holder = (await w.settle(w.context.timer.holder()))!;
  assert.deepEqual([holder.topic, holder.count], ['T', 2]);
  const end = await w.nextFile();
  assert.equal(await w.clean(), end);
  await w.stop();
  w.config.timerWheelEnable = true;
  await w.start();
  await w.pass(30_000, 500);
  assert.deepEqual(await w.bodies(), ['a', 'b']);
  await w.stop();
});
