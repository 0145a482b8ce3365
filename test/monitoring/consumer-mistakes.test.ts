// What `doctor` and `dead-letters` show of a consumer's mistakes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PullConsumer, UnrecoverableError } from '../../src/entry/client.ts';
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
