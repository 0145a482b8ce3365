// Holds the producer that `publish` uses. The producer is started when the first message is sent.

import { type MessageContent, Producer, type SendResult } from '../client/index.ts';
import { silentLogger, type Warn } from '../common/index.ts';

export class Publisher {
  readonly #namesrvAddr: string;
  readonly #warn: Warn;
  #producer: Promise<Producer> | undefined;
  #isChecking = false;

  constructor(namesrvAddr: string, warn: Warn) {
    this.#namesrvAddr = namesrvAddr;
    this.#warn = warn;
  }

  async send(message: MessageContent & { topic: string }): Promise<SendResult> {
    this.#producer ??= this.#open();
    const producer = await this.#producer;
    // `send` checks the message synchronously. Only the warnings of that check are passed on to the test, and the
    // producer's other warnings are dropped.
    this.#isChecking = true;
    const sent = producer.send(message);
    this.#isChecking = false;
    return sent;
  }

  async close(): Promise<void> {
    await this.#producer?.then((producer) => producer.close()).catch(() => {});
  }

  async #open(): Promise<Producer> {
    const producer = new Producer({
      namesrvAddr: this.#namesrvAddr,
      group: 'PID_gantry_test',
      logger: { ...silentLogger, warn: (text) => this.#isChecking && this.#warn(text) },
    });
    await producer.start();
    return producer;
  }
}
