// Runs the handler of a Worker, or of a PushConsumer that pops, with one rule: a message is leased while its handler
// runs. Attempts, due times and the last error are kept by the broker.
//
//   PopSources -> Leases.hold -> CallPool -> handler -> Leases.ack, retry or deadLetter
//                                        \-> Leases.giveBack, at a pause, at the close, or if no slot frees up soon

import { endsWithin, RETRY_MS, type Timer, type Waiter, within } from '../../common/index.ts';
import { MAX_POP_MESSAGES, PropertyName } from '../../message/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import { type Lease, Leases, type LossCause, START_WITHIN_MS } from '../fetch/leases.ts';
import type { GroupPolicy, PopOrder, PopProtocol, PopResult } from '../fetch/pop-protocol.ts';
import type { PopDemand } from '../fetch/pop-sources.ts';
import { type PopSource, PopSources } from '../fetch/pop-sources.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { queueKey } from '../message/queues.ts';
import type { SubscriptionData } from '../message/subscription.ts';
import { CallPool } from './call-pool.ts';
import {
  ConcurrentContext,
  type ConsumeContext,
  type ConsumeStatus,
  doneCount,
  type MessageListener,
} from './consume-service.ts';
import { HandlerCall } from './handler-call.ts';
import { isRetryOf, LateSuccesses } from './late-successes.ts';
import { ListenerCalls, type ListenerOptions, RETURNED_FAILURE } from './listener-calls.ts';
import { Pace } from './pace.ts';
import type { Failure } from './retry-plan.ts';

/** These limits apply to a Worker, and while a PushConsumer pops, which it does only with `clientRebalance: false`. */
export interface PopLimits {
  /**
   * A popped message is leased for this many ms, from 5000 to 300000, and the lease is renewed while its handler runs.
   * The messages of a killed process return within this time. The default is 30000 for a Worker, and otherwise 60000.
   */
  popInvisibleTime?: number;
  /** One pop takes at most this many messages, from 1 to 32. The default is 32. */
  popBatchNums?: number;
  /**
   * Popping from a queue pauses while more than this many of its popped messages are unconsumed. By default, only
   * `concurrency` limits them.
   */
  popThresholdForQueue?: number;
}

export interface PopServiceOptions extends PopLimits, ListenerOptions {
  listener: MessageListener;
  /** False for a listener, which may fail by returning a status. */
  failsWithErrors: boolean;
  popInvisibleTime: number;
  protocol: PopProtocol;
  initMode: 0 | 1;
  order: PopOrder | undefined;
  /** Is called with each answer, before its messages are handled. */
  notePolicy?: (policy: GroupPolicy | undefined) => void;
  consumeTimeoutMs: number;
  waiter: Waiter;
  subscription: (topic: string) => SubscriptionData | undefined;
  /** Puts a message into the dead letter topic. */
  giveUp: (message: ReceivedMessage, lastError: string | undefined) => Promise<void>;
}

/**
 * Seconds until a failed message comes again, indexed by the number of its earlier tries. RocketMQ calls this
 * DefaultMQPushConsumerImpl.popDelayLevel.
 */
const RETRY_SECONDS = [10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200];
const ORDERED_RETRY_MS = 1000;
/**
 * If handlers end within this time, the consumer would spend most of its time waiting for pops. So each such call lets
 * one more message be prefetched.
 */
const QUICK_CALL_MS = 10;
const MAX_PREFETCH = 128;
/** A kill costs each prefetched message an attempt, so nothing is prefetched with fewer retries than this. */
const MIN_RETRIES_TO_PREFETCH = 3;
/** The close waits this long for ordered handlers that have passed their time limit, and may never return. */
const OVERDUE_WAIT_MS = 10_000;
/**
 * If a message's previous attempt ended in a crash, its last attempt runs alone for this long before another such
 * attempt may begin.
 */
const PROBATION_MS = 10_000;
/** A broker takes some seconds to deliver the message of an expired lease again. */
const RETURN_WAIT_MS = 10_000;

