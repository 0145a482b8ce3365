// Consumes a topic until Ctrl-C. Start it twice, and the two share the queues.
//
//   node dist/examples/push-consumer.js [topic] [tags]

import { PushConsumer } from 'gantry/client';
import { deleteUnusedGroup } from './delete-group.ts';

const topic = process.argv[2] ?? 'example';
const consumer = new PushConsumer({
  namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876',
  group: 'GID_example',
  listener: async (messages) => {
    for (const message of messages) {
      console.log(`${message.queue.queueId}:${message.queueOffset} [${message.tags ?? ''}] ${message.text()}`);
    }
    // Return RECONSUME_LATER or throw, and the broker delivers the messages again later.
    return 'CONSUME_SUCCESS';
  },
});
consumer.subscribe(topic, process.argv[3] ?? '*');
await consumer.start();
console.log(`consuming ${topic}: ${consumer.assignment.length} queues`);

process.once('SIGINT', async () => {
  await consumer.close();
  await deleteUnusedGroup(consumer.group);
});
