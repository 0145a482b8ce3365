// A number is counted, or it is marked as an estimate.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { complete } from '../../src/cli/run.test.support.ts';
import { Producer, PullConsumer, type ReceivedMessage, SimpleConsumer } from '../../src/client/index.ts';
import { SeededRandom, silentLogger } from '../../src/common/index.ts';
import { serve } from '../../src/monitoring/dashboard/dashboard.test.support.ts';
import { type StartBrokerOptions, startBroker } from '../../src/testing/index.ts';
import { brokerOf } from '../../src/testing/whole.test.support.ts';

async function world(t: TestContext, options: StartBrokerOptions = {}) {
  const mq = await startBroker({ topics: { orders: { readQueueNums: 1, writeQueueNums: 1 } }, ...options });
  const connection = { namesrvAddr: mq.namesrvAddress, logger: silentLogger };
  const producer = new Producer({ ...connection, group: 'shop' });
  t.after(async () => {
    await producer.close();
    await mq.stop();
  });
  await producer.start();
  const gantry = async (line: string): Promise<string> => {
    const { code, stderr, stdout } = await complete([...line.split(' '), '-n', mq.namesrvAddress]);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  return { connection, gantry, mq, producer };
}

for (const isLimited of [false, true]) {
  test(`the lag of a group with a tag is ${isLimited ? 'marked as an estimate beyond a written limit' : 'counted'}`, async (t) => {
    const { gantry, producer } = await world(t, { storeConfig: isLimited ? { maxConsumeQueueScan: 20_000 } : {} });
    const send = (tags: string, count: number) =>
      producer.sendBatch(Array(count).fill({ topic: 'orders', tags, body: 'x' }));
    await send('refund', 2);
    await gantry('consume orders --group refunds --tags refund --count 1');
    for (let n = 0; n < 31; n++) await send(n < 25 ? 'sale' : 'refund', 1000);
    const rowOf = async () =>
      JSON.parse(await gantry('lag refunds --json')).find(({ topic }: { topic: string }) => topic === 'orders');
    const { isEstimate, lag } = await rowOf();
    assert.equal(isEstimate, isLimited || undefined);
    if (isLimited) return assert.match(await gantry('lag refunds'), /~\d/);
    assert.equal(lag, 6001);
    await gantry('consume orders --group refunds --tags refund --count 11');
    await send('refund', 5);
    assert.equal((await rowOf()).lag, 5995);
  });
}

test('cancelled messages of a delay level are neither counted nor listed as waiting', async (t) => {
  const { gantry, mq, producer } = await world(t);
  const ids: string[] = [];
  for (let n = 0; n < 8; n++) ids.push((await producer.send({ topic: 'orders', body: `${n}`, delayLevel: 17 })).msgId);
  for (const id of ids.slice(0, 5)) await gantry(`cancel orders ${id} --yes`);
  const waiting = JSON.stringify(await (await serve(t, { broker: brokerOf(mq) })).get('waiting'));
  assert.deepEqual(
    ids.filter((id) => waiting.includes(id)),
    ids.slice(5),
  );
  assert.match(await gantry('status --json'), /"level": ?17,[^}]*"waiting": ?3\b/);
});

const COUNT = 60;

for (const kind of ['pull', 'none', 'queue', 'key'] as const) {
  test(`the preview of a reset says what then runs, for a group with the order ${kind}`, async (t) => {
    const { connection, gantry, producer } = await world(t);
    const random = new SeededRandom(7);
    for (let n = 0; n < COUNT; n++) {
      await producer.send({
        topic: 'orders',
        body: `${n}`,
        shardingKey: `key-${Math.min(random.int(6), random.int(6))}`,
      });
    }
    /** Finishes messages until none comes, or `stops` says so. A message for which `holds` is true is left unfinished. */
    const consume = async (
      group: string,
      stops: (done: number[]) => boolean,
      holds = (_: ReceivedMessage) => false,
    ) => {
      const done: number[] = [];
      const options = { ...connection, group };
      const consumer =
        kind === 'pull' ? new PullConsumer({ ...options, autoCommit: false }) : new SimpleConsumer(options);
      if (consumer instanceof SimpleConsumer) consumer.subscribe('orders');
      await consumer.start();
      if (consumer instanceof PullConsumer) await consumer.assign(await consumer.fetchMessageQueues('orders'));
      while (!stops(done)) {
        const [one] = await (consumer instanceof PullConsumer
          ? consumer.poll(1000, 1)
          : consumer.receive(1, 600_000, 1000));
        if (one === undefined) break;
        if (holds(one)) continue;
        await (consumer instanceof PullConsumer ? consumer.commit() : consumer.ack(one));
        done.push(one.queueOffset);
      }
      await consumer.close();
      return done;
    };
    for (let round = 0; round < 3; round++) {
      const group = `group-${round}`;
      await gantry(`groups set ${group}${kind === 'queue' || kind === 'key' ? ` --orderly ${kind}` : ''}`);
      const [wanted, blocked, to] = [10 + random.int(30), random.int(10), 1 + random.int(COUNT - 1)];
      const finished = await consume(
        group,
        (done) => done.length >= wanted,
        (one) => kind === 'key' && one.queueOffset === blocked,
      );
      const reset = `reset ${group} orders -b broker-a --queue 0 --offset ${to} --json`;
      const { isEstimate, repeated, skipped } = JSON.parse(await gantry(reset));
      await gantry(`${reset} --yes`);
      const ran = await consume(group, (done) => done.length > COUNT - to);
      const again = ran.filter((offset) => finished.includes(offset)).length;
      const never = COUNT - new Set([...finished, ...ran]).size;
      assert.deepEqual(
        { isEstimate, repeated, skipped },
        { isEstimate: undefined, repeated: again, skipped: never },
        group,
      );
    }
  });
}