interface Task {
  readonly from: PopSource;
  /** The leases of the task's messages. An expired lease is replaced if its message returns while the handler runs. */
  readonly leases: Lease[];
  readonly call: HandlerCall;
  /** On the monotonic clock. */
  readonly poppedAt: number;
}

export class PopService {
  readonly calls: ListenerCalls<ConsumeContext, ConsumeStatus>;
  readonly sources: PopSources;
  readonly #client: ClientInstance;
  readonly #options: PopServiceOptions;
  readonly #leases: Leases;
  readonly #pool: CallPool<Task>;
  readonly #running = new Set<Task>();
  /** Has an entry for each key or queue whose ordered handler runs, with the tasks that wait for it. */
  readonly #successors = new Map<string, Task[]>();
  /** Ordered handlers that have lost their slot, but still run. */
  readonly #overdue = new Underway();
  /**
   * Running tasks whose lease has expired. Each has a timer, which ends the wait for the broker to deliver the message
   * again.
   */
  readonly #unleased = new Map<Task, Timer>();
  readonly #pace: Pace;
  readonly #late = new LateSuccesses();
  #prefetch = 0;
  #lateReports = 0;
  #suspect: Task | undefined;
  #surplusTimer: Timer | undefined;

  constructor(client: ClientInstance, options: PopServiceOptions) {
    const { group, concurrency, popInvisibleTime: invisibleMs } = options;
    this.#client = client;
    this.#options = options;
    const resume = (): void => {
      this.#pool.pump();
      this.sources.fillSoon();
    };
    this.#pace = new Pace(client.clock, concurrency, invisibleMs, resume, (text) => client.warn(`${group}: ${text}`));
    const mayStart = (): boolean => this.#pace.mayStart();
    this.#pool = new CallPool(concurrency, client.logger, client.failStop, (task) => this.#run(task), mayStart);
    this.#leases = new Leases(client, group, invisibleMs, (...loss) => this.#lost(...loss));
    this.calls = new ListenerCalls({
      ...options,
      success: 'CONSUME_SUCCESS',
      failure: 'RECONSUME_LATER',
      timeoutMs: options.consumeTimeoutMs,
    });
    this.sources = new PopSources(client, {
      ...options,
      demand: (source, share) => this.#demand(source, share),
      room: () => this.#room(),
      state: () => (this.#pool.isOpen ? 'busy' : 'paused'),
      popped: (from, result) => this.#submit(from, result),
    });
  }

  setPaused(isPaused: boolean): void {
    this.#pool.setPaused(isPaused);
    if (isPaused) this.#giveBackUnstarted();
    this.sources.fillSoon();
  }

  /** Starts no more calls, and resolves when the running ones have ended and all messages are settled. */
  async stop(): Promise<void> {
    this.sources.retain(new Set());
    this.#surplusTimer?.cancel();
    this.#giveBackUnstarted();
    await this.#pool.stop();
    if (!(await endsWithin(this.#client.clock, OVERDUE_WAIT_MS, this.#overdue.ended()))) {
      this.#client.logger.warn(`${this.#options.group}: an ordered handler ignores its signal; its lease will expire`);
    }
    await this.#leases.settled();
  }

  /** Is called after the member has left its group, which ends its long polls. What they have brought is given back. */
  async close(): Promise<void> {
    const { clock, settings } = this.#client;
    this.calls.stop();
    this.#pace.stop();
    for (const task of this.#unleased.keys()) this.#endWait(task);
    this.#leases.stop();
    await endsWithin(clock, settings.requestTimeoutMs, this.#leases.settled());
  }

  #room(): number {
    const { isOpen, size, waiting } = this.#pool;
    const { isStartSlow, limit } = this.#pace;
    const slots = Math.min(limit - size + this.#unleased.size, isStartSlow ? 1 - waiting : limit);
    return isOpen && this.#lateReports === 0 ? slots * this.#options.batchSize + this.#prefetch : 0;
  }

  /**
   * Without order, a message whose lease has run out may well return to this consumer, so its handler is left alone for
   * a while.
   */
  #lost(lease: Lease, reason: string, cause: LossCause): void {
    const task = [...this.#running].find(({ leases }) => leases.includes(lease));
    if (task === undefined) return;
    // The lease of a retry may have run out unseen, while its answer waited for the blocked event loop.
    const mayReturn = cause === 'late' || (cause === 'revoked' && task.call.hasOutlastedLease);
    if (!mayReturn || !this.#countsLateSuccess || task.leases.length > 1) return this.#abandon(task, lease, reason);
    // Ticks are counted, because the message can't return while the event loop is blocked once more.
    let leftMs = RETURN_WAIT_MS;
    const tick = (): void => {
      leftMs -= RETRY_MS;
      if (leftMs <= 0) this.#abandon(task, lease, reason);
    };
    this.#unleased.set(task, this.#client.clock.every(RETRY_MS, tick));
    this.sources.fillSoon();
  }

  get #countsLateSuccess(): boolean {
    return this.#options.order === undefined && this.#options.failsWithErrors;
  }

  /** Gives the lease of a retry to the handler that still runs its earlier attempt. Returns false if there is none. */
  #resume(lease: Lease): boolean {
    if (!this.#countsLateSuccess) return false;
    const now = this.#client.clock.monotonic();
    for (const task of this.#running) {
      const old = task.leases[0]!;
      const mayHaveExpired = old.isLost || old.expiresAt <= now || task.call.hasOutlastedLease;
      if (!mayHaveExpired || task.call.isAbandoned || !isRetryOf(lease.message, old.message)) continue;
      void this.#leases.release(old);
      task.leases[0] = lease;
      task.call.hasOutlastedLease = true;
      this.#endWait(task);
      return true;
    }
    return false;
  }

  #endWait(task: Task): void {
    this.#unleased.get(task)?.cancel();
    this.#unleased.delete(task);
  }

  /**
   * Aborts a handler whose lease is lost. A handler that reads its signal may then return without having done its work,
   * so a late success counts only if the handler has ignored its signal.
   */
  #abandon({ call }: Task, lease: Lease, reason: string): void {
    call.abandon(reason);
    if (call.hasSignal || !this.#countsLateSuccess) return;
    const outcome = call.ended!.then(() => call.hasSucceeded && !call.hasSignal);
    this.#late.note(lease.message, outcome);
    void outcome.then((isDone) => isDone && !this.#pool.isStopped && this.#leases.ack(lease));
  }

  #demand({ pops, waiting }: PopSource, share: number): PopDemand | undefined {
    const { order, popBatchNums = MAX_POP_MESSAGES, popInvisibleTime, popThresholdForQueue } = this.#options;
    // Concurrent pops must not fetch far more messages than the source's limit allows.
    if (waiting + pops * popBatchNums > (popThresholdForQueue ?? Number.POSITIVE_INFINITY)) return undefined;
    const maxMessages = Math.min(share, popBatchNums);
    return { maxMessages, invisibleMs: popInvisibleTime, inOrder: order !== undefined, isLeased: true };
  }

  #submit(from: PopSource, { messages, unwanted, isGroupOrderly, groupPolicy }: PopResult): void {
    const knowsLeases = isGroupOrderly !== undefined;
    const leases: Lease[] = [];
    this.#options.notePolicy?.(groupPolicy);
    for (const lease of this.#leases.hold(unwanted)) this.#leases.ack(lease);
    for (const lease of this.#leases.hold(messages)) {
      if (lease.message.reconsumeTimes > 0 && this.#resume(lease)) continue;
      const outcome = this.#late.take(lease.message);
      if (outcome === undefined) leases.push(lease);
      else void this.#admitUnless(outcome, from, lease, knowsLeases);
    }
    this.#admit(from, leases, knowsLeases);
  }

  async #admitUnless(isDone: Promise<boolean>, from: PopSource, lease: Lease, knowsLeases: boolean): Promise<void> {
    if (!(await within(this.#client.clock, START_WITHIN_MS, isDone, false))) {
      return this.#admit(from, [lease], knowsLeases);
    }
    // This lease may have expired too, while its answer waited for a blocked event loop.
    this.#late.note(lease.message, isDone);
    this.#leases.ack(lease);
  }

  #admit(from: PopSource, leases: readonly Lease[], knowsLeases: boolean): void {
    const { batchSize, clock, retries } = this.#options;
    const { maxReconsumeTimes } = retries;
    const fresh: Lease[] = [];
    const suspects: Lease[] = [];
    for (const lease of leases) {
      const { reconsumeTimes, lastError } = lease.message;
      // A broker that knows leases keeps the error of a failure, so a retry without an error shows that the previous
      // attempt has ended in a crash.
      const hasCrashed = knowsLeases && reconsumeTimes > 0 && lastError === undefined;
      // Messages without tries left become dead letters. RocketMQ's client acknowledges them instead, which loses them.
      if (reconsumeTimes > maxReconsumeTimes) {
        this.#giveUp(lease, lastError ?? 'the lease expired, as it does when a consumer is killed');
      } else if (hasCrashed && reconsumeTimes === maxReconsumeTimes && this.#options.failsWithErrors) {
        suspects.push(lease);
      } else {
        fresh.push(lease);
      }
    }
    if (suspects.length > 0) this.#admitOneOf(from, suspects);
    const poppedAt = clock.monotonic();
    from.waiting += fresh.length;
    for (let at = 0; at < fresh.length; at += batchSize) {
      this.#schedule({ from, leases: fresh.slice(at, at + batchSize), call: new HandlerCall(from.queue), poppedAt });
    }
    this.#watchSurplus();
  }

  /**
   * A message that crashes its process costs an attempt of every message that runs beside it. So their last attempts
   * are staggered, and only the culprit becomes a dead letter. Before such a last attempt begins, the other messages
   * are given back to the broker.
   */
  #admitOneOf(from: PopSource, leases: Lease[]): void {
    const poppedAt = this.#options.clock.monotonic();
    const isFree = this.#suspect === undefined || poppedAt - this.#suspect.poppedAt >= PROBATION_MS;
    for (const lease of leases.splice(isFree ? 1 : 0)) this.#leases.giveBack(lease, RETRY_MS);
    if (!isFree) return;
    const task = { from, leases, call: new HandlerCall(from.queue), poppedAt };
    this.#suspect = task;
    from.waiting++;
    this.#leases.afterRequests(() => {
      this.#schedule(task);
      this.#watchSurplus();
    });
  }

  #schedule(task: Task): void {
    if (this.#pool.isOpen && !task.from.dropped) this.#pool.add(task);
    else this.#giveBack(task);
  }

  #watchSurplus(): void {
    const { clock } = this.#options;
    if (this.#pool.waiting === 0) return;
    this.#surplusTimer ??= clock.after(START_WITHIN_MS / 4, () => {
      this.#surplusTimer = undefined;
      const poppedBy = clock.monotonic() - START_WITHIN_MS;
      for (const task of this.#pool.withdraw(({ poppedAt }) => poppedAt <= poppedBy)) this.#giveBack(task);
      this.sources.fillSoon();
      this.#watchSurplus();
    });
  }

  #giveBackUnstarted(): void {
    for (const task of this.#pool.withdraw(() => true)) this.#giveBack(task);
    for (const tasks of this.#successors.values()) for (const task of tasks.splice(0)) this.#giveBack(task);
  }

  #giveBack({ from, leases }: Task): void {
    this.#prefetch = 0;
    from.waiting -= leases.length;
    for (const lease of leases) this.#leases.giveBackUnstarted(lease);
    if (leases[0]!.renewal !== undefined) void this.#awaitReport();
  }

  /**
   * The lease may have expired. In that case the broker must learn that the message never reached a handler, before
   * this consumer pops it again.
   */
  async #awaitReport(): Promise<void> {
    this.#lateReports++;
    await endsWithin(this.#client.clock, RETRY_MS, new Promise<void>((resolve) => this.#leases.afterRequests(resolve)));
    this.#lateReports--;
    this.sources.fillSoon();
  }

  async #run(task: Task): Promise<void> {
    const { leases, call } = task;
    const { clock } = this.#options;
    const key = this.#orderKey(leases[0]!.message, task.from);
    if (leases.some(isLost) || leases[0]!.expiresAt <= clock.monotonic()) this.#giveBack(task);
    else if (key === undefined || this.#takesTurn(key, task)) {
      const context = new ConcurrentContext(call);
      const messages = leases.map(messageOf);
      for (const message of messages) message.consumeStarts(clock.now());
      this.#running.add(task);
      const called = this.calls.call(messages, context, call);
      this.#pace.began(call.beganAt);
      const failure = await called;
      this.#running.delete(task);
      this.#endWait(task);
      this.#pace.ended(call.beganAt);
      const maxPrefetch = this.#options.retries.maxReconsumeTimes < MIN_RETRIES_TO_PREFETCH ? 0 : MAX_PREFETCH;
      if (this.#suspect === task) this.#suspect = undefined;
      const isQuick = clock.monotonic() - call.beganAt < QUICK_CALL_MS;
      this.#prefetch = isQuick ? Math.min(this.#prefetch + 1, maxPrefetch) : this.#prefetch >> 1;
      // An ordered message keeps its lease for as long as its handler runs, which holds back its successors.
      if (key === undefined || !call.isAbandoned) this.#finish(task, key, context, failure);
      else this.#overdue.add(call.ended!.then(() => this.#finish(task, key, context, failure)));
    }
    this.sources.fillSoon();
  }

  #orderKey({ queue, topic, properties, msgId }: ReceivedMessage, from: PopSource): string | undefined {
    const order = this.#options.order ?? from.order;
    if (order === undefined) return undefined;
    return order === 'queue' ? queueKey(queue) : `${topic} ${properties.get(PropertyName.SHARDING_KEY) ?? msgId}`;
  }

