// A reset that drops retries must end every job from before it, and none from after it, while consumers keep running.

import assert from 'node:assert/strict';
import { putInternal } from '../../../src/broker/base/internal-put.ts';
import { popCopyOf } from '../../../src/broker/operate/one-message/pop-replay.ts';
import { dropOldRetries } from '../../../src/client/operations/old-retries.ts';
import { QUEUE_END, resetAt } from '../../../src/client/operations/reset.ts';
import { HOUR_MS } from '../../../src/common/index.ts';
import { addressOf } from './cluster.ts';
import { internalsOf, REVIVED_MS } from './master-faults.ts';
import { createGroup } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const GROUP = 'workers';
const WANTS = { gantryLease: true, invisibleTime: 60_000 };
const single = { mode: 'single' } as const;

class Outage {
  readonly #s: Scenario;
  readonly #pops: RawPops;

  constructor(s: Scenario) {
    this.#s = s;
    this.#pops = new RawPops(s.operator, GROUP, TOPIC);
  }

  /** Returns the running job `m0`. */
  async begin(): Promise<Popped> {
    await createGroup(this.#s, GROUP);
    await this.#s.send();
    return await this.next();
  }

  next(): Promise<Popped> {
    return this.#s.until(async () => (await this.#pops.pop({ ...WANTS, maxMsgNums: 1 }))?.[0], 100);
  }

  async fail(job: Popped, waitMs: number): Promise<void> {
    assert.notEqual(await this.#s.until(() => this.#pops.change(job, waitMs, { gantryFailed: true })), 'lost');
  }

  /** Moves the offsets, and returns the function that drops the old retries. */
  async reset(to = QUEUE_END): Promise<() => ReturnType<typeof dropOldRetries>> {
    const { requests } = this.#s.operator;
    const address = addressOf(await this.#s.master());
    await this.#s.time.sleep(50);
    const { atMs } = await resetAt(requests, address, { group: GROUP, topic: TOPIC, to }, true);
    return () => dropOldRetries({ requests, masters: [address], group: GROUP }, TOPIC, () => atMs!);
  }

  /** Returns the bodies of all jobs that run again. */
  async laterRuns(): Promise<string[]> {
    this.#s.time.skip(3 * HOUR_MS);
    await this.#s.time.sleep(REVIVED_MS);
    return (await this.#s.until(() => this.#pops.pop(WANTS))).map(({ body }) => body).sort();
  }
}

for (const [where, options] of Object.entries({
  'one broker': single,
  replicas: { mode: 'controller' } as const,
})) {
  for (const waitMs of [0, HOUR_MS / 2, 2 * HOUR_MS]) {
    const ending = `and waits ${waitMs} ms, with ${where}`;

    scenario(`an old retry is dropped although it is popped after the reset ${ending}`, options, async (s) => {
      const outage = new Outage(s);
      await outage.fail(await outage.begin(), 3000);
      const drop = await outage.reset();
      await outage.fail(await outage.next(), waitMs);
      await s.send();
      const jobs = [await outage.next()];
      if (jobs[0]!.body === 'm0') jobs.push(await outage.next());
      for (const job of jobs) await outage.fail(job, job.body === 'm0' ? waitMs : HOUR_MS / 2);
      const { changed, left, ready } = await drop();
      assert.deepEqual({ dropped: changed + ready, left }, { dropped: 1, left: [] });
      assert.deepEqual(await outage.laterRuns(), ['m1']);
    });

    scenario(`a job is dropped if it fails while the reset is dropping retries ${ending}`, options, async (s) => {
      const outage = new Outage(s);
      const job = await outage.begin();
      const dropping = (await outage.reset())();
      await s.time.sleep(1000);
      await outage.fail(job, waitMs);
      const { changed, left, ready, running } = await dropping;
      assert.deepEqual({ dropped: changed + ready, left, running }, { dropped: 1, left: [], running: 0 });
      assert.deepEqual(await outage.laterRuns(), []);
    });
  }
}

scenario('a trace reports an old retry as dropped, although it has run after the reset', single, async (s) => {
  const outage = new Outage(s);
  const job = await outage.begin();
  await outage.fail(job, 3000);
  const drop = await outage.reset();
  await outage.fail(await outage.next(), HOUR_MS / 2);
  await drop();
  const { messages } = await s.operator.admin.traceMessage(job.message.messageId);
  assert.equal(messages[0]!.groups.find(({ group }) => group === GROUP)!.state, 'skipped-by-reset');
});

scenario('a reset ends, and names a job that keeps running', single, async (s) => {
  const outage = new Outage(s);
  const { message } = await outage.begin();
  const { running, runningIds } = await (await outage.reset())();
  assert.deepEqual({ running, runningIds }, { running: 1, runningIds: [message.messageId] });
});

for (const hasFailed of [false, true]) {
  const title = `a dead letter that is replayed during a reset stays${hasFailed ? ', also when it has failed' : ''}`;
  scenario(title, single, async (s) => {
    const outage = new Outage(s);
    await outage.fail(await outage.begin(), 0);
    // Like a dead letter, this record has the time of a first pop before the reset.
    const retry = await outage.next();
    await outage.fail(retry, HOUR_MS / 2);
    const drop = await outage.reset();
    const properties = new Map(retry.message.properties).set('RETRY_TOPIC', TOPIC);
    properties.delete('POP_CK');
    const { store, storeHost } = internalsOf(await s.master());
    const copy = popCopyOf({ ...retry.message, body: Buffer.from('letter'), properties }, GROUP, retry.topic);
    await new Promise((resolve) => putInternal(store, copy, storeHost, resolve));
    if (hasFailed) await outage.fail(await outage.next(), 0);
    await s.time.sleep(REVIVED_MS);
    assert.deepEqual((await drop()).left, []);
    assert.deepEqual(await outage.laterRuns(), ['letter']);
  });
}

scenario('a reset names an old retry that lies behind a new one', single, async (s) => {
  const outage = new Outage(s);
  const old = await outage.begin();
  await outage.fail(old, 5000);
  const drop = await outage.reset();
  await s.send();
  await outage.fail(await outage.next(), 0);
  await s.time.sleep(5000 + REVIVED_MS);
  const { left } = await drop();
  assert.deepEqual(
    left.map(({ msgIds }) => msgIds),
    [[old.message.messageId]],
  );
  assert.deepEqual(await outage.laterRuns(), ['m0', 'm1']);
});

for (const waitMs of [0, HOUR_MS / 2, 2 * HOUR_MS]) {
  scenario(
    `a new failure that waits ${waitMs} ms stays if the clock was behind when it was popped`,
    single,
    async (s) => {
      const outage = new Outage(s);
      await outage.fail(await outage.begin(), HOUR_MS / 2);
      await s.time.sleep(10_000);
      const drop = await outage.reset();
      (await s.master()).skewMs -= 5000;
      await s.send();
      const job = await outage.next();
      await outage.fail(job, waitMs);
      await s.time.sleep(5000 + REVIVED_MS);
      const { changed, left } = await drop();
      assert.deepEqual(
        { changed, left: left.map(({ msgIds }) => msgIds) },
        { changed: 1, left: [[job.message.messageId]] },
      );
      assert.deepEqual(await outage.laterRuns(), ['m1']);
    },
  );
}

scenario('a new failure stays if the clock has gone back since it was popped', single, async (s) => {
  const outage = new Outage(s);
  await outage.fail(await outage.begin(), HOUR_MS / 2);
  const drop = await outage.reset();
  await s.time.sleep(20_000);
  await s.send();
  await outage.fail(await outage.next(), HOUR_MS / 2);
  (await s.master()).skewMs -= 10_000;
  assert.equal((await drop()).changed, 1);
  assert.deepEqual(await outage.laterRuns(), ['m1']);
});

scenario('a broker that has restarted since the reset drops nothing', single, async (s) => {
  const outage = new Outage(s);
  await outage.fail(await outage.begin(), HOUR_MS / 2);
  const drop = await outage.reset();
  const master = await s.master();
  await master.stop();
  master.start();
  await s.time.sleep(REVIVED_MS);
  await assert.rejects(drop(), /cannot tell the old retries from new ones; repeat the reset/);
  assert.deepEqual(await outage.laterRuns(), ['m0']);
});
