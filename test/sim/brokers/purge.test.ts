import assert from 'node:assert/strict';
import { applyPurge, Producer, planPurge } from '../../../src/client/index.ts';
import { attempt } from './operator.ts';
import { scenario, TOPIC } from './scenario.ts';
import { BROKER_NAME } from './set-up.ts';

scenario('a purge and a deduplication id survive their master', { mode: 'controller' }, async (s) => {
  const { admin, requests } = s.operator;
  await admin.createTopic(TOPIC, { attributes: { 'gantry.deduplication': 'true' } });
  const producer = new Producer({ ...s.clientOptions(), group: 'once' });
  await producer.start();
  await s.send(3);
  await producer.send({ topic: TOPIC, body: 'delayed', delayMs: 30_000 });
  const masters = [{ address: await s.operator.findMaster(), brokerName: BROKER_NAME, cluster: '' }];
  await applyPurge(requests, await planPurge({ requests, masters }, TOPIC));
  const once = () => producer.send({ topic: TOPIC, body: 'kept', deduplicationId: 'a' });
  const { msgId } = await once();
  (await s.master()).end('power cut');
  assert.equal((await s.until(() => attempt(once()))).msgId, msgId);
  await s.time.sleep(60_000);
  assert.deepEqual(await s.read(), ['kept']);
});
