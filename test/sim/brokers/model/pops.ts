// Pops. A message comes again until it is acknowledged, not while it is invisible, and not after its acknowledgement.
// An ordered queue hands out nothing while its first message is with a consumer. The operator retries, drops and
// dead-letters jobs: only those may come early or stay away, and one that was ended for good never comes again.

import assert from 'node:assert/strict';
import { type ReceivedMessage, SimpleConsumer } from '../../../../src/client/index.ts';
import type { GantryError } from '../../../../src/common/index.ts';
import { ResponseCode } from '../../../../src/remoting/index.ts';
import { attempt } from '../operator.ts';
import { RawPops } from '../raw-pops.ts';
import { ADDED_NAME, HOUR_MS, MAX_SKEW_MS, MAX_TAKE_OVER_MS } from '../set-up.ts';
import {
  createGroup,
  createOnAllMasters,
  createTopic,
  type Feature,
  type FeatureContext,
  isKept,
  isNearFault,
  mayHaveExpired,
  nameIn,
  pick,
  queueOf,
} from './feature.ts';
import { JobActions, type Treated } from './job-actions.ts';

const MARGIN_MS = 1000 + 2 * MAX_SKEW_MS;
const LEASE_MS = 30_000;
const LONGEST_MS = 30 * HOUR_MS;

