// A broker with timed messages, and a clock that is moved by hand.

import type { MessageStoreConfig } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messageWith } from '../../broker-fixture.test.support.ts';
import { BrokerRig } from '../../broker-rig.test.support.ts';
import { applyTimer, type TimerRefusal } from './timer-put.ts';

export class TimerBroker extends BrokerRig {
  constructor(config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}, seed?: number) {
    super({ mappedFileSizeTimerLog: 52 * 20 + 20, recallMessageEnable: true, ...config }, store, seed);
  }

  async load(): Promise<void> {
    await this.open();
    this.haveTopics('T', 'U');
    await this.context.timer.load();
    this.services = [this.context.timer];
  }

  async start(): Promise<this> {
    await this.load();
    this.context.timer.start();
    await this.pass(0);
    return this;
  }

  /** Stores a message as a send does. Returns the reason if it is refused. */
  async send(properties: Record<string, string>, body: string, topic = 'T'): Promise<TimerRefusal | undefined> {
    const message = messageWith({
      topic,
      flag: 7,
      body: Buffer.from(body),
      properties: new Map(Object.entries({ UNIQ_KEY: body, ...properties })),
    });
    const refusal = applyTimer(this.context, message);
    if (refusal !== undefined) return refusal;
    const stored = this.broker.put(message);
    this.context.timer.noted();
    await stored;
    return undefined;
  }

  /** Sends a message that is due at `timeMs`. */
  async at(timeMs: number, body: string, topic = 'T'): Promise<void> {
    await this.send({ TIMER_DELIVER_MS: String(timeMs) }, body, topic);
  }
}
