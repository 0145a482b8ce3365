// One run cuts the power of a real disk under a loaded broker several times, and checks after each restart:
//
// - With SYNC_FLUSH, every acknowledged message is there. With ASYNC_FLUSH, those that are lost are the newest ones.
// - A consumer that had read up to the cut, and goes on at its old offset, gets every message that is sent afterwards.
// - In the end, `gantry store verify` finds the store intact.

import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { createTopic } from '../../bench/load/requests.ts';
import { SeededRandom } from '../../src/common/index.ts';
import { decodeMessages } from '../../src/message/index.ts';
import { RequestCode, ResponseCode } from '../../src/remoting/index.ts';
import { Child } from '../interop/child.ts';
import { RawConnection } from '../interop/probe.ts';
import type { RealDisk } from './real-disk.ts';

const GANTRY = join(import.meta.dirname, '../../lib/gantry.js');
const ADDRESS = '127.0.0.1:10911';
const TOPIC = 'orders';
const CUTS = 3;
const START_LIMIT_MS = 120_000;
const MAX_ROUND_BYTES = 250e6;
const NEW_MESSAGES = 20;
const ID_BYTES = 12;

/** A trickle, or full speed with short or long bodies. */
const LOADS = [
  { senders: 1, size: 200, pauseMs: 10 },
  { senders: 256, size: 128, pauseMs: 0 },
  { senders: 64, size: 65_536, pauseMs: 0 },
];

const idOf = (body: Uint8Array): number => Number(Buffer.from(body.subarray(0, ID_BYTES)).toString());

/** A consumer that keeps its offset in memory, and follows the broker's answers as stock clients do. */
class Reader {
  readonly seen = new Map<number, number>();
  readonly #group: string;
  #next: number;

  constructor(group: string, from: number) {
    this.#group = group;
    this.#next = from;
  }

