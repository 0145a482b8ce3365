// Serves the calls of a SimpleConsumer's `receive` from PopSources. The calls that wait are its room, and each gets the
// answer of one pop.
//
// A pop is open only for an open call. With one source it is a long poll. Several sources are popped one at a time and
// without waiting, and the empty ones are then watched (source-watches.ts). An answer can still come too late, as after
// an abort or from a stalled broker. It goes to another call if one is open, and is otherwise given back.
//
// A pop holds up the other topics and brokers for at most 0.5 s, or up to 3 s if its broker's last answer was slow too.

import type { Timer } from '../../common/index.ts';
import { errorText } from '../../common/index.ts';
import { BrokerError } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import type { PopResult } from './pop-protocol.ts';
import type { PopDemand, PopSource, PopSourcesOptions } from './pop-sources.ts';
import { PopSources } from './pop-sources.ts';
import { SourceWatches } from './source-watches.ts';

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

type Options = Pick<PopSourcesOptions, 'group' | 'initMode' | 'protocol' | 'subscription' | 'waiter'>;

export class ReceiveCalls {
  readonly sources: PopSources;
  readonly #client: ClientInstance;
  readonly #options: Options;
  readonly #calls = new Map<ReceiveRequest, Call>();
  readonly #watches: SourceWatches;
  readonly #returns = new Underway();

  constructor(client: ClientInstance, options: Options) {
    this.#client = client;
    this.#options = options;
    const hasOpenCall = (): boolean => this.#calls.size > 0;
    this.#watches = new SourceWatches(client.clock, { ...options, hasOpenCall }, () => this.sources.fillSoon());
    this.sources = new PopSources(client, {
      ...options,
      order: undefined,
      servesCalls: true,
      room: () => this.#calls.size,
      demand: (source) => this.#demand(source),
      popped: (source, result, demand) => this.#popped(source, result, demand),
    });
  }

  /** Every source is asked at least once, however short the time is. @throws a refusal, or that all brokers are away */
  receive(request: ReceiveRequest): Promise<ReceivedMessage[]> {
    const { clock } = this.#client;
    const leftMs = request.deadline - clock.monotonic();
    return new Promise((resolve) => {
      const timer = clock.after(Math.max(0, leftMs), () => {
        call.isOver = true;
        this.review();
      });
      const isOver = leftMs <= 0;
      const call: Call = { request, asked: new Set(), exhausted: new Set(), away: new Set(), isOver, timer, resolve };
      this.#calls.set(request, call);
      this.sources.pollAgain(this.sources.list().filter(({ pops }) => pops === 0 || isOver));
    });
  }

  abort(request: ReceiveRequest): void {
    this.#end(request, []);
  }

  /** Ends the calls whose time is over, or asks the sources that they have not heard from. */
  review(): void {
    for (const { asked, exhausted, isOver, request } of this.#calls.values()) {
      if (!isOver) continue;
      const open = this.sources.list().filter((source) => !exhausted.has(source));
      if (open.length === 0) this.#end(request, []);
      else this.sources.pollAgain(open.filter((source) => !asked.has(source)));
    }
  }

  /** Makes messages visible that the program never got. If that fails, they come back after their invisible time. */
  giveBack(messages: readonly ReceivedMessage[]): void {
    for (const message of messages) this.#returns.add(this.#options.protocol.giveBack(message).catch(() => {}));
  }

  stop(): void {
    this.sources.retain(new Set());
    for (const request of this.#calls.keys()) this.#end(request, []);
  }

  returned(): Promise<void> {
    return this.#returns.ended();
  }

  #demand(source: PopSource): PopDemand | undefined {
    // A call whose time is up pops a watched source once more before it returns empty, since the watch's answer may be
    // on its way.
    const isWatched = this.#watches.has(source);
    const calls = [...this.#calls.values()].filter(
      ({ exhausted, isOver }) => !exhausted.has(source) && (isOver || !isWatched),
    );
    if (calls.length === 0) return undefined;
    for (const { asked } of calls) asked.add(source);
    const { request } = calls[0]!;
    const deadline = Math.min(...calls.map((call) => call.request.deadline));
    const leftMs = Math.max(0, Math.floor(deadline - this.#client.clock.monotonic()));
    const sourceCount = this.sources.list().length;
    const isOnlySource = sourceCount === 1;
    return {
      ...request,
      // Any open call may get the answer.
      maxMessages: Math.min(...Array.from(this.#calls.keys(), ({ maxMessages }) => maxMessages)),
      maxPollMs: isOnlySource ? leftMs : 0,
      missed: (error) => {
        const isAwaited = calls.some(({ isOver }) => !isOver);
        if (error === undefined && !isOnlySource && isAwaited) {
          this.#watches.begin(source, request.inOrder, sourceCount);
        }
        this.#missed(calls, source, error);
      },
    };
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
        if (error instanceof BrokerError || sources.every((one) => away.has(one))) {
          this.#end(request, Promise.reject(error));
        } else {
          this.#client.warn(`${this.#options.group}: ${errorText(error)}; it receives from the others meanwhile`);
        }
      }
    }
    this.review();
  }

  #popped(source: PopSource, { messages, unwanted }: PopResult, { invisibleMs }: PopDemand): void {
    const { logger } = this.#client;
    const { group, protocol } = this.#options;
    protocol.ackAll(unwanted).catch((error) => {
      logger.warn(`${group}: ${unwanted.length} unwanted messages come again: ${errorText(error)}`);
    });
    if (messages.length === 0) return;
    this.#watches.noteMessages(source);
    const [request] = this.#calls.keys();
    if (source.dropped || request === undefined) this.giveBack(messages);
    else this.#end(request, this.#fit(messages, invisibleMs, request));
  }

  /** The answer may have been popped for an earlier call, which wanted more messages or another invisible time. */
  async #fit(messages: ReceivedMessage[], invisibleMs: number, request: ReceiveRequest): Promise<ReceivedMessage[]> {
    // The members of a batch record share one handle, and count as one message.
    const handles = new Set<string | undefined>();
    const end = messages.findIndex(({ receiptHandle }) => handles.add(receiptHandle).size > request.maxMessages);
    if (end >= 0) this.giveBack(messages.splice(end));
    if (invisibleMs !== request.invisibleMs) {
      await Promise.all(messages.map((one) => this.#options.protocol.changeInvisibleTime(one, request.invisibleMs)));
    }
    return messages;
  }

  #end(request: ReceiveRequest, result: ReceivedMessage[] | Promise<ReceivedMessage[]>): void {
    const call = this.#calls.get(request);
    this.#calls.delete(request);
    call?.timer.cancel();
    call?.resolve(result);
  }
}
