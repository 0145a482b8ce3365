// Calls a listener within its time limit, logs its failures, traces the calls and counts the messages.

import { type BaseDependencies, shown, type Timer } from '../../common/index.ts';
import { errorWithStack } from '../error-stack.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import type { Telemetry } from '../message/telemetry.ts';
import { type MessageTrace, TraceResult } from '../producer/message-trace.ts';
import type { HandlerCall } from './handler-call.ts';
import type { Failure, RetryPlanner } from './retry-plan.ts';
import type { StallWatch } from './stall-watch.ts';

export interface ConsumeCounts {
  ok: number;
  failed: number;
}

/** What all services that call a listener are given. */
export interface ListenerOptions extends BaseDependencies {
  group: string;
  /** At most this many listener calls run at the same time. */
  concurrency: number;
  /** One call gets at most this many messages. */
  batchSize: number;
  trace: MessageTrace | undefined;
  telemetry: Telemetry;
  retries: RetryPlanner;
  stalls: StallWatch;
  /** The calls that the consumer waits for, the oldest first. */
  running: Set<HandlerCall>;
}

export interface ListenerCallsOptions<C, S extends string> extends ListenerOptions {
  listener: (messages: readonly ReceivedMessage[], context: C) => Promise<S>;
  /** The two statuses that the listener can return. Anything but `success` is treated as `failure`. */
  success: S;
  failure: S;
  /** A call that takes this long is abandoned, and counts as failed. */
  timeoutMs: number;
}

/** Stands for a listener that has returned a failure, or has acknowledged only some of its messages. */
export const RETURNED_FAILURE: Failure = { error: undefined };

export class ListenerCalls<C extends { readonly queue: MessageQueue }, S extends string> {
  readonly #options: ListenerCallsOptions<C, S>;
  /** The numbers of consumed and failed messages for each topic. */
  readonly counts: Map<string, ConsumeCounts> = new Map();
  /** One timer serves all calls, since the oldest is the first to reach the limit. */
  #limitTimer: Timer | undefined;

  readonly #failureOf = (status: S): string | undefined =>
    status === this.#options.success ? undefined : this.#options.failure;

  constructor(options: ListenerCallsOptions<C, S>) {
    this.#options = options;
  }

  /** Returns undefined if the listener has succeeded. Failures are logged. */
  call(messages: readonly ReceivedMessage[], context: C, call: HandlerCall): Promise<Failure | undefined> {
    const { clock, running, timeoutMs } = this.#options;
    call.beganAt = clock.monotonic();
    call.msgId = messages[0]!.msgId;
    running.add(call);
    if (timeoutMs !== Number.POSITIVE_INFINITY) this.#limitTimer ??= clock.after(timeoutMs, this.#abandonOverdue);
    return new Promise((resolve, reject) => {
      call.release = resolve;
      call.ended = this.#run(messages, context, call).then(resolve, reject);
    });
  }

  /** Ends the watch over the time limit. */
  stop(): void {
    this.#limitTimer?.cancel();
  }

  readonly #abandonOverdue = (): void => {
    const { clock, logger, group, running, timeoutMs } = this.#options;
    this.#limitTimer = undefined;
    for (const call of running) {
      const leftMs = call.beganAt + timeoutMs - clock.monotonic();
      if (leftMs > 0) {
        this.#limitTimer = clock.after(Math.ceil(leftMs), this.#abandonOverdue);
        return;
      }
      running.delete(call);
      logger.warn(`${group}: message ${call.msgId} was not consumed within ${timeoutMs} ms, so its attempt has failed`);
      call.abandon(`the handler did not return within ${timeoutMs} ms`, 'TimeoutError');
    }
  };

  async #run(messages: readonly ReceivedMessage[], context: C, call: HandlerCall): Promise<Failure | undefined> {
    const { listener, success, failure, group, trace, logger, telemetry, stalls, running } = this.#options;
    const traced = trace?.before(messages);
    let status: S | undefined;
    let thrown: Failure | undefined;
    stalls.began(messages[0]!);
    try {
      // The listener gets a copy of the list, so it may change it.
      status = await telemetry.process(messages, () => listener([...messages], context), this.#failureOf);
      if (status !== success && status !== failure) {
        logger.warn(
          `${group}: the listener answered ${shown(status)}, which counts as ${failure}; a handler succeeds by returning`,
        );
      }
    } catch (error) {
      thrown = { error };
      logger[call.reason === undefined ? 'warn' : 'info'](
        `${group}: the listener failed on ${messages[0]!.msgId} of ${queueText(messages[0]!.queue)}: ${errorWithStack(error)}`,
      );
    }
    running.delete(call);
    const ok = status === success;
    call.hasSucceeded = ok;
    stalls.ended(messages[0]!, !ok);
    if (traced !== undefined) {
      // These are the cases that RocketMQ's consume hooks tell apart.
      let result: number = ok ? TraceResult.SUCCESS : TraceResult.FAILED;
      if (thrown !== undefined) result = TraceResult.EXCEPTION;
      else if (status === undefined) result = TraceResult.RETURNNULL;
      else if (call.isAbandoned) result = TraceResult.TIME_OUT;
      trace!.after(traced, result);
    }
    return ok ? undefined : (thrown ?? RETURNED_FAILURE);
  }

  count(topic: string, ok: number, failed: number): void {
    const counts = this.counts.get(topic);
    if (counts === undefined) this.counts.set(topic, { ok, failed });
    else {
      counts.ok += ok;
      counts.failed += failed;
    }
  }
}
