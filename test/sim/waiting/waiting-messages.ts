// Makes a broker keep one message of each kind for later, and waits until all have arrived.

import assert from 'node:assert/strict';
import { batchesFrom } from '../../../src/broker/base/queue-batches.ts';
import { type Message, TransactionProducer } from '../../../src/client/index.ts';
import { HOUR_MS, type Random } from '../../../src/common/index.ts';
import type { ExtFields } from '../../../src/remoting/index.ts';
import type { Machine } from '../brokers/machine.ts';
import { internalsOf } from '../brokers/master-faults.ts';
import { createGroup, createTopic, nameIn, pick } from '../brokers/model/feature.ts';
import { attempt } from '../brokers/operator.ts';
import { type Popped, RawPops } from '../brokers/raw-pops.ts';
import type { Scenario } from '../brokers/scenario.ts';

const LATER = 'later';
const JOBS = 'jobs';
const KEYED = 'keyed';
const BY_KEY = { order: true, gantryOrder: 'key' };
/** A tenth of the set-up's maxMessageSize is less than this. */
const BODY_BYTES = 1000;
/** How late a message may be. It allows for intervals that are three times as long as usual. */
const PATIENCE_MS = 60_000;
/** A timed message that was sent under a coarser timerPrecisionMs may come this much early. */
const MAX_EARLY_MS = 1000;

export class WaitingMessages {
  /** Whether the broker has been killed since the last collection, so that a message may come twice. */
  mayRepeat = false;
  /** The machine of the producer. */
  readonly application: Machine;
  /** The kinds of messages that have waited and arrived. */
  readonly arrivedKinds: Set<string> = new Set();
  readonly #s: Scenario;
  readonly #random: Random;
  readonly #producer: TransactionProducer;
  readonly #jobs: RawPops;
  readonly #keyed: RawPops;
  /** The messages that have yet to arrive, with their due times by the broker's clock. */
  readonly #due = new Map<string, number>();
  readonly #arrived = new Set<string>();
  readonly #recalled = new Set<string>();
  #readTo = 0;
  #names = 0;

