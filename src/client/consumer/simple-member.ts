// Makes a SimpleConsumer a member of its group, runs its loops, and settles its messages.

import { type Clock, errorText, GantryError, RETRY_MS } from '../../common/index.ts';
import { abortable, throwIfAborted } from '../connection/abort.ts';
import { isTemporary } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ConsumeFromWhere } from '../connection/heartbeat.ts';
import { noRoutesError } from '../connection/route-warnings.ts';
import type { PopSources } from '../fetch/pop-sources.ts';
import type { ReceiveRequest } from '../fetch/receive-calls.ts';
import { ReceiveCalls } from '../fetch/receive-calls.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { Telemetry } from '../message/telemetry.ts';
import type { RunningState } from './consumer-running-info.ts';
import { MessageLoop } from './message-loop.ts';
import { PopMember } from './pop-member.ts';
import { describeError } from './retry-plan.ts';
import { SendBack } from './send-back.ts';
import type { ReceiveOptions, SimpleConsumerOptions } from './simple-consumer.ts';

const DEFAULT_AWAIT_MS = 15_000;
const DEFAULT_INVISIBLE_MS = 60_000;
const MIN_LOOP_AWAIT_MS = 1000;
const DEFAULT_MESSAGES = 16;

/** Does the work behind a SimpleConsumer. */
export class SimpleMember extends PopMember {
  protected readonly consumeType = 'CONSUME_ACTIVELY';
  protected readonly from: ConsumeFromWhere;
  readonly #clock: Clock;
  readonly #telemetry: Telemetry;
  readonly #awaitMs: number;
  readonly #invisibleMs: number;
  readonly #closeTimeoutMs: number;
  readonly #loops = new Set<MessageLoop>();
  readonly #calls: ReceiveCalls;
  readonly #fifo: boolean;
  readonly #consumed = new Map<string, { ok: number; failed: number }>();

