// Groups of every kind read one topic, on a machine of their own, from the start of a history to its end. A producer
// that retries sends to that topic, and the operator may delete it under both and create it again.
//
// Every acknowledged message that the topic has after a recovery must reach every group that `doctor` has not named.
// That holds whatever was lost before, and although the lost messages' offsets have been given to new ones.

import assert from 'node:assert/strict';
import {
  type ClientOptions,
  Producer,
  PullConsumer,
  PushConsumer,
  type ReceivedMessage,
  SimpleConsumer,
  Worker,
} from '../../../../src/client/index.ts';
import { attempt } from '../operator.ts';
import {
  createGroup,
  createTopic,
  deleteTopic,
  type Feature,
  type FeatureContext,
  isKept,
  mayHaveExpired,
  nameIn,
  readQueue,
} from './feature.ts';

const TOPIC = 'news';
const QUEUES = 2;
const MAX_DELIVERY_MS = 75_000;

type Receive = (message: ReceivedMessage) => void;
type Options = ClientOptions & { group: string; consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' };
type Start = (options: Options, receive: Receive, world: FeatureContext) => Promise<void>;

function startPushing(consumer: PushConsumer | Worker): Promise<void> {
  consumer.subscribe(TOPIC, '*');
  return consumer.start();
}

/** Runs a consumer's loop until the history ends. */
function repeat({ time }: FeatureContext, turn: () => Promise<unknown>): void {
  const loop = async (): Promise<void> => {
    for (;;) if ((await attempt(turn().then(() => true))) === undefined) await time.sleep(500);
  };
  loop().catch((error) => time.fail(error));
}

/** How a member of each kind of group is started. */
const KINDS: Readonly<Record<string, Start>> = {
  clustering: (options, handler) => startPushing(new PushConsumer({ ...options, handler })),
  orderly: (options, orderlyHandler) => startPushing(new PushConsumer({ ...options, orderlyHandler })),
  broadcasting: (options, handler) =>
    startPushing(new PushConsumer({ ...options, handler, messageModel: 'BROADCASTING' })),
  working: (options, receive, { random, time }) => {
    const handler = async (message: ReceivedMessage): Promise<void> => {
      // Some jobs outlast their lease, and so run through a fault.
      if (random.int(15) === 0) await time.sleep(random.int(12_000));
      receive(message);
    };
    return startPushing(new Worker({ ...options, handler, popInvisibleTime: 5000 }));
  },
  pulling: async (options, receive, world) => {
    const consumer = new PullConsumer(options);
    await consumer.subscribe(TOPIC, '*');
    await consumer.start();
    repeat(world, async () => (await consumer.poll()).forEach(receive));
  },
  popping: async (options, receive, world) => {
    const consumer = new SimpleConsumer(options);
    await consumer.start();
    await consumer.subscribe(TOPIC, '*');
    repeat(world, async () => {
      const messages = await consumer.receive({ maxMessages: 16, invisibleDurationMs: 3000, awaitDurationMs: 5000 });
      messages.forEach(receive);
      await Promise.all(messages.map((message) => attempt(consumer.ack(message))));
    });
  },
};

export class Readers implements Feature {
  /** The acknowledged messages since the topic was created. One that `isKept` must not be lost. */
  state: Map<string, { sentAt: number; isKept: boolean }> = new Map();
  readonly senders = 3;
  readonly toleratesLoss = true;
  readonly #world: FeatureContext;
  readonly #boot: () => ClientOptions;
  readonly #members: Array<{ group: string; name: string; received: Set<string> }> = [];
  #producer: Producer | undefined;
  /** This grows when a deletion begins, and when the topic exists again. So it is odd in between. */
  #generation = 0;
  #serial = 0;

  /** `boot` starts the readers' machine, and returns the options of a client there. */
  constructor(world: FeatureContext, boot: () => ClientOptions) {
    this.#world = world;
    this.#boot = boot;
  }

  async create(): Promise<void> {
    const world = this.#world;
    const options = { ...this.#boot(), localOffsetStoreDir: '/data/offsets' };
    await createTopic(world, TOPIC, QUEUES);
    const kinds = Object.keys(KINDS);
    for (let n = 0; n < 3; n++) {
      const [group] = kinds.splice(world.random.int(kinds.length), 1) as [string];
      await createGroup(world, group, { retryMaxTimes: 1000 });
      for (let left = 1 + Number(world.random.int(3) === 0); left > 0; left--) await this.#join(group, options);
    }
  }

  async connect(): Promise<Producer[]> {
    this.#producer = new Producer({ client: this.#world.application.client, group: 'agency' });
    await this.#producer.start();
    return [this.#producer];
  }

  async step(): Promise<void> {
    const { random, setUp, time, trace } = this.#world;
    const generation = this.#generation;
    const isSteady = generation % 2 === 0;
    if (isSteady && setUp.features.includes('deletions') && random.int(40) === 0) return await this.#recreate();
    const body = `news${this.#serial++}`;
    const sentAt = time.now;
    const result = await attempt(this.#producer!.send({ topic: TOPIC, body }));
    trace?.(`send ${body}: ${result?.status ?? 'failed'} ${result?.queue.queueId ?? ''}@${result?.queueOffset ?? ''}`);
    if (result?.status !== 'SEND_OK') return;
    this.state.set(body, {
      sentAt,
      isKept: isKept(this.#world, result) && isSteady && generation === this.#generation,
    });
  }

  async audit(): Promise<void> {
    const world = this.#world;
    const { operator, setUp, time } = world;
    // A replica that is late may have the deletion, and not what followed it.
    if (!setUp.waitsForReplicas) await createTopic(world, TOPIC, QUEUES);
    const stored = new Set<string>();
    for (let queueId = 0; queueId < QUEUES; queueId++) {
      for (const name of (await readQueue(world, TOPIC, queueId)).names.values()) stored.add(name);
    }
    for (const [name, { isKept, sentAt }] of this.state) {
      if (stored.has(name)) continue;
      assert.ok(!isKept || mayHaveExpired(world, sentAt), `${name} is lost from ${TOPIC}`);
      if (!mayHaveExpired(world, sentAt)) world.count('acknowledged messages that a fault or deletion has taken');
      this.state.delete(name);
    }
    for (const end = time.elapsed + MAX_DELIVERY_MS; ; await time.sleep(200)) {
      const lacking = ({ received }: { received: Set<string> }) =>
        [...this.state.keys()].filter((n) => !received.has(n));
      const late = this.#members.find((one) => !operator.namedGroups.has(one.group) && lacking(one).length > 0);
      if (late === undefined) break;
      assert.ok(time.elapsed < end, `${late.name} never gets ${lacking(late)}, and doctor has not named its group`);
    }
    if (operator.namedGroups.size > 0) world.count('audits that leave out a group which doctor has named');
  }

  /** The members of a group share its messages, unless it broadcasts. */
  async #join(group: string, options: ClientOptions): Promise<void> {
    const name = `${group}${this.#members.length}`;
    const other = group === 'broadcasting' ? undefined : this.#members.find((one) => one.group === group);
    const received = other?.received ?? new Set<string>();
    this.#members.push({ group, name, received });
    const receive: Receive = ({ body, queue, queueOffset }) => {
      this.#world.trace?.(`${name} gets ${nameIn(body)} from ${queue.topic}:${queue.queueId}@${queueOffset}`);
      received.add(nameIn(body));
    };
    const own = { ...options, instanceName: name, group, consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET' } as const;
    await KINDS[group]!(own, receive, this.#world);
  }

  async #recreate(): Promise<void> {
    const world = this.#world;
    this.#generation++;
    for (const message of this.state.values()) message.isKept = false;
    await deleteTopic(world, TOPIC);
    await world.time.sleep(world.random.int(2) * world.random.int(1000));
    await createTopic(world, TOPIC, QUEUES);
    world.trace?.(`${TOPIC} is created again`);
    this.#generation++;
  }
}
