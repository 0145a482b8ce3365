// Decides how much the client may send on each call of a connection, and so how much memory its requests take.
//
// A call may always send CALL_WINDOW bytes. For a longer message it needs a reservation in the memory budget, and its window
// opens to the whole message once the reservation is granted. While that call waits, the other calls of the connection go on.

import type { MemoryBudget, Reservation } from '../../remoting/index.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';
import type { Http2Output } from './http2-output.ts';
import { CALL_WINDOW, CONNECTION_WINDOW, MAX_WINDOW } from './http2-protocol.ts';

export class InputWindows {
  /** The number of bytes of message data that have arrived so far. */
  received = 0;
  /** The number of bytes that are set aside for unfinished messages without a granted reservation. */
  unreserved = 0;
  readonly #budget: MemoryBudget;
  readonly #output: Http2Output;
  readonly #complain: (reason: string) => void;
  /** The reservations of the messages that are arriving. */
  readonly #reservations = new Set<Reservation>();
  /** The value of `received` at the last update of the connection's window. */
  #announced = 0;
  #hasProgress = false;

  constructor(budget: MemoryBudget, output: Http2Output, complain: (reason: string) => void) {
    this.#budget = budget;
    this.#output = output;
    this.#complain = complain;
  }

  /** Counts a DATA frame, and reopens the connection's window when needed. Only the windows of calls limit a client. */
  count(bytes: number): void {
    this.received += bytes;
    if (this.received - this.#announced < CONNECTION_WINDOW / 4) return;
    this.#output.windowUpdate(0, this.received - this.#announced);
    this.#announced = this.received;
  }

  /**
   * Called after a DATA frame of an open call. Gives the client the window that its next bytes need, if memory allows.
   */
  update(call: GrpcCall): void {
    const { expected } = call;
    if (call.reservation?.holder !== undefined) this.#hasProgress = true;
    else if (expected > CALL_WINDOW) this.#reservation(call);
    const isGranted = call.reservation?.isGranted === true && call.reservation.holder !== undefined;
    const grows = this.#setUnreserved(call, isGranted ? 0 : Math.min(expected, CALL_WINDOW)) > 0;
    if (grows && this.unreserved > this.#budget.unfinished.share(Number.POSITIVE_INFINITY)) {
      this.#refuse(call, 'it began too many long messages at once, while memory was short');
      return;
    }
    const room = Math.min((isGranted ? expected : 0) + CALL_WINDOW - call.carried, MAX_WINDOW);
    const more = room - call.credit;
    const isShort = call.credit < expected - call.carried;
    if (call.inputEnded || more < (isShort ? 1 : CALL_WINDOW / 2)) return;
    call.credit = room;
    this.#output.windowUpdate(call.id, more);
  }

  /**
   * Called after each read of the socket. A client may send its messages one after the other, so progress on one call
   * counts for all.
   */
  noteProgress(): void {
    if (!this.#hasProgress) return;
    this.#hasProgress = false;
    for (const reservation of this.#reservations) reservation.progress();
  }

  /** Frees all that the call holds. */
  release(call: GrpcCall): void {
    this.#setUnreserved(call, 0);
    this.#releaseReservation(call);
  }

  #reservation(call: GrpcCall): void {
    this.#releaseReservation(call);
    call.reservation = this.#budget.reserve(call.expected, {
      granted: () => this.update(call),
      evicted: (reason) => this.#refuse(call, reason),
    });
    this.#reservations.add(call.reservation);
  }

  #releaseReservation(call: GrpcCall): void {
    const { reservation } = call;
    if (reservation === undefined) return;
    call.reservation = undefined;
    this.#reservations.delete(reservation);
    reservation.release();
  }

  /** Sets the unreserved bytes of a call, and returns by how much they have grown. */
  #setUnreserved(call: GrpcCall, bytes: number): number {
    const more = bytes - call.unreserved;
    call.unreserved = bytes;
    this.unreserved += more;
    this.#budget.unfinished.bytes += more;
    return more;
  }

  #refuse(call: GrpcCall, reason: string): void {
    this.#complain(reason);
    call.abort(GrpcStatus.RESOURCE_EXHAUSTED, `the client's request is refused: ${reason}`);
  }
}
