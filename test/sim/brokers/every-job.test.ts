// Takes jobs through every step of their life, beside a plain model of what is unfinished, while the group loses its
// master and truncates its logs. The seed decides everything.
// every-action.test.ts covers what an operator does to jobs.

import assert from 'node:assert/strict';
import { mock } from 'node:test';
import { batchesFrom } from '../../../src/broker/base/queue-batches.ts';
import { MessageState } from '../../../src/broker/consume/popped/open-message.ts';
import { decodePopRecord, messagesOf } from '../../../src/broker/consume/unordered/matcher.ts';
import type { Broker } from '../../../src/broker/index.ts';
import { Producer } from '../../../src/client/index.ts';
import { bufferOf, HOUR_MS, newSet, SeededRandom } from '../../../src/common/index.ts';
import { seedCount } from '../../../src/common/seeds.test.support.ts';
import { mergeKey, type PopCheckPoint, parseReceiptHandle, reviveTimeOf } from '../../../src/message/index.ts';
import { TIMER_TOPIC } from '../../../src/protocol/index.ts';
import { internalsOf, loseMaster, REVIVED_MS, truncateMaster } from './master-faults.ts';
import { createGroup, createTopic } from './model/feature.ts';
import { type Popped, RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';

const JOBS = 'jobs';
const GROUP = 'workers';
const BY_KEY = 'by-key';
const STEPS = 70;
const KEY_WANTS = { order: true, gantryOrder: 'key', gantryLease: true, invisibleTime: 20_000, maxMsgNums: 1 };

/** What the table must have. `popped` is missing for a delayed retry whose consumer has no more use for its handle. */
interface Expected {
  readonly body: string;
  readonly popped?: Popped;
  readonly dueMs: number;
  readonly text: string;
}

class ModelledJobs {
  readonly counts = { dropped: 0, copies: 0 };
  readonly #s: Scenario;
  readonly #random: SeededRandom;
  readonly #producer: Producer;
  readonly #pops: RawPops;
  readonly #keyPops: RawPops;
  readonly #open = new Set<Expected>();
  /** The bodies: all, those that were acknowledged, and those that may come again from the retry topic. */
  readonly #sent: Array<{ body: string; queueId: number }> = [];
  readonly #done = new Set<string>();
  readonly #retried = new Set<string>();
  /** A reset has moved the group that is ordered by key past these. */
  readonly #skipped = new Set<string>();
  readonly #seenByKey = new Set<string>();

  constructor(s: Scenario, seed: number) {
    this.#s = s;
    this.#random = new SeededRandom(seed);
    this.#producer = new Producer({ ...s.clientOptions(), group: 'jobs' });
    this.#pops = new RawPops(s.operator, GROUP, JOBS);
    this.#keyPops = new RawPops(s.operator, BY_KEY, JOBS);
  }

  async run(): Promise<void> {
    await createTopic(this.#s, JOBS, 2);
    for (const group of [GROUP, BY_KEY]) await createGroup(this.#s, group);
    await this.#producer.start();
    // The level of an hour is then further than that of two hours, so that a rebuild must not confuse them.
    for (let i = 0; i < 20; i++) await this.#producer.send({ topic: TOPIC, body: 'later', delayLevel: 17 });
    await this.#passAnHour();
    const steps: Array<[weight: number, step: () => Promise<unknown>]> = [
      [5, () => this.#send()],
      [6, () => this.#pop()],
      [5, () => this.#acknowledge()],
      [3, () => this.#change()],
      [3, () => this.#failForLong()],
      [3, () => this.#s.time.sleep(500 + this.#random.int(6000))],
      [1, () => this.#passAnHour()],
      [1, () => this.#reset()],
      [2, () => this.#popByKey()],
      [1, () => this.#skipKeys()],
      [2, () => loseMaster(this.#s, this.#random)],
      [1, () => this.#truncate()],
    ];
    const lottery = steps.flatMap(([weight, step]) => Array<typeof step>(weight).fill(step));
    for (let i = 0; i < STEPS; i++) {
      const step = this.#pick(lottery)!;
      await step();
      await this.#compare(`step ${i}, ${step}`);
    }
    await this.#drain();
    await this.#checkDroppedRecords();
  }

  #pick<T>(items: readonly T[]): T | undefined {
    return items[this.#random.int(Math.max(1, items.length))];
  }

  async #master(): Promise<Broker['internals']> {
    return internalsOf(await this.#s.master());
  }

  // --- Jobs

  async #send(): Promise<void> {
    for (let left = 1 + this.#random.int(4); left > 0; left--) {
      const body = `m${this.#sent.length}`;
      const queueId = this.#random.int(2);
      const message = { topic: JOBS, body, shardingKey: `k${this.#random.int(2)}` };
      const queue = { topic: JOBS, brokerName: 'broker-a', queueId };
      await this.#s.until(() => this.#producer.send(message, { queue }).catch(() => undefined));
      this.#sent.push({ body, queueId });
    }
  }

  async #pop(invisibleTime = this.#pick([5000, 9000, 30_000, 2 * HOUR_MS])!): Promise<Expected[]> {
    const wants = { invisibleTime, maxMsgNums: 1 + this.#random.int(5), gantryLease: true };
    const popped = await this.#s.until(() => this.#pops.pop(wants));
    return popped.map((one) => {
      assert.ok(
        one.topic === JOBS || this.#retried.has(one.body),
        `${one.body} comes back, although it has not expired`,
      );
      return this.#expect(one, MessageState.LEASED);
    });
  }

  #expect(popped: Popped, state: MessageState, lastError?: string): Expected {
    const handle = parseReceiptHandle(popped.handle);
    assert.ok(typeof handle !== 'string');
    const { body, message, topic } = popped;
    const dueMs = handle.popTime + handle.invisibleTimeMs;
    const text = `${topic} ${message.queueId} ${message.queueOffset} ${handle.popTime} ${dueMs} ${state} ${lastError}`;
    const expected = { body, popped, dueMs, text };
    this.#open.add(expected);
    return expected;
  }

  /** Returns the jobs for which a request still comes in time. */
  #held(): Expected[] {
    return [...this.#open].filter(({ dueMs, popped }) => popped && dueMs > this.#s.time.now + 1500);
  }

  async #acknowledge(jobs = this.#held().filter(() => this.#random.int(4) > 0)): Promise<void> {
    for (const job of jobs) {
      for (let times = this.#random.int(8) === 0 ? 2 : 1; times > 0; times--) {
        await this.#s.until(() => this.#pops.ack(job.popped!));
      }
      this.#open.delete(job);
      this.#done.add(job.body);
    }
  }

  async #change(): Promise<void> {
    const job = this.#pick(this.#held());
    if (job === undefined) return;
    const [state, fields, lastError] = this.#pick([
      [MessageState.LEASED, {}],
      [MessageState.WAITING, { suspend: true }],
      [MessageState.FAILED, { gantryFailed: true, gantryLastError: 'boom' }, 'boom'],
    ] as const)!;
    const ask = () => this.#s.until(() => this.#pops.change(job.popped!, this.#pick([4000, 20_000])!, fields));
    // The consumer may miss the answer, and ask again with the old handle.
    if (this.#random.int(3) === 0) await ask();
    const changed = await ask();
    assert.ok(changed !== 'lost');
    this.#open.delete(job);
    this.#expect(changed, state, lastError);
  }

  async #failForLong(): Promise<void> {
    const job = this.#pick(this.#held());
    if (job === undefined) return;
    const { timer } = await this.#master();
    const delayMs = this.#pick([1, 2, 2, 3])! * HOUR_MS;
    // A delayed retry that the timer refuses waits at a delay level.
    const isRefused = (slotMs: number): boolean => Math.abs(slotMs - this.#s.time.now - delayMs) < 1500;
    const usesLevel = delayMs <= 2 * HOUR_MS && this.#random.int(3) > 0;
    const pendingAt = mock.method(timer, 'pendingAt', (slotMs: number) =>
      usesLevel && isRefused(slotMs) ? 2 ** 40 : 0,
    );
    const fields = { gantryFailed: true, gantryLastError: `long ${this.counts.copies++}` };
    let changed: Popped | 'lost' = 'lost';
    for (let times = 1 + this.#random.int(2); times > 0; times--) {
      changed = await this.#s.until(() => this.#pops.change(job.popped!, delayMs, fields));
    }
    assert.ok(changed !== 'lost');
    pendingAt.mock.restore();
    this.#open.delete(job);
    // A push consumer may only have asked for more time, and then goes on with the handle of the answer.
    const handle = !usesLevel && this.#random.int(2) === 0 ? { popped: changed } : {};
    const text = `copy ${fields.gantryLastError}`;
    this.#open.add({ body: job.body, ...handle, dueMs: this.#s.time.now + delayMs, text });
  }

  async #passAnHour(): Promise<void> {
    this.#s.time.skip(HOUR_MS + 60_000);
    await this.#s.time.sleep(REVIVED_MS);
  }

  async #reset(): Promise<void> {
    await this.#resetTo(GROUP, this.#random.int(2), 0);
  }

  async #resetTo(group: string, queueId: number, offset: number): Promise<void> {
    const fields = { topic: JOBS, group, queueId, offset, timestamp: 0, isForce: true };
    await this.#s.operator.insist('a reset', () => this.#s.operator.ask('INVOKE_BROKER_TO_RESET_OFFSET', fields));
  }

  // --- Keys

  async #popByKey(acknowledges = this.#random.int(2) === 0): Promise<number> {
    const popped = await this.#s.until(() => this.#keyPops.pop(KEY_WANTS));
    for (const one of popped) {
      assert.ok(!this.#skipped.has(one.body), `${one.body} is delivered, although a reset has skipped it`);
      this.#seenByKey.add(one.body);
      if (acknowledges) await this.#keyPops.ack(one);
    }
    return popped.length;
  }

  /** The skipped messages often follow an unfinished one of their key in the other queue, which a new master reopens. */
  async #skipKeys(): Promise<void> {
    await this.#popByKey(false);
    await this.#resetTo(BY_KEY, 1, (await this.#master()).store.maxOffsetInQueue(JOBS, 1));
    for (const { body, queueId } of this.#sent) if (queueId === 1) this.#skipped.add(body);
    await this.#popByKey(false);
    await this.#s.time.sleep(REVIVED_MS);
  }

  // --- Faults

  /** A master that nobody hears stores acknowledgements, and must truncate them. So their jobs stay unfinished. */
  #truncate(): Promise<void> {
    return truncateMaster(this.#s, this.#random, (master) => {
      const { pop, store } = internalsOf(master);
      for (const { popped } of this.#held()) {
        const handle = parseReceiptHandle(popped!.handle);
        assert.ok(typeof handle !== 'string');
        const { queueId, queueOffset } = popped!.message;
        pop.pending.receipts.acknowledge({ group: GROUP, topic: popped!.topic, queueId, handle }, [queueOffset]);
      }
      store.endTurn();
    });
  }

  // --- Checks

  async #compare(when: string): Promise<void> {
    const { pop } = await this.#master();
    const { now } = this.#s.time;
    for (const job of this.#open) {
      if (job.dueMs < now + 1500) this.#retried.add(job.body);
      if (job.dueMs < now - REVIVED_MS) this.#open.delete(job);
    }
    const actual = [...pop.queues.all()]
      .filter(({ group }) => group === GROUP)
      .flatMap((queue) => [
        ...Array.from(pop.pending.queries.delayedRetriesIn(queue), ({ dueMs, lastError }) => ({
          dueMs,
          text: `copy ${lastError}`,
        })),
        ...[...queue.jobs.offsets()].flatMap((offset) =>
          queue.jobs.all(offset).map(({ dueMs, lastError, popTime, state }) => {
            return {
              dueMs,
              text: `${queue.topic} ${queue.queueId} ${offset} ${popTime} ${dueMs} ${state} ${lastError}`,
            };
          }),
        ),
      ]);
    // A job that has just become due may or may not have come back.
    const undecided = new Set([...this.#open].filter(({ dueMs }) => dueMs < now + 1500).map(({ text }) => text));
    const textsOf = (jobs: ReadonlyArray<{ text: string }>): string[] =>
      jobs.flatMap(({ text }) => (undecided.has(text) ? [] : text)).sort();
    assert.deepEqual({ when, jobs: textsOf(actual) }, { when, jobs: textsOf([...this.#open]) });
  }

  async #drain(): Promise<void> {
    for (let hours = 0; hours < 4; hours++) {
      await this.#passAnHour();
      await this.#compare('an hour later');
      while ((await this.#pop(30_000)).length > 0) await this.#acknowledge(this.#held());
      while ((await this.#popByKey(true)) > 0);
      await this.#s.time.sleep(40_000);
    }
    const bodies = this.#sent.map(({ body }) => body);
    assert.deepEqual(
      {
        open: [...this.#open],
        lost: bodies.filter((body) => !this.#done.has(body)),
        lostByKey: bodies.filter((body) => !this.#seenByKey.has(body) && !this.#skipped.has(body)),
      },
      { open: [], lost: [], lostByKey: [] },
    );
  }

  /** A check point that the revive topic lacks must be fully acknowledged, and one that it has must not lack any of those. */
  async #checkDroppedRecords(): Promise<void> {
    const { pop, store } = await this.#master();
    const read = async (topic: string) => {
      const points = new Map<string, PopCheckPoint>();
      const acks = new Map<string, Set<number>>();
      for (const queueId of store.queueIdsOf(topic)) {
        for await (const batch of batchesFrom(store, topic, queueId, 0)) {
          for (const { body, properties } of batch) {
            const record = decodePopRecord(properties.get('TAGS'), bufferOf(body), 0, body.length);
            if ('ck' in record) points.set(mergeKey(record.ck), record.ck);
            if (!('ack' in record)) continue;
            for (const offset of record.offsets) acks.getOrInsertComputed(mergeKey(record.ack), newSet).add(offset);
          }
        }
      }
      return { points, acks };
    };
    const stored = await read(TIMER_TOPIC);
    const forwarded = await read(pop.revive.topic);
    for (const [key, ck] of stored.points) {
      const acknowledged = [...(stored.acks.get(key) ?? [])];
      if (forwarded.points.has(key)) {
        const withheld = acknowledged.filter((offset) => !forwarded.acks.get(key)?.has(offset));
        assert.deepEqual({ key, withheld }, { key, withheld: [] });
      } else if (reviveTimeOf(ck) < this.#s.time.now - REVIVED_MS) {
        const unfinished = messagesOf(ck).filter((offset) => !acknowledged.includes(offset));
        assert.deepEqual({ key, unfinished }, { key, unfinished: [] });
        this.counts.dropped++;
      }
    }
  }
}

for (let seed = 0; seed < seedCount(20); seed++) {
  const options = { mode: 'controller', settings: { fileReservedTime: '1000' } } as const;
  scenario(`the table of jobs equals its model after every step, seed ${seed}`, options, async (s) => {
    const world = new ModelledJobs(s, seed);
    await world.run();
    assert.ok(world.counts.dropped > 0, 'the timer has dropped finished pops');
  });
}
