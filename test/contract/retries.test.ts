// The clauses about a job that waits for its retry: it is kept, comes on time and starves nobody, through a failover.

import assert from 'node:assert/strict';
import { pause } from '../../src/common/index.ts';
import { type ReceivedMessage, RetryLaterError, Worker } from '../../src/entry/client.ts';
import type { Machine } from '../sim/brokers/machine.ts';
import { createGroup } from '../sim/brokers/model/feature.ts';
import { scenario, TOPIC } from '../sim/brokers/scenario.ts';
import { HOUR_MS } from '../sim/brokers/set-up.ts';
import { JOBS, numbered, Shop } from './shop.ts';

const ORDERS = [undefined, 'queue', 'key'] as const;

for (const attributes of ['', '+gantry.keep=30h']) {
  const options = { mode: 'controller', settings: { timerMaxDelaySec: '86400' } } as const;
  scenario(`what waits is kept until it is due, and holds no log ${attributes}`.trim(), options, async (s) => {
    const shop = await Shop.open(s, 2, attributes);
    const errors = new Set<string | undefined>();
    const handle = (message: ReceivedMessage): void => {
      if (message.text() !== 'a 1') return;
      if (message.reconsumeTimes === 0) throw new RetryLaterError(200 * HOUR_MS, 'declined');
      errors.add(message.lastError);
      if (message.reconsumeTimes === 1) throw new RetryLaterError(2000, 'declined');
    };
    await shop.add(['a 1']);
    const all = await Promise.all(ORDERS.map((order) => shop.work(`by-${order}`, { order }, handle)));
    await s.time.sleep(3000);
    for (const hours of [40, 40, 1, 1, 40, 40]) await shop.passHours(hours);
    await shop.failOver();
    await shop.passHours(37);
    // The ordered groups have not finished the original, so it is kept aside unless its topic has a limit.
    assert.deepEqual(
      (await s.operator.admin.topicStats(JOBS)).map((one) => one.maxOffset - one.minOffset),
      [0, attributes === '' ? 1 : 0],
    );
    assert.ok(s.cluster.storeOf(await s.master())!.watermarks.minimum > 100_000, 'the first copies have expired too');
    await shop.add(['a 2']);
    await s.time.sleep(2000);
    assert.deepEqual(all, [['a 1', 'a 2'], ['a 1'], ['a 1']]);
    await shop.passHours(1);
    await s.until(() => all.every(({ length }) => length >= 4));
    const inOrder = ['a 1', 'a 1#1', 'a 1#2', 'a 2'];
    assert.deepEqual(all, [['a 1', 'a 2', 'a 1#1', 'a 1#2'], inOrder, inOrder]);
    assert.deepEqual([...errors], ['RetryLaterError: declined']);
  });
}

scenario('a retry waits for more days than a timer of Node can count', { mode: 'single' }, async (s) => {
  const shop = await Shop.open(s);
  const handle = ({ reconsumeTimes }: ReceivedMessage): void => {
    if (reconsumeTimes === 0) throw new RetryLaterError(27 * 24 * HOUR_MS);
  };
  await shop.add(['a']);
  const all = await Promise.all(ORDERS.map((order) => shop.work(`by-${order}`, { order }, handle)));
  await s.time.sleep(3000);
  for (let day = 0; day < 26; day++) await shop.passHours(24);
  assert.deepEqual(all, [['a'], ['a'], ['a']]);
  await shop.passHours(24);
  await s.until(() => all.every((runs) => runs.join() === 'a,a#1'));
});

scenario(
  'a finding says beforehand that successors expire, but not if the wait is short',
  { mode: 'single' },
  async (s) => {
    const shop = await Shop.open(s);
    await shop.add(['a 1', 'a 2']);
    for (const hours of [1, 100]) {
      await shop.work(`waits-${hours}`, { order: 'key', retryDelayMs: hours * HOUR_MS }, () => assert.fail());
    }
    await s.sees('successors-expire');
    const found = (await s.findings()).filter(({ id }) => id === 'successors-expire');
    assert.deepEqual(
      found.map(({ figures }) => figures['group']),
      ['waits-100'],
    );
  },
);

scenario('the finding also covers successors that arrive behind a stored retry', { mode: 'single' }, async (s) => {
  const shop = await Shop.open(s, 2, '+gantry.keep=2h');
  await shop.add(['a 1']);
  for (const order of ['key', 'queue'] as const) {
    await shop.work(order, { order, retryDelayMs: 24 * HOUR_MS }, () => assert.fail());
  }
  const warned = async () =>
    (await s.findings()).flatMap(({ figures, id }) => (id === 'successors-expire' ? figures['group'] : [])).sort();
  await s.time.sleep(3000);
  for (const hours of [3, 1]) await shop.passHours(hours);
  assert.deepEqual(await warned(), []);
  await shop.add(['a 2']);
  await s.time.sleep(3000);
  assert.deepEqual(await warned(), ['key', 'queue']);
});

