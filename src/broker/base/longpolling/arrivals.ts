// Reports the arrival of messages to everything that waits for them: pulls, pops and notifications. The store accepts
// only one listener, and reports only the queues that it was asked to watch. This class is that listener. It keeps a
// queue watched while any request waits for it. RocketMQ calls this NotifyMessageArrivingListener.

import type { MessageStore, TagFilter } from '../../../store/index.ts';

const NO_BYTES = new Uint8Array(0);

/** A record that has arrived in a watched queue. One object is reused for all records, so nobody may keep it. */
export class Arrival {
  topic = '';
  queueId = 0;
  /** The queue offset after the record. */
  maxOffset = 0;
  tagsCode = 0;
  /** The record is in `bytes` from `start` to `end`. */
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;

  matches({ all, codes, record }: TagFilter): boolean {
    if (!all && !codes.has(this.tagsCode | 0)) return false;
    return record === undefined || record.matches(this.bytes, this.start, this.end);
  }
}

/** A service that waits for messages. */
export interface ArrivalWaiter {
  /** This runs for every record, so it must be cheap and must not throw. */
  arrived(arrival: Arrival): void;
  waitsFor(topic: string, queueId: number): boolean;
}

export class Arrivals {
  readonly #store: Pick<MessageStore, 'onArrival' | 'watch'>;
  readonly #waiters: ArrivalWaiter[] = [];
  #isListening = false;

  constructor(store: Pick<MessageStore, 'onArrival' | 'watch'>) {
    this.#store = store;
  }

  /** Starts reporting arrivals to `waiter`. */
  add(waiter: ArrivalWaiter): void {
    const waiters = this.#waiters;
    waiters.push(waiter);
    if (this.#isListening) return;
    this.#isListening = true;
    const arrival = new Arrival();
    this.#store.onArrival((topic, queueId, maxOffset, tagsCode, bytes, start, end) => {
      arrival.topic = topic;
      arrival.queueId = queueId;
      arrival.maxOffset = maxOffset;
      arrival.tagsCode = tagsCode;
      arrival.bytes = bytes;
      arrival.start = start;
      arrival.end = end;
      for (let i = 0; i < waiters.length; i++) waiters[i]!.arrived(arrival);
      // The bytes may be a large part of the log, which must not stay in memory because of this object.
      arrival.bytes = NO_BYTES;
    });
  }

  remove(waiter: ArrivalWaiter): void {
    const index = this.#waiters.indexOf(waiter);
    if (index >= 0) this.#waiters.splice(index, 1);
  }

  /** Asks the store to report the arrivals in a queue. */
  watch(topic: string, queueId: number): void {
    this.#store.watch(topic, queueId, true);
  }

  /** Ends the reports for a queue, unless another service still waits for it. */
  release(topic: string, queueId: number): void {
    for (const waiter of this.#waiters) if (waiter.waitsFor(topic, queueId)) return;
    this.#store.watch(topic, queueId, false);
  }
}
