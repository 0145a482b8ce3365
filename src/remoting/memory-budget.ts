// Bounds the memory that all connections of a server hold together, whatever their protocol.
//
// A short request is read immediately and is not counted. A long one needs a reservation for its whole length before it is
// read. Until the reservation is granted, its bytes wait at the sender, held back by TCP or by HTTP/2's flow control. A reservation
// is granted in two cases:
//
// - The part of the budget that would stay free is at least as large as the reservation. So very long requests never crowd
//   out shorter ones.
// - It is the oldest of all reservations. So every request gets its turn, even one that is longer than the whole budget.
//
// Answers have a share of the same size (answer-memory.ts). So have the first bytes of gRPC messages, which can't wait
// for a reservation.
//
// A frame of up to 64 KiB, or a gRPC message of up to 128 KiB, counts as short. Over remoting, what follows a waiting
// request on its connection waits too. Over gRPC only that call waits. Forty connections that each send 15 MiB at once
// add about 30 MB to a broker's resident memory over remoting. Over gRPC they add about 155 MB, because those buffers
// wait for the garbage collector.

import { assert, type Clock, type Logger, SlabPool, silentLogger, type Timer } from '../common/index.ts';
import { AnswerMemory, DEFAULT_STALL_MS } from './answer-memory.ts';
import { SharedSum } from './shared-sum.ts';

const MIB = 1024 * 1024;
/** The default limit for the reservations, and also for each of the two sums. */
const MAX_BUDGET_BYTES = 48 * MIB;
const MIN_BUDGET_BYTES = 8 * MIB;

/** Returns the default limit for a process that may use `memoryBytes`. */
export function budgetFor(memoryBytes: number): number {
  return Math.min(MAX_BUDGET_BYTES, Math.max(MIN_BUDGET_BYTES, Math.floor(memoryBytes / 10)));
}

/**
 * Granted reservations are checked this often while others wait. A reservation's time limits are counted in these checks and not by
 * the clock. So no peer is dropped merely because our own event loop was blocked.
 */
const CHECK_MS = 1_000;
/** A request whose bytes keep arriving has this multiple of the time of a silent one. */
const TRICKLE_FACTOR = 12;

/** The reader of a long request. */
export interface ReservationHolder {
  /** Called when a reservation that had to wait is granted. */
  granted(): void;
  /** Called when the reservation was taken away because the request did not arrive. The reader must drop the request. */
  evicted(reason: string): void;
}

/** Reserves room for one long request, from its first bytes until it is answered. */
export class Reservation {
  readonly bytes: number;
  isGranted = false;
  /** Undefined once the request has arrived whole. */
  holder: ReservationHolder | undefined;
  /** The number of checks since it was granted, and since its peer last sent something. */
  checks = 0;
  silentChecks = 0;
  readonly #budget: MemoryBudget;

  constructor(budget: MemoryBudget, bytes: number, holder: ReservationHolder) {
    this.#budget = budget;
    this.bytes = bytes;
    this.holder = holder;
  }

  /** Notes that the peer is still sending. */
  progress(): void {
    this.silentChecks = 0;
  }

  /**
   * Notes that the request is whole. From now on its connection is never closed for being slow. If the answer is slow
   * while other reservations wait, this reservation is released, but the connection stays open.
   */
  arrived(): void {
    this.holder = undefined;
  }

  /** Ends the reservation, whether it was granted or not. A second call does nothing. */
  release(): void {
    this.#budget.release(this);
  }
}

export class MemoryBudget {
  /** Buffers for long frames and answers. With them, a flood of such frames leaves no garbage. */
  readonly slabs: SlabPool = new SlabPool(16 * MIB, 16 * MIB);
  /** Counts the bytes of answers that peers have not read. */
  readonly unsent: AnswerMemory;
  /** Counts the memory for the first bytes of gRPC messages, which a client may send before a reservation is granted. */
  readonly unfinished: SharedSum;
  readonly #clock: Clock;
  readonly #limit: number;
  readonly #maxSilentChecks: number;
  /** Granted and waiting reservations, the oldest first. */
  readonly #reservations = new Set<Reservation>();
  #used = 0;
  #waiting = 0;
  #checker: Timer | undefined;

  constructor(
    clock: Clock,
    limit: number = MAX_BUDGET_BYTES,
    logger: Logger = silentLogger,
    stallMs: number = DEFAULT_STALL_MS,
  ) {
    this.#maxSilentChecks = Math.ceil(stallMs / CHECK_MS);
    this.unsent = new AnswerMemory(clock, logger, limit, this.slabs, stallMs);
    this.unfinished = new SharedSum(limit);
    this.#clock = clock;
    this.#limit = limit;
  }

  /** The number of reservations that are granted or wait. */
  get reservations(): number {
    return this.#reservations.size;
  }

  /** The number of reservations that wait. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Asks for room. If the reservation is not granted immediately, `holder.granted` is called later. */
  reserve(bytes: number, holder: ReservationHolder): Reservation {
    const reservation = new Reservation(this, bytes, holder);
    this.#reservations.add(reservation);
    if (this.#fits(reservation)) this.#grant(reservation);
    else {
      this.#waiting++;
      this.#checker ??= this.#clock.every(CHECK_MS, () => this.#check());
    }
    return reservation;
  }

  release(reservation: Reservation): void {
    if (!this.#reservations.delete(reservation)) return;
    if (reservation.isGranted) this.#used -= this.#weightOf(reservation);
    else this.#waiting--;
    assert(this.#used >= 0 && this.#waiting >= 0, 'more reservations are released than were made');
    if (this.#checker !== undefined) this.#grantWaiting();
  }

  /** No reservation counts for more than half of the budget, so that the longest request leaves room for others. */
  #weightOf(reservation: Reservation): number {
    return Math.min(reservation.bytes, Math.floor(this.#limit / 2));
  }

  #fits(reservation: Reservation): boolean {
    return this.#used + 2 * this.#weightOf(reservation) <= this.#limit;
  }

  #grant(reservation: Reservation): void {
    reservation.isGranted = true;
    this.#used += this.#weightOf(reservation);
  }

  #grantWaiting(): void {
    let isOldest = true;
    for (const reservation of this.#reservations) {
      if (!reservation.isGranted && (isOldest || this.#fits(reservation))) {
        this.#waiting--;
        this.#grant(reservation);
        reservation.holder?.granted();
      }
      isOldest = false;
    }
    if (this.#waiting > 0) return;
    this.#checker?.cancel();
    this.#checker = undefined;
  }

  #check(): void {
    const maxChecks = TRICKLE_FACTOR * this.#maxSilentChecks;
    for (const reservation of [...this.#reservations].filter(({ isGranted }) => isGranted)) {
      const isSilent = ++reservation.silentChecks > this.#maxSilentChecks;
      if (!isSilent && ++reservation.checks <= maxChecks) continue;
      const fault = isSilent
        ? `sent nothing more of a request of ${reservation.bytes} bytes for ${(this.#maxSilentChecks * CHECK_MS) / 1000} s`
        : `did not finish a request of ${reservation.bytes} bytes in ${(maxChecks * CHECK_MS) / 1000} s`;
      reservation.holder?.evicted(`it ${fault}, while others waited for the memory`);
      reservation.release();
    }
  }
}
