// A push consumer that runs through the whole history. It must get every acknowledged message of the plain topics, each
// timed and delayed message once it is due and not before, and a transaction's message only if that was committed.

import assert from 'node:assert/strict';
import {
  BrokerTransactions,
  type LocalTransactionState,
  PushConsumer,
  type ReceivedMessage,
  type SendResult,
} from '../../../../src/client/index.ts';
import { decodeOffsetMessageId, SysFlag } from '../../../../src/message/index.ts';
import type { ExtFields } from '../../../../src/remoting/index.ts';
import { attempt } from '../operator.ts';
import { ADDED_NAME, HOUR_MS, MAX_SKEW_MS, SETTLE_MS } from '../set-up.ts';
import {
  createGroup,
  createOnAllMasters,
  type Feature,
  type FeatureContext,
  hasActedSince,
  isKept,
  isNearFault,
  nameIn,
  pick,
  queueOf,
} from './feature.ts';
import type { Queues } from './queues.ts';

const GROUP = 'listeners';
const TOPIC = 'later';
const PLAIN_TOPICS = ['busy', 'idle'];
/** Such a timer has been rolled and still waits when four days have passed, so later episodes meet its copy. */
const LONGEST_MS = 100 * HOUR_MS;
const DELAYS_MS = [1500, 4000, HOUR_MS, 20 * HOUR_MS, 45 * HOUR_MS, 70 * HOUR_MS, LONGEST_MS];
/** Delay levels, and their default delays in ms. */
const LEVELS = [
  [1, 1000],
  [2, 5000],
  [18, 2 * HOUR_MS],
] as const;
/** The timer works in whole seconds, and the clocks of two machines differ. */
const EARLY_MS = 1000 + 2 * MAX_SKEW_MS;
/** The wheel's range. A message that is due later is stored again after this time. */
const ROLL_MS = 48 * HOUR_MS;
/** It includes a refresh of the routes, and a rebalance that fails. */
const MAX_REBALANCE_MS = 75_000;

interface Waiting {
  /** When a timed message is due, or when the outcome of a transaction is known to its producer. */
  readonly dueAt: number;
  /** `wanted` must arrive, and `unwanted` must not. */
  fate: 'wanted' | 'unwanted' | 'unsure';
  /** The outcome of a transaction. */
  outcome?: LocalTransactionState;
  /** Whether an operator was told that the transaction has ended. */
  isEnded?: boolean;
  /** The request with which its producer commits it after an operator's rollback. */
  lateCommit?: ExtFields | undefined;
  recallHandle?: string | undefined;
  /** Whether the manual lets it come twice long after its first delivery. */
  mayRepeat?: boolean;
  /** When a timed or delayed message is stored again: for another round of the wheel, and when it is due. */
  storedAt?: number[];
  /** The broker and the queue offset at which it first arrived. */
  place?: string;
  /** When it first arrived. */
  arrivedAt?: number;
  /** From this wall time on, its delivery is saved and copied, so that the broker must not store it again. */
  settledAt?: number;
}

export class Deliveries implements Feature {
  state: { waiting: Map<string, Waiting>; received: Set<string> } = { waiting: new Map(), received: new Set() };
  readonly #world: FeatureContext;
  readonly #queues: Queues;
  #consumer: PushConsumer | undefined;
  #serial = 0;

  constructor(world: FeatureContext, queues: Queues) {
    this.#world = world;
    this.#queues = queues;
  }

