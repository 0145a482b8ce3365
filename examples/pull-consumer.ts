// Reads all messages that a topic holds now, and stops. Each commit saves the group's position, so a program that keeps
// its group only finds new messages in a second run.
//
//   node dist/examples/pull-consumer.js [topic]

import { PullConsumer } from 'gantry/client';
import { deleteUnusedGroup } from './delete-group.ts';

const topic = process.argv[2] ?? 'example';
const consumer = new PullConsumer({
  namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876',
  group: 'GID_example_reader',
});
await consumer.start();

try {
  await consumer.subscribe(topic);
  for (;;) {
    const messages = await consumer.poll(2000);
    if (messages.length === 0) break;
    for (const message of messages) console.log(`${message.queue.queueId}:${message.queueOffset} ${message.text()}`);
    await consumer.commit();
  }
} finally {
  await consumer.close();
  await deleteUnusedGroup(consumer.group);
}
