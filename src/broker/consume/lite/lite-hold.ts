// Holds pops of lite topics that found no message, in a waiting list for each client. When one of the client's lite
// topics has messages to read, its pop with the earliest deadline is woken. RocketMQ calls this
// PopLiteLongPollingService.

import type { Clock } from '../../../common/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { Polling, PollingLimits, PollingRequest } from '../../base/longpolling/waiting-request.ts';
import { Line, WaitingRoom } from '../../base/longpolling/waiting-room.ts';

export interface HeldPop extends PollingRequest {
  readonly clientId: string;
  readonly channel: Channel;
}

const SWEEP_MS = 1000;

export class LiteHold {
  readonly #limits: PollingLimits;
  readonly #room: WaitingRoom<HeldPop, string>;
  readonly #clients = new Map<string, Line<HeldPop, string>>();
  readonly #watched = new WeakSet<Channel>();

  constructor(clock: Clock, limits: PollingLimits) {
    this.#limits = limits;
    this.#room = new WaitingRoom<HeldPop, string>(clock, {
      sweepMs: SWEEP_MS,
      lineOf: (pop) => this.#lineOf(pop),
      closed: (line) => this.#clients.delete(line.key),
      abandoned: (line) => this.wake(line.key),
    });
  }

  get size(): number {
    return this.#room.size;
  }

  hold(pop: HeldPop, pollTime: number): Polling {
    return this.#room.poll(pop, pollTime, this.#limits);
  }

  /** Wakes one waiting pop of a client, if there is any. */
  wake(clientId: string): void {
    const line = this.#clients.get(clientId);
    if (line !== undefined && line.waits.length > 0) this.#room.wake(line, 0);
  }

  stop(): void {
    this.#room.stop();
  }

  answerAll(): void {
    this.#room.answerAll();
  }

  #lineOf({ channel, clientId }: HeldPop): Line<HeldPop, string> {
    // A waiting pop is removed as soon as its connection closes. RocketMQ keeps it until its deadline.
    if (!this.#watched.has(channel)) channel.onClose(() => this.#room.sweep());
    this.#watched.add(channel);
    return this.#clients.getOrInsertComputed(clientId, () => new Line(clientId));
  }
}