  async readToEnd(connection: RawConnection): Promise<void> {
    const wants = { subscription: '*', subVersion: '0', maxMsgNums: '32', suspendTimeoutMillis: '0', sysFlag: '4' };
    const queue = { ...wants, consumerGroup: this.#group, topic: TOPIC, queueId: '0', commitOffset: '0' };
    for (;;) {
      const answer = await connection.request(RequestCode.PULL_MESSAGE, { ...queue, queueOffset: String(this.#next) });
      const next = Number(answer.fields['nextBeginOffset']);
      assert.ok(next >= 0, `a pull is answered with ${answer.code}: ${answer.remark}`);
      for (const { queueOffset, body } of decodeMessages(answer.body)) this.seen.set(idOf(body), queueOffset);
      if (answer.code === ResponseCode.PULL_NOT_FOUND && next === this.#next) return;
      this.#next = next;
    }
  }
}

export class PowerCutRun {
  readonly isSyncFlush: boolean;
  acknowledged = 0;
  lost = 0;
  readonly #disk: RealDisk;
  readonly #dir: string;
  readonly #random: SeededRandom;
  readonly #consumer = new Reader('billing', 0);
  /** The queue offset of each message that was acknowledged since the last check, by its id. */
  readonly #sent = new Map<number, number>();
  #broker: Child | undefined;
  #starts = 0;
  #serial = 0;

  constructor(seed: number, disk: RealDisk, dir: string) {
    this.isSyncFlush = seed % 2 === 1;
    this.#disk = disk;
    this.#dir = dir;
    this.#random = new SeededRandom(seed);
  }

  async run(): Promise<void> {
    const store = join(this.#disk.folder, 'store');
    const conf = join(this.#dir, 'broker.conf');
    const settings = {
      storePathRootDir: store,
      brokerIP1: '127.0.0.1',
      mappedFileSizeCommitLog: 64 * 1024 * 1024,
      flushDiskType: this.isSyncFlush ? 'SYNC_FLUSH' : 'ASYNC_FLUSH',
    };
    writeFileSync(
      conf,
      Object.entries(settings).reduce((text, [key, value]) => `${text}${key}=${value}\n`, ''),
    );
    try {
      await this.#start(conf);
      await createTopic(ADDRESS, TOPIC, 1);
      const firstLoad = this.#random.int(LOADS.length);
      for (let cut = 0; cut < CUTS; cut++) {
        await this.#loadAndCut(LOADS[(firstLoad + cut) % LOADS.length]!);
        await this.#start(conf);
        await this.#check();
      }
      this.#broker!.child.kill('SIGTERM');
      assert.equal((await this.#broker!.endsWithin(START_LIMIT_MS)).code, 0, this.#broker!.tail());
      const words = [GANTRY, 'store', 'verify', store, '-c', conf];
      const verify = Child.client('verify', process.execPath, words, { logFile: join(this.#dir, 'verify.log') });
      assert.equal((await verify.endsWithin(START_LIMIT_MS)).code, 0, `${verify.stdout}${verify.tail()}`);
    } finally {
      await this.#broker?.kill();
    }
  }

  async #start(conf: string): Promise<void> {
    const log = join(this.#dir, `broker-${++this.#starts}.log`);
    this.#broker = Child.client('the broker', process.execPath, [GANTRY, 'broker', '-c', conf], { logFile: log });
    assert.ok(await this.#broker.printsWithin(/ is ready/, START_LIMIT_MS), this.#broker.tail());
  }

  async #send(connection: RawConnection, size: number): Promise<number> {
    const id = ++this.#serial;
    const body = Buffer.alloc(size, 'x');
    body.write(String(id).padStart(ID_BYTES, '0'));
    const fields = { a: 'P', b: TOPIC, c: 'TBW102', d: '1', e: '0', f: '0', g: '1', h: '0', i: `KEYS\x01${id}\x02` };
    const answer = await connection.request(RequestCode.SEND_MESSAGE_V2, fields, body);
    if (answer.code === ResponseCode.SUCCESS) this.#sent.set(id, Number(answer.fields['queueOffset']));
    return id;
  }

  async #loadAndCut({ senders, size, pauseMs }: (typeof LOADS)[number]): Promise<void> {
    const sending = new RawConnection(ADDRESS);
    const reading = new RawConnection(ADDRESS);
    const repeat = async (step: () => Promise<unknown>, pause: number): Promise<void> => {
      for (;;) {
        await step();
        if (pause > 0) await delay(pause);
      }
    };
    // Each loop ends when the broker's death closes its connection.
    const loops = Promise.allSettled([
      ...Array.from({ length: senders }, () => repeat(() => this.#send(sending, size), pauseMs)),
      repeat(() => this.#consumer.readToEnd(reading), 5),
    ]);
    const end = performance.now() + 1000 + this.#random.int(3000);
    while (performance.now() < end && this.#sent.size * size < MAX_ROUND_BYTES) await delay(5);
    this.#broker!.child.kill('SIGSTOP');
    this.#disk.cutPower();
    await this.#broker!.kill();
    for (const loop of await loops) {
      if (loop.status === 'rejected' && loop.reason instanceof assert.AssertionError) throw loop.reason;
    }
    this.#disk.reboot();
  }

  async #check(): Promise<void> {
    const connection = new RawConnection(ADDRESS);
    try {
      const sent = [...this.#sent].sort(([, a], [, b]) => a - b);
      assert.ok(sent.length > 0, 'nothing was acknowledged before the cut');
      // The new messages come first, so that they take the lost offsets before the consumer returns.
      const fresh: number[] = [];
      while (fresh.length < NEW_MESSAGES) fresh.push(await this.#send(connection, ID_BYTES));
      const checker = new Reader(`checker-${this.#starts}`, Math.min(sent[0]![1], this.#sent.get(fresh[0]!)!));
      await checker.readToEnd(connection);
      const isLost = ([id, offset]: [number, number]): boolean => checker.seen.get(id) !== offset;
      const lost = sent.filter(isLost).length;
      assert.ok(!this.isSyncFlush || lost === 0, `${lost} acknowledged messages are lost with SYNC_FLUSH`);
      assert.ok(sent.slice(sent.length - lost).every(isLost), 'a message is lost although a newer one is there');
      await this.#consumer.readToEnd(connection);
      const skipped = fresh.filter((id) => !this.#consumer.seen.has(id)).length;
      assert.equal(skipped, 0, `the consumer has skipped ${skipped} of ${NEW_MESSAGES} messages sent after the cut`);
      this.acknowledged += sent.length;
      this.lost += lost;
      this.#sent.clear();
    } finally {
      connection.close();
    }
  }
}
