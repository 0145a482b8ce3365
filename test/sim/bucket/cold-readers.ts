// Reads messages that have left a broker's disk, and compares the answers with the model. Each read rejects with the
// broker's error, or with an AssertionError if the answer is wrong.

import assert from 'node:assert/strict';
import { javaHashUtf8 } from '../../../src/common/index.ts';
import { GetResult } from '../../../src/store/index.ts';
import { run } from '../../../src/store/log/segment/index.ts';
import type { ColdBroker } from './cold-broker.ts';
import type { Message, Model } from './cold-model.ts';

const describe = ({ topic, queueId, queueOffset, position }: Message): string =>
  `offset ${queueOffset} of ${topic}/${queueId} at ${position}`;

/** A reader takes a broker's messages as they are when it is made. */
export class Reader {
  readonly topic: string;
  /** The messages of the topic that have left the disk. */
  readonly old: readonly Message[];
  readonly #broker: ColdBroker;
  readonly #model: Model;

  constructor(model: Model, broker: ColdBroker, topic: string) {
    this.#model = model;
    this.#broker = broker;
    this.topic = topic;
    this.old = broker.disk.messagesOf(topic).filter(({ position }) => position < broker.disk.minimum);
  }

  /** Pulls once, and returns the offset at which a consumer goes on. */
  async pull(from: Message, maxMessages: number, maxBytes: number, tag?: string): Promise<number> {
    const { topic, queueId, queueOffset: offset } = from;
    const { disk, older } = this.#broker;
    const codes = new Set(tag === undefined ? [] : [javaHashUtf8(Buffer.from(tag), 0, tag.length)]);
    const request = { topic, queueId, offset, maxMessages, maxBytes, filter: { all: tag === undefined, codes } };
    const result = new GetResult();
    await run(older.selectSteps(request, result));
    const bytes = Buffer.alloc(result.totalBytes);
    if (result.elsewhere !== undefined) await run(result.elsewhere.copySteps(result, bytes, 0));
    let at = 0;
    const records = Array.from(result.sizes.subarray(0, result.count), (size) => {
      at += size;
      return bytes.subarray(at - size, at);
    });
    const next = result.nextBeginOffset;
    assert.ok(next > offset, `a pull makes no progress at ${describe(from)}`);
    const passed = disk.messagesOf(topic, queueId).slice(offset, next);
    const wanted = passed.filter((message) => message.tag === (tag ?? message.tag));
    const offsets = this.#compare('a pull', records, wanted).map(({ queueOffset }) => queueOffset);
    assert.deepEqual([...result.queueOffsets.subarray(0, result.count)], offsets, 'a pull gives wrong offsets');
    return next;
  }

  /** The answer may differ from the true offset only by messages that are not owed any more. */
  async byTime(queueId: number, timeMs: number): Promise<void> {
    const all = this.#broker.disk.messagesOf(this.topic, queueId);
    const offset = await this.#broker.older.firstSince(this.topic, queueId, timeMs);
    const expected = all.filter((message) => message.timeMs < timeMs).length;
    const between = all.slice(Math.min(offset, expected), Math.max(offset, expected));
    const missed = between.find((message) => this.#model.isOwed(message));
    assert.ok(!missed, `a search by time gives ${offset} for ${expected}, past ${missed && describe(missed)}`);
  }

  async byKey(key: string, begin: number, end: number, maxCount: number): Promise<void> {
    const records = await this.#broker.older.completeQuery([], {
      topic: this.topic,
      key,
      type: 'K',
      below: Number.POSITIVE_INFINITY,
      begin,
      end,
      maxCount,
    });
    const all = this.old.filter((message) => message.key === key && message.timeMs >= begin && message.timeMs <= end);
    // A full answer has the newest messages.
    const first = records.length < maxCount ? 0 : all.findIndex(({ bytes }) => bytes.equals(records[0]!));
    this.#compare('a look-up by key', records, all.slice(Math.max(0, first)));
  }

  async byId(message: Message): Promise<void> {
    const record = await this.#broker.older.recordAt(message.position);
    this.#compare('a look-up by id', record === undefined ? [] : [record], [message]);
  }

  /** The records must be messages of `expected`, in their order, and all that are owed. Returns those messages. */
  #compare(what: string, records: readonly Uint8Array[], expected: readonly Message[]): Message[] {
    const found: Message[] = [];
    let skipped: Message | undefined;
    for (const message of expected) {
      const record = records[found.length];
      if (record !== undefined && message.bytes.equals(record)) found.push(message);
      else if (this.#model.isOwed(message)) skipped ??= message;
    }
    assert.ok(found.length === records.length, `${what} gives a wrong message of ${this.topic}`);
    assert.ok(skipped === undefined, `${what} skips ${skipped && describe(skipped)}`);
    return found;
  }
}
