// Takes a few messages at a time and acknowledges each one when its work is done. A message that is not acknowledged comes again.
// Start it several times: the members of the group share the messages.
//
//   node dist/examples/simple-consumer.js [topic]

import { SimpleConsumer } from 'gantry/client';
import { deleteUnusedGroup } from './delete-group.ts';

const topic = process.argv[2] ?? 'example';
const consumer = new SimpleConsumer({
  namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876',
  group: 'GID_example_simple',
  awaitDurationMs: 3000,
});
await consumer.start();

try {
  await consumer.subscribe(topic);
  for (;;) {
    const messages = await consumer.receive(16, 30_000);
    if (messages.length === 0) break;
    for (const message of messages) {
      // For work that may take longer than the 30 s asked for above.
      if (message.keys.includes('large')) await consumer.changeInvisibleDuration(message, 300_000);
      console.log(`try ${message.reconsumeTimes + 1}: ${message.text()}`);
    }
    await consumer.ackAll(messages);
  }
} finally {
  await consumer.close();
  await deleteUnusedGroup(consumer.group);
}
