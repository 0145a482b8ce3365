// Leaves the stores of a simulated group as RocketMQ would, if it had kept pops, timed messages and transactions in
// RocksDB. The records are put into the master's log, and the rows onto the disks of the stopped members.

import assert from 'node:assert/strict';
import type { Popped } from '../../../src/broker/consume/pop/pop-broker.test.support.ts';
import { type Broker, putInternal } from '../../../src/broker/index.ts';
import { HOUR_MS, type Random } from '../../../src/common/index.ts';
import { loadRows } from '../../../src/io/rocksdb/rows.test.support.ts';
import type { StoredMessage } from '../../../src/message/index.ts';
import { ROCKSDB_TRANS_HALF_TOPIC, ROCKSDB_TRANS_OP_HALF_TOPIC, TIMER_TOPIC } from '../../../src/protocol/index.ts';
import type { ExtFields } from '../../../src/remoting/index.ts';
import { PutMessageStatus } from '../../../src/store/index.ts';
import type { Machine } from './machine.ts';
import { createGroup, createTopic } from './model/feature.ts';
import { type Scenario, TOPIC } from './scenario.ts';
import { BROKER_NAME } from './set-up.ts';

export const WORKERS = 'workers';
export const PAYERS = 'payers';
export const REMINDERS = 'reminders';
export const PAYMENTS = 'payments';
/** Jobs and timed messages are due this long after they were stored. */
export const DUE_IN_MS: number = HOUR_MS;

const ENGINES = {
  popConsumerKVServiceInit: 'true',
  popConsumerKVServiceEnable: 'true',
  timerRocksDBEnable: 'true',
  timerStopEnqueue: 'true',
  transRocksDBEnable: 'true',
  indexRocksDBEnable: 'true',
  indexFileWriteEnable: 'false',
};

export const internalsOf = (broker: Machine): Broker['internals'] => (broker.server as Broker).internals;
const i32 = (value: number): string => value.toString(16).padStart(8, '0');
const i64 = (value: number): string => value.toString(16).padStart(16, '0');
const hex = (text: string): string => Buffer.from(text).toString('hex');

export class RocksDbStore {
  /** The unfinished jobs, as their consumer has them. */
  readonly jobs: Popped[] = [];
  /** The timed messages that are due after `DUE_IN_MS`, and those that were overdue at the stop. */
  readonly timed: string[] = [];
  readonly overdue: string[] = [];
  /** The open transactions by name, with the fields of a request that ends them. */
  readonly open: Map<string, ExtFields> = new Map();
  root = '';
  readonly #s: Scenario;
  readonly #random: Random;
  readonly #popRows: string[][] = [];
  readonly #timerRows = new Map<string, string>();
  #master!: Broker['internals'];
  #names = 0;

  private constructor(s: Scenario, random: Random) {
    this.#s = s;
    this.#random = random;
  }

