// Sends a message and waits for the answer to it. Both sides are in this process; usually they are not.
//
//   node dist/examples/request-reply.js [topic]

import { Producer, PushConsumer } from 'gantry/client';
import { deleteUnusedGroup } from './delete-group.ts';

const topic = process.argv[2] ?? 'example-questions';
const namesrvAddr = process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876';
const producer = new Producer({ namesrvAddr, group: 'PID_example_requests', defaultTopicQueueNums: 1 });
const consumer = new PushConsumer({
  namesrvAddr,
  group: 'GID_example_requests',
  listener: async ([message]) => {
    if (message!.properties.has('REPLY_TO_CLIENT')) {
      await producer.reply(message!, `${message!.text().length} characters`);
    }
    return 'CONSUME_SUCCESS';
  },
});
await producer.start();

try {
  // Creates the topic before the consumer starts.
  await producer.send({ topic, body: 'is anybody there?' });
  consumer.subscribe(topic);
  await consumer.start();
  const reply = await producer.request({ topic, body: 'how long is this?' }, { timeoutMs: 20_000 });
  console.log(`the answer: ${reply.text()}`);
} finally {
  await consumer.close();
  await deleteUnusedGroup(consumer.group);
  await producer.close();
}
