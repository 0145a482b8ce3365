// A group gives up every message at its first delivery. The operator replays and drops single dead letters, sometimes
// beside a running `dead-letters replay`, while faults strike.

import assert from 'node:assert/strict';
import { replayDeadLetters } from '../../../../src/client/index.ts';
import { silentLogger } from '../../../../src/common/index.ts';
import { PropertyName } from '../../../../src/message/index.ts';
import { MAX_JOB_PAGE, REPLAY_GROUP_PREFIX } from '../../../../src/protocol/index.ts';
import { attempt } from '../operator.ts';
import { type Popped, RawPops } from '../raw-pops.ts';
import {
  createGroup,
  createTopic,
  type Feature,
  type FeatureContext,
  isAtRisk,
  mayHaveExpired,
  pick,
  queueOf,
} from './feature.ts';

const INVISIBLE_MS = 3000;

interface Letter {
  readonly sentAt: number;
  /** How often the consumer has tried to give it up. Each attempt may have stored a dead letter. */
  attempts: number;
  /** Whether a dead letter was confirmed, and no fault may take it back. */
  isStored?: boolean;
  /** Whether a request may have replayed it, or dropped it, even if that request has failed. */
  mayRun?: boolean;
  mayBeDropped?: boolean;
  /** What the operator was told, unless a fault may take it back. */
  told?: 'retry' | 'drop';
  hasRun?: boolean;
}

export class DeadLetters implements Feature {
  state: Map<string, Letter> = new Map();
  readonly #world: FeatureContext;
  readonly #isOrdered: boolean;
  /** The name of the group, and of its topic. */
  readonly #name: string;
  readonly #pops: RawPops;
  #serial = 0;

  constructor(world: FeatureContext, isOrdered: boolean) {
    this.#world = world;
    this.#isOrdered = isOrdered;
    this.#name = isOrdered ? 'ordered-rejects' : 'rejects';
    this.#pops = new RawPops(world.operator, this.#name, this.#name);
  }

