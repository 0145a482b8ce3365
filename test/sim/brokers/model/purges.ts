// An operator purges a topic that gets plain and delayed messages. What a confirmed purge has removed never comes back, and
// what no purge has meant stays.

import assert from 'node:assert/strict';
import { applyPurge, planPurge } from '../../../../src/client/index.ts';
import { attempt } from '../operator.ts';
import { BROKER_NAME, MAX_SKEW_MS } from '../set-up.ts';
import { createTopic, type Feature, type FeatureContext, mayHaveExpired, queueOf, readQueue } from './feature.ts';

const TOPIC = 'scratch';
/** A message with this delay falls due in a later calm phase, or during a skip of the clock. */
const DELAY_MS = 600_000;
/** The clocks of the machines may differ by this much. */
const SKEW_MS = 120_000;

interface Sent {
  readonly sentAt: number;
  readonly isDelayed: boolean;
  /** Only a plain message that was acknowledged has this. */
  offset?: number;
  isAcknowledged: boolean;
  /** A purge that has failed may have taken effect or not. */
  fate: 'stays' | 'unsure' | 'purged';
}

export class Purges implements Feature {
  state: Map<string, Sent> = new Map();
  readonly #world: FeatureContext;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1);
  }

  step(): Promise<void> {
    return this.#world.random.int(5) === 0 ? this.#purge() : this.#send();
  }

  async #send(): Promise<void> {
    const { application, random, time, trace } = this.#world;
    const name = `p${this.#serial++}`;
    const sent: Sent = { sentAt: time.now, isDelayed: random.int(3) === 0, isAcknowledged: false, fate: 'unsure' };
    this.state.set(name, sent);
    const message = { topic: TOPIC, body: name, ...(sent.isDelayed && { delayMs: DELAY_MS }) };
    const result = await attempt(application.producer.send(message, { queue: queueOf(TOPIC) }));
    trace?.(`send ${name} to ${TOPIC}: ${result?.status ?? 'failed'} ${result?.queueOffset ?? ''}`);
    if (result?.status !== 'SEND_OK') return;
    Object.assign(sent, { isAcknowledged: true, fate: 'stays' }, !sent.isDelayed && { offset: result.queueOffset });
  }

  /** Purges all, and may send a message between the preview and the purge. */
  async #purge(): Promise<void> {
    const { operator, random, time, trace } = this.#world;
    const { requests } = operator;
    const plan = await attempt(
      operator.atMaster((address) => {
        const masters = [{ address, brokerName: BROKER_NAME, cluster: '' }];
        return planPurge({ requests, masters }, TOPIC);
      }),
    );
    if (plan === undefined || plan.brokers.length === 0) return;
    const end = plan.brokers[0]!.queues[0]?.to ?? 0;
    const meant = [...this.state.values()].filter(({ offset = -1 }) => offset < end);
    if (random.int(2) === 0) await time.sleep(2).then(() => this.#sendInBetween());
    for (const sent of meant) if (sent.fate === 'stays') sent.fate = 'unsure';
    const isDone = (await attempt(applyPurge(requests, plan))) !== undefined;
    trace?.(`purge of ${TOPIC} up to ${end}: ${isDone ? 'done' : 'failed'}`);
    this.#world.count(isDone ? 'purges' : 'purges that failed');
    for (const sent of isDone ? meant : []) {
      // A delayed message that was due may have arrived behind the end.
      const mayHaveArrived = sent.isDelayed && time.now > sent.sentAt + DELAY_MS - SKEW_MS;
      // A purge goes by store times, and the clock of an earlier master may have been ahead.
      const maySeemLater = sent.isDelayed && sent.sentAt + MAX_SKEW_MS >= plan.brokers[0]!.beforeMs;
      if (sent.isAcknowledged && !mayHaveArrived && !maySeemLater) sent.fate = 'purged';
    }
  }

  /** A failover may step the clock back, and a delayed message would then count as sent before the preview. */
  async #sendInBetween(): Promise<void> {
    await this.#send();
    const sent = this.state.get(`p${this.#serial - 1}`)!;
    if (sent.isDelayed) sent.fate = 'unsure';
  }

  async audit(): Promise<void> {
    const found = new Set((await readQueue(this.#world, TOPIC, 0)).names.values());
    for (const [name, { fate, isDelayed, sentAt }] of this.state) {
      assert.ok(fate !== 'purged' || !found.has(name), `${name} is in ${TOPIC}, although it was purged`);
      const mustBeThere = fate === 'stays' && !isDelayed && !mayHaveExpired(this.#world, sentAt);
      assert.ok(!mustBeThere || found.has(name), `${name} is lost from ${TOPIC}, although no purge meant it`);
    }
  }

  async missing(): Promise<string[]> {
    const found = new Set((await readQueue(this.#world, TOPIC, 0)).names.values());
    await this.audit();
    return [...this.state]
      .filter(
        ([name, { fate, sentAt }]) => fate === 'stays' && !found.has(name) && !mayHaveExpired(this.#world, sentAt),
      )
      .map(([name]) => name);
  }
}
