// Pops. A message comes again until it is acknowledged, not while it is invisible, and not after its acknowledgement.
// An ordered queue hands out nothing while its first message is with a consumer.

import assert from 'node:assert/strict';
import { type ReceivedMessage, SimpleConsumer } from '../../../../src/client/index.ts';
import type { GantryError } from '../../../../src/common/index.ts';
import { ResponseCode } from '../../../../src/remoting/index.ts';
import { attempt } from '../operator.ts';
import { HOUR_MS, MAX_SKEW_MS } from '../set-up.ts';
import {
  createGroup,
  createTopic,
  type Feature,
  isKept,
  mayHaveExpired,
  nameIn,
  pick,
  queueOf,
  type World,
} from './feature.ts';

const MARGIN_MS = 1000 + 2 * MAX_SKEW_MS;

async function startConsumer({ application }: World, group: string, topic: string, fifo: boolean) {
  const { client } = application;
  const consumer = new SimpleConsumer({ client, group, fifo, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await consumer.start();
  await consumer.subscribe(topic, '*');
  return consumer;
}

function receive(consumer: SimpleConsumer, maxMessages: number, invisibleDurationMs: number) {
  return attempt(consumer.receive({ maxMessages, invisibleDurationMs, awaitDurationMs: 0 }));
}

interface Job {
  readonly sentAt: number;
  isStored: boolean;
  /** Whether an acknowledgement was sent, even if it failed. */
  isDone: boolean;
  /** Whether a pop may have handed it out while a fault struck. That pop may be repeated. */
  mayRepeat: boolean;
  /** It must not come again before this time. */
  hiddenUntil: number;
}

export class Pops implements Feature {
  state: Map<string, Job> = new Map();
  readonly toleratesLoss = true;
  readonly #world: World;
  #consumer: SimpleConsumer | undefined;
  #serial = 0;

  constructor(world: World) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, 'jobs', 1);
    await createGroup(this.#world, 'workers', { retryMaxTimes: 1000 });
  }

  async connect(): Promise<SimpleConsumer[]> {
    this.#consumer = await startConsumer(this.#world, 'workers', 'jobs', false);
    return [this.#consumer];
  }

  async step(): Promise<void> {
    const { application, random, time } = this.#world;
    if (random.int(2) === 0) {
      return await this.#pop(pick(random, [3000, HOUR_MS, 30 * HOUR_MS]), () => random.int(2) === 0);
    }
    const body = `job${this.#serial++}`;
    const job = { sentAt: time.now, isStored: false, isDone: false, mayRepeat: false, hiddenUntil: 0 };
    this.state.set(body, job);
    const result = await attempt(application.producer.send({ topic: 'jobs', body }, { queue: queueOf('jobs') }));
    job.isStored = isKept(this.#world, result);
  }

  audit(): Promise<void> {
    return this.#pop(3000, () => true);
  }

  async missing(): Promise<string[]> {
    await this.audit();
    const isOwed = ({ isStored, isDone, sentAt }: Job): boolean =>
      isStored && !isDone && !mayHaveExpired(this.#world, sentAt);
    return [...this.state].filter(([, job]) => isOwed(job)).map(([name]) => name);
  }

  async #pop(invisibleMs: number, acknowledges: () => boolean): Promise<void> {
    const { isCalm, time, trace } = this.#world;
    const poppedAt = time.now;
    const messages = await receive(this.#consumer!, 8, invisibleMs);
    // The client gives no error for each pop whose answer is lost, so any message that was visible may be affected.
    if (!isCalm || messages === undefined) {
      for (const job of this.state.values()) job.mayRepeat ||= job.hiddenUntil < time.now + MARGIN_MS * 2;
    }
    for (const message of messages ?? []) {
      const name = nameIn(message.body);
      const job = this.state.get(name);
      trace?.(`popped ${name} for ${invisibleMs} ms from ${message.queue.topic}@${message.queueOffset}`);
      assert.ok(job !== undefined, `${name} is popped, although it was sent after the time of the restore`);
      const fault = job.hiddenUntil === Infinity ? 'after its acknowledgement' : 'while it is invisible';
      assert.ok(job.mayRepeat || time.now >= job.hiddenUntil, `${name} is popped again ${fault}`);
      job.hiddenUntil = poppedAt + invisibleMs - MARGIN_MS;
      if (acknowledges()) await this.#acknowledge(message, job, isCalm);
    }
  }

  async #acknowledge(message: ReceivedMessage, job: Job, isCalm: boolean): Promise<void> {
    job.isDone = true;
    const isTaken = await attempt(this.#consumer!.ack(message).then(() => true));
    this.#world.trace?.(`acknowledged ${nameIn(message.body)}: ${isTaken}`);
    if (isTaken && isCalm) job.hiddenUntil = Infinity;
  }
}

/** It acts only in calm phases, so its state is known exactly. The faults in between must not change it. */
export class OrderedPops implements Feature {
  state: { open: Array<{ name: string; sentAt: number }>; heldUntil: number } = { open: [], heldUntil: 0 };
  readonly #world: World;
  #consumer: SimpleConsumer | undefined;
  #serial = 0;

  constructor(world: World) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, 'steps', 1);
    await createGroup(this.#world, 'shipping', { consumeMessageOrderly: true, retryMaxTimes: 1000 });
  }

  async connect(): Promise<SimpleConsumer[]> {
    this.#consumer = await startConsumer(this.#world, 'shipping', 'steps', true);
    return [this.#consumer];
  }

  async step(): Promise<void> {
    if (this.#world.isCalm) await this.audit();
  }

  async audit(): Promise<void> {
    const { operator, random, time, trace } = this.#world;
    const { state } = this;
    while (state.open.length < 2) {
      const name = `step${this.#serial++}`;
      const fields = { a: 'shop', b: 'steps', c: 'TBW102', d: 1, e: 0, f: 0, g: time.now, h: 0, i: '' };
      await operator.ask('SEND_MESSAGE_V2', fields, name);
      state.open.push({ name, sentAt: time.now });
    }
    const [message] = (await receive(this.#consumer!, 1, 10 * HOUR_MS)) ?? [];
    if (message === undefined) return;
    const name = nameIn(message.body);
    trace?.(`popped ${name} in order`);
    assert.ok(time.now >= state.heldUntil, `${name} is popped while an ordered pop holds its queue`);
    while (state.open[0]?.name !== name && mayHaveExpired(this.#world, state.open[0]?.sentAt ?? time.now)) {
      state.open.shift();
    }
    assert.equal(name, state.open[0]?.name, `${name} is popped in order, where ${state.open[0]?.name} is next`);
    state.heldUntil = time.now + 10 * HOUR_MS - MARGIN_MS;
    if (random.int(2) === 0) return;
    await operator.insist('an acknowledgement', () =>
      this.#consumer!.ack(message).catch((error: GantryError) => {
        // Any broker refuses it if the message has expired since the pop.
        const isGone = error.responseCode === ResponseCode.NO_MESSAGE;
        if (!isGone || !mayHaveExpired(this.#world, state.open[0]!.sentAt)) throw error;
      }),
    );
    state.open.shift();
    state.heldUntil = 0;
  }
}
