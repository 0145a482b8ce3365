// The basis of the transaction tests: a broker whose clock is moved by hand, and a producer that can answer checks.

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
import { type Answer, FakeChannel } from '../../broker-fixture.test.support.ts';
import { BrokerRig } from '../../broker-rig.test.support.ts';
import { SendDeduplication } from '../send/send-deduplication.ts';
import { SendMessageProcessor } from '../send/send-message.ts';
import { EndTransactionProcessor } from './end-transaction.ts';

export const COMMIT: number = SysFlag.TRANSACTION_COMMIT;
export const ROLLBACK: number = SysFlag.TRANSACTION_ROLLBACK;
export const UNKNOWN = 0;

/** Checks run only when a test starts them. */
const NEVER_MS = 1_000_000_000;
/** Checks run periodically. */
export const ROUNDS = { transactionCheckInterval: 30_000 };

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

export class TransactionBroker extends BrokerRig {
  producer: FakeChannel = new FakeChannel();
  #endTurn: () => void = () => {};

  constructor(config: Partial<BrokerConfig> = {}, store: Partial<MessageStoreConfig> = {}) {
    super({ transactionCheckInterval: NEVER_MS, ...config }, { mappedFileSizeCommitLog: 4 * 1024 * 1024, ...store });
  }

  async start(): Promise<this> {
    await this.openWithTables();
    const { context } = this;
    this.broker.registerRest();
    const ids = new UniqueIds({ ip: context.storeHost.subarray(0, 4), pid: 1, salt: 1 }, 1);
    const deduplication = await SendDeduplication.open(context);
    const send = new SendMessageProcessor(context, ids, undefined, deduplication);
    const ends = new EndTransactionProcessor(context, deduplication);
    send.register(this.broker);
    ends.register(this.broker);
    this.#endTurn = () => {
      send.endTurn();
      ends.endTurn();
    };
    this.createTopic('T', 4);
    context.transactions.metrics.load();
    // Where the test starts all rounds itself, a new half message must not start an early one.
    if (this.config.transactionCheckInterval === NEVER_MS) context.transactions.halfStored = () => {};
    context.transactions.start();
    this.services = [context.transactions];
    this.connect();
    return this;
  }

  /** Connects the producer to the group PG, with a new connection in place of the last one. */
  connect(): void {
    this.producer?.close('the producer has reconnected');
    this.producer = new FakeChannel();
    const client = { channel: this.producer, clientId: 'p', language: 'JAVA', version: 513 };
    this.context.producers.register('PG', { ...client, lastUpdateMs: this.clock.now() });
  }

  /** Kills the process. The next start gets the same disk, not a copy, so what was not synced still isn't. */
  override die(): void {
    this.fs.kill(this.random);
    this.startClockAt(this.clock.now());
  }

  /** Checks are seconds apart, so the steps can be long. */
  override pass(ms: number, stepMs = 500): Promise<void> {
    return super.pass(ms, stepMs);
  }

  /** Runs one round of checks, and waits until its positions are saved. */
  async round(): Promise<void> {
    await this.settle(this.context.transactions.check());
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

  /** Reads a queue after the writes that are under way have arrived in it. */
  async all(topic: string, queueId = 0): Promise<StoredMessage[]> {
    await this.turns(8);
    return await this.drain(topic, queueId);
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
    const { offsets } = this.context;
    return [offsets.query(TRANS_GROUP, TRANS_HALF_TOPIC, 0), offsets.query(TRANS_GROUP, TRANS_OP_HALF_TOPIC, 0)];
  }
}
