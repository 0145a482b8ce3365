// The offset of a group that pulls, and resets of it. A reset that was answered reaches the consumer with its next
// pull, whatever has happened in between.

import assert from 'node:assert/strict';
import { applyReset, planReset } from '../../../../src/client/index.ts';
import { GantryError } from '../../../../src/common/index.ts';
import { ResponseCode } from '../../../../src/remoting/index.ts';
import { createGroup, createTopic, type Feature, type FeatureContext } from './feature.ts';

const GROUP = 'billing';
const TOPIC = 'invoices';
const QUEUE = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
/** The flags say that the pull has a subscription, and commits an offset. */
const PULL = { ...QUEUE, sysFlag: 4 | 1, maxMsgNums: 2, suspendTimeoutMillis: 0, subscription: '*', subVersion: 0 };
const NO_MESSAGES = [ResponseCode.PULL_NOT_FOUND, ResponseCode.PULL_OFFSET_MOVED, ResponseCode.PULL_RETRY_IMMEDIATELY];

export class Progress implements Feature {
  /** `position` is where the consumer pulls next, and `reset` a reset that no pull has fetched. */
  state: { position: number; committed?: number; reset?: number | undefined } = { position: 0 };
  readonly #world: FeatureContext;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1);
    await createGroup(this.#world, GROUP);
    for (let n = 0; n < 4; n++) await this.#send();
  }

  async step(): Promise<void> {
    const { isCalm, random } = this.#world;
    if (random.int(4) === 0) await this.#reset();
    else if (random.int(2) === 0) await this.#send();
    else if (isCalm && this.state.reset === undefined) await this.#pull();
  }

  async audit(): Promise<void> {
    const { committed, reset = committed } = this.state;
    if (reset !== undefined) {
      const { ext } = await this.#world.operator.ask('QUERY_CONSUMER_OFFSET', QUEUE);
      assert.equal(Number(ext['offset']), reset, `the offset of ${GROUP} is ${ext['offset']}, not ${reset}`);
    }
    await this.#pull();
  }

  async #send(): Promise<void> {
    const fields = { a: 'shop', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: this.#world.time.now, h: 0, i: '' };
    await this.#world.operator.ask('SEND_MESSAGE_V2', fields, 'invoice');
  }

  async #reset(): Promise<void> {
    const { operator, random, trace } = this.#world;
    const [move] = await operator.insist('a reset', async (master) => {
      const [{ minOffset = 0, maxOffset = 0 } = {}] = await operator.requests.queuesAt(master, TOPIC);
      const wish = { group: GROUP, topic: TOPIC, queue: 0, offset: minOffset + random.int(maxOffset - minOffset) };
      const plan = await planReset(operator.requests, [master], wish);
      // The route may still name a former master that has come back on a new disk.
      if (plan.moves.length === 0) throw new GantryError('RESPONSE', `${master} has no topic ${TOPIC}`);
      return await applyReset(operator.requests, plan);
    });
    trace?.(`${GROUP} is reset to ${move!.to}`);
    this.#world.count('resets');
    this.state.reset = move!.to;
  }

  async #pull(): Promise<void> {
    const { operator, setUp, trace } = this.#world;
    const { committed, position, reset } = this.state;
    const fields = { ...PULL, queueOffset: position, commitOffset: position };
    const { code, ext } = await operator.insist('a pull', (master) =>
      operator.requests.ask(master, 'PULL_MESSAGE', fields, { allowed: NO_MESSAGES }),
    );
    const next = Number(ext['nextBeginOffset']);
    const isMoved = code === ResponseCode.PULL_OFFSET_MOVED;
    trace?.(`${GROUP} pulls at ${position}, and gets ${code} with ${next}`);
    // After a queue may have lost its end, a client that the broker can't recognize repeats what it has not committed.
    // A pair can't know that its power failure or its failover has lost nothing, nor can a group that was founded on a
    // copied or restored store (docs/design/delivery.md).
    const mayHaveLimit = setUp.mayLose || setUp.mode === 'pair' || setUp.grows || this.#world.wasRestored;
    if (mayHaveLimit && isMoved && reset === undefined && next === committed) {
      this.state.position = next;
      return;
    }
    if (reset !== undefined) {
      assert.ok(isMoved && next === reset, `the reset of ${GROUP} to ${reset} is forgotten`);
    } else if (isMoved) {
      assert.ok(next > position && next === Number(ext['minOffset']), `${GROUP} is moved from ${position} to ${next}`);
    }
    this.state = { position: next, committed: reset ?? position };
  }
}