async function startConsumer({ application }: FeatureContext, group: string, topic: string, fifo: boolean) {
  const { client } = application;
  const consumer = new SimpleConsumer({ client, group, fifo, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' });
  await consumer.start();
  await consumer.subscribe(topic, '*');
  return consumer;
}

function receive(consumer: SimpleConsumer, maxMessages: number, invisibleDurationMs: number) {
  return attempt(consumer.receive({ maxMessages, invisibleDurationMs, awaitDurationMs: 0 }));
}

interface Job extends Treated {
  readonly sentAt: number;
  /** It is known from the first delivery on. */
  msgId?: string;
  isStored: boolean;
  /** Whether an acknowledgement was sent, even if it failed. */
  isDone: boolean;
  /** Whether a pop may have handed it out while a fault struck. That pop may be repeated. */
  mayRepeat: boolean;
  /** It must not come again before this time. */
  hiddenUntil: number;
  /** When its pops would have ended without an acknowledgement. */
  readonly deadlines: number[];
  /** When the timer delivers its last reported failure. A crash at that moment can store the retry twice. */
  retryAt?: number;
}

export class Pops implements Feature {
  state: Map<string, Job> = new Map();
  readonly toleratesLoss = true;
  readonly longestWaitMs: number = LONGEST_MS;
  readonly #world: FeatureContext;
  readonly #actions: JobActions;
  #consumer: SimpleConsumer | undefined;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
    this.#actions = new JobActions(world, 'workers');
  }

  async create(): Promise<void> {
    this.#actions.expectWarnings();
    await createOnAllMasters(this.#world, 'jobs');
    await createGroup(this.#world, 'workers', { retryMaxTimes: 1000 });
  }

  async connect(): Promise<SimpleConsumer[]> {
    this.#consumer = await startConsumer(this.#world, 'workers', 'jobs', false);
    return [this.#consumer];
  }

  async step(): Promise<void> {
    const { application, random, time } = this.#world;
    if (random.int(3) === 0) await this.#act();
    if (random.int(6) === 0) return await this.#popAndFail(pick(random, [HOUR_MS / 2, LONGEST_MS]));
    if (random.int(5) < 2) {
      return await this.#pop(pick(random, [3000, HOUR_MS, LONGEST_MS]), () => random.int(2) === 0);
    }
    const body = `job${this.#serial++}`;
    const job = { sentAt: time.now, isStored: false, isDone: false, mayRepeat: false, hiddenUntil: 0, deadlines: [] };
    this.state.set(body, job);
    const message = { topic: 'jobs', body, keys: ['any', body] };
    const result = await attempt(application.producer.send(message, { queue: queueOf('jobs') }));
    job.isStored = isKept(this.#world, result);
  }

  async audit(): Promise<void> {
    await this.#pop(3000, () => true);
    await this.#actions.auditLetters(this.state);
    await this.#act();
  }

  async missing(): Promise<string[]> {
    await this.#pop(3000, () => true);
    const letters = await this.#actions.auditLetters(this.state);
    const isOwed = ({ isStored, isDone, mayBeDropped, sentAt }: Job): boolean =>
      isStored && !isDone && !mayBeDropped && !mayHaveExpired(this.#world, sentAt);
    return [...this.state].filter(([name, job]) => isOwed(job) && !letters.has(name)).map(([name]) => name);
  }

  async #pop(invisibleMs: number, acknowledges: () => boolean): Promise<void> {
    const { isCalm, time, trace } = this.#world;
    const poppedAt = time.now;
    const messages = await receive(this.#consumer!, 8, invisibleMs);
    if (!isCalm || messages === undefined) this.#allowRepeats();
    for (const message of messages ?? []) {
      const name = nameIn(message.body);
      trace?.(`popped ${name} for ${invisibleMs} ms from ${message.queue.topic}@${message.queueOffset}`);
      if (message.queue.brokerName === ADDED_NAME) this.#world.count('retries from the second master');
      const job = this.#delivered(name, message.msgId, poppedAt + invisibleMs);
      if (acknowledges()) await this.#acknowledge(message, job, isCalm);
    }
  }

  /** Reports failures as a Worker does, which a simple consumer can't. A long wait is stored as a copy in the timer. */
  async #popAndFail(waitMs: number): Promise<void> {
    const { isCalm, operator, time, trace } = this.#world;
    const pops = new RawPops(operator, 'workers', 'jobs');
    const poppedAt = time.now;
    const answer = await pops.pop({ maxMsgNums: 4, invisibleTime: LEASE_MS, gantryLease: true });
    if (!isCalm || answer === undefined) this.#allowRepeats();
    for (const popped of answer ?? []) {
      const job = this.#delivered(popped.body, popped.message.messageId, poppedAt + LEASE_MS);
      const changed = await pops.change(popped, waitMs, { gantryFailed: true, gantryLastError: 'declined' });
      const isWaiting = typeof changed === 'object';
      trace?.(`popped ${popped.body} from ${popped.topic}, and failed it for ${waitMs} ms: ${isWaiting}`);
      if (isWaiting) Object.assign(job, { hiddenUntil: poppedAt + waitMs - MARGIN_MS, retryAt: poppedAt + waitMs });
      else job.mayRepeat = true;
    }
  }

  /** The client gives no error for each pop whose answer is lost, so any message that was visible may be affected. */
  #allowRepeats(): void {
    const { now } = this.#world.time;
    for (const job of this.state.values()) job.mayRepeat ||= job.hiddenUntil < now + MARGIN_MS * 2;
  }

  #delivered(name: string, msgId: string, invisibleUntil: number): Job {
    const job = this.state.get(name);
    assert.ok(job !== undefined, `${name} is popped, although it was sent after the time of the restore`);
    job.mayRepeat ||= job.deadlines.some((deadline) => this.#isNearChangeOfRole(deadline));
    job.mayRepeat ||=
      job.retryAt !== undefined && job.retryAt <= this.#world.time.now && isNearFault(this.#world, job.retryAt);
    const fault =
      job.hiddenUntil === Infinity ? 'after its acknowledgement or its end by an action' : 'while it is invisible';
    assert.ok(job.mayRepeat || this.#world.time.now >= job.hiddenUntil, `${name} is popped again ${fault}`);
    assert.equal(msgId, job.msgId ?? msgId, `${name} comes again under another id`);
    job.msgId = msgId;
    job.hiddenUntil = invisibleUntil - MARGIN_MS;
    job.deadlines.push(invisibleUntil);
    return job;
  }

  /**
   * A check point falls due a second before its acknowledgement. If a slave begins or ends to act as master in between,
   * the two go to different groups, and the job runs again.
   */
  #isNearChangeOfRole(deadline: number): boolean {
    const isWithin = (from: number, to: number): boolean => deadline > from - MARGIN_MS && deadline < to + MARGIN_MS;
    return this.#world.actingTimes.some(({ from, to }) => isWithin(from - MAX_TAKE_OVER_MS, from) || isWithin(to, to));
  }

  /** Names one invisible job by its id or key. The rules for all other jobs stay as they are. */
  async #act(): Promise<void> {
    const { random, time } = this.#world;
    const hidden = [...this.state].filter(
      ([, job]) => job.hiddenUntil > time.now && job.hiddenUntil < Infinity && !job.isDone,
    );
    if (hidden.length === 0) return;
    const [name, job] = pick(random, hidden);
    const action = this.#actions.draw();
    const selection = random.int(2) === 0 ? { key: name } : { msgId: job.msgId! };
    const outcome = await this.#actions.run(action, selection, name, job);
    if (outcome === 'kept') job.hiddenUntil = action === 'retry' ? 0 : Infinity;
    // A retry that was cut short may have stored the job again without ending it.
    else if (outcome !== 'unchanged' && action === 'retry') job.mayRepeat = true;
  }

  async #acknowledge(message: ReceivedMessage, job: Job, isCalm: boolean): Promise<void> {
    job.isDone = true;
    const isTaken = await attempt(this.#consumer!.ack(message).then(() => true));
    this.#world.trace?.(`acknowledged ${nameIn(message.body)}: ${isTaken}`);
    if (isTaken && isCalm) job.hiddenUntil = Infinity;
  }
}

interface OrderedState {
  readonly open: Array<{ name: string; sentAt: number }>;
  heldUntil: number;
  readonly treated: Map<string, Treated>;
}

/** It acts only in calm phases, so its state is known exactly. The faults in between must not change it. */
export class OrderedPops implements Feature {
  state: OrderedState = { open: [], heldUntil: 0, treated: new Map() };
  readonly #world: FeatureContext;
  readonly #actions: JobActions;
  #consumer: SimpleConsumer | undefined;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
    this.#actions = new JobActions(world, 'shipping');
  }

  async create(): Promise<void> {
    this.#actions.expectWarnings();
    // A running message keeps its expired file, and may run for longer than a history waits.
    this.#world.operator.expect('files-not-deleted', ({ text }) => {
      const { heldUntil, open } = this.state;
      const isRunning = this.#world.time.now < heldUntil && mayHaveExpired(this.#world, open[0]!.sentAt);
      return isRunning && text.includes('needed by popped messages');
    });
    await createTopic(this.#world, 'steps', 1);
    await createGroup(this.#world, 'shipping', { consumeMessageOrderly: true, retryMaxTimes: 1000 });
  }

  async connect(): Promise<SimpleConsumer[]> {
    this.#consumer = await startConsumer(this.#world, 'shipping', 'steps', true);
    return [this.#consumer];
  }

  async step(): Promise<void> {
    if (this.#world.isCalm) await this.#advance();
  }

  async audit(): Promise<void> {
    await this.#actions.auditLetters(this.state.treated);
    await this.#advance();
  }

  /** The selection names no job, so the broker must find the one that holds the queue, also after a failover. */
  async #actOnHead(): Promise<void> {
    const { state } = this;
    const { name, sentAt } = state.open[0]!;
    if (mayHaveExpired(this.#world, sentAt)) return;
    const action = this.#actions.draw();
    const job = state.treated.getOrInsertComputed(name, () => ({}));
    const outcome = await this.#actions.runUntilAnswered(action, { topic: 'steps' }, name, job);
    assert.notEqual(outcome, 'unchanged', `${action} does not find ${name}, which holds its queue`);
    if (action !== 'retry') state.open.shift();
    state.heldUntil = 0;
  }

  async #advance(): Promise<void> {
    const { operator, random, time, trace } = this.#world;
    const { state } = this;
    if (time.now < state.heldUntil - HOUR_MS && random.int(3) === 0) await this.#actOnHead();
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
