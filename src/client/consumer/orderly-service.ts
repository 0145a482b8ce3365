// Calls the listener for the messages of a queue one after the other, and only while the broker holds a lock on the
// queue for us. A failed message blocks its queue until it succeeds or has no tries left. RocketMQ calls this
// ConsumeMessageOrderlyService.
//
// The lock is renewed every 20 s, also for a queue that is to go to another member once its listener has returned.
// If it was not renewed for 30 s, no new listener call starts. After 60 s the broker
// forgets the lock, and another member may consume from the queue. So this member then drops the messages that it
// holds, and takes the queue again from the saved offset.

import { type Clock, errorText, type FailStop, type Timer, type Warn } from '../../common/index.ts';
import type { MessageModel } from '../connection/heartbeat.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import type { OffsetStore } from '../offsets/offset-store.ts';
import type { QueueLocks } from '../rebalance/queue-locks.ts';
import { CallPool } from './call-pool.ts';
import { CallContext, HandlerCall, type HandlerSignal } from './handler-call.ts';
import { ListenerCalls, type ListenerOptions } from './listener-calls.ts';
import type { RetryPlan } from './retry-plan.ts';

/**
 * An ordered listener returns SUCCESS if it is done. If it returns SUSPEND_CURRENT_QUEUE_A_MOMENT, the same messages
 * are tried again after a pause.
 */
export type OrderlyStatus = 'SUCCESS' | 'SUSPEND_CURRENT_QUEUE_A_MOMENT';

/** An ordered handler or listener gets this with each call. */
export interface OrderlyContext {
  /** The queue that the messages come from. */
  readonly queue: MessageQueue;
  /**
   * A listener may set the pause before a failed message is tried again, from 10 to 30000 ms. With -1, the default, the
   * consumer's option of this name applies.
   */
  suspendCurrentQueueTimeMillis: number;
  /** It is aborted when the queue's lock is lost, and when `close` stops waiting. A consumer always sets it. */
  readonly signal?: HandlerSignal;
}

/** Consumes messages of one queue, in order. A rejection is treated as SUSPEND_CURRENT_QUEUE_A_MOMENT. */
export type OrderlyListener = (messages: readonly ReceivedMessage[], context: OrderlyContext) => Promise<OrderlyStatus>;

/** Locks are renewed at this interval. RocketMQ calls it REBALANCE_LOCK_INTERVAL. */
export const LOCK_INTERVAL_MS = 20_000;
const FIRST_LOCK_MS = 1000;
/** A lock is trusted for this long after its last renewal. RocketMQ calls this REBALANCE_LOCK_MAX_LIVE_TIME. */
export const LOCK_LIVE_MS = 30_000;
/** A broker forgets a lock after this time. */
const BROKER_LOCK_MS = 60_000;
const RELOCK_MS = 10;
const RELOCK_FAILED_MS = 500;
const MIN_SUSPEND_MS = 10;
const MAX_SUSPEND_MS = 30_000;

/** Listener calls that run at the same time are each for a different queue. */
export interface OrderlyServiceOptions extends ListenerOptions {
  readonly failStop: FailStop;
  listener: OrderlyListener;
  suspendMs: number;
  /** After this many retries a message becomes a dead letter. */
  maxReconsumeTimes: number;
  messageModel: MessageModel;
  offsets: OffsetStore;
  locks: QueueLocks;
  /** The queues of this member, with the dropped ones that are not given up yet. */
  queues: () => Iterable<ProcessQueue>;
  /**
   * Called when another member may have consumed from the queue. The queue must be taken again, and its offset must not
   * be saved.
   */
  lost: (taken: ProcessQueue) => void;
  sendBack: (message: ReceivedMessage, plan: RetryPlan) => Promise<void>;
  warn: Warn;
}

export class OrderlyService {
  readonly #options: OrderlyServiceOptions;
  readonly calls: ListenerCalls<OrderlyContext, OrderlyStatus>;
  readonly #clock: Clock;
  readonly #needsLock: boolean;
  readonly #pool: CallPool<ProcessQueue>;
  #timers: Timer[] = [];

