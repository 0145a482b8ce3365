import assert from 'node:assert/strict';
import { Producer } from '../../../src/client/index.ts';
import { addressOf } from './cluster.ts';
import { createTopic, readQueue } from './model/feature.ts';
import { scenario } from './scenario.ts';

const DELAY_MS = 120_000;

scenario(
  'a failed recall whose record was truncated has no effect when the same member leads again',
  { mode: 'dledger', settings: { recallMessageEnable: 'true' } },
  async (s) => {
    const topic = 'reminders';
    await createTopic(s, topic, 1, '+message.type=DELAY');
    const producer = new Producer({ ...s.clientOptions(), group: 'timers' });
    await producer.start();
    const { recallHandle } = await producer.send({ topic, body: 'due', delayMs: DELAY_MS });
    const first = await s.master();
    const heal = s.network.separate([first], await s.slaves());
    await assert.rejects(
      s.operator.requests.ask(addressOf(first), 'RECALL_MESSAGE', { topic, recallHandle }),
      /recall failed, execute/,
    );
    await s.send();
    heal();
    await s.healthy();
    await s.until(() => s.operator.handOver(first));
    await s.time.sleep(DELAY_MS);
    assert.equal(await s.master(), first);
    assert.deepEqual([...(await readQueue(s, topic, 0)).names.values()], ['due']);
  },
);
