// Derives the unfinished messages without order from what is stored, when a broker begins to lead. Pops go on
// meanwhile, and the account is unknown. The places are read in the order in which records pass through them:
//
//   kvStore ─► timer ─► revive topic       check points, less their acknowledgements, go to OpenPops
//   timer, delay levels                    copies go to WaitingCopies
//
// Only what these services have yet to handle is read, so the cost does not grow with the log.
//
// The records are matched as a stream, so memory follows the unfinished messages. A check point adds its messages, and
// an acknowledgement removes them. Whatever the invisible time, the timer has the check point one second before its
// acknowledgements, so a finished pop is held only while that second is read.
//
// An acknowledgement can also be read before its check point: that may have moved on to the revive topic meanwhile, or
// be there twice after a crash. Remembering every acknowledgement for this case would take memory for each finished
// pop. Instead, a second pass applies the acknowledgements once more to whatever the first has left.

import {
  bufferOf,
  errorText,
  getOrCreate,
  RateLimitedWarning,
  RETRY_MS,
  type Timer,
  TimeSlice,
} from '../../../common/index.ts';
import {
  BATCH_ACK_TAG,
  CK_TAG,
  decodeAckMsg,
  decodeBatchAckMsg,
  decodeCheckPoint,
  type PopCheckPoint,
  PropertyName,
  type StoredMessage,
} from '../../../message/index.ts';
import { isRetryTopic, REVIVE_GROUP, SCHEDULE_TOPIC, TIMER_TOPIC } from '../../../protocol/index.ts';
import { batchesFrom } from '../../base/queue-batches.ts';
import type { GroupQueue } from '../../state/owed/owed-messages.ts';
import type { OrderContext } from '../account/adoption.ts';
import { deliveryKey } from '../popped/keeper.ts';
import { MAX_ACCOUNTED, OpenPop, OpenPops } from './job-table.ts';
import { checkPointOf, decodeRow } from './kv/pop-row.ts';
import { makesSense, messagesOf } from './matcher.ts';
import { isForeign, precedesDeletion, whyDropped } from './revive/message-reviver.ts';

const MAX_RETRY_MS = 60_000;
const NO_ROOM = `a queue has more than ${MAX_ACCOUNTED} of them`;

export class AccountRebuild {
  readonly #deps: OrderContext;
  readonly #warnings: RateLimitedWarning;
  readonly #listeners = new Set<() => void>();
  #state: 'stopped' | 'rebuilding' | 'done' = 'stopped';
  #attempt: Attempt | undefined;
  #retry: Timer | undefined;
  #retryMs = RETRY_MS;
  #wasDone = false;

  constructor(deps: OrderContext) {
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
    // A failed write may have taken acknowledgements with it.
    deps.store.watchLog({ cut: () => this.repeat() });
  }

  /** A broker that does not lead keeps no account. It knows only if nothing was ever popped. */
  get isKnown(): boolean {
    return this.#state === 'stopped' ? !this.#mayHavePops() : this.#state === 'done';
  }

  get isUnderway(): boolean {
    return this.#state === 'rebuilding';
  }

  /** Whether this master has yet to count for the first time. During a repetition, the account keeps its pops. */
  get isFirstUnderway(): boolean {
    return this.isUnderway && !this.#wasDone;
  }

  start(): void {
    this.#wasDone = false;
    this.#state = this.#mayHavePops() ? 'rebuilding' : 'done';
    if (this.#state === 'rebuilding') void this.#run();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancel();
    this.#retry?.cancel();
    this.#retry = undefined;
  }

  /** Makes the account unknown until it has been derived once more. */
  repeat(): void {
    if (this.#state === 'stopped' || this.#retry !== undefined || !this.#mayHavePops()) return;
    this.#wasDone ||= this.#state === 'done';
    this.#state = 'rebuilding';
    this.#cancel();
    this.#retry = this.#deps.clock.after(this.#retryMs, () => {
      this.#retry = undefined;
      void this.#run();
    });
  }

