// Serves the calls of a SimpleConsumer's `receive` from PopSources. The calls that wait are its room, and each gets the
// answer of one pop. When one source has answered, the long polls of the others go on. What they bring is kept briefly
// for the next call, and is then given back.

import type { Timer } from '../../common/index.ts';
import { errorText, sumBy } from '../../common/index.ts';
import { BrokerError } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { START_WITHIN_MS } from './leases.ts';
import type { PopResult } from './pop-kernel.ts';
import type { PopDemand, PopSource, PopSourcesOptions } from './pop-sources.ts';
import { PopSources } from './pop-sources.ts';

/** An answer that has used up more than this share of its invisible time gets a new one before it is handed out. */
const MAX_USED_SHARE = 0.1;

export interface ReceiveRequest extends Omit<PopDemand, 'maxPollMs' | 'missed'> {
  /** On the monotonic clock. */
  readonly deadline: number;
}

interface Call {
  readonly request: ReceiveRequest;
  /** The sources that have a pop under way that began during this call. */
  readonly asked: Set<PopSource>;
  /** The sources that had nothing when the time was over, and those whose last pop has failed. */
  readonly exhausted: Set<PopSource>;
  readonly away: Set<PopSource>;
  readonly timer: Timer;
  isOver: boolean;
  resolve(messages: ReceivedMessage[] | Promise<ReceivedMessage[]>): void;
}

interface Answer {
  readonly source: PopSource;
  readonly messages: ReceivedMessage[];
  readonly invisibleMs: number;
  readonly poppedAt: number;
}

type Options = Pick<PopSourcesOptions, 'group' | 'initMode' | 'kernel' | 'subscription' | 'waiter'>;

export class ReceiveCalls {
  readonly sources: PopSources;
  readonly #client: ClientInstance;
  readonly #options: Options;
  readonly #calls = new Map<ReceiveRequest, Call>();
  readonly #kept = new Map<Answer, Timer>();
  readonly #returns = new Underway();
  /** False after an abort, when no further call is expected. */
  #keeps = true;

  constructor(client: ClientInstance, options: Options) {
    this.#client = client;
    this.#options = options;
    this.sources = new PopSources(client, {
      ...options,
      order: undefined,
      room: () => sumBy(this.#calls.keys(), ({ maxMessages }) => maxMessages),
      demand: (source) => this.#demand(source),
      popped: (source, result, demand) => this.#popped(source, result, demand),
    });
  }

  /** Every source is asked at least once, however short the time is. @throws a refusal, or that all brokers are away */
  receive(request: ReceiveRequest): Promise<ReceivedMessage[]> {
    const { clock } = this.#client;
    this.#keeps = true;
    for (const answer of this.#kept.keys()) {
      this.#unkeep(answer);
      const usedMs = clock.monotonic() - answer.poppedAt;
      // After a blocked event loop, the messages may be with another member already.
      if (usedMs >= answer.invisibleMs) continue;
      if (!answer.source.dropped) return this.#fit(answer, request, usedMs);
      this.giveBack(answer.messages);
    }
    const leftMs = request.deadline - clock.monotonic();
    return new Promise((resolve) => {
      const timer = clock.after(Math.max(0, leftMs), () => {
        call.isOver = true;
        this.review();
      });
      const isOver = leftMs <= 0;
      const call: Call = { request, asked: new Set(), exhausted: new Set(), away: new Set(), isOver, timer, resolve };
      this.#calls.set(request, call);
      this.sources.lookAgain(this.sources.list().filter(({ pops }) => pops === 0 || isOver));
    });
  }

  abort(request: ReceiveRequest): void {
    this.#keeps = false;
    this.#end(request, []);
  }

  /** Ends the calls whose time is over, or asks the sources that they have not heard from. */
  review(): void {
    for (const { asked, exhausted, isOver, request } of this.#calls.values()) {
      if (!isOver) continue;
      const open = this.sources.list().filter((source) => !exhausted.has(source));
      if (open.length === 0) this.#end(request, []);
      else this.sources.lookAgain(open.filter((source) => !asked.has(source)));
    }
  }

  /** Makes messages visible that the program never got. If that fails, they come back after their invisible time. */
  giveBack(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) this.#returns.add(this.#options.kernel.giveBack(message).catch(() => {}));
  }

