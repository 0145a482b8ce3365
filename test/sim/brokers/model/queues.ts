// Queues that are read by offset. Each acknowledged message stays where its answer said until it expires, no offset is
// given out twice, and a queue that was deleted and made again has none of its old messages.

import assert from 'node:assert/strict';
import { lightQueueOf, retryTopic } from '../../../../src/protocol/index.ts';
import { weighted } from '../odds.ts';
import { attempt } from '../operator.ts';
import { HOUR_MS, LONG_KEEP_HOURS } from '../set-up.ts';
import {
  createGroup,
  createTopic,
  deleteGroup,
  deleteTopic,
  type Feature,
  type FeatureContext,
  isAtRisk,
  mayHaveExpired,
  nameIn,
  pick,
  queueOf,
  readQueue,
} from './feature.ts';

/** One way to have queues. */
interface Kind {
  readonly topic: string;
  readonly queues: number;
  /** The share of the steps that it gets. */
  readonly weight: number;
  /** A topic that is idle gets messages only in the first hour and after the third day, so all of them can expire. */
  readonly isIdle?: boolean;
  /** Its messages are sent to this lite topic, and read from there. */
  readonly liteTopic?: string;
  readonly attributes?: string;
  /** The topic holds the retries of this group, and is deleted with it. */
  readonly group?: string;
  readonly isDeleted?: boolean;
  /** A bucket keeps it longer than the log. */
  readonly isKept?: boolean;
}

const KINDS: readonly Kind[] = [
  { topic: 'busy', queues: 2, weight: 6, isKept: true },
  { topic: 'idle', queues: 1, weight: 2, isIdle: true },
  { topic: 'purged', queues: 2, weight: 3, isDeleted: true, isKept: true },
  { topic: retryTopic('retired'), queues: 1, weight: 1, group: 'retired', isDeleted: true },
  { topic: 'chats', queues: 1, weight: 1, liteTopic: 'room', attributes: '+message.type=LITE', isDeleted: true },
];

interface TopicState {
  exists: boolean;
  /** For each queue, the messages that were acknowledged or read, by offset. */
  queues: Array<Map<number, { name: string; sentAt: number }>>;
  /** The messages whose sends have failed. They may turn up once, even after a deletion, as a request can be late. */
  unsure: Map<string, number>;
}

