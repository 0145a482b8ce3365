// What `doctor` and `dead-letters` show of a consumer's mistakes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Run } from '../../src/cli/run.test.support.ts';
import { silentLogger } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { PullConsumer, UnrecoverableError, Worker } from '../../src/entry/client.ts';
import { startCluster } from '../../src/testing/index.ts';
import { PATIENT, withClients } from '../../src/testing/with-clients.test.support.ts';
import { Gantry } from './gantry.ts';

test('doctor names the consumer of a topic that does not exist', async (t) => {
  const { broker, options, started } = await withClients(t, { config: { autoCreateTopicEnable: false } });
  const consumer = new PullConsumer(options);
  await consumer.subscribe('ordres');
  await started(consumer);
  const gantry = new Gantry(broker.namesrvAddress);
  assert.match(await gantry.run('doctor'), /A consumer of G at \S+ asks for the topic ordres, which does not exist/);
});

test('a dead letter is printed with the number of its attempts', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  await started(consumer({ maxReconsumeTimes: 2, retryDelayMs: 0, handler: () => assert.fail() }));
  await broker.publish('T', 'x');
  await until(async () => (await broker.messages('%DLQ%G')).length > 0);
  const text = await new Gantry(broker.namesrvAddress).run('dead-letters read G');
  assert.deepEqual(
    text.match(/^(attempts|retries) +\d+$/gm)?.map((line) => line.split(/ +/)),
    [['attempts', '3']],
  );
});

test('the last error of a dead letter is printed as text', async (t) => {
  const { broker, consumer, started } = await withClients(t);
  await started(consumer({ handler: () => Promise.reject(new UnrecoverableError('no\n\u001b[2Jcard')) }));
  await broker.publish('T', { body: 'x', keys: 'k' });
  await broker.waitUntilConsumed('G', PATIENT);
  const gantry = new Gantry(broker.namesrvAddress);
  for (const words of ['dead-letters read G', 'trace k']) {
    assert.match(await gantry.run(words), /last error:? +UnrecoverableError: no\\n\\u001b\[2Jcard/);
  }
});

test('the newest dead letters of two brokers are printed in the order of their times', async (t) => {
  const cluster = await startCluster({ brokers: 2, topics: ['T'] });
  const handler = () => Promise.reject(new UnrecoverableError('no'));
  const worker = new Worker({ namesrvAddr: cluster.namesrvAddress, group: 'G', handler, logger: silentLogger });
  t.after(() => worker.close().then(() => cluster.stop()));
  worker.subscribe('T');
  await worker.start();
  for (let n = 0; n < 12; n++) {
    await cluster.publish('T', { body: `m${n}` });
    await cluster.waitUntilConsumed('G', PATIENT);
    await cluster.advance('1s');
  }
  const gantry = new Gantry(cluster.namesrvAddress);
  const letters: Array<{ body: string }> = await gantry.json('dead-letters read G --count 9');
  assert.equal(letters.map(({ body }) => body).join(), 'm3,m4,m5,m6,m7,m8,m9,m10,m11');
  assert.match(await gantry.run('dead-letters read G --count 2'), /^id .*body +m10\n\nid .*body +m11\n$/s);

  // A reader such as `head` goes away.
  const unread = new Run(['dead-letters', 'read', 'G', '--count', '12', '-n', cluster.namesrvAddress]);
  unread.child.stdout.destroy();
  assert.deepEqual([await unread.end(), unread.stderr], [0, '']);
});