  constructor(options: OrderlyServiceOptions) {
    this.#options = options;
    this.#pool = new CallPool(options.concurrency, options.logger, options.failStop, (taken) => this.#turn(taken));
    this.calls = new ListenerCalls({
      ...options,
      success: 'SUCCESS',
      failure: 'SUSPEND_CURRENT_QUEUE_A_MOMENT',
      timeoutMs: Number.POSITIVE_INFINITY,
    });
    this.#clock = options.clock;
    this.#needsLock = options.messageModel === 'CLUSTERING';
  }

  /** Starts to renew locks. */
  start(): void {
    if (!this.#needsLock) return;
    const first = this.#clock.after(FIRST_LOCK_MS, () => {
      void this.renewLocks();
      this.#timers.push(this.#clock.every(LOCK_INTERVAL_MS, () => void this.renewLocks()));
    });
    this.#timers.push(first);
  }

  setPaused(paused: boolean): void {
    this.#pool.setPaused(paused);
  }

  /** Starts no more listener calls, and resolves when the running ones have ended. */
  stop(): Promise<void> {
    for (const timer of this.#timers.splice(0)) timer.cancel();
    return this.#pool.stop();
  }

  /** Schedules a queue for its next listener call. Its new messages must be in `taken` already. */
  submit(taken: ProcessQueue): void {
    if (taken.scheduled || this.#pool.isStopped) return;
    taken.scheduled = true;
    this.#pool.add(taken);
  }

  /** Calls the listener with the message of a CONSUME_MESSAGE_DIRECTLY request. Rejects if the listener throws. */
  async consumeDirectly(messages: ReceivedMessage[], call: HandlerCall): Promise<OrderlyStatus | undefined> {
    return await this.#options.listener(messages, new OrderedContext(call));
  }

  /** Locks a queue before it is taken. Returns false if another member has it. */
  async lock(queue: MessageQueue): Promise<boolean> {
    if (this.#pool.isStopped) return false;
    const { locks } = this.#options;
    const mine = (await locks.lock([queue])).has(queueKey(queue));
    if (!mine || !this.#pool.isStopped) return mine;
    await locks.unlock([queue]).catch(() => {});
    return false;
  }

  /** Renews all locks with one request to each broker. */
  async renewLocks(): Promise<void> {
    await Promise.all(
      this.#options.locks.byBroker([...this.#options.queues()].filter(needsRenewal)).map((list) => this.#renew(list)),
    );
  }

  /** Resolves when the queue has no running listener call. */
  idle(taken: ProcessQueue): Promise<void> {
    if (!taken.busy) return Promise.resolve();
    return new Promise((resolve) => {
      taken.whenIdle = resolve;
    });
  }

  /** Returns false if no lock could be renewed. */
  async #renew(list: readonly ProcessQueue[]): Promise<boolean> {
    let ours: Set<string>;
    try {
      ours = await this.#options.locks.lock(list.map((taken) => taken.queue));
    } catch (error) {
      if (!this.#pool.isStopped) this.#options.warn(`${this.#options.group}: ${errorText(error)}`);
      const lostBefore = this.#clock.monotonic() + LOCK_INTERVAL_MS / 2 - BROKER_LOCK_MS;
      for (const taken of list) {
        if (taken.lastLockAt < lostBefore) taken.abortCalls(`the lock of ${queueText(taken.queue)} has expired`);
      }
      return false;
    }
    const now = this.#clock.monotonic();
    let held = false;
    for (const taken of list) {
      if (!needsRenewal(taken)) continue;
      const mine = ours.has(queueKey(taken.queue));
      // Unlike RocketMQ, we don't go on with the queue's messages, because another member may have consumed them
      // meanwhile.
      if (!mine || now - taken.lastLockAt > BROKER_LOCK_MS) {
        taken.locked = false;
        this.#options.logger.warn(`${this.#options.group}: the lock of ${queueText(taken.queue)} was lost`);
        taken.abortCalls(`the lock of ${queueText(taken.queue)} was lost`);
        this.#options.lost(taken);
        continue;
      }
      taken.locked = true;
      taken.lastLockAt = now;
      held = true;
    }
    return held;
  }

  #mayConsume(taken: ProcessQueue): boolean {
    if (!this.#needsLock) return true;
    return taken.locked && this.#clock.monotonic() - taken.lastLockAt <= LOCK_LIVE_MS;
  }

  /**
   * Makes one listener call for a queue. The queue's next call comes after the other queues' calls, or after a pause.
   */
  async #turn(taken: ProcessQueue): Promise<void> {
    if (taken.dropped || taken.count === 0) {
      taken.scheduled = false;
      return;
    }
    if (!this.#mayConsume(taken)) {
      this.#later(RELOCK_MS, () => void this.#relock(taken));
      return;
    }
    const call = new HandlerCall(taken.queue);
    taken.calls.add(call);
    const waitMs = await this.#run(taken, call);
    taken.calls.delete(call);
    taken.whenIdle?.();
    taken.whenIdle = undefined;
    if (waitMs > 0) this.#later(waitMs, () => this.#pool.add(taken));
    else this.#pool.add(taken);
  }

  #later(ms: number, run: () => void): void {
    if (this.#pool.isStopped) return;
    const timer = this.#clock.after(ms, () => {
      this.#timers.splice(this.#timers.indexOf(timer), 1);
      run();
    });
    this.#timers.push(timer);
  }

  async #relock(taken: ProcessQueue): Promise<void> {
    const held = !taken.dropped && (await this.#renew([taken]));
    this.#later(held ? RELOCK_MS : RELOCK_FAILED_MS, () => this.#pool.add(taken));
  }

  /** Makes one listener call. Returns the ms until the queue's next turn. */
  async #run(taken: ProcessQueue, call: HandlerCall): Promise<number> {
    const context = new OrderedContext(call);
    const messages = taken.first(this.#options.batchSize);
    taken.lastConsumeAt = this.#clock.now();
    const failure = await this.calls.call(messages, context, call);
    const ok = failure === undefined;
    // An interruption is no failure.
    if (!ok && call.reason !== undefined) return MIN_SUSPEND_MS;
    this.calls.count(taken.queue.topic, ok ? messages.length : 0, ok ? 0 : messages.length);
    // For an ordered listener, the pause that it has set in its context plays the role of a concurrent listener's delay
    // level.
    const level = context.suspendCurrentQueueTimeMillis === -1 ? 0 : 1;
    const plans = ok ? [] : messages.map((message) => this.#options.retries.plan(message, failure, level));
    const done = ok ? messages : await this.#sendBackExhausted(messages, plans);
    if (done.length > 0) this.#commit(taken, taken.remove(done));
    if (done.length === messages.length) return 0;
    const chosenMs = plans.find(({ delayMs }) => delayMs !== undefined)?.delayMs;
    return chosenMs === undefined ? this.#suspendMs(context) : Math.max(chosenMs, MIN_SUSPEND_MS);
  }

  /** Sends back the messages that have no tries left or are given up, and returns them. */
  async #sendBackExhausted(
    messages: readonly ReceivedMessage[],
    plans: readonly RetryPlan[],
  ): Promise<ReceivedMessage[]> {
    const { maxReconsumeTimes, sendBack, logger, group } = this.#options;
    const gone: ReceivedMessage[] = [];
    for (const [at, message] of messages.entries()) {
      const plan = plans[at]!;
      if (plan.givesUp || message.reconsumeTimes >= maxReconsumeTimes) {
        try {
          await sendBack(message, plan);
          gone.push(message);
          continue;
        } catch (error) {
          logger.error(`${group}: message ${message.msgId} could not be sent back, it stays: ${errorText(error)}`);
        }
      }
      message.countRetryHere(plan.lastError);
    }
    return gone;
  }

  /**
   * A listener's result is committed as long as we hold the lock. Unlike in RocketMQ, that applies even if the queue is
   * about to be given away.
   */
  #commit(taken: ProcessQueue, offset: number): void {
    if (offset < 0 || (taken.dropped && !taken.locked)) return;
    this.#options.offsets.update(taken.queue, offset, false);
  }

  #suspendMs(context: OrderlyContext): number {
    const { suspendCurrentQueueTimeMillis: own } = context;
    const ms = Number.isFinite(own) && own !== -1 ? own : this.#options.suspendMs;
    return Math.min(Math.max(ms, MIN_SUSPEND_MS), MAX_SUSPEND_MS);
  }
}

function needsRenewal(taken: ProcessQueue): boolean {
  return !taken.dropped || (taken.busy && taken.locked);
}

class OrderedContext extends CallContext implements OrderlyContext {
  suspendCurrentQueueTimeMillis = -1;
}
