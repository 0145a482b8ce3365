// A little of every kind of traffic, and the metrics that any broker must show for it.

import assert from 'node:assert/strict';
import { AdminClient, PushConsumer, SimpleConsumer, TransactionProducer } from '../../src/client/index.ts';
import { silentLogger } from '../../src/common/index.ts';
import { until } from '../interop/wait.ts';
import type { Scrape } from './scrape.ts';

/** The clients stay connected until the returned function is called. */
export async function runLoad(namesrvAddr: string): Promise<() => Promise<unknown>> {
  const options = { namesrvAddr, logger: silentLogger, sendTimeoutMs: 30_000, requestTimeoutMs: 30_000 };
  const reading = { ...options, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
  const admin = new AdminClient(options);
  const producer = new TransactionProducer({ ...options, group: 'P', check: async () => 'UNKNOW' });
  const pusher = new PushConsumer({
    ...reading,
    group: 'pushers',
    maxReconsumeTimes: 0,
    listener: async ([message]) => (message!.text() === 'm0' ? 'RECONSUME_LATER' : 'CONSUME_SUCCESS'),
  });
  const popper = new SimpleConsumer({ ...reading, group: 'poppers' });
  await admin.start();
  for (const topic of ['plain', 'later', 'paid']) {
    await admin.createTopic(topic, { readQueueNums: 1, writeQueueNums: 1 });
    await until(`a route to ${topic}`, () => admin.topicRoute(topic));
  }
  for (const group of ['pushers', 'poppers']) await admin.createSubscriptionGroup(group);
  await producer.start();
  for (let i = 0; i < 5; i++) await producer.send({ topic: 'plain', body: `m${i}` });
  for (let i = 0; i < 4; i++) await producer.send({ topic: 'plain', body: 'x'.repeat(2000), shardingKey: 'k' });
  await producer.send({ topic: 'later', body: 'x', delayLevel: 1 });
  for (const delaySeconds of [2, 7200]) await producer.send({ topic: 'later', body: 'x', delaySeconds });
  for (const state of ['COMMIT_MESSAGE', 'ROLLBACK_MESSAGE', 'UNKNOW'] as const) {
    await producer.sendInTransaction({ topic: 'paid', body: 'x' }, async () => state);
  }
  pusher.subscribe('plain');
  await pusher.start();
  await popper.start();
  await popper.subscribe('plain');
  await popper.ack((await popper.receive(3, 3_600_000))[0]!);
  await popper.receive(1, 1000);
  await producer.instance.heartbeatAll();
  return () => Promise.all([admin, producer, pusher, popper].map((client) => client.close()));
}

const POPPERS = { consumer_group: 'poppers', topic: 'plain' };
const PUSHERS = { consumer_group: 'pushers', topic: 'plain' };
const EXPECTED: ReadonlyArray<readonly [string, Record<string, string>, number]> = [
  ['messages_in_total', { topic: 'plain', message_type: 'normal', is_system: 'false' }, 5],
  ['messages_in_total', { topic: 'plain', message_type: 'fifo' }, 4],
  ['messages_in_total', { topic: 'SCHEDULE_TOPIC_XXXX', message_type: 'delay', is_system: 'true' }, 1],
  ['messages_in_total', { topic: 'rmq_sys_wheel_timer', message_type: 'delay' }, 2],
  ['messages_in_total', { topic: 'later', message_type: 'delay' }, 1],
  ['messages_in_total', { message_type: 'transaction' }, 3],
  ['message_size_count', { topic: 'plain' }, 9],
  ['messages_out_total', PUSHERS, 9],
  ['messages_out_total', POPPERS, 4],
  ['send_to_dlq_messages_total', PUSHERS, 1],
  ['consumer_connections', { consumer_group: 'pushers', consume_mode: 'push', version: 'v5_5_0' }, 1],
  ['consumer_ready_messages', { ...POPPERS, is_retry: 'false' }, 5],
  ['pop_revive_in_message_total', { ...POPPERS, revive_message_type: 'CK', put_status: 'PUT_OK' }, 2],
  ['pop_revive_in_message_total', { ...POPPERS, revive_message_type: 'ACK' }, 1],
  ['pop_revive_retry_messages_total', POPPERS, 1],
  ['commit_messages_total', { topic: 'paid' }, 1],
  ['rollback_messages_total', { topic: 'paid' }, 1],
  ['half_messages', { topic: 'paid' }, 1],
  ['timing_messages', { topic: 'later' }, 1],
  ['timer_dequeue_total', { topic: 'later' }, 1],
  ['timer_message_snapshot', { timer_bound_s: '14400' }, 1],
  ['topic_create_execution_time_milliseconds_count', { invocation_status: 'success' }, 3],
  ['rpc_latency_milliseconds_count', { request_code: 'send_message_v2', response_code: 'success' }, 15],
];

/** Scrapes until all that the load has set off is counted. */
export async function settled(scrape: () => Promise<Scrape>): Promise<Scrape> {
  let wrong: string[] = [];
  return await until('the expected metrics', async () => {
    const page = await scrape();
    wrong = EXPECTED.flatMap(([name, labels, value]) => {
      const found = page.sum(`rocketmq_${name}`, labels);
      return found === value ? [] : `${name} ${JSON.stringify(labels)} is ${found}, not ${value}`;
    });
    return wrong.length === 0 && page;
  }).catch((error: unknown) => assert.fail([error, ...wrong].join('\n')));
}