  /** Calls `listener` after each rebuild, until the returned function is called. */
  whenDone(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Must be called for each delivery that ends. One that is replaced is acknowledged; one that is revived is not. */
  ended(queue: GroupQueue, popTime: number, offsets: readonly number[], isAcknowledged: boolean): void {
    this.#attempt?.ended(queue, popTime, offsets, isAcknowledged);
  }

  #mayHavePops(): boolean {
    const { pop, store } = this.#deps;
    if (pop.rows !== undefined || store.maxOffsetInQueue(TIMER_TOPIC, 0, false) > 0) return true;
    return store.queueIdsOf(pop.revive.topic).length > 0;
  }

  #cancel(): void {
    if (this.#attempt !== undefined) this.#attempt.isCancelled = true;
    this.#attempt = undefined;
  }

  async #run(): Promise<void> {
    const attempt = new Attempt(this.#deps);
    this.#attempt = attempt;
    const failure = await attempt.run().then(() => undefined, errorText);
    if (attempt.isCancelled) return;
    this.#attempt = undefined;
    if (failure !== undefined) {
      this.#warnings.warn(
        'rebuild',
        `unfinished jobs are not counted, so retention, moves and drains wait: ${failure}`,
      );
      this.repeat();
      this.#retryMs = Math.min(MAX_RETRY_MS, 2 * this.#retryMs);
      return;
    }
    this.#state = 'done';
    this.#retryMs = RETRY_MS;
    for (const listener of this.#listeners) listener();
  }
}

class Attempt {
  isCancelled = false;
  readonly #deps: OrderContext;
  readonly #slice: TimeSlice;
  /** The messages that have a check point, and no acknowledgement so far, by `queueKey`. */
  readonly #open = new Map<string, GroupQueue & { readonly pops: OpenPops }>();
  /** The deliveries that have ended here, and whose check points may yet be read, by `deliveryKey`. */
  readonly #ended = new Set<string>();
  readonly #startMs: number;
  #phase: 'rows' | 'first pass' | 'second pass' = 'rows';

  constructor(deps: OrderContext) {
    this.#deps = deps;
    this.#slice = new TimeSlice(deps.clock);
    this.#startMs = deps.clock.now();
  }

