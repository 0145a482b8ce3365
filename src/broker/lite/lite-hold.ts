// Holds pops of lite topics that found no message, by client. An event for the client wakes the pop with the earliest deadline.
// Otherwise each pop is answered by its own timer. RocketMQ: PopLiteLongPollingService.

import type { Clock, Timer } from '../../common/index.ts';
import type { Channel } from '../../remoting/index.ts';
import { EARLY_MS, endWait, Polling, type WaitingRequest } from '../longpolling/waiting-request.ts';

export interface HeldPop extends WaitingRequest {
  readonly clientId: string;
  readonly channel: Channel;
  /** Wall-clock ms at which the pop is answered even if nothing has arrived. It comes from the client. */
  readonly deadline: number;
}

export interface HoldLimits {
  /** Most waiting pops of all clients. */
  readonly maxPopPollingSize: number;
  /** Most waiting pops of one client. */
  readonly popPollingSize: number;
}

/** Upper limit for a timer. */
const MAX_MS = 3600 * 1000;

interface Waiting {
  readonly pop: HeldPop;
  timer: Timer;
}

export class LiteHold {
  readonly #clock: Clock;
  readonly #limits: HoldLimits;
  /** Waiting pops of each client, ordered by deadline. */
  readonly #clients = new Map<string, Waiting[]>();
  /** Waiting pops of each connection, so that they end with it. */
  readonly #channels = new WeakMap<Channel, Set<Waiting>>();
  #count = 0;
  #stopped = false;

  constructor(clock: Clock, limits: HoldLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get size(): number {
    return this.#count;
  }

  hold(pop: HeldPop): Polling {
    if (this.#stopped) {
      pop.forget();
      return Polling.HELD;
    }
    if (this.#count >= this.#limits.maxPopPollingSize) return Polling.FULL;
    const rest = pop.deadline - EARLY_MS - this.#clock.now();
    if (rest < 0) return Polling.TIMEOUT;
    const queue = this.#clients.get(pop.clientId) ?? [];
    if (queue.length > this.#limits.popPollingSize) return Polling.FULL;
    const waiting: Waiting = {
      pop,
      timer: this.#clock.after(Math.min(rest + 1, MAX_MS), () => this.#over(waiting)),
    };
    let at = queue.length;
    while (at > 0 && queue[at - 1]!.pop.deadline > pop.deadline) at--;
    queue.splice(at, 0, waiting);
    this.#clients.set(pop.clientId, queue);
    this.#count++;
    this.#ofChannel(pop.channel).add(waiting);
    return Polling.HELD;
  }

  /** Wakes one waiting pop of a client, if there is any. */
  wake(clientId: string): void {
    const queue = this.#clients.get(clientId);
    while (queue !== undefined && queue.length > 0) {
      const waiting = queue[0]!;
      this.#release(waiting);
      if (waiting.pop.isWanted) {
        this.#clock.soon(() => waiting.pop.resume());
        return;
      }
      waiting.pop.forget();
    }
  }

  /** Drops all waiting pops, and any later ones, without an answer. */
  stop(): void {
    this.#stopped = true;
    for (const queue of [...this.#clients.values()]) {
      for (const waiting of [...queue]) {
        this.#release(waiting);
        waiting.pop.forget();
      }
    }
  }

  /** RocketMQ: a pop whose connection has closed keeps its place until its deadline. */
  #ofChannel(channel: Channel): Set<Waiting> {
    let waits = this.#channels.get(channel);
    if (waits === undefined) {
      const own = new Set<Waiting>();
      waits = own;
      this.#channels.set(channel, own);
      channel.onClose(() => {
        for (const waiting of [...own]) {
          this.#release(waiting);
          waiting.pop.forget();
        }
      });
    }
    return waits;
  }

  #over(waiting: Waiting): void {
    this.#release(waiting);
    endWait(waiting.pop);
  }

  #release(waiting: Waiting): void {
    waiting.timer.cancel();
    const { channel, clientId } = waiting.pop;
    this.#channels.get(channel)?.delete(waiting);
    const queue = this.#clients.get(clientId);
    const at = queue?.indexOf(waiting) ?? -1;
    if (queue === undefined || at < 0) return;
    queue.splice(at, 1);
    this.#count--;
    if (queue.length === 0) this.#clients.delete(clientId);
  }
}
