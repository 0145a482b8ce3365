// A broker whose clock is moved by hand. It can stop, crash and start again on the same disk.

import { setImmediate } from 'node:timers/promises';
import { FakeClock, SeededRandom } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import type { StoredMessage } from '../message/index.ts';
import type { MessageStoreConfig } from '../store/index.ts';
import type { BrokerConfig } from './base/broker-config.ts';
import { messagesOf, selectLater } from './base/store-reads.ts';
import { BrokerFixture } from './broker-fixture.test.support.ts';

/** Event-loop turns needed for everything that is due at one time. */
const TURNS = 6;

export class BrokerRig {
  clock: FakeClock;
  fs: MemoryFileSystem;
  readonly random: SeededRandom;
  broker!: BrokerFixture;
  /** Settings of store and broker for the next start. */
  readonly store: Partial<MessageStoreConfig>;
  readonly config: Partial<BrokerConfig>;

  constructor(config: Partial<BrokerConfig>, store: Partial<MessageStoreConfig>, seed = 11) {
    this.config = { ...config };
    this.store = { ...store };
    this.clock = new FakeClock();
    this.random = new SeededRandom(seed);
    this.fs = new MemoryFileSystem({ clock: this.clock, random: this.random, directories: ['/store/config'] });
  }

  /** Opens the broker without starting its services. */
  protected async open(): Promise<void> {
    this.broker = await BrokerFixture.open({ fs: this.fs, clock: this.clock, store: this.store, broker: this.config });
  }

  /** Gives the broker topics of eight queues, as if it had loaded them from its file. */
  protected haveTopics(...names: string[]): void {
    for (const topicName of names) {
      this.broker.context.topics.adoptEntry(topicName, { topicName, readQueueNums: 8, writeQueueNums: 8, perm: 6 });
    }
  }

  /** Ends the process abruptly. `how` decides what happens to its files. Its timers no longer run. */
  die(how: (fs: MemoryFileSystem) => void): void {
    how(this.fs);
    this.clock = new FakeClock(this.clock.now());
    this.fs = this.fs.clone();
  }

  /** Waits for work that needs time to pass. */
  async settle<T>(work: Promise<T>): Promise<T> {
    let done = false;
    const end = (): void => {
      done = true;
    };
    work.then(end, end);
    for (let turn = 0; !done && turn < 2000; turn++) {
      await setImmediate();
      this.clock.advance(10);
    }
    return work;
  }

  /** Lets time pass, with enough event-loop turns for everything that is due. */
  async pass(ms: number, stepMs = 50): Promise<void> {
    const until = this.clock.now() + ms;
    do {
      this.clock.advance(Math.min(stepMs, until - this.clock.now()));
      await this.turns(TURNS);
    } while (this.clock.now() < until);
  }

  /** Runs some event-loop turns without moving the clock. */
  async turns(count: number): Promise<void> {
    for (let turn = 0; turn < count; turn++) await setImmediate();
  }

  async drain(topic = 'T', queueId = 0): Promise<StoredMessage[]> {
    const { store } = this.broker.context;
    const all: StoredMessage[] = [];
    let at: number = store.minOffsetInQueue(topic, queueId);
    while (at < store.maxOffsetInQueue(topic, queueId)) {
      const result = await selectLater(store, topic, queueId, at, 32, 1 << 20);
      all.push(...(await messagesOf(store, result)));
      at = result.nextBeginOffset;
    }
    return all;
  }

  async bodies(topic = 'T'): Promise<string[]> {
    return (await this.drain(topic)).map((message) => Buffer.from(message.body).toString());
  }
}

/** The names m0, m1, ... that tests use for messages. */
export function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `m${i}`);
}
