// Sends to and reads from every broker of a group, whatever its role, as clients with old routes do.
// So it knows when the group had a master, whatever routes and clients made of that.
// Once a message was acknowledged or read at a place in a queue, no broker may ever show another one there.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import { decodeMessages } from '../../src/message/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { RawConnection } from '../interop/probe.ts';
import { until } from '../interop/wait.ts';
import type { Beat } from './verdict.ts';

export const WITNESS_TOPIC = 'witness';
const SEND_PAUSE_MS = 100;
const PULL_PAUSE_MS = 500;
/** A send that hangs must not keep the witness from seeing that the broker serves again. */
const SEND_LIMIT_MS = 1000;
const COMPLETE_MS = 20_000;

const SEND = { a: 'writers', b: WITNESS_TOPIC, c: 'TBW102', d: '1', e: '0', f: '0', g: '0', h: '0', i: '' };
const PULL = {
  consumerGroup: 'readers',
  topic: WITNESS_TOPIC,
  queueId: '0',
  maxMsgNums: '32',
  sysFlag: '4',
  commitOffset: '0',
  suspendTimeoutMillis: '0',
  subscription: '*',
  subVersion: '0',
};

export class Witness {
  readonly beats: Beat[] = [];
  /** Message numbers by offset. */
  readonly #queue: number[] = [];
  readonly #conflicts: string[] = [];
  readonly #loops: Promise<void>[] = [];
  #sent = 0;
  #isStopped = false;

  constructor(addrs: readonly string[]) {
    for (const addr of addrs) {
      const cursor = { offset: 0 };
      this.#loops.push(this.#repeat(addr, SEND_PAUSE_MS, (connection) => this.#send(addr, connection)));
      this.#loops.push(this.#repeat(addr, PULL_PAUSE_MS, (connection) => this.#pull(addr, connection, cursor)));
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  /** Reads a broker's queue from its beginning: all that was ever acknowledged or read must be there. */
  async assertComplete(addr: string): Promise<void> {
    const connection = new RawConnection(addr);
    const cursor = { offset: 0 };
    await until(
      `${addr} has the ${this.#queue.length} messages of the witness`,
      async () => {
        while (await this.#pull(addr, connection, cursor));
        return cursor.offset >= this.#queue.length;
      },
      COMPLETE_MS,
    );
    connection.close();
    assert.ok(this.#conflicts.length === 0, this.#conflicts.slice(0, 3).join('; '));
  }

  async #repeat(addr: string, pauseMs: number, work: (connection: RawConnection) => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      const connection = new RawConnection(addr);
      try {
        for (; !this.#isStopped; await delay(pauseMs)) await work(connection);
      } catch {
        await delay(pauseMs);
      }
      connection.close();
    }
  }

  async #send(addr: string, connection: RawConnection): Promise<void> {
    const number = this.#sent++;
    const body = Buffer.from(String(number).padEnd(number % 2000));
    const { code, fields } = await connection.request(RequestCode.SEND_MESSAGE_V2, SEND, body, SEND_LIMIT_MS);
    if (code !== ResponseCode.SUCCESS) return;
    this.beats.push({ atMs: Date.now(), addr });
    this.#note(`${addr} acknowledged`, Number(fields['queueOffset']), number);
  }

  async #pull(addr: string, connection: RawConnection, cursor: { offset: number }): Promise<boolean> {
    const fields = { ...PULL, queueOffset: String(cursor.offset) };
    const { code, body } = await connection.request(RequestCode.PULL_MESSAGE, fields);
    if (code !== ResponseCode.SUCCESS) return false;
    for (const message of decodeMessages(body)) {
      this.#note(`${addr} delivered`, cursor.offset++, Number(Buffer.from(message.body).toString()));
    }
    return true;
  }

  #note(what: string, offset: number, number: number): void {
    this.#queue[offset] ??= number;
    if (this.#queue[offset] === number) return;
    this.#conflicts.push(`${what} message ${number} at offset ${offset}, where message ${this.#queue[offset]} was`);
  }
}