  async create(): Promise<void> {
    this.#world.operator.expect('dead-letters-growing', ({ figures }) => figures['group'] === this.#name);
    await createTopic(this.#world, this.#name, 1);
    await createGroup(this.#world, REPLAY_GROUP_PREFIX + this.#name);
    const order = { consumeMessageOrderly: true, attributes: { '+gantry.order': 'key' } };
    await createGroup(this.#world, this.#name, this.#isOrdered ? order : {});
  }

  async step(): Promise<void> {
    const { application, random, time } = this.#world;
    if (random.int(4) === 0) {
      const body = `letter${this.#serial++}`;
      this.state.set(body, { sentAt: time.now, attempts: 0 });
      const message = { topic: this.#name, body, shardingKey: body };
      await attempt(application.producer.send(message, { queue: queueOf(this.#name) }));
      await this.#consume();
    }
    if (random.int(8) === 0) await Promise.all([this.#act(), random.int(6) === 0 && this.#replayOldest()]);
  }

  async audit(): Promise<void> {
    await this.#consume();
    const listed = await this.#listed();
    for (const [name, letter] of this.#unexpired()) {
      const isUntouched = letter.isStored && !letter.mayRun && !letter.mayBeDropped;
      assert.ok(!isUntouched || listed.has(name), `the dead letter ${name} is gone, although nobody named it`);
      assert.ok(
        !this.#isSettled(letter) || !listed.has(name),
        `the dead letter ${name} is back after its ${letter.told}`,
      );
    }
  }

  async missing(): Promise<string[]> {
    await this.#consume();
    const listed = await this.#listed();
    const isMissing = (name: string, { hasRun, isStored, mayBeDropped, told }: Letter): boolean =>
      !hasRun && (told === 'retry' || (isStored === true && !mayBeDropped && !listed.has(name)));
    return this.#unexpired().flatMap(([name, letter]) => (isMissing(name, letter) ? [name] : []));
  }

  #unexpired(): Array<[string, Letter]> {
    return [...this.state].filter(([, { sentAt }]) => !mayHaveExpired(this.#world, sentAt));
  }

  /** A message that was given up twice may have a second dead letter, which came after the action. */
  #isSettled({ attempts, told }: Letter): boolean {
    return told !== undefined && attempts === 1;
  }

  async #listed(): Promise<Set<string | undefined>> {
    const { operator } = this.#world;
    const list = () => operator.admin.listDeadJobs(this.#name, { count: MAX_JOB_PAGE });
    const { jobs, next } = await operator.insist('listing dead letters', list);
    assert.equal(next, undefined, 'the dead letters fit on one page');
    return new Set(jobs.map(({ key }) => key));
  }

  async #consume(): Promise<void> {
    const order = this.#isOrdered && { order: true, gantryOrder: 'key' };
    for (const popped of (await this.#pops.pop({ ...order, invisibleTime: INVISIBLE_MS })) ?? []) {
      const letter = this.state.get(popped.body);
      assert.ok(letter !== undefined, `${popped.body} is popped, although it was sent after the time of the restore`);
      const isReplayed = popped.message.properties.has(PropertyName.ORIGIN_MESSAGE_ID);
      this.#world.trace?.(`${this.#name} gets ${popped.body}${isReplayed ? ' as a replay' : ''}`);
      if (isReplayed) {
        assert.ok(letter.mayRun, `the dead letter ${popped.body} runs, although nobody has replayed it`);
        letter.hasRun = true;
      }
      if (isReplayed || (await this.#giveUp(popped, letter))) await this.#pops.ack(popped);
    }
  }

  async #giveUp({ message }: Popped, letter: Letter): Promise<boolean> {
    const { operator } = this.#world;
    const fields = {
      group: this.#name,
      offset: message.physicalOffset,
      originMsgId: message.messageId,
      delayLevel: -1,
    };
    letter.attempts++;
    const answer = await attempt(
      operator.atMaster((at) => operator.requests.ask(at, 'CONSUMER_SEND_MSG_BACK', fields)),
    );
    if (answer !== undefined && !isAtRisk(this.#world)) letter.isStored = true;
    return answer !== undefined;
  }

  async #act(): Promise<void> {
    const { operator, random, trace } = this.#world;
    const open = this.#unexpired().filter(([, { isStored, told }]) => isStored && told === undefined);
    if (open.length === 0) return;
    const [name, letter] = pick(random, open);
    const action = pick(random, ['retry', 'drop'] as const);
    if (action === 'retry') letter.mayRun = true;
    else letter.mayBeDropped = true;
    const result = await attempt(operator.admin[`${action}DeadJobs`](this.#name, { shardingKey: name }));
    trace?.(`${action} of the dead letter ${name} in ${this.#name}: ${JSON.stringify(result) ?? 'failed'}`);
    if (!result?.changed || isAtRisk(this.#world)) return;
    letter.told = action;
    this.#world.count(`actions on dead letters: ${action}`);
  }

  async #replayOldest(): Promise<void> {
    const { application, trace } = this.#world;
    const before = this.#unexpired().filter(([, letter]) => !letter.mayRun && !this.#isSettled(letter));
    const sent: string[] = [];
    const onSent = (message: { text(): string }): void => void sent.push(message.text());
    const options = { ...application.options, logger: silentLogger, group: this.#name };
    const count = await attempt(replayDeadLetters({ ...options, count: 2, onSent }));
    trace?.(`replay of ${this.#name} has sent ${sent}: ${count ?? 'failed'}`);
    // A replay that has failed may have stored one more copy, and the model can't know of which letter.
    if (count === undefined) for (const [, letter] of before) letter.mayRun = true;
    else this.#world.count('replays beside an action on dead letters');
    for (const name of sent) {
      const letter = this.state.get(name)!;
      assert.ok(
        !(this.#isSettled(letter) && letter.told === 'drop'),
        `the dead letter ${name} is replayed, and dropped`,
      );
      letter.mayRun = true;
    }
  }
}
