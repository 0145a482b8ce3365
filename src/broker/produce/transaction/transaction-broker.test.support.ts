// The basis of the transaction tests: a broker whose clock is moved by hand, and a producer that can answer checks.

import { setImmediate } from 'node:timers/promises';
import { FakeClock, SeededRandom } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import {
  decodeOffsetMessageId,
  propertiesText,
  type StoredMessage,
  SysFlag,
  UniqueIds,
} from '../../../message/index.ts';
import { TRANS_GROUP, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC } from '../../../protocol/index.ts';
import { type ExtFields, RequestCode } from '../../../remoting/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import { type Answer, BrokerFixture, FakeChannel } from '../../broker-fixture.test.support.ts';
import { SendMessageProcessor } from '../send/send-message.ts';
import { EndTransactionProcessor } from './end-transaction.ts';

export const COMMIT: number = SysFlag.TRANSACTION_COMMIT;
export const ROLLBACK: number = SysFlag.TRANSACTION_ROLLBACK;
export const UNKNOWN = 0;

/** Checks run only when a test starts them. */
const NEVER_MS = 1_000_000_000;
/** Checks run periodically. */
export const ROUNDS = { transactionCheckInterval: 30_000 };

/** Counts started timers. */
class CountingClock extends FakeClock {
  started = 0;

  override after(delayMs: number, fn: () => void): ReturnType<FakeClock['after']> {
    this.started++;
    return super.after(delayMs, fn);
  }
}

/** The position and the id of a half message. */
export interface Half {
  offset: number;
  queueOffset: number;
  id?: string | undefined;
}

/** Returns the fields with which a producer ends a transaction. */
export function endFields(half: Half, outcome: number = COMMIT): Record<string, string> {
  return {
    producerGroup: 'PG',
    tranStateTableOffset: String(half.queueOffset),
    commitLogOffset: String(half.offset),
    commitOrRollback: String(outcome),
    fromTransactionCheck: 'false',
    msgId: half.id ?? '',
    transactionId: half.id ?? '',
  };
}

export class TransactionBroker {
  clock: CountingClock = new CountingClock();
  fs: MemoryFileSystem;
  broker!: BrokerFixture;
  producer: FakeChannel = new FakeChannel();
  #endTurn: () => void = () => {};
  readonly #config: Partial<BrokerConfig>;
  /** Settings for the next start. */
  readonly store: Partial<MessageStoreConfig>;

