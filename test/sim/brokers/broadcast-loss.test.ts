import assert from 'node:assert/strict';
import { PushConsumer } from '../../../src/client/index.ts';
import { createGroup } from './model/feature.ts';
import { scenario, TOPIC } from './scenario.ts';

const settings = { flushDiskType: 'ASYNC_FLUSH', flushIntervalCommitLog: '60000' };

scenario(
  'a broadcasting member that is moved back after a loss still consumes what it had fetched',
  { mode: 'single', settings },
  async (s) => {
    const broker = await s.master();
    const machine = s.machine();
    const kept = await s.send(5);
    await s.restart(broker);
    await s.healthy();
    await createGroup(s, 'screens', { consumeBroadcastEnable: true });
    const got = new Set<string>();
    let isStuck = true;
    const consumer = new PushConsumer({
      ...s.clientOptions(machine),
      fs: machine.disk,
      group: 'screens',
      messageModel: 'BROADCASTING',
      localOffsetStoreDir: '/data',
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      concurrency: 1,
      async listener(messages) {
        for (const { body } of messages) got.add(Buffer.from(body).toString());
        await s.until(() => !isStuck);
        return 'CONSUME_SUCCESS';
      },
    });
    consumer.subscribe(TOPIC, '*');
    await consumer.start();
    await s.until(() => got.size > 0);
    await s.send(20, 2000);
    await s.time.sleep(50);
    broker.end('power cut');
    broker.start();
    await s.until(() => s.lines.some((line) => line.includes('screens asked for 25 and continues at')));
    isStuck = false;
    const [last] = await s.send();
    await s.until(() => got.has(last!));
    assert.deepEqual([...got].slice(0, kept.length), kept);
  },
);
