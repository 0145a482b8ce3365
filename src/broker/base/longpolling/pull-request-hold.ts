// Holds pulls that found no message, in a line for each queue. A message wakes all pulls whose filter it matches.
// RocketMQ calls this PullRequestHoldService.

import { type Clock, newMap, removeInner } from '../../../common/index.ts';
import type { MessageStore, TagFilter } from '../../../store/index.ts';
import { type Arrival, Arrivals, type ArrivalWaiter } from './arrivals.ts';
import type { WaitingRequest } from './waiting-request.ts';
import { Line, WaitingRoom } from './waiting-room.ts';

interface Queue {
  readonly topic: string;
  readonly queueId: number;
}

export interface HeldPull extends WaitingRequest, Queue {
  readonly group?: string;
  /** The pull waits for a message at this queue offset or later. */
  readonly offset: number;
  readonly filter: TagFilter;
  /** The monotonic time at which the pull is answered even if nothing has arrived. */
  readonly deadline: number;
}

type PullLine = Line<HeldPull, Queue>;

const SWEEP_MS = 250;
/**
 * Once in this many sweeps (every 5 s), a pull is also answered if its queue has new messages that don't match its
 * filter.
 */
const SWEEPS_PER_CATCH_UP = 20;

export class PullRequestHold implements ArrivalWaiter {
  readonly #store: MessageStore;
  readonly #arrivals: Arrivals;
  readonly #room: WaitingRoom<HeldPull, Queue>;
  readonly #topics = new Map<string, Map<number, PullLine>>();

  constructor(clock: Clock, store: MessageStore, arrivals: Arrivals = new Arrivals(store)) {
    this.#store = store;
    this.#arrivals = arrivals;
    this.#room = new WaitingRoom<HeldPull, Queue>(clock, {
      sweepMs: SWEEP_MS,
      lineOf: (pull) => this.#lineOf(pull),
      closed: (line) => this.#closed(line.key),
      swept: (line, sweep) => sweep % SWEEPS_PER_CATCH_UP === 0 && this.#catchUp(line),
      resumed: (ms) => store.times.wake.add(ms),
    });
  }

  start(): void {
    this.#arrivals.add(this);
  }

  stop(): void {
    this.#room.stop();
  }

  answerAll(): void {
    this.#room.answerAll();
  }

  get size(): number {
    return this.#room.size;
  }

  hold(pull: HeldPull): void {
    this.#room.hold(pull, pull.deadline);
  }

  /** Answers the pulls that wait for a topic, although nothing has arrived. */
  answer(topic: string): void {
    for (const line of this.#topics.get(topic)?.values() ?? []) this.#room.release(line, () => true);
  }

  /** Lets the pulls of one group run again at the end of the turn, although nothing has arrived. */
  wake(topic: string, group: string): void {
    for (const line of this.#topics.get(topic)?.values() ?? []) this.#room.wakeIf(line, isOfGroup, group);
  }

  waitsFor(topic: string, queueId: number): boolean {
    return this.#topics.get(topic)?.has(queueId) ?? false;
  }

  arrived(arrival: Arrival): void {
    const line = this.#topics.get(arrival.topic)?.get(arrival.queueId);
    if (line !== undefined && line.waits.length > 0) this.#room.wakeIf(line, isWokenBy, arrival);
  }

  #lineOf({ topic, queueId }: Queue): PullLine {
    const lines = this.#topics.getOrInsertComputed(topic, newMap);
    if (!lines.has(queueId)) lines.set(queueId, new Line({ topic, queueId }));
    this.#arrivals.watch(topic, queueId);
    return lines.get(queueId)!;
  }

  #closed({ topic, queueId }: Queue): void {
    removeInner(this.#topics, topic, queueId);
    this.#arrivals.release(topic, queueId);
  }

  /** Answers pulls that newer messages have not woken, so that their clients continue after those messages. */
  #catchUp(line: PullLine): void {
    const end = this.#store.maxOffsetInQueue(line.key.topic, line.key.queueId);
    this.#room.release(line, ({ request }) => request.offset < end);
  }
}

function isOfGroup(pull: HeldPull, group: string): boolean {
  return pull.group === group;
}

/**
 * A pull can wait beyond the end of its queue if the topic was deleted and created again. A message wakes such a pull
 * too, so that its client learns that its offset is no longer valid.
 */
function isWokenBy(pull: HeldPull, arrival: Arrival): boolean {
  return arrival.maxOffset !== pull.offset && arrival.matches(pull.filter);
}
