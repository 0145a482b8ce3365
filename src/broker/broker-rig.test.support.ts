// The rig for a broker in a unit test. The test moves its clock, and can stop it, crash it and start it again on the same
// disk. A subclass chooses the services that run, and adds the requests of its subject, such as pops or transactions.

import { setImmediate } from 'node:timers/promises';
import { FakeClock, SeededRandom } from '../common/index.ts';
import { MemoryFileSystem } from '../io/index.ts';
import type { StoredMessage } from '../message/index.ts';
import type { MessageStoreConfig } from '../store/index.ts';
import type { BrokerConfig } from './base/broker-config.ts';
import { messagesOf, selectLater } from './base/store-reads.ts';
import type { BrokerContext } from './broker-context.ts';
import { BrokerFixture } from './broker-fixture.test.support.ts';

/** Event-loop turns needed for everything that is due at one time. */
const TURNS = 6;

/** A service is stopped before the store closes, and saves its last state afterwards. */
interface Service {
  stop(): unknown;
  close?(): unknown;
}

/** Counts the timers that were started. */
class CountingClock extends FakeClock {
  started = 0;

  override after(delayMs: number, fn: () => void): ReturnType<FakeClock['after']> {
    this.started++;
    return super.after(delayMs, fn);
  }
}

export interface RigOptions {
  broker?: Partial<BrokerConfig>;
  store?: Partial<MessageStoreConfig>;
}

export class BrokerRig {
  clock: CountingClock;
  fs: MemoryFileSystem;
  readonly random: SeededRandom;
  broker!: BrokerFixture;
  /** Settings of store and broker for the next start. */
  readonly store: Partial<MessageStoreConfig>;
  readonly config: Partial<BrokerConfig>;
  /** The running services, in the order in which they stop. */
  protected services: Service[] = [];

  constructor(config: Partial<BrokerConfig>, store: Partial<MessageStoreConfig>, seed = 11) {
    this.config = { ...config };
    this.store = { ...store };
    this.clock = new CountingClock();
    this.random = new SeededRandom(seed);
    this.fs = new MemoryFileSystem({ clock: this.clock, random: this.random, directories: ['/store/config'] });
  }

  get context(): BrokerContext {
    return this.broker.context;
  }

  /** Sets the time of the next start. The timers of the last process no longer run. */
  startClockAt(nowMs: number): void {
    this.clock = new CountingClock(nowMs);
  }

  /** Opens the broker without starting its services. */
  protected async open(): Promise<void> {
    this.broker = await BrokerFixture.open({ fs: this.fs, clock: this.clock, store: this.store, broker: this.config });
  }

  /** Opens the broker, and loads the topics, groups and offsets that its disk has. */
  protected async openWithTables(): Promise<void> {
    await this.open();
    for (const table of this.#tables) table.load();
  }

  get #tables(): Array<{ load(): unknown; persistIfChanged(): unknown }> {
    return [this.context.topics, this.context.groups, this.context.offsets];
  }

  /** Creates and saves a topic, as a first send does. */
  createTopic(topic: string, queues: number): void {
    this.context.topics.createInSend(topic, 'TBW102', 'test', queues, 0);
    this.context.topics.persistIfChanged();
  }

  /** Gives the broker topics of eight queues, as if it had loaded them from its file. */
  protected haveTopics(...names: string[]): void {
    for (const topicName of names) {
      this.context.topics.adoptEntry(topicName, { topicName, readQueueNums: 8, writeQueueNums: 8, perm: 6 });
    }
  }

  /** Shuts down gracefully. */
  async stop(): Promise<void> {
    const finish = async (work: unknown): Promise<unknown> => (work instanceof Promise ? this.settle(work) : work);
    for (const service of this.services) await finish(service.stop());
    await this.settle(this.context.store.close());
    for (const service of this.services.toReversed()) await finish(service.close?.());
    for (const table of this.#tables) table.persistIfChanged();
  }

  /** Ends the process abruptly. `how` decides what happens to its files; by default, all that was written is kept. */
  die(how: (fs: MemoryFileSystem) => void = (fs) => fs.kill(this.random)): void {
    how(this.fs);
    this.startClockAt(this.clock.now());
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

  /** Reads all messages of a queue. */
  async drain(topic = 'T', queueId = 0): Promise<StoredMessage[]> {
    const { store } = this.context;
    const all: StoredMessage[] = [];
    let at: number = store.minOffsetInQueue(topic, queueId);
    while (at < store.maxOffsetInQueue(topic, queueId)) {
      const result = await selectLater(store, topic, queueId, at, 32, 1 << 20);
      all.push(...(await messagesOf(store, result)));
      at = Math.max(result.nextBeginOffset, at + 1);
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