scenario(
  'in a priority topic, a job that outlasts its retention still holds back its key',
  { mode: 'single' },
  async (s) => {
    const shop = await Shop.open(s, 2, '+message.type=PRIORITY,+gantry.keep=2h');
    await shop.add(['a 1'], 1);
    const runs = await shop.work('G', { order: 'key', retryDelayMs: 24 * HOUR_MS }, () => assert.fail());
    await s.time.sleep(3000);
    for (const hours of [3, 1]) await shop.passHours(hours);
    await shop.add(['a 2'], 1);
    await s.time.sleep(3000);
    assert.deepEqual(runs, ['a 1']);
  },
);

scenario('a long retry comes once, although a slave was silent at the failure', { mode: 'pair' }, async (s) => {
  const shop = await Shop.open(s);
  const [slave] = await s.slaves();
  await shop.add(['a']);
  const runs = await shop.work('G', { retryDelayMs: 2 * HOUR_MS }, ({ reconsumeTimes }) => {
    if (reconsumeTimes > 0) return;
    slave.process.pause(15_000);
    assert.fail();
  });
  await s.time.sleep(20_000);
  await shop.passHours(3);
  await s.time.sleep(10_000);
  assert.deepEqual(runs, ['a', 'a#1']);
});

scenario('a long retry ends with its group', { mode: 'single' }, async (s) => {
  const shop = await Shop.open(s);
  await shop.add(['a']);
  let first: Machine | undefined;
  await shop.work('G', { retryDelayMs: 2.5 * HOUR_MS }, (_, machine) => {
    first = machine;
    assert.fail();
  });
  await s.time.sleep(3000);
  first!.end('kill');
  await s.operator.admin.deleteSubscriptionGroup('G');
  await s.time.sleep(1000);
  const runs = await shop.work('G', {}, () => {});
  await shop.passHours(3);
  assert.ok(s.lines.some((line) => /because its topic %RETRY%G\S* was deleted since/.test(line)));
  assert.ok(!runs.includes('a#1'));
});

scenario('a retry keeps its priority', { mode: 'controller' }, async (s) => {
  const shop = await Shop.open(s, 3, '+message.type=PRIORITY');
  await shop.add(numbered('low', 80), 0);
  await shop.add(['urgent'], 2);
  const runs = await shop.work('mailer', { concurrency: 1, retryDelayMs: 8000 }, async (message) => {
    await s.time.sleep(500);
    assert.ok(message.text() !== 'urgent' || message.reconsumeTimes > 0);
  });
  await s.time.sleep(2000);
  await shop.failOver();
  await s.until(() => runs.includes('urgent#1'));
  assert.ok(runs.length < 30, `${runs}`);
});

scenario('slow failures leave slots to new messages, and get their share', { mode: 'controller' }, async (s) => {
  const shop = await Shop.open(s);
  await shop.add([...numbered('down', 12), ...numbered('up', 60)]);
  const handle = async (message: ReceivedMessage): Promise<void> => {
    await s.time.sleep(message.text().startsWith('down') ? 2000 : 700);
    assert.ok(message.text().startsWith('up'));
  };
  const options = { concurrency: 4, retryDelayMs: 1000, maxReconsumeTimes: 99 };
  const all = await Promise.all([
    shop.work('plain', options, handle),
    shop.work('keyed', { ...options, order: 'key' }, handle),
  ]);
  await s.time.sleep(5000);
  await shop.failOver();
  for (const runs of all) {
    await s.until(() => numbered('up', 60).every((body) => runs.includes(body)));
    assert.ok(runs.findIndex((run) => run.endsWith('#1')) < runs.findLastIndex((run) => run.startsWith('up')));
  }
});

scenario('a late success counts, and a job that never began has used no attempt', { mode: 'controller' }, async (s) => {
  const shop = await Shop.open(s, 1);
  await shop.failOver();
  await s.time.sleep(6000);
  const bodies = [...numbered('quick', 10), 'blocks', ...numbered('fetched', 5)];
  await shop.add(bodies);
  const handle = async (message: ReceivedMessage, { process }: Machine): Promise<void> => {
    if (message.text() !== 'blocks') return;
    await pause(process.clock, 100);
    process.pause(12_000);
    await pause(process.clock, 1);
  };
  const all = await Promise.all(
    ORDERS.map((order) => shop.work(`by-${order}`, { order, concurrency: 1, popInvisibleTime: 5000 }, handle)),
  );
  await s.time.sleep(30_000);
  for (const runs of all) assert.deepEqual(runs.toSorted(), bodies.toSorted());
});