  ended(queue: GroupQueue, popTime: number, offsets: readonly number[], isAcknowledged: boolean): void {
    this.#remove(queue, popTime, offsets);
    if (this.#phase === 'second pass') return;
    // The pops that are made meanwhile have no bound, and need no note: if their check point is in this log, so are their
    // acknowledgements. Those of an older pop may go to another broker, and in kvStore they only delete a row.
    if (isAcknowledged && popTime > this.#startMs && this.#phase !== 'rows') return;
    for (const offset of offsets) this.#ended.add(deliveryKey(queue, offset, popTime));
  }

  /** @throws if something can't be read now, or after a cancellation */
  async run(): Promise<void> {
    const { config, offsets, pop, schedule, store, topics } = this.#deps;
    // The revive service may pass an acknowledgement after its check point has been read here.
    const positions = new Map(offsets.find(REVIVE_GROUP, pop.revive.topic)?.committed);
    const { wrote } = store.watermarks;
    // The name of a retry topic of pops has a separator between group and topic.
    const retryTopics = Array.from(topics.all(), ({ topicName }) => topicName).filter(
      (name) => isRetryTopic(name) && /[_+]/.test(name),
    );
    pop.copies.clear();
    await pop.rows?.scanAll((_, value) => {
      const row = decodeRow(Buffer.from(value));
      this.#addPoint(row && checkPointOf(row, config.brokerName), wrote);
    });
    this.#phase = 'first pass';
    await this.#pass(positions, retryTopics);
    this.#phase = 'second pass';
    for (const queueId of retryTopics.length === 0 ? [] : store.queueIdsOf(SCHEDULE_TOPIC)) {
      await this.#read(batchesFrom(store, SCHEDULE_TOPIC, queueId, schedule.nextOffset(queueId + 1)));
    }
    if ([...this.#open.values()].some(({ pops }) => pops.size > 0)) await this.#pass(positions, []);
    await this.#enter();
  }

  /** Reads the records for the revive topic from `positions` on, and the timer's copies for `retryTopics`. */
  async #pass(positions: ReadonlyMap<number, number>, retryTopics: readonly string[]): Promise<void> {
    const { pop, store, timer } = this.#deps;
    const { topic } = pop.revive;
    await this.#read(timer.pending(new Set([topic, ...retryTopics])));
    for (const queueId of store.queueIdsOf(topic)) {
      await this.#read(batchesFrom(store, topic, queueId, (positions.get(queueId) ?? -1) + 1));
    }
  }

  async #read(batches: AsyncIterable<StoredMessage[]>): Promise<void> {
    for await (const batch of batches) {
      if (this.#slice.step(Math.max(1, batch.length))) await this.#slice.next();
      this.#check();
      for (const record of batch) this.#take(record);
    }
  }

  #check(): void {
    if (this.isCancelled) throw new Error('the rebuild is cancelled');
  }

  #take(record: StoredMessage): void {
    const { pop, store } = this.#deps;
    const { physicalOffset, properties, topic } = record;
    const realTopic = properties.get(PropertyName.REAL_TOPIC) ?? topic;
    if (realTopic === pop.revive.topic) return this.#match(record);
    if (!isRetryTopic(realTopic) || physicalOffset < store.deletedBelow(realTopic)) return;
    if (!pop.copies.add(record)) throw new Error(NO_ROOM);
  }

  /** The revive service names the records that are invalid. */
  #match({ body, physicalOffset, properties }: StoredMessage): void {
    const tag = properties.get(PropertyName.TAGS);
    if (tag === CK_TAG && this.#phase === 'second pass') return;
    const json = bufferOf(body).toString();
    if (tag === CK_TAG) return this.#addPoint(decodeCheckPoint(json), physicalOffset);
    const batch = tag === BATCH_ACK_TAG ? decodeBatchAckMsg(json) : undefined;
    const ack = batch ?? decodeAckMsg(json);
    if (ack !== undefined && !isForeign(this.#deps, ack)) {
      this.#remove(ack, ack.popTime, batch?.ackOffsets ?? [ack.ackOffset]);
    }
  }

  #addPoint(ck: PopCheckPoint | undefined, physicalOffset: number): void {
    if (ck === undefined || !makesSense(ck) || isForeign(this.#deps, ck)) return;
    if (precedesDeletion(this.#deps, ck, physicalOffset)) return;
    const { group, popTime, queueId, topic } = ck;
    const { pops } = getOrCreate(this.#open, queueKey(ck), () => ({ group, topic, queueId, pops: new OpenPops() }));
    const entry = OpenPop.of(ck);
    entry.logEnd = physicalOffset;
    for (const offset of messagesOf(ck)) {
      if (this.#ended.size > 0 && this.#ended.has(deliveryKey(ck, offset, popTime))) continue;
      if (!pops.add(offset, entry)) throw new Error(NO_ROOM);
    }
  }

  #remove(queue: GroupQueue, popTime: number, offsets: readonly number[]): void {
    const pops = this.#open.get(queueKey(queue))?.pops;
    for (const offset of offsets) pops?.remove(offset, popTime);
  }

  async #enter(): Promise<void> {
    for (const queue of this.#open.values()) {
      for (const offset of queue.pops.offsets()) {
        this.#check();
        for (const entry of queue.pops.all(offset)) this.#enterOne(queue, offset, entry);
        if (this.#slice.step()) await this.#slice.next();
      }
    }
    this.#check();
  }

  #enterOne({ group, queueId, topic }: GroupQueue, offset: number, entry: OpenPop): void {
    const { clock, pop, store } = this.#deps;
    const popped = { group, topic, queueId, popTime: entry.popTime, brokerName: undefined };
    if (!store.hasQueue(topic, queueId) || whyDropped(this.#deps, popped, entry.logEnd, clock.now()) !== undefined) {
      return;
    }
    if (!pop.queues.of(topic, group, queueId).open.add(offset, entry)) throw new Error(NO_ROOM);
  }
}

function queueKey({ group, queueId, topic }: GroupQueue): string {
  return `${topic}@${group}@${queueId}`;
}
