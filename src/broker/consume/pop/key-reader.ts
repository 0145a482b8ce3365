// Reads messages to learn their sharding keys, on behalf of a pop that is ordered by key. There are three kinds of
// reads:
//
//   verify   once after a start or a failover: does the saved state describe this queue?
//   search   for the next message of a key whose later offsets are not cached
//   scan     new messages
//
// The methods are generators that yield the result of each call to the store, so that the caller waits only if the disk
// is needed. The unused end of the pop's answer buffer serves as scratch space for the records.

import { viewOf } from '../../../common/index.ts';
import {
  nameBytes,
  PropertyName,
  PropertyTable,
  RecordOutcome,
  RecordView,
  readRecord,
  Verify,
} from '../../../message/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import type { TagFilter } from '../../../store/index.ts';
import { GetMessageStatus, type GetResult, MAX_SCAN_MS } from '../../../store/index.ts';
import type { KeyQueue } from '../by-key/key-queue.ts';
import { HELD_QUEUE_PROPERTY } from '../by-key/key-queue.ts';
import { GO_KEY_PROPERTY } from '../popped/key-names.ts';
import { splitCopied } from './answer-records.ts';
import type { Pop } from './pop.ts';
import type { VisitContext } from './visit-dependencies.ts';

export type KeySteps<T = void> = Generator<Promise<void> | undefined, T>;

export const SCAN_MESSAGES = 32;
const SCAN_BYTES = 256 * 1024;
/**
 * A pop stops reading sharding keys after this many reads or bytes, or after `MAX_SCAN_MS`, so that other work can run.
 * A long-polling pop is then resumed automatically.
 */
const MAX_READS = 1024;
const MAX_BYTES = 2 * 1024 * 1024;
/**
 * A read that finds nothing counts as this many reads against MAX_READS, because its filter may have rejected thousands
 * of messages.
 */
const EMPTY_READ_WEIGHT = 10;
const NAMES = new Map(
  [PropertyName.SHARDING_KEY, GO_KEY_PROPERTY, HELD_QUEUE_PROPERTY].map((name) => [name, nameBytes(name)]),
);
const record = new RecordView();
const properties = new PropertyTable();
const byName = { get: (name: string) => properties.get(NAMES.get(name)!) };
const message = { name: '', queueOffset: 0, physicalOffset: 0, storeTimestamp: 0 };

export class KeyReader {
  /** True after a read has made no progress, so that repeating it now would not help. */
  isStalled = false;
  readonly #context: VisitContext;
  readonly #pop: Pop;
  readonly #result: GetResult;
  readonly #endsAtMs: number;
  #reads = 0;
  #bytes = 0;
  /** The bytes of the memory budget that the pop has reserved for reading the sharding keys of messages. */
  #room = 0;
  #view: DataView | undefined = undefined;

  constructor(context: VisitContext, pop: Pop, result: GetResult) {
    this.#context = context;
    this.#pop = pop;
    this.#result = result;
    this.#endsAtMs = context.clock.monotonic() + MAX_SCAN_MS;
  }

  get isSpent(): boolean {
    return this.#reads >= MAX_READS || this.#bytes >= MAX_BYTES || this.#context.clock.monotonic() >= this.#endsAtMs;
  }