  /**
   * The broker keeps the order, except that it delivers a message again after a lost lease. Such a message has to wait
   * here until its earlier handler has ended.
   */
  #takesTurn(key: string, task: Task): boolean {
    const waiting = this.#successors.get(key);
    if (waiting === undefined) this.#successors.set(key, []);
    else waiting.push(task);
    return waiting === undefined;
  }

  #finish({ from, leases, call }: Task, key: string | undefined, context: ConsumeContext, failure?: Failure): void {
    const done = failure === undefined ? doneCount(context, leases.length) : 0;
    // A handler that the close or a lost lease has interrupted has not failed.
    const isInterrupted = call.reason?.name === 'AbortError';
    const now = this.#client.clock.monotonic();
    from.waiting -= leases.length;
    this.calls.count(from.queue.topic, done, leases.length - done);
    for (let at = 0; at < leases.length; at++) {
      const lease = leases[at]!;
      if (at < done && key === undefined && (lease.isLost || lease.expiresAt <= now || call.hasOutlastedLease)) {
        this.#late.note(lease.message, Promise.resolve(true));
      }
      if (at < done) this.#leases.ack(lease);
      else if (isInterrupted || lease.isLost) this.#leases.giveBack(lease);
      else this.#fail(lease, context.delayLevelWhenNextConsume, failure);
    }
    if (key === undefined) return;
    const waiting = this.#successors.get(key)!;
    this.#successors.delete(key);
    for (const task of waiting) this.#schedule(task);
  }

  #fail(lease: Lease, delayLevel: number, failure: Failure = RETURNED_FAILURE): void {
    const { retries, order } = this.#options;
    const { reconsumeTimes } = lease.message;
    const { givesUp, delayMs, lastError } = retries.plan(lease.message, failure, delayLevel);
    if (givesUp || reconsumeTimes >= retries.maxReconsumeTimes) return this.#giveUp(lease, lastError);
    const level = Math.min(delayLevel === 0 ? reconsumeTimes : delayLevel, RETRY_SECONDS.length - 1);
    const usualMs = order !== undefined && delayLevel === 0 ? ORDERED_RETRY_MS : RETRY_SECONDS[level]! * 1000;
    this.#leases.retry(lease, Math.max(1, delayMs ?? usualMs), lastError);
  }

  #giveUp(lease: Lease, lastError: string | undefined): void {
    this.#leases.deadLetter(lease, () => this.#options.giveUp(lease.message, lastError));
  }
}

function isLost(lease: Lease): boolean {
  return lease.isLost;
}

function messageOf(lease: Lease): ReceivedMessage {
  return lease.message;
}
