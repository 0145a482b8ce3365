// Decides when a gRPC connection should be closed. A client that is merely paused, at a breakpoint or in long
// synchronous work, keeps its connection, as with RocketMQ.
//
// TCP's keep-alive finds machines that have gone. A connection without a call is closed after
// `grpcClientIdleTimeMills`, or two hours later if its client does not answer a ping.

import type { Clock } from '../../common/index.ts';
import type { AnswerHolder, MemoryBudget } from '../../remoting/index.ts';
import type { GrpcConnection } from './grpc-connection.ts';

export interface WatchOptions {
  readonly clock: Clock;
  readonly budget: MemoryBudget;
  /** A connection without a call for this long is closed. */
  readonly idleMs: number;
}

/** `check` is called at this interval. */
export const SWEEP_MS = 30_000;
/**
 * An idle connection whose client does not answer a ping is kept for this much longer. RocketMQ waits this long before
 * it even pings a client.
 */
const MAX_STANDSTILL_MS = 2 * 3_600_000;
/**
 * A connection is destroyed after this many checks in a row have found one of two things: it holds memory without
 * progress while the budget is used up, or the peer keeps it open although we have ended it.
 */
const MAX_STALLED_CHECKS = 2;

export class ConnectionWatch implements AnswerHolder {
  readonly #connection: GrpcConnection;
  readonly #options: WatchOptions;
  readonly #evicted: (reason: string) => void;
  /** The connection's `activeAt` when it was last pinged, and whether that ping was answered. */
  #pingedFor: number | undefined;
  #isAwake = false;
  /** The bytes that the connection had received, and those that it had not sent yet, at the last check. */
  #received = 0;
  #unsent = 0;
  #stalledChecks = 0;

  constructor(connection: GrpcConnection, options: WatchOptions, evicted: (reason: string) => void = () => {}) {
    this.#connection = connection;
    this.#options = options;
    this.#evicted = evicted;
  }

  get unsentBytes(): number {
    return this.#connection.unsentBytes;
  }

  get outputMark(): number {
    return this.#connection.outputMark;
  }

  evict(reason: string): void {
    this.#connection.destroy();
    this.#evicted(reason);
  }

  /** Closes the connection if it has been idle or stalled for too long. Returns the reason if it should be logged. */
  check(): string | undefined {
    const connection = this.#connection;
    const { received } = connection.windows;
    const hasMoved = received !== this.#received || connection.unsentBytes !== this.#unsent;
    this.#received = received;
    this.#unsent = connection.unsentBytes;
    const scarce = this.#scarceBytes();
    this.#stalledChecks = connection.hasEnded || (scarce > 0 && !hasMoved) ? this.#stalledChecks + 1 : 0;
    if (this.#stalledChecks < MAX_STALLED_CHECKS) {
      if (connection.calls.size === 0) this.#closeIfIdle();
      return undefined;
    }
    connection.destroy();
    const seconds = (MAX_STALLED_CHECKS * SWEEP_MS) / 1000;
    return scarce > 0 ? `it held ${scarce} bytes for ${seconds} s without progress, while memory was short` : undefined;
  }

  /** Returns the bytes that this connection holds in those parts of the memory budget that are over their limit. */
  #scarceBytes(): number {
    const { unfinished, unsent } = this.#options.budget;
    const { unsentBytes, windows } = this.#connection;
    return (unsent.isOverLimit ? unsentBytes : 0) + (unfinished.isOverLimit ? windows.unreserved : 0);
  }

  /**
   * An idle connection is closed only after its client has answered a ping. A client that is paused would not notice
   * the close, and its first call after the pause would fail.
   */
  #closeIfIdle(): void {
    const connection = this.#connection;
    const { clock, idleMs } = this.#options;
    const ms = clock.monotonic() - connection.activeAt;
    if (this.#pingedFor === connection.activeAt) {
      if (ms >= (this.#isAwake ? idleMs : idleMs + MAX_STANDSTILL_MS)) connection.close();
    } else if (ms >= idleMs - SWEEP_MS) {
      this.#pingedFor = connection.activeAt;
      this.#isAwake = false;
      connection.ping(() => {
        this.#isAwake = true;
      });
    }
  }
}