export class Queues implements Feature {
  state: Map<string, TopicState> = new Map(
    KINDS.map(({ topic }) => [topic, { exists: false, queues: [], unsure: new Map() }]),
  );
  readonly senders = 2;
  readonly toleratesLoss = true;
  readonly #world: FeatureContext;
  readonly #kinds: readonly Kind[];
  readonly #draws: readonly Kind[];
  /** How many sends to each topic are under way. A topic is not deleted meanwhile, so the order of both is known. */
  readonly #sending = new Map<string, number>();
  readonly #changing = new Set<string>();
  /** These were created or deleted while a power failure could undo that. The operator repeats it before the audit. */
  readonly #atRisk = new Set<Kind>();
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
    this.#kinds = KINDS.filter(({ isDeleted }) => !isDeleted || world.setUp.features.includes('deletions'));
    this.#draws = weighted(this.#kinds, ({ weight }) => weight);
  }

  async create(): Promise<void> {
    for (const kind of this.#kinds) await this.#create(kind);
    for (const kind of this.#kinds) await this.#send(kind);
  }

  async step(): Promise<void> {
    const { isCalm, random, setUp, time } = this.#world;
    const kind = pick(random, this.#draws);
    const { topic } = kind;
    if (this.#changing.has(topic)) return;
    const { exists } = this.state.get(topic)!;
    const mayChange = kind.isDeleted && !this.#sending.get(topic) && (setUp.waitsForReplicas || isCalm);
    if (!exists && !mayChange) return;
    if (exists && !(mayChange && random.int(8) === 0)) {
      const isQuiet = kind.isIdle && time.skipped > HOUR_MS && (time.skipped < 96 * HOUR_MS || random.int(8) > 0);
      return isQuiet ? undefined : await this.#send(kind);
    }
    this.#changing.add(topic);
    if (setUp.mode === 'dledger' && isAtRisk(this.#world)) this.#atRisk.add(kind);
    await (exists ? this.#delete(kind) : this.#create(kind));
    this.#changing.delete(topic);
  }

  /** Fills more than a file of the log, so that all earlier messages lie in files that can expire. */
  async fill(bytes: number): Promise<void> {
    await Promise.all(Array.from({ length: Math.ceil(bytes / 3000) }, () => this.#send(KINDS[0]!, 3000)));
  }

  /** Notes the place of a message, at which it must then stay. */
  noteSeen(topic: string, queueId: number, offset: number, name: string): void {
    const { queues, unsure } = this.state.get(topic)!;
    const known = queues[queueId]!.get(offset);
    const place = `${topic}:${queueId}@${offset}`;
    if (known !== undefined) return assert.ok(known.name === name, `${place} is ${name}, but was ${known.name}`);
    assert.ok(unsure.has(name), `${place} is ${name}, which was deleted or lies elsewhere`);
    queues[queueId]!.set(offset, { name, sentAt: unsure.get(name)! });
    unsure.delete(name);
  }

  /** Returns the names of the messages that a topic must still have. */
  keptIn(topic: string): string[] {
    const messages = this.state.get(topic)!.queues.flatMap((queue) => [...queue.values()]);
    return messages.filter(({ sentAt }) => !this.#mayHaveExpired(topic, sentAt)).map(({ name }) => name);
  }

  #mayHaveExpired(topic: string, sentAt: number): boolean {
    const isKept = this.#world.setUp.hasBucket && KINDS.some((kind) => kind.topic === topic && kind.isKept);
    return !isKept && mayHaveExpired(this.#world, sentAt);
  }

  async audit(): Promise<void> {
    const { operator, random } = this.#world;
    for (const kind of this.#atRisk) {
      const { exists } = this.state.get(kind.topic)!;
      await this.#delete(kind);
      if (exists) await this.#create(kind);
    }
    this.#atRisk.clear();
    const answer = await operator.ask('GET_ALL_TOPIC_CONFIG', null);
    const { topicConfigTable } = JSON.parse(Buffer.from(answer.body).toString()) as { topicConfigTable: object };
    for (const kind of this.#kinds) {
      const { exists, queues } = this.state.get(kind.topic)!;
      assert.equal(kind.topic in topicConfigTable, exists, `${kind.topic} ${exists ? 'is gone' : 'has come back'}`);
      for (const queueId of queues.keys()) await this.#auditQueue(kind, queueId);
    }
    const kept = this.keptIn('busy');
    if (kept.length === 0) return;
    const key = pick(random, kept);
    const found = await operator.insist('a look-up by key', () => operator.admin.queryMessage('busy', key));
    assert.deepEqual(
      found.map(({ body }) => nameIn(body)),
      [key],
      `the look-up of the key ${key} finds ${found.length} messages`,
    );
  }

  /** Compares what consumers get from a slave with the model. */
  async auditSlave(address: string): Promise<void> {
    for (const kind of KINDS.filter(({ isDeleted }) => !isDeleted)) {
      for (let queueId = 0; queueId < kind.queues; queueId++) await this.#auditQueue(kind, queueId, address);
    }
  }

  async #auditQueue({ topic, liteTopic }: Kind, queueId: number, slave?: string): Promise<void> {
    const { names, end } = await readQueue(
      this.#world,
      liteTopic ? lightQueueOf(topic, liteTopic) : topic,
      queueId,
      slave,
    );
    for (const [offset, name] of names) this.noteSeen(topic, queueId, offset, name);
    const { queues, unsure } = this.state.get(topic)!;
    const expected = queues[queueId]!;
    for (const [offset, { name, sentAt }] of expected) {
      const place = `${topic}:${queueId}@${offset}${slave === undefined ? '' : ` on the slave ${slave}`}`;
      assert.ok(names.has(offset) || this.#mayHaveExpired(topic, sentAt), `${name} at ${place} is lost`);
      assert.ok(offset < end, `the queue of ${place} ends at ${end}, so its offsets are given out again`);
      if (!names.has(offset)) this.#world.count('expired messages');
    }
    const unexplained = end - expected.size - unsure.size;
    assert.ok(unexplained <= 0, `${topic}:${queueId} ends at ${end}, but has had only ${expected.size} messages`);
  }

  async #send({ topic, queues, liteTopic }: Kind, bytes = 20 + this.#world.random.int(3) * 200): Promise<void> {
    const { application, random, time, trace } = this.#world;
    const state = this.state.get(topic)!;
    const queueId = random.int(queues);
    const names = Array.from(
      { length: topic === 'busy' && bytes < 100 ? 1 + random.int(3) : 1 },
      () => `m${this.#serial++}`,
    );
    for (const name of names) state.unsure.set(name, time.now);
    const messages = names.map((name) => ({ topic, keys: name, body: name.padEnd(bytes) }));
    const options = { queue: queueOf(topic, queueId) };
    this.#sending.set(topic, (this.#sending.get(topic) ?? 0) + 1);
    const result = await attempt(
      liteTopic !== undefined
        ? this.#sendLite(topic, liteTopic, names[0]!)
        : messages.length > 1
          ? application.producer.sendBatch(messages, options)
          : application.producer.send(messages[0]!, options),
    );
    this.#sending.set(topic, this.#sending.get(topic)! - 1);
    trace?.(`send ${names} to ${topic}:${queueId}: ${result?.status ?? 'failed'} ${result?.queueOffset ?? ''}`);
    if (result?.status !== 'SEND_OK') return;
    this.#world.count('acknowledged messages');
    if (isAtRisk(this.#world)) return;
    for (const [at, name] of names.entries()) this.noteSeen(topic, queueId, result.queueOffset + at, name);
  }

  /** Our client can't send to a lite topic. The parent has one queue and this one lite topic, so offsets are equal. */
  async #sendLite(topic: string, liteTopic: string, name: string): Promise<{ status: string; queueOffset: number }> {
    const { operator, time } = this.#world;
    const properties = `UNIQ_KEY\x01${name}\x02__LITE_TOPIC\x01${liteTopic}\x02`;
    const fields = { a: 'shop', b: topic, c: 'TBW102', d: 1, e: 0, f: 0, g: time.now, h: 0, i: properties };
    const { ext } = await operator.atMaster((master) =>
      operator.requests.ask(master, 'SEND_MESSAGE_V2', fields, { body: name }),
    );
    return { status: 'SEND_OK', queueOffset: Number(ext['queueOffset']) };
  }

  async #create({ topic, queues, attributes, group, isKept }: Kind): Promise<void> {
    if (group !== undefined) await createGroup(this.#world, group);
    await createTopic(this.#world, topic, queues, isKept ? `+reserve.time=${LONG_KEEP_HOURS}` : attributes);
    this.#world.trace?.(`${topic} is created`);
    Object.assign(this.state.get(topic)!, { exists: true, queues: Array.from({ length: queues }, () => new Map()) });
  }

  async #delete({ topic, group }: Kind): Promise<void> {
    await (group === undefined ? deleteTopic(this.#world, topic) : deleteGroup(this.#world, group));
    this.#world.trace?.(`${topic} is deleted`);
    Object.assign(this.state.get(topic)!, { exists: false, queues: [] });
  }
}
