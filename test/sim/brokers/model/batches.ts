// A topic of the type BatchCQ stores a batch as one record, which takes as many offsets as it has messages. Each
// acknowledged message stays at its offset until it expires, and no offset is given out twice.

import assert from 'node:assert/strict';
import { decodeMessages, innerMessages, isInnerBatch } from '../../../../src/message/index.ts';
import { TOOLS_GROUP } from '../../../../src/protocol/index.ts';
import { attempt } from '../operator.ts';
import {
  createTopic,
  type Feature,
  type FeatureContext,
  mayHaveExpired,
  nameIn,
  type QueueContent,
  queueOf,
} from './feature.ts';

const TOPIC = 'readings';

interface State {
  /** The messages that were acknowledged or read, by offset. */
  readonly placed: Map<number, { name: string; sentAt: number }>;
  /** When each of the other messages was sent. It may turn up once. */
  readonly unsure: Map<string, number>;
}

export class Batches implements Feature {
  state: State = { placed: new Map(), unsure: new Map() };
  readonly #world: FeatureContext;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1, '+queue.type=BatchCQ');
    await this.step();
  }

  async step(): Promise<void> {
    const { application, random, time, trace } = this.#world;
    const { producer } = application;
    const names = Array.from({ length: 1 + random.int(4) }, () => `r${this.#serial++}`);
    for (const name of names) this.state.unsure.set(name, time.now);
    const messages = names.map((body) => ({ topic: TOPIC, body }));
    const options = { queue: queueOf(TOPIC) };
    const sending = names.length > 1 ? producer.sendBatch(messages, options) : producer.send(messages[0]!, options);
    const result = await attempt(sending);
    trace?.(`send ${names} to ${TOPIC}: ${result?.status ?? 'failed'} ${result?.queueOffset ?? ''}`);
    if (result?.status !== 'SEND_OK') return;
    for (const [at, name] of names.entries()) this.#place(result.queueOffset + at, name);
  }

  async audit(): Promise<void> {
    const { placed, unsure } = this.state;
    const { names, end } = await this.#world.operator.insist(`reading ${TOPIC}`, (master) => this.#read(master));
    for (const [offset, name] of names) this.#place(offset, name);
    for (const [offset, { name, sentAt }] of placed) {
      assert.ok(names.has(offset) || mayHaveExpired(this.#world, sentAt), `${name} at ${TOPIC}@${offset} is lost`);
      assert.ok(offset < end, `${TOPIC} ends at ${end}, so its offset ${offset} is given out again`);
    }
    assert.ok(end <= placed.size + unsure.size, `${TOPIC} ends at ${end}, but has had only ${placed.size} messages`);
  }

  #place(offset: number, name: string): void {
    const { placed, unsure } = this.state;
    const known = placed.get(offset)?.name;
    if (known === name) return;
    assert.ok(known === undefined, `${TOPIC}@${offset} is ${name}, but was ${known}`);
    assert.ok(unsure.has(name), `${TOPIC}@${offset} is ${name}, which lies elsewhere`);
    placed.set(offset, { name, sentAt: unsure.get(name)! });
    unsure.delete(name);
  }

  async #read(master: string): Promise<QueueContent> {
    const { requests } = this.#world.operator;
    const queue = { topic: TOPIC, queueId: 0 };
    const end = Number((await requests.ask(master, 'GET_MAX_OFFSET', queue)).ext['offset']);
    const names = new Map<number, string>();
    for (let queueOffset = 0, idle = 0; queueOffset < end && idle < 3;) {
      const fields = { ...queue, consumerGroup: TOOLS_GROUP, queueOffset, maxMsgNums: 32 };
      const { records, next } = await requests.pull(master, fields);
      for (const record of decodeMessages(records)) {
        if (isInnerBatch(record)) this.#world.count('reads of a batch in one record');
        const messages = isInnerBatch(record) ? innerMessages(record, record.body) : [record];
        for (const message of messages) names.set(message.queueOffset, nameIn(message.body));
      }
      idle = next > queueOffset ? 0 : idle + 1;
      queueOffset = Math.max(queueOffset, next);
    }
    return { names, end };
  }
}
