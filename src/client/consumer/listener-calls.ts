// Calls a listener, logs its failures, traces the calls and counts the messages.

import { type BaseDependencies, shown } from '../../common/index.ts';
import { errorWithStack } from '../error-stack.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { type MessageQueue, queueText } from '../message/queues.ts';
import { type MessageTrace, TraceResult } from '../producer/message-trace.ts';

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
}

export interface ListenerCallsOptions<C, S extends string> extends ListenerOptions {
  listener: (messages: readonly ReceivedMessage[], context: C) => Promise<S>;
  /** The two statuses that the listener can return. Anything but `success` is treated as `failure`. */
  success: S;
  failure: S;
  /** A call that takes at least this long is traced as TIME_OUT. It is not cancelled. */
  timeoutMs: number;
}

/**
 * Calls a listener with a copy of the list, so the listener may change it. For a single message, the call runs in that
 * message's OpenTelemetry context.
 */
function callListener<C, S>(
  listener: (messages: readonly ReceivedMessage[], context: C) => S,
  messages: readonly ReceivedMessage[],
  context: C,
): S {
  const call = (): S => listener([...messages], context);
  return messages.length === 1 ? messages[0]!.runInTrace(call) : call();
}

export class ListenerCalls<C extends { readonly queue: MessageQueue }, S extends string> {
  readonly #options: ListenerCallsOptions<C, S>;
  /** The numbers of consumed and failed messages for each topic. */
  readonly counts: Map<string, ConsumeCounts> = new Map();

  constructor(options: ListenerCallsOptions<C, S>) {
    this.#options = options;
  }

  /** Returns whether the listener has succeeded. Failures are logged. */
  async call(messages: readonly ReceivedMessage[], context: C): Promise<boolean> {
    const { listener, success, failure, group, trace, clock, logger, timeoutMs } = this.#options;
    const since = clock.now();
    const traced = trace?.before(messages);
    let status: S | undefined;
    let failed = false;
    try {
      status = await callListener(listener, messages, context);
      if (status !== success && status !== failure) {
        logger.warn(
          `${group}: the listener answered ${shown(status)}, which counts as ${failure}; a handler succeeds by returning`,
        );
      }
    } catch (error) {
      failed = true;
      logger.warn(
        `${group}: the listener failed on ${messages[0]!.msgId} of ${queueText(context.queue)}: ${errorWithStack(error)}`,
      );
    }
    const ok = status === success;
    if (traced !== undefined) {
      // These are the cases that RocketMQ's consume hooks tell apart.
      let result: number = ok ? TraceResult.SUCCESS : TraceResult.FAILED;
      if (failed) result = TraceResult.EXCEPTION;
      else if (status === undefined) result = TraceResult.RETURNNULL;
      else if (clock.now() - since >= timeoutMs) result = TraceResult.TIME_OUT;
      trace!.after(traced, result);
    }
    return ok;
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
