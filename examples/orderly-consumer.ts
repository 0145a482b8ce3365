// Consumes a topic until Ctrl-C, the messages of each queue in their order. Start it twice, and the two share the queues.
// Messages with the same shardingKey are in the same queue (see produce.ts).
//
//   node dist/examples/orderly-consumer.js [topic] [tags]

import { PushConsumer } from 'gantry/client';
import { deleteUnusedGroup } from './delete-group.ts';

const topic = process.argv[2] ?? 'example';
const consumer = new PushConsumer({
  namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876',
  group: 'GID_example_orderly',
  maxReconsumeTimes: 16,
  orderlyListener: async ([message]) => {
    console.log(`${message!.queue.queueId}:${message!.queueOffset} ${message!.text()}`);
    // After SUSPEND_CURRENT_QUEUE_A_MOMENT the message comes again in a second. The rest of the queue waits for it.
    return 'SUCCESS';
  },
});
consumer.subscribe(topic, process.argv[3] ?? '*');
await consumer.start();
console.log(`consuming ${topic} in order: ${consumer.assignment.length} queues`);

process.once('SIGINT', async () => {
  await consumer.close();
  await deleteUnusedGroup(consumer.group);
});
