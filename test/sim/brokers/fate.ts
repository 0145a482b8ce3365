// Parcels, and two groups whose members come, go and differ in their tags: couriers pop, and sorters pull. The model
// knows what has happened to each parcel, and the answer of `gantry trace` must agree with it. The sorters' handlers fail at
// some parcels and hang at others. The trace may call a parcel passed only if a handler has returned from it.

import assert from 'node:assert/strict';
import {
  ClientInstance,
  type LocalTransactionState,
  PushConsumer,
  SimpleConsumer,
  TransactionProducer,
} from '../../../src/client/index.ts';
import { GantryError } from '../../../src/common/index.ts';
import type { MessageFate } from '../../../src/protocol/index.ts';
import { checkFate, isFinal, newParcel, type Parcel } from './fate-rules.ts';
import {
  createGroup,
  createTopic,
  type Feature,
  type FeatureContext,
  mayHaveExpired,
  nameIn,
  pick,
} from './model/feature.ts';
import { attempt, REQUEST_MS } from './operator.ts';
import { HOUR_MS } from './set-up.ts';

const TOPIC = 'parcels';
const GROUPS = ['couriers', 'sorters'];
const FILTERS = ['red', 'blue', 'red || blue'];
const KINDS = ['plain', 'plain', 'plain', 'plain', 'timed', 'recalled', 'committed', 'rolled back'] as const;
const FIRST = { consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
/** These limits keep a seed cheap. */
const MAX_PARCELS_PER_EPISODE = 5;
const TRACES_PER_AUDIT = 5;
/** The default of gantrySubscriptionGracePeriodMs, less the time that a history simulates event by event. */
const GRACE_MS = 600_000;

interface Member {
  readonly courier: SimpleConsumer;
  readonly sorter: PushConsumer;
}

export class Fates implements Feature {
  state: {
    parcels: Map<string, Parcel>;
    /** The filters of the members, the oldest first. */
    filters: string[];
    /** The filters of members that left before a new master had heard from them. It expects them for a while. */
    expected: string[];
    /** Since when the filters of both lists have differed. */
    differSince?: number | undefined;
    hasUnknown?: boolean;
  } = { parcels: new Map(), filters: ['red || blue'], expected: [] };
  readonly #world: FeatureContext;
  #members: Member[] = [];
  #producer: TransactionProducer | undefined;
  #serial = 0;
  #sentInEpisode = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1);
    for (const group of GROUPS) await createGroup(this.#world, group, { retryMaxTimes: 1000 });
    await createTopic(this.#world, '%DLQ%sorters', 1);
  }

  async connect(): Promise<Array<{ close(): Promise<void> }>> {
    this.#producer = new TransactionProducer({
      client: this.#world.application.client,
      group: 'depot',
      topics: [TOPIC],
      retryTimesWhenSendFailed: 0,
      sendTimeoutMs: REQUEST_MS,
      check: async ({ body }) => this.#answerTo(this.state.parcels.get(nameIn(body))),
    });
    await this.#producer.start();
    // Members that leave and come back one by one are each alone for a moment.
    for (const filter of this.state.filters) this.#excuse([filter]);
    for (const filter of this.state.filters.splice(0)) await this.#join(filter);
    const members = { close: async () => void (await Promise.all(this.#members.splice(0).map(closeMember))) };
    return [this.#producer, members];
  }

  async step(): Promise<void> {
    const { random } = this.#world;
    if (random.int(3) === 0) await this.#pop(pick(random, this.#members), pick(random, [3000, 30 * HOUR_MS]), 2);
    else if (this.#sentInEpisode < MAX_PARCELS_PER_EPISODE && random.int(2) === 0) await this.#send();
  }

  async audit(): Promise<void> {
    const { operator, random } = this.#world;
    const { filters, parcels } = this.state;
    const names = [...parcels.keys()];
    const waiting: Parcel[] = [];
    for (let n = 0; n < TRACES_PER_AUDIT && names.length > 0; n++) {
      const [name] = names.splice(random.int(2) === 0 ? -1 : random.int(names.length), 1) as [string];
      const couriers = (await this.#check(name))?.groups.find(({ group }) => group === 'couriers');
      if (couriers?.state === 'waiting' && couriers.retry === 0) waiting.push(parcels.get(name)!);
    }
    for (const parcel of parcels.values()) parcel.isUndecided = false;
    this.#sentInEpisode = 0;
    if (random.int(5) === 0) {
      for (const parcel of parcels.values()) parcel.mayBeReset = true;
      await operator.insist('a reset', () => operator.admin.resetOffset('couriers', TOPIC, -1));
      for (const parcel of waiting) parcel.isReset = !parcel.mayRepeat;
    }
    if (random.int(4) === 0) {
      for (const parcel of parcels.values()) parcel.maySortersBeReset = true;
      await operator.insist('a reset', () => operator.admin.resetOffset('sorters', TOPIC, -1));
    }
    for (const [name, parcel] of [...parcels].filter(([, { isJammed }]) => isJammed)) {
      await this.#check(name);
      parcel.isJammed = random.int(2) === 0;
    }
    this.state.hasUnknown = !(await this.#areAllKnown());
    if (filters.length > 1 && random.int(2) === 0) await this.#leave();
    if (filters.length < 2 && random.int(4) > 0) await this.#join(pick(random, FILTERS));
  }

  /** The deployment ends with one member that wants everything. Each parcel must then come to an end. */
  async missing(): Promise<string[]> {
    const { filters, parcels } = this.state;
    for (const parcel of parcels.values()) Object.assign(parcel, { isUndecided: false, isJammed: false });
    if (filters.at(-1) !== FILTERS[2]) await this.#join(FILTERS[2]!);
    while (filters.length > 1) await this.#leave();
    await this.#pop(this.#members[0]!, 3000, 1);
    for (const [name, parcel] of parcels) parcel.isOver ||= isFinal(await this.#check(name));
    return [...parcels].filter(([, { isOver }]) => !isOver).map(([name]) => name);
  }

  async #join(filter: string): Promise<void> {
    const { application, time, trace } = this.#world;
    const { state } = this;
    trace?.(`a member joins with ${filter}`);
    const client = new ClientInstance({ ...application.options, instanceName: `member${this.#serial++}` });
    const courier = new SimpleConsumer({ client, group: 'couriers', ...FIRST });
    const sorter = new PushConsumer({
      client,
      group: 'sorters',
      ...FIRST,
      maxReconsumeTimes: 0,
      closeTimeoutMs: 100,
      handler: async ({ body }) => {
        const parcel = this.state.parcels.get(nameIn(body));
        if (parcel?.isJammed) this.#world.count('handlers that hang');
        while (parcel?.isJammed) await time.sleep(200);
        if (parcel !== undefined) parcel.isSorted = true;
        if (parcel?.isBroken) throw new Error('the parcel is broken');
      },
    });
    sorter.subscribe(TOPIC, filter);
    await courier.subscribe(TOPIC, filter);
    await Promise.all([courier.start(), sorter.start()]);
    this.#members.push({ courier, sorter });
    state.filters.push(filter);
    if (new Set(state.filters).size > 1) state.differSince ??= time.now;
    this.#world.count(state.differSince === undefined ? 'members that join' : 'members that join and differ');
    this.#excuse(state.filters);
  }

  /** A new master learns of an idle member only with its next heartbeat, and counts its saved filter until then. */
  async #areAllKnown(): Promise<boolean> {
    const { operator } = this.#world;
    const lists = await operator.insist('listing the members', (master) =>
      Promise.all(
        GROUPS.map((consumerGroup) =>
          operator.requests.json<{ connectionSet: object[] }>(master, 'GET_CONSUMER_CONNECTION_LIST', {
            consumerGroup,
          }),
        ),
      ),
    );
    return lists.every((list) => (list?.connectionSet.length ?? 0) >= this.#members.length);
  }

  /** The oldest member leaves. */
  async #leave(): Promise<void> {
    const { state } = this;
    this.#excuse(state.filters);
    this.#world.trace?.(`the member with ${state.filters[0]} leaves`);
    if (state.hasUnknown) state.expected.push(state.filters[0]!);
    state.filters.shift();
    this.#excuse(state.filters);
    await closeMember(this.#members.shift()!);
    if (new Set([...state.filters, ...state.expected]).size < 2) state.differSince = undefined;
  }

  /** Notes the parcels that members with these filters may pass over. */
  #excuse(filters: readonly string[]): void {
    const { differSince = Number.POSITIVE_INFINITY, expected, parcels } = this.state;
    for (const parcel of parcels.values()) {
      const wanting = filters.filter((filter) => filter.includes(parcel.tag)).length;
      parcel.mayBeFiltered ||= wanting === 0;
      const isUnwanted = wanting < filters.length || expected.some((filter) => !filter.includes(parcel.tag));
      parcel.mayBeUnprotected ||= isUnwanted && this.#world.time.now - differSince > GRACE_MS;
    }
  }

  #outcomeOf(parcel: Parcel | undefined): LocalTransactionState {
    if (parcel?.isUndecided) return 'UNKNOW';
    return parcel?.kind === 'committed' ? 'COMMIT_MESSAGE' : 'ROLLBACK_MESSAGE';
  }

  /** The local transaction runs only after the half message is acknowledged. */
  #answerTo(parcel: Parcel | undefined): LocalTransactionState {
    if (parcel !== undefined && parcel.isStored === undefined) return 'UNKNOW';
    return parcel?.isStored ? this.#outcomeOf(parcel) : 'ROLLBACK_MESSAGE';
  }

  async #send(): Promise<void> {
    const { isCalm, random, setUp, time, trace } = this.#world;
    const name = `parcel${this.#serial++}`;
    const producer = this.#producer!;
    const parcel = newParcel(pick(random, KINDS), pick(random, ['red', 'blue']), time.now, random.int(4) === 0);
    this.#sentInEpisode++;
    parcel.isJammed = random.int(5) === 0;
    parcel.mayVanish = setUp.mode === 'pair' && !isCalm;
    this.state.parcels.set(name, parcel);
    this.#excuse(this.state.filters);
    trace?.(`send ${name}: ${parcel.kind}, ${parcel.tag}`);
    const message = { topic: TOPIC, body: name, keys: [name], tags: parcel.tag };
    if (parcel.kind === 'committed' || parcel.kind === 'rolled back') {
      parcel.isUndecided = random.int(2) === 0;
      const result = await attempt(producer.sendInTransaction(message, async () => this.#outcomeOf(parcel)));
      parcel.isStored = result?.status === 'SEND_OK';
      return;
    }
    if (parcel.kind !== 'plain') parcel.dueAt = time.now + 20 * HOUR_MS;
    const result = await attempt(producer.send(parcel.dueAt === 0 ? message : { ...message, deliverAt: parcel.dueAt }));
    if (result?.status !== 'SEND_OK') return;
    parcel.isStored =
      parcel.kind !== 'recalled' || (await attempt(producer.recall(TOPIC, result.recallHandle!))) !== undefined;
  }

  /** Acknowledges one in `oneIn` of the parcels. */
  async #pop({ courier }: Member, invisibleDurationMs: number, oneIn: number): Promise<void> {
    const { isCalm, random, time, trace } = this.#world;
    const poppedAt = time.now;
    const messages = await attempt(courier.receive({ maxMessages: 8, invisibleDurationMs, awaitDurationMs: 0 }));
    // A pop whose answer is lost may have taken any parcel that was neither acknowledged nor hidden.
    if (!isCalm || messages === undefined) {
      for (const one of this.state.parcels.values()) {
        one.mayRepeat ||= !one.isAcknowledged && one.hiddenUntil < time.now + 5000;
      }
    }
    for (const message of messages ?? []) {
      const parcel = this.state.parcels.get(nameIn(message.body))!;
      const acknowledges = random.int(oneIn) === 0;
      trace?.(
        `a courier gets ${nameIn(message.body)} for ${invisibleDurationMs} ms, and acknowledges: ${acknowledges}`,
      );
      parcel.hiddenUntil = poppedAt + invisibleDurationMs;
      parcel.isAcknowledged ||= acknowledges;
      if (acknowledges && !(await attempt(courier.ack(message).then(() => isCalm)))) parcel.mayRepeat = true;
    }
  }

  async #check(name: string): Promise<MessageFate | undefined> {
    const world = this.#world;
    const parcel = this.state.parcels.get(name)!;
    const { messages } = await world.operator.insist(`the trace of ${name}`, async () => {
      const answer = await world.operator.admin.traceMessage(name, TOPIC);
      const lack = answer.notes.find(({ text }) => !text.includes('may have expired'));
      if (lack !== undefined) throw new GantryError('RESPONSE', lack.text);
      return answer;
    });
    assert.ok(messages.length <= 1, `the trace of ${name} has ${messages.length} messages`);
    const [fate] = messages;
    world.trace?.(`trace ${name}: ${JSON.stringify([fate?.text, ...(fate?.groups.map(({ text }) => text) ?? [])])}`);
    // The master may have changed since the last audit.
    if (!parcel.mayBeFiltered && fate?.groups.some(({ state }) => state === 'filtered')) {
      this.state.hasUnknown ||= !(await this.#areAllKnown());
    }
    this.#excuse(this.state.filters);
    // A pull that went to a slave during a fault waits there for the next parcel.
    const earlier = [...this.state.parcels.values()].filter((one) => one.isSorted && one.sentAt < parcel.sentAt);
    const since = Math.max(0, ...earlier.filter(({ kind }) => kind === 'plain').map(({ sentAt }) => sentAt));
    parcel.mayBeUnseen = world.faultTimes.some(({ to }) => to >= since);
    checkFate(name, parcel, fate, world.time.now, mayHaveExpired(world, parcel.sentAt));
    for (const { state } of fate === undefined ? [] : [fate, ...fate.groups]) world.count(`traces: ${state}`);
    return fate;
  }
}

async function closeMember({ courier, sorter }: Member): Promise<void> {
  await Promise.all([courier.close(), sorter.close()]);
}