  *verify(queue: KeyQueue): KeySteps {
    const { logger, pop, store } = this.#context;
    const { markOffset, queueId, topic } = queue;
    // The saved state is verified against the message at `markOffset`. A new master may have that message in its log,
    // but can't read it until it is confirmed. The verification is then left to a later pop.
    if (
      markOffset >= store.maxOffsetInQueue(topic, queueId) &&
      markOffset < store.maxOffsetInQueue(topic, queueId, false)
    ) {
      return;
    }
    if (!(yield* this.#read(queue, markOffset, 1, MATCH_ALL))) return;
    const found = this.#result.count > 0 ? this.#messageAt(queue, 0, this.#pop.bodyBytes) : undefined;
    queue.isVerified = found?.storeTimestamp === queue.markStoreMs;
    if (queue.isVerified) return queue.setMark(found!);
    logger.warn(`the saved keys of ${queue.id} describe other messages, so it resumes at offset ${queue.lowest}`);
    pop.order.byKey.remove(queue);
  }

  *search(queue: KeyQueue, filter: TagFilter): KeySteps {
    const from = queue.searching.first!.offset;
    if (!(yield* this.#read(queue, from, SCAN_MESSAGES, filter)) || !this.hasAdvanced(queue, from)) return;
    const { count, nextBeginOffset, sizes } = this.#result;
    const found: Array<typeof message> = [];
    for (let i = 0, at = this.#pop.bodyBytes; i < count; at += sizes[i++]!) {
      found.push({ ...this.#messageAt(queue, i, at) });
    }
    queue.searched(from, nextBeginOffset, found);
    this.#context.pop.keys.commit(queue);
  }

  *scan(queue: KeyQueue, filter: TagFilter): KeySteps {
    const from = queue.scanned;
    if (!(yield* this.#read(queue, from, SCAN_MESSAGES, filter)) || !this.hasAdvanced(queue, from)) return;
    const { count, nextBeginOffset, queueOffsets, sizes } = this.#result;
    let hasKeyless = false;
    let i = 0;
    for (let at = this.#pop.bodyBytes; i < count; at += sizes[i++]!) {
      const { name } = this.#messageAt(queue, i, at);
      if (queue.scan(name, message) === undefined) break;
      hasKeyless ||= name === '';
    }
    queue.scanned = i < count ? queueOffsets[i]! : nextBeginOffset;
    if (hasKeyless) this.#context.unordered.notInForce(queue.group, queue.topic, 'keyless');
    this.#context.pop.keys.commit(queue);
  }

  /**
   * Returns whether the last read, which began at the offset `from`, has made progress. If that offset turned out to
   * lie outside the queue, the state of the queue's sharding keys is corrected and the result is false.
   */
  hasAdvanced(queue: KeyQueue, from: number): boolean {
    const { keys, order, queues } = this.#context.pop;
    const { nextBeginOffset, status } = this.#result;
    this.#reads += this.#result.count === 0 ? EMPTY_READ_WEIGHT : 1;
    if (nextBeginOffset <= from) {
      this.isStalled = true;
      if (nextBeginOffset === from) return false;
      // The queue ends before the offset up to which its sharding keys were tracked, so their state is discarded.
      order.byKey.remove(queue);
      queues.of(queue.topic, queue.group, queue.queueId).commit(Math.min(queue.lowest, nextBeginOffset));
      return false;
    }
    if (status !== GetMessageStatus.OFFSET_TOO_SMALL) return true;
    queue.finishBefore(nextBeginOffset);
    keys.commit(queue);
    return false;
  }

  /**
   * Reads records of a queue into the unused end of the pop's answer buffer. Returns false if there is no memory for
   * them.
   */
  *#read({ queueId, topic }: KeyQueue, offset: number, maxMessages: number, filter: TagFilter): KeySteps<boolean> {
    const { store } = this.#context;
    const pop = this.#pop;
    const result = this.#result;
    const request = { topic, queueId, offset, maxMessages, maxBytes: SCAN_BYTES, filter };
    const cursor = store.cursor(result);
    yield cursor.select(request);
    const { totalBytes } = result;
    if (totalBytes > this.#room && !pop.takeMemory(totalBytes - this.#room)) {
      pop.lackedBytes = totalBytes;
      this.isStalled = true;
      return false;
    }
    this.#room = Math.max(this.#room, totalBytes);
    this.#bytes += totalBytes;
    pop.reserve(totalBytes);
    yield cursor.copy(pop.body, pop.bodyBytes);
    splitCopied(pop, result, request);
    this.#view = viewOf(pop.body);
    return true;
  }

  /**
   * Returns the sharding key and the position of a record of the last read. The returned object is reused by the next
   * call.
   */
  #messageAt(queue: KeyQueue, index: number, at: number): typeof message {
    const { body } = this.#pop;
    const { positions, queueOffsets, sizes } = this.#result;
    const isWhole =
      readRecord(body, this.#view!, at, at + sizes[index]!, Verify.STRUCTURE, record) === RecordOutcome.RECORD;
    properties.read(body, isWhole ? record.propertiesStart : 0, isWhole ? record.propertiesEnd : 0);
    message.queueOffset = queueOffsets[index]!;
    message.physicalOffset = isWhole ? record.physicalOffset : positions[index]!;
    message.storeTimestamp = record.storeTimestamp;
    message.name = queue.nameOf(message.queueOffset, byName);
    return message;
  }
}
