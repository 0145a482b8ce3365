// Order by key. Through all faults, no message is delivered before its predecessors are acknowledged, and none is
// skipped. Messages are held across faults, so that late acknowledgements and renewals reach new masters. A key's
// messages go to random queues, queues are added, and the group is rewound. The operator retries, drops and
// dead-letters failed messages. One that was ended for good comes again only after a rewind.

import assert from 'node:assert/strict';
import { KEY_LIMITS } from '../../../../src/broker/consume/by-key/key-queue.ts';
import type { Finding } from '../../../../src/broker/index.ts';
import { attempt } from '../operator.ts';
import { type Popped, RawPops } from '../raw-pops.ts';
import { HOUR_MS } from '../set-up.ts';
import {
  createGroup,
  createTopic,
  type Feature,
  type FeatureContext,
  isKept,
  mayHaveExpired,
  pick,
  queueOf,
} from './feature.ts';
import { JobActions, type Treated } from './job-actions.ts';
import { KeyAttempts, type KeyPop } from './key-attempts.ts';

const TOPIC = 'bookings';
const KEYS = ['a', 'a', 'b', 'c'];
const MAX_QUEUES = 5;
const GROUP = 'accounting';
/** Retention has looked at a file again this long after a message in it was popped. */
const RETENTION_LOOK_MS = 5000;

interface Booking extends Treated {
  readonly key: string;
  readonly sentAt: number;
  /** The physical offset is known once the message is stored for good. */
  offset: number | undefined;
  /** Whether an acknowledgement was sent, even if it failed. */
  isDone: boolean;
  /** It is set from its first failure until the operator names it. */
  failedId?: string | undefined;
  /** Whether an action has ended it for good since the last rewind. */
  isEnded?: boolean;
}

interface Held extends Popped {
  readonly pop: KeyPop;
  /** The calm period in which it was popped. */
  readonly calm: number | undefined;
}

export class KeyedPops implements Feature {
  state: Map<string, Booking> = new Map();
  readonly toleratesLoss = true;
  readonly longestWaitMs: number = HOUR_MS;
  readonly #world: FeatureContext;
  readonly #attempts = new KeyAttempts();
  readonly #actions: JobActions;
  #held: Held[] = [];
  /** A rewind that has failed may still reach a broker at any time. */
  #mayRewindLate = false;
  /** When the group last got an expired message again after it had finished it, in the simulation's elapsed time. */
  #replayedExpiredAt = Number.NEGATIVE_INFINITY;
  #serial = 0;
  #queues = 2;

  constructor(world: FeatureContext) {
    this.#world = world;
    this.#actions = new JobActions(world, GROUP);
  }

  get #pops(): RawPops {
    return new RawPops(this.#world.operator, GROUP, TOPIC);
  }

