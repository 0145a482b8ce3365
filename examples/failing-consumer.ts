// A consumer that fails on every message. The broker retries a message once, through the topic %RETRY%GID_failing,
// and then stores it in %DLQ%GID_failing. The program ends after the first failed retry. The group stays, so that you can
// look at both topics. Delete it afterwards, since the broker keeps its unread messages until then.
//
//   node dist/examples/failing-consumer.js [topic]
//   gantry groups delete GID_failing

import { PushConsumer } from 'gantry/client';

let retried = (): void => {};
const wasRetried = new Promise<void>((resolve) => {
  retried = resolve;
});

const consumer = new PushConsumer({
  namesrvAddr: process.env['NAMESRV_ADDR'] ?? '127.0.0.1:9876',
  group: 'GID_failing',
  maxReconsumeTimes: 1,
  retryDelayMs: () => 1000,
  listener: async (messages) => {
    for (const message of messages) {
      console.log(`attempt ${message.reconsumeTimes + 1} fails: ${message.text()}`);
      if (message.reconsumeTimes > 0) retried();
    }
    return 'RECONSUME_LATER';
  },
});
consumer.subscribe(process.argv[2] ?? 'example');
await consumer.start();
await wasRetried;
// Closing waits until the failed message has been sent back.
await consumer.close();