  stop(): void {
    this.sources.retain(new Set());
    for (const request of this.#calls.keys()) this.#end(request, []);
    for (const answer of this.#kept.keys()) this.giveBack(this.#unkeep(answer));
  }

  returned(): Promise<void> {
    return this.#returns.ended();
  }

  #demand(source: PopSource): PopDemand | undefined {
    const calls = [...this.#calls.values()].filter(({ exhausted }) => !exhausted.has(source));
    if (calls.length === 0) return undefined;
    for (const { asked } of calls) asked.add(source);
    const deadline = calls.reduce((first, { request }) => Math.min(first, request.deadline), Number.POSITIVE_INFINITY);
    const maxPollMs = Math.max(0, Math.floor(deadline - this.#client.clock.monotonic()));
    return { ...calls[0]!.request, maxPollMs, missed: (error) => this.#missed(calls, source, error) };
  }

  /** A refusal is the program's mistake, and is thrown. A broker that is away is skipped, unless all are. */
  #missed(calls: readonly Call[], source: PopSource, error: unknown): void {
    const sources = this.sources.list();
    for (const { asked, away, exhausted, isOver, request } of calls) {
      if (!this.#calls.has(request)) continue;
      asked.delete(source);
      if (isOver) exhausted.add(source);
      if (error === undefined) away.delete(source);
      else {
        away.add(source);
        if (error instanceof BrokerError || sources.every((one) => away.has(one)))
          this.#end(request, Promise.reject(error));
        else this.#client.warn(`${this.#options.group}: ${errorText(error)}; it receives from the others meanwhile`);
      }
    }
    this.review();
  }

  #popped(source: PopSource, { messages, unwanted }: PopResult, { invisibleMs }: PopDemand): void {
    const { clock, logger } = this.#client;
    const { group, kernel } = this.#options;
    kernel.ackAll(unwanted).catch((error) => {
      logger.warn(`${group}: ${unwanted.length} unwanted messages come again: ${errorText(error)}`);
    });
    if (messages.length === 0) return;
    const answer = { source, messages, invisibleMs, poppedAt: clock.monotonic() };
    const [request] = this.#calls.keys();
    if (source.dropped || (request === undefined && !this.#keeps)) this.giveBack(messages);
    else if (request !== undefined) this.#end(request, this.#fit(answer, request));
    else {
      const timer = clock.after(Math.min(START_WITHIN_MS, invisibleMs / 2), () => this.giveBack(this.#unkeep(answer)));
      this.#kept.set(answer, timer);
    }
  }

  /** The answer may have been popped for an earlier call, which wanted more messages or another invisible time. */
  async #fit({ invisibleMs, messages }: Answer, request: ReceiveRequest, usedMs = 0): Promise<ReceivedMessage[]> {
    // The members of a batch record share one handle, and count as one message.
    const handles = new Set<string | undefined>();
    const end = messages.findIndex(({ receiptHandle }) => handles.add(receiptHandle).size > request.maxMessages);
    if (end >= 0) this.giveBack(messages.splice(end));
    if (invisibleMs !== request.invisibleMs || usedMs > invisibleMs * MAX_USED_SHARE)
      await Promise.all(messages.map((one) => this.#options.kernel.changeInvisibleTime(one, request.invisibleMs)));
    return messages;
  }

  #unkeep(answer: Answer): ReceivedMessage[] {
    this.#kept.get(answer)!.cancel();
    this.#kept.delete(answer);
    return answer.messages;
  }

  #end(request: ReceiveRequest, result: ReceivedMessage[] | Promise<ReceivedMessage[]>): void {
    const call = this.#calls.get(request);
    this.#calls.delete(request);
    call?.timer.cancel();
    call?.resolve(result);
  }
}