scenario('a busy Worker takes nothing that an idle one could start', { mode: 'single' }, async (s) => {
  const shop = await Shop.open(s);
  await createGroup(s, 'G');
  const busy = new Worker({ ...s.clientOptions(), group: 'G', concurrency: 1, handler: () => s.time.sleep(60_000) });
  for (const topic of [TOPIC, JOBS]) busy.subscribe(topic);
  await busy.start();
  await s.time.sleep(1000);
  await s.send();
  await s.time.sleep(1000);
  await shop.add(['next']);
  const runs = await shop.work('G', {}, () => {});
  await s.time.sleep(500);
  assert.deepEqual(runs, ['next']);
});

scenario(
  'a Worker follows the retries that are set for its group, unless it has its own',
  { mode: 'single' },
  async (s) => {
    const shop = await Shop.open(s);
    await shop.add(['a']);
    const groupRetryPolicy = { type: 'CUSTOMIZED', customizedRetryPolicy: { next: [100] } };
    const work = (group: string, more = {}, retryMaxTimes = 2) =>
      shop.work(group, { order: 'key', ...more }, () => assert.fail(), { retryMaxTimes, groupRetryPolicy });
    const following = [await work('default'), await work('follows', { retryPolicy: 'group' })];
    await s.time.sleep(700);
    assert.deepEqual(
      following.map(({ length }) => length),
      [3, 3],
    );
    const limited = [
      ...following,
      await work('own', { maxReconsumeTimes: 5, retryDelayMs: 500 }),
      await work('sixteen', { retryPolicy: 'group' }, 16),
    ];
    // A group's default limit, or a negative one, must not make an ordered Worker give up.
    const endless = [
      await work('ignores', { retryPolicy: 'worker' }),
      await work('usual', {}, 16),
      await work('negative', {}, -1),
    ];
    await s.until(() => endless.every(({ length }) => length > 20));
    assert.deepEqual(
      limited.map(({ length }) => length),
      [3, 3, 6, 17],
    );
  },
);

scenario('doctor says what limits a group that pops', { mode: 'single' }, async (s) => {
  const shop = await Shop.open(s, 8);
  await shop.add([...numbered('hot ', 100), ...numbered('k', 30)]);
  await shop.work('slots', { concurrency: 1 }, () => s.time.sleep(20_000));
  await shop.work('one-key', { order: 'key' }, () => s.time.sleep(2000));
  await s.time.sleep(70_000);
  const texts = (await s.findings())
    .filter(({ figures }) => figures['group'])
    .map(({ text }) => text)
    .sort();
  assert.equal(texts.length, 2, `${texts}`);
  assert.match(texts[0]!, /^one-key .* have the key "hot"/);
  assert.match(texts[1]!, /^slots .* all their handlers are busy/);
});

scenario(
  'a handler with a signal outlasts its lease, unless another Worker gets the job',
  { mode: 'single' },
  async (s) => {
    const shop = await Shop.open(s, 1);
    const outcomes: string[] = [];
    const work = async (group: string, blocks: number, restMs: number): Promise<Worker> => {
      const machine = s.machine();
      await createGroup(s, group);
      const worker = new Worker({
        ...s.clientOptions(machine),
        group,
        concurrency: 1,
        popInvisibleTime: 5000,
        maxReconsumeTimes: 1,
        async handler(_, { signal }) {
          for (let block = 0; block < blocks; block++) {
            await pause(machine.process.clock, 2000);
            machine.process.pause(14_000);
          }
          await pause(machine.process.clock, 1);
          await pause(machine.process.clock, restMs);
          outcomes.push(`${group} ${signal.aborted ? 'is aborted' : 'succeeds'}`);
        },
      });
      worker.subscribe(JOBS);
      await worker.start();
      return worker;
    };
    await work('short', 1, 200);
    await work('long', 3, 15_000);
    const replaced = await work('replaced', 1, 15_000);
    await shop.add(['a']);
    await s.time.sleep(500);
    replaced.pause();
    const others = await shop.work('replaced', {}, () => {});
    await s.time.sleep(100_000);
    assert.deepEqual(outcomes, ['short succeeds', 'replaced is aborted', 'long succeeds']);
    assert.deepEqual(others, ['a#1']);
    assert.deepEqual(
      s.lines.filter((line) => line.includes('%DLQ%')),
      [],
    );
  },
);