  constructor(config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}) {
    this.#config = { transactionCheckInterval: NEVER_MS, ...config };
    this.store = { mappedFileSizeCommitLog: 4 * 1024 * 1024, ...store };
    this.fs = new MemoryFileSystem({ clock: this.clock, directories: ['/store/config'] });
  }

  async start(): Promise<this> {
    const { fs, clock } = this;
    this.broker = await BrokerFixture.open({ fs, clock, store: this.store, broker: this.#config });
    const { context } = this.broker;
    this.broker.registerRest();
    const ids = new UniqueIds({ ip: context.storeHost.subarray(0, 4), pid: 1, salt: 1 }, 1);
    const send = new SendMessageProcessor(context, ids);
    const ends = new EndTransactionProcessor(context);
    send.register(this.broker);
    ends.register(this.broker);
    this.#endTurn = () => {
      send.endTurn();
      ends.endTurn();
    };
    context.topics.load();
    context.topics.createInSend('T', 'TBW102', 'test', 4, 0);
    context.topics.persistIfChanged();
    context.offsets.load();
    context.transactions.metrics.load();
    // Where the test starts all rounds itself, a new half message must not start an early one.
    if (this.#config.transactionCheckInterval === NEVER_MS) context.transactions.halfStored = () => {};
    context.transactions.start();
    this.connect();
    return this;
  }

  /** Connects the producer to the group PG, with a new connection in place of the last one. */
  connect(): void {
    this.producer?.close('the producer has reconnected');
    this.producer = new FakeChannel();
    const client = { channel: this.producer, clientId: 'p', language: 'JAVA', version: 513 };
    this.broker.context.producers.register('PG', { ...client, lastUpdateMs: this.clock.now() });
  }

  /** An orderly stop. */
  async stop(): Promise<void> {
    const { transactions, store, offsets } = this.broker.context;
    await this.settled(transactions.stop());
    await this.settled(store.close());
    await this.settled(transactions.close());
    offsets.persistIfChanged();
  }

  /** Ends the process abruptly; data written to files is kept. Its timers no longer run. */
  die(): void {
    this.fs.kill(new SeededRandom(1));
    this.clock = new CountingClock(this.clock.now());
  }

  /** Waits for work while time passes. */
  async settled<T>(work: Promise<T>): Promise<T> {
    let done = false;
    void work.finally(() => {
      done = true;
    });
    while (!done) {
      await setImmediate();
      this.clock.advance(10);
    }
    return await work;
  }

  /** Lets time pass, with enough event-loop turns for everything that is due. */
  async pass(ms: number, stepMs = 500): Promise<void> {
    const until = this.clock.now() + ms;
    do {
      this.clock.advance(Math.min(stepMs, until - this.clock.now()));
      for (let turn = 0; turn < 6; turn++) await setImmediate();
    } while (this.clock.now() < until);
  }

  /** Runs one round of checks, and waits until its positions are saved. */
  async round(): Promise<void> {
    await this.settled(this.broker.context.transactions.check());
    await this.pass(11_000, 500);
  }

  /** Sends a request from the producer, and ends the turn. */
  ask(code: number, fields: Record<string, string | number | boolean>, body = ''): Promise<Answer> {
    const answer = this.broker.ask(code, fields, body, this.producer);
    this.#endTurn();
    return answer;
  }

  send(name: string, properties: Record<string, string> = {}, fields: Record<string, string> = {}): Promise<Answer> {
    const all = { UNIQ_KEY: name, TRAN_MSG: 'true', PGROUP: 'PG', WAIT: 'true', TAGS: 'A', ...properties };
    return this.ask(
      RequestCode.SEND_MESSAGE,
      {
        producerGroup: 'PG',
        topic: 'T',
        defaultTopic: 'TBW102',
        defaultTopicQueueNums: 4,
        queueId: 1,
        sysFlag: 4,
        bornTimestamp: this.clock.now(),
        flag: 7,
        properties: propertiesText(new Map(Object.entries(all))),
        reconsumeTimes: 0,
        unitMode: false,
        ...fields,
      },
      `body of ${name}`,
    );
  }

  async half(name: string, properties: Record<string, string> = {}): Promise<Half> {
    const { ext } = await this.send(name, properties);
    return {
      offset: decodeOffsetMessageId(ext['msgId']!).offset,
      queueOffset: Number(ext['queueOffset']),
      id: ext['transactionId'],
    };
  }

  /** Ends a transaction with exactly these fields. */
  endWith(fields: Record<string, string>): Promise<Answer> {
    return this.ask(RequestCode.END_TRANSACTION, fields);
  }

  end(half: Half, outcome: number, fields: Record<string, string | number | boolean> = {}): Promise<Answer> {
    return this.ask(RequestCode.END_TRANSACTION, { ...endFields(half, outcome), ...fields });
  }

  /** Returns the checks that the producer has received. */
  get checks(): ExtFields[] {
    return this.producer.sent.filter(({ code }) => code === RequestCode.CHECK_TRANSACTION_STATE).map(({ ext }) => ext);
  }

  /** Unique keys of the messages in these checks. */
  get asked(): string[] {
    return this.checks.map((ext) => String(ext['msgId']));
  }

  /** Answers a check. */
  answer(index: number, outcome: number): Promise<Answer> {
    const ext = this.checks[index]!;
    const half = { offset: Number(ext['commitLogOffset']), queueOffset: Number(ext['tranStateTableOffset']) };
    return this.end({ ...half, id: String(ext['msgId']) }, outcome, { fromTransactionCheck: true });
  }

  async all(topic: string, queueId = 0): Promise<StoredMessage[]> {
    const { store } = this.broker.context;
    for (let turn = 0; turn < 8; turn++) await setImmediate();
    const all: StoredMessage[] = [];
    let at: number = store.minOffsetInQueue(topic, queueId);
    while (at < store.maxOffsetInQueue(topic, queueId)) {
      const result = await selectLater(store, topic, queueId, at, 32, 1 << 20);
      all.push(...(await messagesOf(store, result)));
      at = Math.max(result.nextBeginOffset, at + 1);
    }
    return all;
  }

  /** Unique keys of the messages delivered to T. */
  async delivered(): Promise<string[]> {
    return (await this.all('T', 1)).map((message) => message.messageId);
  }

  async ops(): Promise<string[]> {
    return (await this.all(TRANS_OP_HALF_TOPIC)).map((message) => Buffer.from(message.body).toString());
  }

  /** Returns the saved positions in the half queue and in the op queue. */
  get positions(): [number, number] {
    const { offsets } = this.broker.context;
    return [offsets.query(TRANS_GROUP, TRANS_HALF_TOPIC, 0), offsets.query(TRANS_GROUP, TRANS_OP_HALF_TOPIC, 0)];
  }
}