  constructor(client: ClientInstance, options: SimpleConsumerOptions) {
    super(client, options.group);
    this.#awaitMs = options.awaitDurationMs ?? DEFAULT_AWAIT_MS;
    this.#invisibleMs = options.invisibleDurationMs ?? DEFAULT_INVISIBLE_MS;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? 10_000;
    this.from = options.consumeFromWhere ?? 'CONSUME_FROM_FIRST_OFFSET';
    this.#fifo = options.fifo ?? false;
    this.#clock = client.clock;
    this.#telemetry = new Telemetry(client, options, this.group);
    this.#calls = new ReceiveCalls(client, {
      group: this.group,
      protocol: this.protocol,
      waiter: this.waiter,
      initMode: this.from === 'CONSUME_FROM_FIRST_OFFSET' ? 0 : 1,
      subscription: (topic) => this.subscriptions.get(topic),
    });
  }

  protected get sources(): PopSources {
    return this.#calls.sources;
  }

  async receive(options: ReceiveOptions, isLeased = false): Promise<ReceivedMessage[]> {
    const { signal, maxMessages = DEFAULT_MESSAGES, invisibleDurationMs: invisibleMs = this.#invisibleMs } = options;
    throwIfAborted(signal);
    const deadline = this.#clock.monotonic() + (options.awaitDurationMs ?? this.#awaitMs);
    const request = { maxMessages, invisibleMs, deadline, isLeased, inOrder: this.#fifo };
    const received = this.#telemetry.receive(() => this.#receive(request, signal));
    try {
      return await abortable(signal, received);
    } catch (error) {
      this.#calls.abort(request);
      received.then(
        (late) => this.#calls.giveBack(late),
        () => {},
      );
      throw error;
    }
  }

  async *messages(options: ReceiveOptions): AsyncGenerator<ReceivedMessage, void, undefined> {
    const { signal, invisibleDurationMs = this.#invisibleMs } = options;
    // Without a wait at the broker the loop would spin.
    const awaitDurationMs = Math.max(options.awaitDurationMs ?? this.#awaitMs, MIN_LOOP_AWAIT_MS);
    const goesOn = (): boolean => this.isRunning() && !signal?.aborted;
    if (!this.wasStarted()) this.checkRunning();
    const loop = new MessageLoop(this.client, this.group, invisibleDurationMs);
    this.#loops.add(loop);
    try {
      while (goesOn()) {
        const message = loop.next();
        if (message !== undefined) {
          yield message;
          continue;
        }
        const changes = this.client.masterChanges;
        const maxMessages = options.maxMessages ?? Math.min(loop.room(), DEFAULT_MESSAGES);
        try {
          const messages = await this.receive({ signal, maxMessages, invisibleDurationMs, awaitDurationMs }, true);
          loop.take(messages, this.#fifo || options.maxMessages !== undefined);
        } catch (error) {
          if (!goesOn()) return;
          if (!isTemporary(error)) throw error;
          this.client.warn(`${this.group}: ${errorText(error)}; it tries again`);
          await abortable(signal, this.client.pauseAfterFailure(changes, RETRY_MS)).catch(() => {});
        }
      }
    } finally {
      await loop.end();
      this.#loops.delete(loop);
    }
  }

  async #receive(request: ReceiveRequest, signal: ReceiveOptions['signal']): Promise<ReceivedMessage[]> {
    this.checkRunning();
    if (this.topics().length === 0) throw new GantryError('CLIENT_STATE', 'the consumer is subscribed to no topic');
    const targets = this.topics().map((topic) => this.popTargets(topic));
    if (targets.every((one) => typeof one === 'string')) throw new GantryError('CONFIG_VALUE', targets[0]!);
    while (this.unroutedTopics().length === this.topics().length) {
      const leftMs = request.deadline - this.#clock.monotonic();
      if (leftMs <= 0) throw new GantryError('NO_ROUTE', noRoutesError(this.topics()));
      await this.waiter.sleep(Math.min(RETRY_MS, leftMs));
      await this.rebalance();
      if (!this.isRunning() || signal?.aborted) return [];
    }
    this.assignSources();
    return await this.#calls.receive(request);
  }

  async ack(message: ReceivedMessage): Promise<void> {
    await this.#settle(message, (own) => this.#telemetry.ack([own], () => this.protocol.ack(own)));
    this.#acknowledged(message);
  }

  async ackAll(messages: readonly ReceivedMessage[]): Promise<void> {
    const ackAll = (all: readonly ReceivedMessage[]): Promise<void> =>
      this.#telemetry.ack(all, () => this.protocol.ackAll(all));
    const leased = messages.find((message) => this.#loopAt(message) !== undefined);
    if (leased !== undefined) {
      await this.#settle(leased, (own) => ackAll(messages.map((one) => (one === leased ? own : one))));
    } else {
      this.checkRunning();
      if (messages.length > 0) await ackAll(messages);
    }
    for (const message of messages) this.#acknowledged(message);
  }

  async deadLetter(message: ReceivedMessage, reason: unknown): Promise<void> {
    await this.#settle(message, () => {
      if (message.receiptHandle === undefined) {
        throw new GantryError('MESSAGE', `message ${message.msgId} has no receipt handle: it was not popped`);
      }
      return new SendBack(this.client, this.group, 0).giveUp(message, describeError(reason));
    });
    await this.ack(message);
  }

  changeInvisibleDuration(message: ReceivedMessage, invisibleDurationMs: number): Promise<void> {
    if (this.#fifo) this.#loopAt(message)?.postponed();
    return this.#settle(message, (own) => this.protocol.changeInvisibleTime(own, invisibleDurationMs));
  }

  protected override assignSources(): void {
    super.assignSources();
    this.#calls.review();
  }

  protected override async onClose(): Promise<void> {
    this.#calls.stop();
    await Promise.all(Array.from(this.#loops, (loop) => loop.close(this.#closeTimeoutMs)));
    // Leaving the group ends the long polls.
    await this.leave();
    await this.#calls.returned();
  }

  #loopAt(message: ReceivedMessage): MessageLoop | undefined {
    for (const loop of this.#loops) if (loop.isAt(message)) return loop;
    return undefined;
  }

  /** The body of a loop may settle its message even after the close, in which case the client connects once more. */
  async #settle(message: ReceivedMessage, request: (message: ReceivedMessage) => Promise<void>): Promise<void> {
    const loop = this.#loopAt(message);
    if (loop === undefined || this.isRunning()) this.checkRunning();
    if (loop === undefined) return request(message);
    this.client.acquire();
    try {
      await loop.settle(request);
    } finally {
      await this.client.release();
    }
  }

  protected runningState(): RunningState {
    return { orderly: this.#fifo, consumed: this.#consumed };
  }

  #acknowledged(message: ReceivedMessage): void {
    for (const loop of this.#loops) loop.acknowledged(message);
    const counts = this.#consumed.get(message.topic);
    if (counts === undefined) this.#consumed.set(message.topic, { ok: 1, failed: 0 });
    else counts.ok++;
  }
}
