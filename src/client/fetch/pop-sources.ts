// Pops from several queues or brokers, and takes only as many messages as their consumer has room for.
//
// A source whose last answer was full has a backlog. Such sources take turns, with pops that don't wait and that
// reserve their room. Each of the other sources has one long poll, which reserves nothing, since it may stay empty. So
// more can arrive than there is room for, and the consumer then gives the surplus back. A consumer avoids that by
// demanding pops that never wait (receive-calls.ts).

import type { Timer } from '../../common/index.ts';
import { errorText, RETRY_MS, type Waiter } from '../../common/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import { isMasterAway, isResponse, isTemporary } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { type MessageQueue, queueKey } from '../message/queues.ts';
import type { SubscriptionData } from '../message/subscription.ts';
import type { PopRequest } from './pop-protocol.ts';
import { type PopOrder, type PopProtocol, type PopResult, popText } from './pop-protocol.ts';

/** A broker may hold a pop for this long. RocketMQ calls this BROKER_SUSPEND_MAX_TIME_MILLIS. */
const POLL_MS = 15_000;
/** By default, a Java broker wakes no waiting pop when the retry of an ordered message is due. */
const ORDERED_POLL_MS = 2000;
/**
 * A broker whose clock is far off from ours answers pops immediately instead of waiting for messages. An empty answer
 * within this many ms is treated as such a case, and the next pop comes after a pause.
 */
const AT_ONCE_MS = 20;
const AT_ONCE_PAUSE_MS = 50;
/** A consumer that has had no room for this long sends its brokers a notice, and repeats the notice every NOTICE_MS. */
const FIRST_NOTICE_MS = 50;
const NOTICE_MS = 10_000;
const BROKER_FLOW_CONTROL_MS = 20;
const MAX_POPS_PER_SOURCE = 4;
/** The room that a pop has reserved is freed after this time, so that a silent broker does not hold up the others. */
const RESERVATION_MS = 500;
/** With `servesCalls`, a broker that is known to be slow gets up to this long. */
const MAX_RESERVATION_MS = 3000;

/** A queue, or all queues of a topic on one broker. RocketMQ calls this PopProcessQueue. */
export interface PopSource {
  readonly queue: MessageQueue;
  /** The filter. When it changes, the source is replaced, so that no pop waits for a long poll with the old filter. */
  readonly expression: string | undefined;
  dropped: boolean;
  /** The number of messages that are not consumed yet. */
  waiting: number;
  /** The time of the last pop, on the monotonic clock. */
  lastPopAt: number;
  /** The pops under way. */
  pops: number;
  /** No pop begins while this is set. */
  pause: Promise<unknown> | undefined;
  hasBacklog: boolean;
  /** How long its next pop reserves its room. */
  reservationMs: number;
  /** Whether the last answer had no message. */
  wasEmpty: boolean;
  /** Whether a pop under way has outlasted its reservation. */
  isOverdue: boolean;
  /** Whether its broker has shown that it knows the notice that a consumer has no room. */
  takesNotices: boolean;
  /** The order that the broker has confirmed. It then hands out one message of a key or queue at a time. */
  order: PopOrder | undefined;
  /** Why the broker refuses pops, if waiting won't change that. */
  refusal: string | undefined;
}

/** What a consumer wants of one pop. */
export interface PopDemand extends Pick<PopRequest, 'inOrder' | 'invisibleMs' | 'isLeased' | 'maxMessages'> {
  readonly maxPollMs?: number;
  /** Is called when the pop has brought no message. A consumer that defines this callback reports errors itself. */
  missed?(error?: unknown): void;
}

export interface PopSourcesOptions {
  readonly group: string;
  readonly protocol: PopProtocol;
  readonly initMode: 0 | 1;
  readonly order: PopOrder | undefined;
  readonly waiter: Waiter;
  subscription(topic: string): SubscriptionData | undefined;
  /** Returns how many more messages the consumer can start soon. */
  room(): number;
  /** If true, `room` counts waiting `receive` calls instead of messages. Each call takes the answer of one pop. */
  readonly servesCalls?: boolean;
  /**
   * Says why there is no room. Without this callback, no notice is sent, and long polls stay open while there is no
   * room.
   */
  state?(): 'busy' | 'paused';
  /** `share` is the source's part of the room. With undefined, the source is left out for now. */
  demand(source: PopSource, share: number): PopDemand | undefined;
  /** A pop can't be cancelled, so this is also called for a dropped source, and when there is no room. */
  popped(source: PopSource, result: PopResult, demand: PopDemand): void;
}

export class PopSources {
  readonly #client: ClientInstance;
  readonly #options: PopSourcesOptions;
  #sources: PopSource[] = [];
  #turn = 0;
  #reserved = 0;
  #isFillDue = false;
  #noticeTimer: Timer | undefined;

  constructor(client: ClientInstance, options: PopSourcesOptions) {
    this.#client = client;
    this.#options = options;
  }

