// Sends numbers and consumes them until it is killed, with default time-outs and retries. It runs in the image, so it
// may import only Node's modules and the client. The name servers and the login come from the environment.

import { setTimeout as delay } from 'node:timers/promises';
import { Producer, PushConsumer } from '../../src/entry/client.ts';

const PAUSE_MS = 200;
const topic = process.argv.at(-1)!;
const print = (row: object): void => console.log(JSON.stringify(row));

const consumer = new PushConsumer({
  group: topic,
  consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
  handler: async (message) => print({ got: Number(message.text()) }),
});
consumer.subscribe(topic);
const producer = new Producer({ group: 'traffic' });
await Promise.all([consumer.start(), producer.start()]);
for (let number = 0; ; number++) {
  const reason = await producer.send({ topic, body: String(number) }).then(({ status }) => status, String);
  print(reason === 'SEND_OK' ? { sent: number } : { failed: number, reason, atMs: Date.now() });
  await delay(PAUSE_MS);
}
