// Pops messages for a SimpleConsumer. A call of `receive` asks each broker of each subscribed topic in turn, until one
// of them has messages or the time is over.

import { type Clock, errorText, GantryError, RETRY_MS } from '../../common/index.ts';
import { abortable, throwIfAborted } from '../connection/abort.ts';
import { BrokerError, isMasterAway, isTemporary } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ConsumeFromWhere } from '../connection/heartbeat.ts';
import { Underway } from '../connection/underway.ts';
import { AT_ONCE_MS, AT_ONCE_PAUSE_MS, type PopRequest, type PopResult } from '../fetch/pop-kernel.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { MessageQueue } from '../message/queues.ts';
import { Telemetry } from '../message/telemetry.ts';
import type { RunningState } from './consumer-running-info.ts';
import { MessageLoop } from './message-loop.ts';
import { PopMember } from './pop-member.ts';
import { describeError } from './retry-plan.ts';
import { SendBack } from './send-back.ts';
import type { ReceiveOptions, SimpleConsumerOptions } from './simple-consumer.ts';

const DEFAULT_AWAIT_MS = 15_000;
const DEFAULT_INVISIBLE_MS = 60_000;
/** With several topics or brokers, `receive` waits this long at one of them before it turns to the next. */
const TURN_MS = 1000;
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
  /** Gives back what pops have brought after their caller stopped waiting. */
  readonly #returns = new Underway();
  readonly #fifo: boolean;
  readonly #consumed = new Map<string, { ok: number; failed: number }>();
  #turn = 0;

  constructor(client: ClientInstance, options: SimpleConsumerOptions) {
    super(client, options.group);
    this.#awaitMs = options.awaitDurationMs ?? DEFAULT_AWAIT_MS;
    this.#invisibleMs = options.invisibleDurationMs ?? DEFAULT_INVISIBLE_MS;
    this.#closeTimeoutMs = options.closeTimeoutMs ?? 10_000;
    this.from =
      options.consumeFromWhere === 'CONSUME_FROM_FIRST_OFFSET' ? options.consumeFromWhere : 'CONSUME_FROM_LAST_OFFSET';
    this.#fifo = options.fifo ?? false;
    this.#clock = client.clock;
    this.#telemetry = new Telemetry(client, options, this.group);
  }

  async receive(options: ReceiveOptions, isLeased = false): Promise<ReceivedMessage[]> {
    const { signal } = options;
    throwIfAborted(signal);
    const received = this.#telemetry.receive(() => this.#receive(options, isLeased));
    try {
      return await abortable(signal, received);
    } catch (error) {
      // A pop can't be cancelled. If it returns messages after an abort, they are made visible again.
      received.then(
        (late) => this.#giveBack(late),
        () => {},
      );
      throw error;
    }
  }

  async *messages(options: ReceiveOptions): AsyncGenerator<ReceivedMessage, void, undefined> {
    const { signal, invisibleDurationMs = this.#invisibleMs } = options;
    // Without a wait at the broker the loop would spin.
    const awaitDurationMs = Math.max(options.awaitDurationMs ?? this.#awaitMs, TURN_MS);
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

  async #receive(options: ReceiveOptions, isLeased: boolean): Promise<ReceivedMessage[]> {
    const {
      maxMessages = DEFAULT_MESSAGES,
      invisibleDurationMs = this.#invisibleMs,
      awaitDurationMs = this.#awaitMs,
      signal,
    } = options;
    const goesOn = (): boolean => this.isRunning() && !signal?.aborted;
    this.checkRunning();
    if (this.subscriptions.topics().length === 0) {
      throw new GantryError('CLIENT_STATE', 'the consumer is subscribed to no topic');
    }
    const deadline = this.#clock.monotonic() + awaitDurationMs;
    for (let round = 0; ; round++) {
      const targets = await this.#targets(round > 0);
      if (!goesOn()) return [];
      if (targets.length === 0 && round === 0 && awaitDurationMs === 0) throw this.#noRoute();
      const left = Math.max(0, deadline - this.#clock.monotonic());
      // With several topics or brokers, the first round asks them all without waiting for new messages.
      const share = targets.length > 1 ? (round === 0 ? 0 : TURN_MS) : left;
      let away = 0;
      for (let i = 0; i < targets.length; i++) {
        const waitMs = Math.floor(Math.min(share, Math.max(0, deadline - this.#clock.monotonic())));
        const queue = targets[this.#turn++ % targets.length]!;
        const began = this.#clock.monotonic();
        const changes = this.client.masterChanges;
        let result: PopResult;
        try {
          result = await this.#pop({ queue, maxMessages, invisibleMs: invisibleDurationMs, pollMs: waitMs, isLeased });
        } catch (error) {
          // The next round asks the new master.
          if (isMasterAway(error) && changes !== this.client.masterChanges) continue;
          // A refusal is the program's mistake, and is thrown. A broker that is away is skipped unless all are, so that
          // the others' messages still come.
          if (error instanceof BrokerError || ++away === targets.length) throw error;
          this.client.warn(`${this.group}: ${errorText(error)}; it receives from the others meanwhile`);
          continue;
        }
        if (result.messages.length > 0) return result.messages;
        if (!goesOn()) return [];
        const now = this.#clock.monotonic();
        const isAtOnce = waitMs > AT_ONCE_MS && now - began < AT_ONCE_MS;
        if (result.status === 'POLLING_FULL') await this.waiter.sleep(Math.min(RETRY_MS, deadline - now));
        else if (isAtOnce) await this.waiter.sleep(Math.min(AT_ONCE_PAUSE_MS, deadline - now));
      }
      if (this.#clock.monotonic() >= deadline) return [];
      if (targets.length === 0) {
        await this.waiter.sleep(Math.min(RETRY_MS, left));
        if (!goesOn()) return [];
        if (this.#clock.monotonic() >= deadline) throw this.#noRoute();
      }
    }
  }

  async ack(message: ReceivedMessage): Promise<void> {
    await this.#settle(message, (own) => this.#telemetry.ack([own], () => this.kernel.ack(own)));
    this.#acknowledged(message);
  }

  async ackAll(messages: readonly ReceivedMessage[]): Promise<void> {
    const ackAll = (all: readonly ReceivedMessage[]): Promise<void> =>
      this.#telemetry.ack(all, () => this.kernel.ackAll(all));
    const leased = messages.find((message) => this.#loopAt(message) !== undefined);
    if (leased !== undefined)
      await this.#settle(leased, (own) => ackAll(messages.map((one) => (one === leased ? own : one))));
    else {
      this.checkRunning();
      if (messages.length > 0) await ackAll(messages);
    }
    for (const message of messages) this.#acknowledged(message);
  }

  async deadLetter(message: ReceivedMessage, reason: unknown): Promise<void> {
    await this.#settle(message, () => {
      if (message.receiptHandle === undefined)
        throw new GantryError('MESSAGE', `message ${message.msgId} has no receipt handle: it was not popped`);
      return new SendBack(this.client, this.group, 0).giveUp(message, describeError(reason));
    });
    await this.ack(message);
  }

  changeInvisibleDuration(message: ReceivedMessage, invisibleDurationMs: number): Promise<void> {
    return this.#settle(message, (own) => this.kernel.changeInvisibleTime(own, invisibleDurationMs));
  }

  async rebalance(): Promise<boolean> {
    return true;
  }

  protected override async onClose(): Promise<void> {
    await Promise.all(Array.from(this.#loops, (loop) => loop.close(this.#closeTimeoutMs)));
    // Leaving the group ends the long polls.
    await this.leave();
    await this.#returns.ended();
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

  /**
   * Takes messages that the program never got, and makes them visible again. If that fails, they come back after their
   * invisible time.
   */
  #giveBack(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) this.#returns.add(this.kernel.giveBack(message).catch(() => {}));
  }

  #noRoute(): GantryError {
    return new GantryError('NO_ROUTE', `no route to ${this.subscriptions.topics().join(', ')} is known`);
  }

  /** Returns one target for each topic at each of its brokers. A static topic does not hold up the others. */
  async #targets(refresh: boolean): Promise<MessageQueue[]> {
    const targets: MessageQueue[] = [];
    let refused = 0;
    for (const topic of this.subscriptions.topics()) {
      const { routes } = this.client;
      if (refresh && routes.subscribeQueues(topic).length === 0) await routes.refreshIfOlder(topic, RETRY_MS);
      if (!this.isRunning()) return [];
      const found = this.popTargets(topic);
      if (typeof found !== 'string') targets.push(...found);
      else if (++refused === this.subscriptions.topics().length) throw new GantryError('CONFIG_VALUE', found);
      else this.client.warn(found);
    }
    return targets;
  }

  async #pop(request: Omit<PopRequest, 'subscription' | 'initMode' | 'inOrder'>): Promise<PopResult> {
    const nothing: PopResult = { status: 'NOTHING', messages: [], unwanted: [] };
    const subscription = this.subscriptions.get(request.queue.topic);
    if (subscription === undefined) return nothing;
    let result: PopResult;
    try {
      const popped = this.kernel.pop({
        ...request,
        subscription,
        initMode: this.from === 'CONSUME_FROM_FIRST_OFFSET' ? 0 : 1,
        inOrder: this.#fifo,
      });
      const answer = await this.waiter.orWoken(popped);
      if (answer === undefined) {
        popped.then(
          (late) => this.#giveBack(late.messages),
          () => {},
        );
        return nothing;
      }
      result = answer;
    } catch (error) {
      if (!this.isRunning()) return nothing;
      throw error;
    }
    const { unwanted } = result;
    if (unwanted.length > 0) {
      this.kernel.ackAll(unwanted).catch((error) => {
        this.client.logger.warn(`${this.group}: ${unwanted.length} unwanted messages come again: ${errorText(error)}`);
      });
    }
    return result;
  }

  #acknowledged(message: ReceivedMessage): void {
    for (const loop of this.#loops) loop.acknowledged(message);
    const counts = this.#consumed.get(message.topic);
    if (counts === undefined) this.#consumed.set(message.topic, { ok: 1, failed: 0 });
    else counts.ok++;
  }
}