  constructor(s: Scenario, random: Random) {
    this.#s = s;
    this.#random = random;
    this.application = s.machine();
    this.#producer = new TransactionProducer({
      ...s.clientOptions(this.application),
      group: 'bank',
      topics: [LATER],
      retryTimesWhenSendFailed: 0,
      heartbeatBrokerIntervalMs: 2000,
      check: async () => 'COMMIT_MESSAGE',
    });
    this.#jobs = new RawPops(s.operator, 'workers', JOBS);
    this.#keyed = new RawPops(s.operator, 'by-key', KEYED);
  }

  async start(): Promise<void> {
    for (const topic of [LATER, JOBS, KEYED]) await createTopic(this.#s, topic, 1);
    for (const group of ['workers', 'by-key']) await createGroup(this.#s, group);
    await this.#producer.start();
  }

  get #nowMs(): number {
    return this.#s.time.now + this.#s.cluster.brokers[0]!.skewMs;
  }

  /** Makes one message of each kind wait. A message that the present settings refuse is left out. */
  async add(): Promise<void> {
    for (const delayMs of [3300, 12_700, 47_100, 3 * HOUR_MS]) await this.#send('timed', LATER, delayMs, { delayMs });
    await this.#send('delayed', LATER, 60_000, { delayLevel: 3 });
    await this.#recall();
    await this.#leaveJob('popped', pick(this.#random, [8000, 25_000]));
    await this.#failJob(pick(this.#random, [15_000, 2 * HOUR_MS]));
    await this.#blockKey();
    const { name, message } = this.#message('transaction', LATER);
    const half = await attempt(this.#producer.sendInTransaction(message, async () => 'UNKNOW'));
    if (half?.status === 'SEND_OK') this.#due.set(name, this.#nowMs);
  }

  #message(kind: string, topic: string): { name: string; message: Message } {
    const name = `${kind}-${this.#names++}`;
    return { name, message: { topic, body: name.padEnd(BODY_BYTES) } };
  }

  async #send(kind: string, topic: string, waitMs: number, more: Partial<Message> = {}) {
    const { name, message } = this.#message(kind, topic);
    const dueMs = this.#nowMs + waitMs;
    const result = await attempt(this.#producer.send({ ...message, ...more }));
    if (result?.status !== 'SEND_OK') return undefined;
    this.#due.set(name, dueMs);
    return { name, result };
  }

  async #recall(): Promise<void> {
    const delayMs = pick(this.#random, [14_300, 2 * HOUR_MS]);
    const sent = await this.#send('recalled', LATER, delayMs, { delayMs });
    if (sent === undefined) return;
    this.#due.delete(sent.name);
    if (await attempt(this.#producer.recall(LATER, sent.result.recallHandle!))) this.#recalled.add(sent.name);
  }

  /** Under timerStopEnqueue the timer reads no cancellations, so the messages that were recalled so far may arrive. */
  excuseRecalls(): void {
    this.#recalled.clear();
  }

  /** Pops, and finishes every job but the one named `name`. */
  async #pop(pops: RawPops, wants: ExtFields, name?: string): Promise<Popped | undefined> {
    const popped = (await pops.pop({ gantryLease: true, ...wants })) ?? [];
    for (const job of popped) {
      const its = nameIn(Buffer.from(job.body));
      if (its !== name && (await pops.ack(job))) this.#arrive(its);
    }
    return popped.find(({ body }) => nameIn(Buffer.from(body)) === name);
  }

  async #leaveJob(kind: string, invisibleTime: number): Promise<Popped | undefined> {
    const sent = await this.#send(kind, JOBS, invisibleTime + 1000);
    await this.#s.time.sleep(50);
    return sent && (await this.#pop(this.#jobs, { invisibleTime }, sent.name));
  }

  async #failJob(delayMs: number): Promise<void> {
    const job = await this.#leaveJob('retried', 10_000);
    if (job === undefined) return;
    await this.#jobs.change(job, delayMs, { gantryFailed: true, gantryLastError: 'away' });
    this.#due.set(nameIn(Buffer.from(job.body)), this.#nowMs + delayMs);
  }

  async #blockKey(): Promise<void> {
    const invisibleTime = 20_000;
    const shardingKey = `key${this.#names}`;
    const head = await this.#send('head', KEYED, invisibleTime + 1000, { shardingKey });
    await this.#s.time.sleep(50);
    await this.#pop(this.#keyed, { ...BY_KEY, invisibleTime }, head?.name);
    await this.#send('blocked', KEYED, invisibleTime + 1000, { shardingKey });
  }

  #arrive(name: string): void {
    if (this.#due.delete(name)) this.arrivedKinds.add(name.split('-')[0]!);
    this.#arrived.add(name);
  }

  /** Lets time pass until every message has arrived. Each must come soon after its own due time. */
  async collect(): Promise<void> {
    const { time } = this.#s;
    for (let fromMs = this.#nowMs; ; await time.sleep(1000)) {
      await this.#consume();
      if (this.#due.size === 0) break;
      const firstMs = Math.min(...this.#due.values());
      if (firstMs > this.#nowMs + PATIENCE_MS) {
        time.skip(firstMs - this.#nowMs);
        fromMs = this.#nowMs;
      }
      const late = [...this.#due].filter(([, dueMs]) => this.#nowMs > Math.max(dueMs, fromMs) + PATIENCE_MS);
      assert.ok(late.length === 0, `these have not arrived: ${late.map(([name]) => name)}`);
    }
    this.mayRepeat = false;
  }

  async #consume(): Promise<void> {
    await this.#pop(this.#jobs, { invisibleTime: 5000 });
    await this.#pop(this.#keyed, { ...BY_KEY, invisibleTime: 5000 });
    const { store } = internalsOf(this.#s.cluster.brokers[0]!);
    for await (const batch of batchesFrom(store, LATER, 0, this.#readTo)) {
      for (const { body, queueOffset, storeTimestamp } of batch) {
        const name = nameIn(body);
        assert.ok(!this.#recalled.has(name), `${name} has arrived`);
        assert.ok(this.mayRepeat || !this.#arrived.has(name), `${name} has arrived twice`);
        const earlyMs = name.startsWith('timed') ? (this.#due.get(name) ?? 0) - storeTimestamp : 0;
        assert.ok(earlyMs <= MAX_EARLY_MS, `${name} has arrived ${earlyMs} ms early`);
        this.#arrive(name);
        this.#readTo = queueOffset + 1;
      }
    }
  }
}
