// Sends to and reads from every broker of a group, whatever its role, as clients with old routes do.
// Once a message was acknowledged or read at a place in a queue, no broker may ever show another one there.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { decodeMessages } from '../../src/message/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { RawConnection } from '../interop/probe.ts';
import { until } from '../interop/wait.ts';

const TOPIC = 'Chaos';
const QUEUES = 2;
const SENDS_AT_ONCE = 8;
const BUSY_PAUSE_MS = 20;
const IDLE_PAUSE_MS = 100;

const SEND = { a: 'writers', b: TOPIC, c: 'TBW102', d: String(QUEUES), f: '0', g: '0', h: '0', i: '' };
const PULL = {
  consumerGroup: 'readers',
  topic: TOPIC,
  maxMsgNums: '32',
  sysFlag: '4',
  commitOffset: '0',
  suspendTimeoutMillis: '0',
  subscription: '*',
  subVersion: '0',
};

export class Witness {
  acknowledged = 0;
  /** The broker that acknowledged last. */
  master = '';
  /** Message numbers by queue and offset. */
  readonly #queues: number[][] = Array.from({ length: QUEUES }, () => []);
  readonly #conflicts: string[] = [];
  readonly #loops: Promise<void>[] = [];
  #sent = 0;
  #isStopped = false;

  constructor(addrs: readonly string[]) {
    for (const addr of addrs) {
      for (let queueId = 0; queueId < QUEUES; queueId++) {
        const cursor = { queueId, offset: 0 };
        this.#loops.push(this.#repeat(addr, (connection) => this.#send(addr, connection, queueId)));
        this.#loops.push(this.#repeat(addr, (connection) => this.#pull(addr, connection, cursor)));
      }
    }
  }

  assertNoConflict(): void {
    assert.deepEqual(this.#conflicts.slice(0, 5), []);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  /** Reads a broker's queues from their beginning: all that was ever acknowledged or read must be there. */
  async assertComplete(addr: string): Promise<void> {
    const connection = new RawConnection(addr);
    for (const [queueId, { length }] of this.#queues.entries()) {
      const cursor = { queueId, offset: 0 };
      await until(`${addr} has ${length} messages in queue ${queueId}`, async () => {
        while (await this.#pull(addr, connection, cursor));
        return cursor.offset >= length;
      });
    }
    connection.close();
    this.assertNoConflict();
  }

  async #repeat(addr: string, work: (connection: RawConnection) => Promise<boolean>): Promise<void> {
    while (!this.#isStopped) {
      const connection = new RawConnection(addr);
      try {
        while (!this.#isStopped) await delay((await work(connection)) ? BUSY_PAUSE_MS : IDLE_PAUSE_MS);
      } catch {
        await delay(IDLE_PAUSE_MS);
      }
      connection.close();
    }
  }

  async #send(addr: string, connection: RawConnection, queueId: number): Promise<boolean> {
    const sendOne = async (): Promise<boolean> => {
      const number = this.#sent++;
      const body = Buffer.from(String(number).padEnd(number % 500));
      const { code, fields } = await connection.request(
        RequestCode.SEND_MESSAGE_V2,
        { ...SEND, e: `${queueId}` },
        body,
      );
      if (code !== ResponseCode.SUCCESS) return false;
      this.acknowledged++;
      this.master = addr;
      this.#note(`${addr} acknowledged`, queueId, Number(fields['queueOffset']), number);
      return true;
    };
    const length = addr === this.master ? SENDS_AT_ONCE : 1;
    return (await Promise.all(Array.from({ length }, sendOne))).includes(true);
  }

  async #pull(addr: string, connection: RawConnection, cursor: { queueId: number; offset: number }): Promise<boolean> {
    const fields = { ...PULL, queueId: String(cursor.queueId), queueOffset: String(cursor.offset) };
    const { code, body } = await connection.request(RequestCode.PULL_MESSAGE, fields);
    if (code !== ResponseCode.SUCCESS) return false;
    for (const message of decodeMessages(body)) {
      this.#note(`${addr} delivered`, cursor.queueId, cursor.offset++, Number(Buffer.from(message.body).toString()));
    }
    return true;
  }

  #note(what: string, queueId: number, offset: number, number: number): void {
    const queue = this.#queues[queueId]!;
    queue[offset] ??= number;
    if (queue[offset] === number) return;
    this.#conflicts.push(`${what} message ${number} at ${queueId}:${offset}, where message ${queue[offset]} was`);
  }
}
