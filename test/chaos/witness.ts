// Sends to and reads from every broker of a group, whatever its role, as clients with old routes do.
// So it knows when the group had a master, whatever routes and clients made of that.
// Once a message was acknowledged or read at a place in a queue, no broker may ever show another one there.

import assert from 'node:assert/strict';
import { setTimeout as delay } from 'node:timers/promises';
import type { AdminRequests } from '../../src/client/index.ts';
import { decodeMessages } from '../../src/message/index.ts';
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
  readonly #requests: AdminRequests;
  /** Message numbers by offset. */
  readonly #queue: number[] = [];
  readonly #conflicts: string[] = [];
  readonly #loops: Promise<void>[] = [];
  #sent = 0;
  #isStopped = false;

  constructor(requests: AdminRequests, addrs: readonly string[]) {
    this.#requests = requests;
    for (const addr of addrs) {
      const cursor = { offset: 0 };
      this.#loops.push(this.#repeat(SEND_PAUSE_MS, () => this.#send(addr)));
      this.#loops.push(this.#repeat(PULL_PAUSE_MS, () => this.#pull(addr, cursor)));
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  /** Reads a broker's queue from its beginning: all that was ever acknowledged or read must be there. */
  async assertComplete(addr: string): Promise<void> {
    const cursor = { offset: 0 };
    const isComplete = async (): Promise<boolean> => {
      while (await this.#pull(addr, cursor).catch(() => false));
      return cursor.offset >= this.#queue.length;
    };
    await until(`${addr} has the ${this.#queue.length} messages of the witness`, isComplete, COMPLETE_MS);
    assert.ok(this.#conflicts.length === 0, this.#conflicts.slice(0, 3).join('; '));
  }

  /** Refusals and failures are what most of these requests get. */
  async #repeat(pauseMs: number, work: () => Promise<unknown>): Promise<void> {
    for (; !this.#isStopped; await delay(pauseMs)) await work().catch(() => {});
  }

  async #send(addr: string): Promise<void> {
    const number = this.#sent++;
    const body = String(number).padEnd(number % 2000);
    const { ext } = await this.#requests.within(SEND_LIMIT_MS).ask(addr, 'SEND_MESSAGE_V2', SEND, { body });
    // A former master forwards. The id of a message begins with the address of the broker that has stored it.
    const id = Buffer.from(ext['msgId']!, 'hex');
    if (`${id.subarray(0, 4).join('.')}:${id.readInt32BE(4)}` === addr) this.beats.push({ atMs: Date.now(), addr });
    this.#note(`${addr} acknowledged`, Number(ext['queueOffset']), number);
  }

  async #pull(addr: string, cursor: { offset: number }): Promise<true> {
    const { body } = await this.#requests.ask(addr, 'PULL_MESSAGE', { ...PULL, queueOffset: cursor.offset });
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
