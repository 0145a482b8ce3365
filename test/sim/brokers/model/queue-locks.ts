// The locks that orderly consumers take on queues. Until a lock expires, its owner can renew it and no other member
// gets it. A lock that was released does not come back.
//
// The answer to a lock request does not wait for the save or the copy, so owners change only in calm phases.

import assert from 'node:assert/strict';
import { defaultBrokerConfig } from '../../../../src/broker/index.ts';
import type { MessageQueue } from '../../../../src/protocol/index.ts';
import { attempt } from '../operator.ts';
import { MAX_SKEW_MS } from '../set-up.ts';
import { createGroup, createTopic, type Feature, type FeatureContext, pick, queueOf } from './feature.ts';

const TOPIC = 'ledger';
const GROUP = 'bookkeepers';
const MEMBERS = ['rival', 'owner'] as const;
type Member = (typeof MEMBERS)[number];
/** Renewals are not counted, since skipped time passes without a save. Each failover may add the skew of two clocks. */
const HELD_MS = defaultBrokerConfig().gantryRebalanceLockMaxLiveTime - 10 * MAX_SKEW_MS;

export class QueueLocks implements Feature {
  /** When the owner has locked each queue, and the queues that it has released since the last audit. */
  state: { lockedAt: Map<number, number>; released: number[] } = { lockedAt: new Map(), released: [] };
  readonly #world: FeatureContext;
  /** Each lock is on a new queue, so that no late request can affect it. A broker does not check that a queue exists. */
  #nextQueueId = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1);
    await createGroup(this.#world, GROUP);
  }

  async step(): Promise<void> {
    const { isCalm, operator, random } = this.#world;
    if (isCalm) await this.#moveOn();
    else await attempt(operator.atMaster((master) => this.#contest(master, pick(random, MEMBERS))));
  }

  async audit(): Promise<void> {
    const { operator } = this.#world;
    for (const member of MEMBERS) await operator.insist('locking queues', (master) => this.#contest(master, member));
    await this.#lockFree('rival', this.state.released.splice(0));
  }

  /** The owner locks another queue, and may release its oldest. */
  async #moveOn(): Promise<void> {
    const { operator, random, time } = this.#world;
    const [oldest] = this.#held();
    const queueId = this.#nextQueueId++;
    this.state.lockedAt.set(queueId, time.now);
    await this.#lockFree('owner', [queueId]);
    if (oldest === undefined || random.int(2) === 0) return;
    await operator.ask('UNLOCK_BATCH_MQ', null, bodyOf('owner', [oldest]));
    this.state.lockedAt.delete(oldest);
    this.state.released.push(oldest);
  }

  #held(): number[] {
    const { now } = this.#world.time;
    return [...this.state.lockedAt].filter(([, at]) => now - at < HELD_MS).map(([queueId]) => queueId);
  }

  /** A member asks for all of the owner's queues. */
  async #contest(address: string, member: Member): Promise<void> {
    const granted = await this.#lock(address, member, this.#held());
    for (const queueId of this.#held()) {
      const isGranted = granted.includes(queueId);
      const text = `${address} ${isGranted ? 'grants' : 'refuses'} the ${member} the lock of ${TOPIC}:${queueId}`;
      assert.ok(isGranted === (member === 'owner'), text);
      this.#world.count('checks of queue locks');
    }
  }

  async #lockFree(member: Member, queueIds: number[]): Promise<void> {
    const granted = await this.#world.operator.insist('locking queues', (at) => this.#lock(at, member, queueIds));
    assert.ok(granted.length === queueIds.length, `of the free queues ${queueIds}, the ${member} gets [${granted}]`);
  }

  async #lock(address: string, member: Member, queueIds: number[]): Promise<number[]> {
    if (queueIds.length === 0) return [];
    const { operator, trace } = this.#world;
    const { body } = await operator.requests.ask(address, 'LOCK_BATCH_MQ', null, { body: bodyOf(member, queueIds) });
    const { lockOKMQSet } = JSON.parse(Buffer.from(body).toString()) as { lockOKMQSet: MessageQueue[] };
    const granted = lockOKMQSet.map(({ queueId }) => queueId);
    trace?.(`the ${member} asks ${address} for the locks ${queueIds}, and gets [${granted}]`);
    return granted;
  }
}

function bodyOf(clientId: Member, queueIds: number[]): string {
  return JSON.stringify({ consumerGroup: GROUP, clientId, mqSet: queueIds.map((id) => queueOf(TOPIC, id)) });
}