  /** Numbers the periods without faults. */
  get #calm(): number | undefined {
    return this.#world.isCalm ? this.#world.faultTimes.length : undefined;
  }

  async create(): Promise<void> {
    this.#world.operator.expect('keys-blocked', (finding) => this.#confirms(finding));
    const { keyLimits = KEY_LIMITS } = this.#world.setUp;
    this.#world.operator.expect('too-many-open-keys', () => keyLimits.openKeys <= new Set(KEYS).size);
    // A running message keeps its file. So frequent rewinds can keep an expired file for longer than a history waits.
    this.#world.operator.expect('files-not-deleted', ({ text }) => {
      const isReplaying = this.#world.time.elapsed - this.#replayedExpiredAt < RETENTION_LOOK_MS;
      return isReplaying && text.includes('needed by popped messages');
    });
    // After a rewind to expired messages, those behind a failed one are indeed about to be removed.
    this.#world.operator.expect('successors-expire', () => Number.isFinite(this.#replayedExpiredAt));
    this.#actions.expectWarnings();
    await createTopic(this.#world, TOPIC, this.#queues);
    await createGroup(this.#world, GROUP, { consumeMessageOrderly: true, attributes: { '+gantry.order': 'key' } });
  }

  /** A restore replaces the application, and with it the messages that it holds. */
  async connect(): Promise<[]> {
    this.#held = [];
    this.#attempts.undoEnds();
    return [];
  }

  async step(): Promise<void> {
    const { random } = this.#world;
    if (random.int(12) === 0 && this.#queues < MAX_QUEUES) await createTopic(this.#world, TOPIC, ++this.#queues);
    if (random.int(25) === 0) await this.#rewind();
    if (random.int(2) === 0) await this.#send();
    for (const popped of this.#held.splice(0)) {
      const action = random.int(8);
      if (action < 4) await this.#acknowledge(popped);
      else if (action === 4) await this.#fail(popped);
      else if (action === 5) await this.#giveBack(popped);
      else if (action === 6 || (await this.#pops.change(popped, 3000)) !== 'lost') this.#held.push(popped);
    }
    if (random.int(2) === 0) await this.#act();
    await this.#pop(pick(random, [3000, 3000, HOUR_MS]));
  }

  async audit(): Promise<void> {
    await this.#actions.auditLetters(this.state);
    await this.#send();
    await this.step();
  }

  async missing(): Promise<string[]> {
    do {
      for (const popped of this.#held.splice(0)) await this.#acknowledge(popped);
      await this.#pop(3000);
    } while (this.#held.length > 0);
    const letters = await this.#actions.auditLetters(this.state);
    return [...this.state].filter(([name, one]) => this.#isOwed(one) && !letters.has(name)).map(([name]) => name);
  }

  #confirms({ figures }: Finding): boolean {
    const isOurs = figures['group'] === GROUP && figures['topic'] === TOPIC;
    const isTrue = isOurs && this.#attempts.confirms(figures, this.#world.time.now);
    if (isTrue) this.#world.count('blocked keys confirmed');
    return isTrue;
  }

  #isOwed({ isDone, mayBeDropped, offset, sentAt }: Booking): boolean {
    return offset !== undefined && !isDone && !mayBeDropped && !mayHaveExpired(this.#world, sentAt);
  }

  async #send(): Promise<void> {
    const { application, random, time } = this.#world;
    const body = `booking${this.#serial++}`;
    const key = pick(random, KEYS);
    const booking: Booking = { key, sentAt: time.now, offset: undefined, isDone: false };
    this.state.set(body, booking);
    this.#attempts.sending(body, key);
    const message = { topic: TOPIC, body, shardingKey: key };
    const result = await attempt(
      application.producer.send(message, { queue: queueOf(TOPIC, random.int(this.#queues)) }),
    );
    if (isKept(this.#world, result)) booking.offset = Number.parseInt(result!.offsetMsgId.slice(-16), 16);
  }

  async #rewind(): Promise<void> {
    const { operator } = this.#world;
    const fields = { topic: TOPIC, group: GROUP, timestamp: 0, isForce: true };
    const answer = await attempt(
      operator.atMaster((master) => operator.requests.ask(master, 'INVOKE_BROKER_TO_RESET_OFFSET', fields)),
    );
    this.#mayRewindLate ||= answer === undefined;
    for (const booking of this.state.values()) booking.isEnded = false;
    this.#world.count('rewinds of keys');
  }

  async #pop(invisibleTime: number): Promise<void> {
    const gantryLease = this.#world.random.int(2) === 0;
    const keys = new Set<string>();
    const pop = { atMs: this.#world.time.now, isLease: gantryLease };
    const calm = this.#calm;
    const answer = await this.#pops.pop({ order: true, gantryOrder: 'key', gantryLease, invisibleTime });
    if (answer === undefined) this.#attempts.unanswered(pop);
    for (const popped of answer ?? []) {
      const { body, message } = popped;
      const key = this.state.get(body)?.key;
      this.#world.trace?.(`popped ${body} of key ${key} at ${message.queueOffset}`);
      this.#world.count('pops by key');
      assert.ok(key !== undefined, `${body} is popped, although it was sent after the time of the restore`);
      assert.ok(!keys.has(key), `one answer has two messages of the key ${key}`);
      keys.add(key);
      assert.ok(!this.state.get(body)!.isEnded, `${body} is popped again, although an action has ended it`);
      const { isDone, offset, sentAt } = this.state.get(body)!;
      if (isDone && mayHaveExpired(this.#world, sentAt)) this.#replayedExpiredAt = this.#world.time.elapsed;
      // The copy of a message that has outlasted retention lies later in the log, but keeps the place of the message.
      const place = popped.topic === TOPIC ? message.physicalOffset : (offset ?? 0);
      for (const [name, other] of this.state) {
        // `missing` checks that a message whose dead letter was asked for has got one, or has come again.
        const isOpen = this.#isOwed(other) && other.letterAskedAt === undefined;
        const isEarlier: boolean = other.key === key && isOpen && other.offset! < place;
        assert.ok(!isEarlier, `${body} is popped before ${name} of the same key is acknowledged`);
      }
      this.#attempts.delivered(body, message.messageId, pop);
      this.#held.push({ ...popped, pop, calm });
    }
  }

  async #acknowledge(held: Held): Promise<void> {
    this.state.get(held.body)!.isDone = true;
    if ((await this.#pops.ack(held)) && this.#isUndisturbed(held)) {
      this.#attempts.ended(held.body, held.pop, 'acknowledged');
    }
  }

  async #fail(held: Held): Promise<void> {
    const waitMs = pick(this.#world.random, [1000, 600_000]);
    this.state.get(held.body)!.failedId = held.message.messageId;
    await this.#pops.change(held, waitMs, { gantryFailed: true, gantryLastError: 'declined' });
  }

  async #act(): Promise<void> {
    const failed = [...this.state].filter(([, { failedId }]) => failedId !== undefined);
    if (failed.length === 0) return;
    const [name, booking] = pick(this.#world.random, failed);
    const selection = { msgId: booking.failedId!, key: booking.key };
    booking.failedId = undefined;
    const action = this.#actions.draw();
    const outcome = await this.#actions.run(action, selection, name, booking);
    if (outcome === 'kept' && action !== 'retry' && !this.#mayRewindLate) booking.isEnded = true;
  }

  async #giveBack(held: Held): Promise<void> {
    const outcome = await this.#pops.change(held, 0, { suspend: true });
    if (typeof outcome === 'object' && this.#isUndisturbed(held)) {
      this.#attempts.ended(held.body, held.pop, 'given back');
    }
  }

  #isUndisturbed({ calm }: Held): boolean {
    return calm !== undefined && calm === this.#calm;
  }
}
