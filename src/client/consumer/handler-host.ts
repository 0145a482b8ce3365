// Does what a Worker and a PushConsumer both need to run a handler: it holds the handler's options, traces its calls,
// plans retries, and ends the calls at a close.

import { endsWithin, errorText, type FailStop, MINUTE_MS } from '../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../message/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { Events } from '../connection/events.ts';
import type { OwnProblem } from '../connection/readiness.ts';
import { errorWithStack } from '../error-stack.ts';
import { originalTopic } from '../fetch/pull-loop.ts';
import { ReceivedMessage } from '../message/message-types.ts';
import { Telemetry } from '../message/telemetry.ts';
import { MessageTrace } from '../producer/message-trace.ts';
import { HandlerCall } from './handler-call.ts';
import type { ListenerOptions } from './listener-calls.ts';
import type { PushConsumerOptions } from './push-consumer.ts';
import { RetryPlanner } from './retry-plan.ts';
import { deadLetterTopic, SendBack } from './send-back.ts';
import { StallWatch } from './stall-watch.ts';

/** As in RocketMQ, a `maxReconsumeTimes` of -1 means this many retries for a concurrent consumer. */
const DEFAULT_MAX_RECONSUME_TIMES = 16;
/** For an ordered consumer, a `maxReconsumeTimes` of -1 means this many retries. */
const ENDLESS_RECONSUME_TIMES = 0x7fff_ffff;
/** After `close` has aborted a handler's signal, the handler gets this long to return. */
const ABORT_WAIT_MS = 1000;

export interface HandlerMode {
  readonly inOrder: boolean;
  /** Returns the messages that block the queues of an ordered consumer that pulls. */
  readonly heads?: () => Iterable<ReceivedMessage>;
}

export class HandlerHost {
  /** What each service of the consumer is given. */
  readonly shared: ListenerOptions & { maxReconsumeTimes: number; failStop: FailStop };
  readonly sendBack: SendBack;
  readonly #inOrder: boolean;

  constructor(
    client: ClientInstance,
    options: Omit<PushConsumerOptions, 'handler'>,
    events: Events,
    mode: HandlerMode,
  ) {
    const { clock, logger, failStop, warn } = client;
    const { group, retryDelayMs } = options;
    const { inOrder, heads = () => [] } = mode;
    const times = options.maxReconsumeTimes ?? -1;
    const defaultTimes = inOrder ? ENDLESS_RECONSUME_TIMES : DEFAULT_MAX_RECONSUME_TIMES;
    const maxReconsumeTimes = times < 0 ? defaultTimes : times;
    const drops = !inOrder && options.messageModel === 'BROADCASTING';
    this.#inOrder = inOrder;
    this.sendBack = new SendBack(client, group, maxReconsumeTimes);
    this.shared = {
      group,
      concurrency: options.concurrency ?? 20,
      batchSize: options.consumeMessageBatchMaxSize ?? 1,
      maxReconsumeTimes,
      trace: MessageTrace.of(client, group, 'CONSUME', options),
      telemetry: new Telemetry(client, options, group),
      retries: new RetryPlanner({ retryDelayMs, maxReconsumeTimes, drops, events, warn }),
      stalls: new StallWatch({ clock, events, afterMs: options.stalledAfterMs ?? MINUTE_MS, heads }),
      running: new Set(),
      clock,
      logger,
      failStop,
    };
  }

  problems(): OwnProblem[] {
    const [first, ...others] = this.shared.stalls.stalls();
    if (first === undefined) return [];
    const more = others.length === 0 ? '' : `, and ${others.length} more are stalled`;
    const text = `message ${first.message.msgId} of ${first.message.topic} has been ${first.reason} for ${first.forMs} ms${more}`;
    return [{ code: 'stalled', text, isFatal: false }];
  }

  /** Waits for services that are stopping. After `timeoutMs`, it aborts the signals of the handlers that still run. */
  async finish(stopped: Promise<unknown>, timeoutMs: number): Promise<void> {
    const { clock, logger, group, stalls, running } = this.shared;
    stalls.stop();
    if (timeoutMs === Number.POSITIVE_INFINITY) await stopped;
    else if (!(await endsWithin(clock, timeoutMs, stopped))) {
      logger.warn(`${group}: some listeners still run; their messages will come again`);
      const calls = [...running];
      for (const call of calls) call.abort(`the consumer is closed, after a wait of ${timeoutMs} ms`);
      if (calls.some((call) => call.hasSignal)) await endsWithin(clock, ABORT_WAIT_MS, stopped);
    }
  }

  /** Answers CONSUME_MESSAGE_DIRECTLY. */
  async consumeDirectly(
    stored: StoredMessage,
    brokerName: string,
    listener: (messages: ReceivedMessage[], call: HandlerCall) => Promise<string | undefined>,
  ): Promise<object> {
    const { clock, logger, group } = this.shared;
    const queue = { topic: stored.topic, brokerName, queueId: stored.queueId };
    const topic = originalTopic(stored, group) ?? topicOfDeadLetter(stored, group);
    const message = new ReceivedMessage(stored, topic === undefined ? { queue } : { queue, topic });
    const begin = clock.monotonic();
    let consumeResult = 'CR_RETURN_NULL';
    let remark: string | undefined;
    try {
      const status = await listener([message], new HandlerCall(queue));
      if (status === 'CONSUME_SUCCESS' || status === 'SUCCESS') consumeResult = 'CR_SUCCESS';
      else if (status === 'RECONSUME_LATER' || status === 'SUSPEND_CURRENT_QUEUE_A_MOMENT') consumeResult = 'CR_LATER';
    } catch (error) {
      consumeResult = 'CR_THROW_EXCEPTION';
      remark = errorText(error);
      logger.warn(`${group}: the listener failed on ${message.msgId}: ${errorWithStack(error)}`);
    }
    const spentTimeMills = Math.round(clock.monotonic() - begin);
    return { autoCommit: true, consumeResult, order: this.#inOrder, remark, spentTimeMills };
  }
}

/**
 * Returns the topic that a dead letter was first sent to, which is the one that listeners know.
 * Unlike RocketMQ, we don't show a listener the dead letter topic.
 */
function topicOfDeadLetter({ topic, properties }: StoredMessage, group: string): string | undefined {
  if (topic !== deadLetterTopic(group)) return undefined;
  return properties.get(PropertyName.DLQ_ORIGIN_TOPIC) ?? properties.get(PropertyName.RETRY_TOPIC);
}