  list(): readonly PopSource[] {
    return this.#sources;
  }

  /** Sets the sources of a topic, replacing the earlier set. */
  assign(topic: string, queues: readonly MessageQueue[]): void {
    const missing = new Map(queues.map((queue) => [queueKey(queue), queue]));
    const expression = this.#options.subscription(topic)?.subString;
    this.#keep(
      (one) => one.queue.topic !== topic || (one.expression === expression && missing.delete(queueKey(one.queue))),
    );
    for (const queue of missing.values()) {
      this.#client.logger.info(`${this.#options.group} pops from ${popText(queue)}`);
      this.#sources.push({
        queue,
        expression,
        dropped: false,
        waiting: 0,
        lastPopAt: this.#client.clock.monotonic(),
        pops: 0,
        pause: undefined,
        hasBacklog: this.#sources.length + missing.size > 1,
        reservationMs: RESERVATION_MS,
        wasEmpty: false,
        isOverdue: false,
        takesNotices: false,
        order: undefined,
        refusal: undefined,
      });
    }
    this.#fill();
  }

  /** Stops popping from all other topics. */
  retain(topics: ReadonlySet<string>): void {
    this.#keep(({ queue }) => topics.has(queue.topic));
  }

  /** Pops for the room that there is at the end of this loop turn. */
  fillSoon(): void {
    if (this.#isFillDue) return;
    this.#isFillDue = true;
    this.#client.clock.soon(() => {
      this.#isFillDue = false;
      this.#fill();
    });
  }

  /** Ends the pauses of sources. The sources then take turns, so that their backlog does not come all at once. */
  pollAgain(sources: readonly PopSource[]): void {
    for (const source of sources) {
      source.pause = undefined;
      source.hasBacklog ||= this.#sources.length > 1 || source.pops > 0;
    }
    this.#fill();
  }

  #keep(isWanted: (source: PopSource) => boolean): void {
    for (const source of this.#sources) source.dropped = !isWanted(source);
    this.#sources = this.#sources.filter(({ dropped }) => !dropped);
    if (this.#sources.length === 0) this.#cancelNotices();
  }

  #fill(): void {
    const { room } = this.#options;
    const sources = this.#sources;
    if (room() > 0) {
      this.#cancelNotices();
    } else if (this.#options.state !== undefined && sources.length > 0) {
      this.#noticeTimer ??= this.#client.clock.after(FIRST_NOTICE_MS, () => this.#sendNotices());
    }
    for (let skipped = 0; skipped < sources.length;) {
      const free = room() - this.#reserved;
      if (free <= 0) return;
      this.#turn = (this.#turn + 1) % sources.length;
      const source = sources[this.#turn]!;
      const isBusy = source.pause !== undefined || source.pops >= (source.hasBacklog ? MAX_POPS_PER_SOURCE : 1);
      const share = source.hasBacklog ? free : Math.ceil(free / sources.length);
      const demand = isBusy ? undefined : this.#options.demand(source, share);
      if (demand === undefined) {
        skipped++;
        continue;
      }
      skipped = 0;
      void this.#takeTurn(source, demand);
    }
  }

  /**
   * Tells the brokers that the consumer has no room. The first notice ends the long polls, and later notices let
   * `doctor` explain why the consumer doesn't pop.
   */
  #sendNotices(isFirst = true): void {
    const { initMode, protocol } = this.#options;
    const notice = {
      initMode,
      maxMessages: 0,
      invisibleMs: 0,
      pollMs: 0,
      inOrder: false,
      state: this.#options.state!(),
    };
    for (const { pops, queue, takesNotices } of this.#sources) {
      const subscription = this.#options.subscription(queue.topic);
      if (!takesNotices || subscription === undefined || (isFirst && pops === 0)) continue;
      protocol.pop({ ...notice, queue, subscription }).catch(() => {});
    }
    this.#noticeTimer = this.#client.clock.after(NOTICE_MS, () => this.#sendNotices(false));
  }

  /**
   * Stops the notices. A source whose long poll was ended by a notice may have a backlog by now, so such sources take
   * turns.
   */
  #cancelNotices(): void {
    if (this.#noticeTimer === undefined) return;
    this.#noticeTimer.cancel();
    this.#noticeTimer = undefined;
    if (this.#sources.length > 1) {
      for (const source of this.#sources) source.hasBacklog ||= source.takesNotices && source.pops === 0;
    }
  }

  async #takeTurn(source: PopSource, demand: PopDemand): Promise<void> {
    const changes = this.#client.masterChanges;
    let pause: Promise<unknown> | undefined;
    source.pops++;
    try {
      const pauseMs = await this.#pop(source, demand);
      if (pauseMs > 0 && !source.dropped) pause = this.#options.waiter.sleep(pauseMs);
    } catch (error) {
      if (!source.dropped) pause = this.#failed(source, demand, error, changes);
    }
    source.pops--;
    if (pause !== undefined) {
      source.pause = pause;
      await pause;
      if (source.pause === pause) source.pause = undefined;
    }
    this.fillSoon();
  }

  /** Resolves when the source may be asked again. `changes` is the count of master changes before the pop. */
  #failed(source: PopSource, demand: PopDemand, error: unknown, changes: number): Promise<unknown> {
    const { group, waiter } = this.#options;
    const isThrottled = isResponse(error, ResponseCode.FLOW_CONTROL);
    const hasNewMaster = isMasterAway(error) && changes !== this.#client.masterChanges;
    source.hasBacklog = false;
    source.takesNotices = false;
    source.order = undefined;
    source.refusal = isTemporary(error) ? undefined : errorText(error);
    if (demand.missed !== undefined) demand.missed(hasNewMaster ? undefined : error);
    else if (!isThrottled) this.#client.warn(`${group}: ${errorText(error)}`);
    return isThrottled ? waiter.sleep(BROKER_FLOW_CONTROL_MS) : this.#client.pauseAfterFailure(changes, RETRY_MS);
  }

  /** Returns the pause before the source's next pop. */
  async #pop(source: PopSource, demand: PopDemand): Promise<number> {
    const { initMode, order, popped, servesCalls } = this.#options;
    const { clock } = this.#client;
    const { queue, hasBacklog } = source;
    const subscription = this.#options.subscription(queue.topic);
    if (subscription === undefined) return RETRY_MS;
    // A Java broker would hand out successors together with their predecessor, and count an attempt for each.
    const isUnconfirmed = order !== undefined && source.order === undefined;
    const maxMessages = isUnconfirmed ? 1 : demand.maxMessages;
    // A poll lasts at most half the invisible time. If the consumer's event loop is blocked, the poll thus ends before
    // the leases expire, and cannot pop the retries of those messages for a consumer that doesn't run.
    const usualMs = isUnconfirmed ? ORDERED_POLL_MS : Math.min(POLL_MS, demand.invisibleMs >> 1);
    const pollMs = hasBacklog ? 0 : (demand.maxPollMs ?? usualMs);
    const began = clock.monotonic();
    source.lastPopAt = began;
    const unreserve = pollMs === 0 ? this.#reserve(source, servesCalls ? 1 : maxMessages) : undefined;
    const request = { ...demand, queue, subscription, maxMessages, pollMs, initMode, order };
    let isAnswered = false;
    try {
      const result = await this.#options.protocol.pop(request);
      isAnswered = true;
      source.refusal = undefined;
      source.takesNotices ||= result.groupPolicy !== undefined;
      source.hasBacklog = result.messages.length + result.unwanted.length >= maxMessages;
      source.wasEmpty = result.messages.length === 0;
      if (source.wasEmpty) demand.missed?.();
      if (result.status === 'POLLING_FULL') return RETRY_MS;
      if (result.status === 'NOTHING') {
        return pollMs > 0 && clock.monotonic() - began < AT_ONCE_MS ? AT_ONCE_PAUSE_MS : 0;
      }
      this.#noteOrder(source, result);
      popped(source, result, demand);
      return 0;
    } finally {
      if (servesCalls && pollMs === 0) source.reservationMs = reservationAfter(clock.monotonic() - began, isAnswered);
      source.isOverdue = false;
      unreserve?.();
    }
  }

  /** Returns a function that ends the reservation. */
  #reserve(source: PopSource, count: number): () => void {
    let held = count;
    this.#reserved += held;
    const unreserve = (): void => {
      timer.cancel();
      this.#reserved -= held;
      held = 0;
      this.fillSoon();
    };
    // An idle topic on a stalled broker reserves nothing. Otherwise each such topic would delay the pops at other
    // brokers, although it probably has no message.
    const isSkipped = this.#options.servesCalls && source.wasEmpty && this.#isStalled(source.queue.brokerName);
    const timer = this.#client.clock.after(isSkipped ? 0 : source.reservationMs, () => {
      source.isOverdue = true;
      source.hasBacklog = false;
      unreserve();
    });
    return unreserve;
  }

  #isStalled(brokerName: string): boolean {
    return this.#sources.some(({ isOverdue, queue }) => isOverdue && queue.brokerName === brokerName);
  }

  #noteOrder(source: PopSource, { order: confirmed }: PopResult): void {
    const { group, order } = this.#options;
    source.order = confirmed;
    if (order !== 'key' || confirmed === 'key') return;
    const text = `${group}: ${popText(source.queue)} is ordered by queue, so a slow key holds up the others in its queue`;
    this.#client.repeated.once(text, text);
  }
}

/**
 * Returns how long the next pop reserves its room. `receive` calls can't keep surplus messages, so the reservation
 * grows for a broker that answers slowly, but not for a broker that did not answer.
 */
function reservationAfter(tookMs: number, isAnswered: boolean): number {
  if (!isAnswered && tookMs >= RESERVATION_MS) return 0;
  return Math.min(MAX_RESERVATION_MS, Math.max(RESERVATION_MS, 2 * tookMs));
}