  /** Stores `count` things of each kind, and stops all members. Their files then ask for the engines in RocksDB. */
  static async leave(
    s: Scenario,
    random: Random,
    count: number,
    beforeStop?: () => Promise<void>,
  ): Promise<RocksDbStore> {
    const store = new RocksDbStore(s, random);
    await createGroup(s, WORKERS);
    await createTopic(s, REMINDERS, 1, '+message.type=DELAY');
    await createTopic(s, PAYMENTS, 1, '+message.type=TRANSACTION');
    const master = await s.master();
    store.#master = internalsOf(master);
    store.root = store.#master.store.config.storePathRootDir;
    await store.#popJobs(count);
    store.#beginTransactions(count);
    await store.#scheduleMessages(count);
    await beforeStop?.();
    await s.time.sleep(15_000);
    for (const member of [...(await s.slaves()), master]) await member.stop();
    for (const member of s.cluster.members) {
      await loadRows(member.disk, `${store.root}/kvStore`, { default: [], popState: store.#popRows });
      await loadRows(member.disk, `${store.root}/rocksdbstore`, { default: [], timer: [...store.#timerRows] });
      s.cluster.edit(member, ENGINES);
    }
    return store;
  }

  async #popJobs(count: number): Promise<void> {
    const bodies = await this.#s.send(count);
    const popTime = this.#master.clock.now();
    for (const [offset, body] of bodies.entries()) {
      if (offset > 0 && this.#random.int(4) === 0) continue;
      const row = { popTime, groupId: WORKERS, topicId: TOPIC, queueId: 0, invisibleTime: DUE_IN_MS, offset };
      const key = `${i64(popTime + DUE_IN_MS)}${hex(`${WORKERS}@${TOPIC}@`)}${i32(0)}${hex('@')}${i64(offset)}`;
      this.#popRows.push([key, hex(JSON.stringify({ ...row, retryFlag: 0, attemptTimes: 0 }))]);
      const handle = `0 ${popTime} ${DUE_IN_MS} 0 0 ${BROKER_NAME} 0 ${offset}`;
      this.jobs.push({ body, topic: TOPIC, handle, message: { queueId: 0, queueOffset: offset } as StoredMessage });
    }
    await this.#s.operator.ask('UPDATE_CONSUMER_OFFSET', {
      consumerGroup: WORKERS,
      topic: TOPIC,
      queueId: 0,
      commitOffset: count,
    });
  }

  #beginTransactions(count: number): void {
    const ending: number[] = [];
    for (let queueOffset = 0; queueOffset < count; queueOffset++) {
      const name = `t${queueOffset}`;
      const properties = { UNIQ_KEY: name, TRAN_MSG: 'true', PGROUP: PAYERS, REAL_TOPIC: PAYMENTS, REAL_QID: '0' };
      const { wroteOffset } = this.#put(ROCKSDB_TRANS_HALF_TOPIC, name, properties);
      const end = {
        producerGroup: PAYERS,
        msgId: name,
        tranStateTableOffset: queueOffset,
        commitLogOffset: wroteOffset,
      };
      if (queueOffset > 1 && this.#random.int(2) === 0) ending.push(wroteOffset);
      else this.open.set(name, end);
      if (queueOffset < count - 1 && this.#random.int(3) > 0) continue;
      for (const half of ending.splice(0)) this.#put(ROCKSDB_TRANS_OP_HALF_TOPIC, '', { TRANS_OFFSET: String(half) });
    }
  }

  /** The wheel gets some messages before the rows, and perhaps some after them. */
  async #scheduleMessages(count: number): Promise<void> {
    const { clock, config, store, timer } = this.#master;
    const now = clock.now() - (clock.now() % 1000);
    const toWheel = async (): Promise<void> => {
      this.timed.push(this.#schedule(now + DUE_IN_MS).name);
      timer.noted();
      await this.#s.time.sleep(2000);
    };
    await toWheel();
    // RocketMQ's wheel stops reading the queue. After a switch back to it, it has passed the messages of the rows.
    const switchesBack = this.#s.cluster.members.length === 1 && this.#random.int(2) === 0;
    if (switchesBack) Object.defineProperty(timer.copyMark, 'below', { value: Infinity, configurable: true });
    else config.timerStopEnqueue = true;
    await this.#s.time.sleep(100);
    this.#scheduleInRow(now - 20_000);
    this.overdue.push(this.#scheduleInRow(now - 5000).name);
    for (let i = 0; i < count; i++) this.#scheduleWaiting(now + DUE_IN_MS, i % 4);
    const end = store.maxOffsetInQueue(TIMER_TOPIC, 0, false);
    this.#timerRows.set(hex('sys_topic_scan_offset_checkpoint'), i64(end));
    this.#timerRows.set(hex('timeline_checkpoint'), i64(now - 10_000));
    if (!switchesBack) return;
    await this.#s.until(() => timer.position!.queueOffset === end);
    Reflect.deleteProperty(timer.copyMark, 'below');
    await toWheel();
  }

  #scheduleWaiting(dueMs: number, kind: number): void {
    const { key, name, properties } = this.#scheduleInRow(dueMs);
    if (kind === 0) {
      this.#schedule(dueMs, { TIMER_DEL_UNIQKEY: name });
      this.#timerRows.delete(key);
      return;
    }
    this.timed.push(name);
    for (let copies = kind; copies > 1; copies--)
      this.#put(TIMER_TOPIC, name, { ...properties, TIMER_ROLL_LABEL: 'R' });
  }

  #scheduleInRow(dueMs: number) {
    const { name, properties, wroteBytes, wroteOffset } = this.#schedule(dueMs);
    const key = i64(dueMs) + hex(name);
    this.#timerRows.set(key, i32(wroteBytes) + i64(wroteOffset));
    return { key, name, properties };
  }

  #schedule(dueMs: number, more: Record<string, string> = {}) {
    const name = `r${this.#names++}`;
    const properties = { UNIQ_KEY: name, TIMER_OUT_MS: String(dueMs), REAL_TOPIC: REMINDERS, REAL_QID: '0', ...more };
    return { name, properties, ...this.#put(TIMER_TOPIC, name, properties) };
  }

  #put(topic: string, body: string, properties: Record<string, string>) {
    const { clock, store, storeHost } = this.#master;
    const message = {
      topic,
      queueId: 0,
      flag: 0,
      sysFlag: 0,
      reconsumeTimes: 0,
      preparedTransactionOffset: 0,
      bornTimestamp: clock.now(),
      bornHost: storeHost,
      body: Buffer.from(body),
      properties: new Map(Object.entries(properties)),
      waitStoreMsgOK: false,
    };
    const { status, wroteBytes, wroteOffset } = putInternal(store, message, storeHost, () => {});
    assert.equal(status, PutMessageStatus.PUT_OK);
    return { wroteBytes, wroteOffset };
  }
}
