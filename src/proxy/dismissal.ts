// Makes the clients of an isolated proxy turn to another one.
//
// Closing a connection is not enough, since a gRPC client then starts again at the first address of its list. So new
// connections are refused for a moment too. Between such moments the proxy serves as usual. A client without another
// proxy thus still gets the reason of its failures, and its back-off stays short.
//
// An isolated proxy logs the reason and fails its health check. Until a master answers, the proxy closes all
// connections every 10 s and refuses new connections for 3 s, so that clients take the next address. A proxy that
// reaches the master of one broker group keeps its clients, although they cannot use the other groups.

import type { Socket } from 'node:net';
import { type Clock, type Timer, TimeSlice } from '../common/index.ts';

const PERIOD_MS = 10_000;
/** RocketMQ's gRPC clients open their stream of settings again after 1 s. */
const REFUSAL_MS = 3000;
/** The system calls that end a connection come later in the turn, where no clock can limit them. */
const CLOSES_PER_TURN = 100;

export class Dismissal {
  readonly #clock: Clock;
  readonly #sockets = new Set<Socket>();
  #timer: Timer | undefined;
  #refusesUntil = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Takes a new connection. Returns false if it must be refused. */
  admits(socket: Socket): boolean {
    if (this.#clock.monotonic() < this.#refusesUntil) return false;
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return true;
  }

  set(isOn: boolean): void {
    this.#timer?.cancel();
    this.#refusesUntil = 0;
    if (!isOn) return;
    this.#timer = this.#clock.every(PERIOD_MS, () => void this.#dismiss());
    void this.#dismiss();
  }

  async #dismiss(): Promise<void> {
    this.#refusesUntil = this.#clock.monotonic() + REFUSAL_MS;
    const slice = new TimeSlice(this.#clock, CLOSES_PER_TURN);
    for (const socket of [...this.#sockets]) {
      socket.destroy();
      if (slice.step()) await slice.next();
    }
  }
}