  async create(): Promise<void> {
    await createOnAllMasters(this.#world, TOPIC);
    await createGroup(this.#world, GROUP);
  }

  async connect(): Promise<PushConsumer[]> {
    const { application, time } = this.#world;
    const consumer = new PushConsumer({
      client: application.client,
      group: GROUP,
      consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
      handler: (message) => {
        try {
          this.#received(message);
        } catch (error) {
          time.fail(error);
        }
      },
    });
    for (const topic of [...PLAIN_TOPICS, TOPIC]) consumer.subscribe(topic, '*');
    await consumer.start();
    this.#consumer = consumer;
    await this.#sendTimed(LONGEST_MS);
    return [consumer];
  }

  step(): Promise<void> {
    const steps = [this.#sendTimed, this.#sendTimed, this.#sendDelayed, this.#transact, this.#transact, this.#recall];
    return pick(this.#world.random, [...steps, this.#endAsOperator]).call(this);
  }

  /** Answers the broker's question about an open transaction. */
  check(message: ReceivedMessage): LocalTransactionState {
    const { dueAt = 0, outcome = 'ROLLBACK_MESSAGE' } = this.state.waiting.get(nameIn(message.body)) ?? {};
    this.#world.count('checks of transactions');
    return this.#world.time.now < dueAt ? 'UNKNOW' : outcome;
  }

  async audit(): Promise<void> {
    const { operator, setUp } = this.#world;
    if (setUp.hasActingMaster) await this.#untilBothAreRead();
    if (![...this.state.waiting.values()].some(({ isEnded }) => isEnded)) return;
    const open = await operator.insist('listing transactions', (at) =>
      new BrokerTransactions(operator.requests, at).open(),
    );
    for (const name of open.map(({ message }) => nameIn(message.body))) {
      assert.ok(!this.state.waiting.get(name)?.isEnded, `${name} is listed as open, although an operator has ended it`);
    }
    for (const { lateCommit } of this.state.waiting.values()) {
      if (lateCommit === undefined || this.#world.random.int(2) === 0) continue;
      await attempt(operator.atMaster((master) => operator.requests.ask(master, 'END_TRANSACTION', lateCommit)));
    }
  }

  /**
   * If a name server has known only one of the two groups, the consumer lacks the other's queue until its next
   * rebalance. The days that may pass now would let that queue's messages expire.
   */
  async #untilBothAreRead(): Promise<void> {
    const { time } = this.#world;
    const readsBoth = (): boolean => this.#consumer!.assignment.filter(({ topic }) => topic === TOPIC).length === 2;
    for (const end = time.elapsed + MAX_REBALANCE_MS; !readsBoth(); await time.sleep(200)) {
      assert.ok(time.elapsed < end, `${GROUP} does not read ${TOPIC} from both groups`);
    }
  }

  settled(): void {
    const { elapsed, now } = this.#world.time;
    for (const one of this.state.waiting.values()) {
      if (!one.mayRepeat && elapsed - (one.arrivedAt ?? elapsed) >= SETTLE_MS) one.settledAt ??= now;
    }
  }

  async missing(): Promise<string[]> {
    const { waiting, received } = this.state;
    const wanted = [...waiting].filter(([, { fate }]) => fate === 'wanted').map(([name]) => name);
    const plain = PLAIN_TOPICS.flatMap((topic) => this.#queues.keptIn(topic));
    return [...wanted, ...plain].filter((name) => !received.has(name));
  }

  #received({ body, queue, queueOffset, storeTimestamp, topic }: ReceivedMessage): void {
    const { setUp, time, trace } = this.#world;
    const name = nameIn(body);
    trace?.(`received ${name} from ${queue.brokerName} ${queue.topic}:${queue.queueId}@${queueOffset}`);
    this.state.received.add(name);
    if (topic !== TOPIC) {
      // The master of a pair that has lost its slave shows messages that only its own disk has.
      if (setUp.mode !== 'pair' && !setUp.mayLose) this.#queues.noteSeen(topic, queue.queueId, queueOffset, name);
      return;
    }
    const waiting = this.state.waiting.get(name);
    assert.ok(waiting !== undefined, `${name} arrives, although it was sent after the time of the restore`);
    if (queue.brokerName === ADDED_NAME) this.#world.count(`from the second master: ${name.replace(/\d+$/, '')}`);
    assert.ok(waiting.fate !== 'unwanted', `${name} arrives, although it was rolled back or recalled`);
    assert.ok(time.now > waiting.dueAt - EARLY_MS, `${name} arrives ${waiting.dueAt - time.now} ms early`);
    waiting.arrivedAt ??= time.elapsed;
    // A repeat that a fault has caused may reach a consumer late, so the time of its record counts.
    assert.ok(storeTimestamp < (waiting.settledAt ?? Infinity), `${name} is delivered again much later`);
    const place = `${queue.brokerName}@${queueOffset}`;
    waiting.place ??= place;
    if (place !== waiting.place && waiting.storedAt !== undefined) {
      assert.ok(
        waiting.storedAt.some((at) => isNearFault(this.#world, at)),
        `${name} is stored twice, although no fault came near it`,
      );
    }
  }

  #note(kind: string, delayMs: number): [string, Waiting] {
    const name = `${kind}${this.#serial++}`;
    const { now } = this.#world.time;
    const waiting: Waiting = { dueAt: now + delayMs, fate: 'unsure' };
    if (kind !== 'transaction') waiting.storedAt = [now + Math.min(delayMs, ROLL_MS), waiting.dueAt];
    this.state.waiting.set(name, waiting);
    this.#world.trace?.(`send ${name}, due in ${delayMs} ms`);
    return [name, waiting];
  }

  async #sendTimed(delayMs = pick(this.#world.random, DELAYS_MS)): Promise<void> {
    const { application } = this.#world;
    const [body, waiting] = this.#note('timer', delayMs);
    const message = { topic: TOPIC, body, deliverAt: waiting.dueAt };
    const result = await attempt(application.producer.send(message, { queue: queueOf(TOPIC) }));
    if (isKept(this.#world, result)) Object.assign(waiting, { fate: 'wanted', recallHandle: result?.recallHandle });
  }

  async #sendDelayed(): Promise<void> {
    const { application, random } = this.#world;
    const [delayLevel, delayMs] = pick(random, LEVELS);
    const [body, waiting] = this.#note('delayed', delayMs);
    const result = await attempt(
      application.producer.send({ topic: TOPIC, body, delayLevel }, { queue: queueOf(TOPIC) }),
    );
    if (result?.status === 'SEND_OK') waiting.fate = 'wanted';
  }

  async #recall(): Promise<void> {
    const { application, random, time, trace } = this.#world;
    const open = [...this.state.waiting].filter(([, one]) => one.recallHandle && one.dueAt > time.now + 60_000);
    if (open.length === 0 || random.int(2) === 0) return;
    const [name, waiting] = pick(random, open);
    const handle = waiting.recallHandle!;
    Object.assign(waiting, { fate: 'unsure', recallHandle: undefined });
    if ((await attempt(application.producer.recall(TOPIC, handle))) !== undefined) waiting.fate = 'unwanted';
    trace?.(`recall ${name}: ${waiting.fate}`);
  }

  async #transact(): Promise<void> {
    const { application, random } = this.#world;
    const openMs = pick(random, [0, 0, 0, 2000, 30 * HOUR_MS]);
    const [body, waiting] = this.#note('transaction', openMs);
    const outcome = random.int(3) === 0 ? 'ROLLBACK_MESSAGE' : 'COMMIT_MESSAGE';
    // If a failover loses the note that a transaction has ended, the next check commits it again.
    waiting.mayRepeat = openMs > 0 || !this.#world.isCalm;
    // The local transaction runs only if the half message was acknowledged. Otherwise a check rolls the message back.
    Object.assign(waiting, { outcome: 'UNKNOW', fate: 'unwanted' });
    const execute = async (): Promise<LocalTransactionState> => {
      Object.assign(waiting, { outcome, fate: outcome === 'COMMIT_MESSAGE' ? 'wanted' : 'unwanted' });
      return openMs === 0 ? outcome : 'UNKNOW';
    };
    await attempt(application.producer.sendInTransaction({ topic: TOPIC, body }, execute, { queue: queueOf(TOPIC) }));
    if (waiting.outcome === 'UNKNOW') waiting.outcome = 'ROLLBACK_MESSAGE';
  }

  /** Sends the late end of a transaction whose lost half message had the offsets that this one has now. */
  async #endLostTransaction({ offsetMsgId, queueOffset }: SendResult, commit: boolean): Promise<void> {
    const { operator } = this.#world;
    const fields = {
      producerGroup: 'shop',
      commitLogOffset: decodeOffsetMessageId(offsetMsgId).offset,
      tranStateTableOffset: queueOffset,
      commitOrRollback: commit ? SysFlag.TRANSACTION_COMMIT : SysFlag.TRANSACTION_ROLLBACK,
      msgId: 'F'.repeat(32),
    };
    await attempt(operator.atMaster((master) => operator.requests.ask(master, 'END_TRANSACTION', fields)));
  }

  /** Once the operator is told that the end is done, the producer answers checks with the opposite, which must not count. */
  async #endAsOperator(): Promise<void> {
    const { application, operator, random, time, trace } = this.#world;
    const [body, waiting] = this.#note('undecided', 0);
    waiting.outcome = 'UNKNOW';
    const message = { topic: TOPIC, body };
    const queue = queueOf(TOPIC);
    const sent = await attempt(application.producer.sendInTransaction(message, async () => 'UNKNOW', { queue }));
    // A longer pause lets checks store further copies of the half message.
    await time.sleep(this.#world.isCalm ? 20 : random.int(2500));
    const commit = sent?.status === 'SEND_OK' && random.int(2) === 0;
    if (sent !== undefined) await this.#endLostTransaction(sent, !commit);
    const end = async (master: string): Promise<boolean> => {
      const transactions = new BrokerTransactions(operator.requests, master);
      const found = (await transactions.open()).findLast((one) => nameIn(one.message.body) === body);
      if (found === undefined) return false;
      await transactions.end(found.message, commit);
      const { physicalOffset: commitLogOffset, queueOffset: tranStateTableOffset } = found.message;
      const commitOrRollback = SysFlag.TRANSACTION_COMMIT;
      if (!commit) {
        waiting.lateCommit = { producerGroup: 'shop', commitLogOffset, tranStateTableOffset, commitOrRollback };
      }
      return true;
    };
    const isEnded = (await attempt(operator.atMaster(end))) === true;
    trace?.(`the operator ${commit ? 'commits' : 'rolls back'} ${body}: ${isEnded}`);
    if (isEnded) this.#world.count('transactions that an operator has ended');
    // An acting master may have handed a copy to the second master, where the operator's end does not count.
    if (hasActedSince(this.#world, waiting.dueAt)) {
      const outcome = commit ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE';
      Object.assign(waiting, { isEnded, fate: commit ? 'wanted' : 'unwanted', mayRepeat: true, outcome });
      return;
    }
    const outcome = commit === isEnded ? 'ROLLBACK_MESSAGE' : 'COMMIT_MESSAGE';
    Object.assign(waiting, { isEnded, fate: commit ? 'wanted' : 'unwanted', mayRepeat: !isEnded, outcome });
  }
}
