// Holds the unanswered requests that we have sent on one connection, keyed by their opaque.

import { type Clock, GantryError, type Timer } from '../common/index.ts';
import type { HeaderView } from './header-view.ts';
import { requestRow } from './request-table.ts';
import type { RemotingResponse, ResponseCallback } from './types.ts';

/**
 * Our request numbers (`opaque`) start far from those of clients, because some clients tell responses from requests by
 * `opaque` alone.
 */
export const FIRST_OPAQUE = 0x4000_0000;
const LAST_OPAQUE = 0x7fff_ffff;
/** A server that shuts down ends with a response to FIRST_OPAQUE, which has the opaque of the last request that it has read. */
export const LAST_READ_FIELD = 'gantryLastRead';

interface PendingCall {
  code: number;
  done: ResponseCallback;
  timer: Timer;
}

/** Ends a request that is harmless to repeat on another connection. */
export class WithdrawnError extends GantryError {}

export class PendingCalls {
  /** Whether a request that may be long has been answered. If so, one that is open now is no repetition. */
  hasCarriedLong = false;
  readonly #clock: Clock;
  /** Returns the peer's address, for the texts of errors. */
  readonly #peer: () => string;
  readonly #calls = new Map<number, PendingCall>();
  #opaque: number;
  /** The newest opaque that was answered. The peer has read all requests up to that one. */
  #answered: number;
  #closeCause = '';
  #lastRead: number | undefined;

  constructor(clock: Clock, peer: () => string, lastOpaque: number = FIRST_OPAQUE) {
    this.#opaque = lastOpaque;
    this.#answered = lastOpaque;
    this.#clock = clock;
    this.#peer = peer;
  }

  get size(): number {
    return this.#calls.size;
  }

  /** Returns an opaque that no open call has. */
  nextOpaque(): number {
    do this.#opaque = this.#opaque === LAST_OPAQUE ? FIRST_OPAQUE + 1 : this.#opaque + 1;
    while (this.#calls.has(this.#opaque));
    return this.#opaque;
  }

  /** Remembers a call; `done` is called exactly once. Returns its opaque. */
  add(code: number, timeoutMs: number, done: ResponseCallback): number {
    const opaque = this.nextOpaque();
    const timer = this.#clock.after(timeoutMs, () => {
      this.#calls.delete(opaque);
      const text = `${this.#peer()} did not answer request ${code} within ${Math.round(timeoutMs)} ms`;
      done(new GantryError('REMOTING_TIMEOUT', text), undefined);
    });
    this.#calls.set(opaque, { code, done, timer });
    return opaque;
  }

  /** Hands a response frame to its call. A response that comes too late is dropped. */
  answer(header: HeaderView, buffer: Buffer, bodyStart: number, end: number): void {
    if (header.opaque === FIRST_OPAQUE && header.get(LAST_READ_FIELD) !== undefined) {
      this.#lastRead = Number(header.get(LAST_READ_FIELD));
      return;
    }
    if (!this.hasArrived(header.opaque)) this.#answered = header.opaque;
    if (!this.#calls.has(header.opaque)) return;
    this.settle(header.opaque, {
      code: header.code,
      remark: header.remark,
      ext: header.toObject(),
      body: Buffer.from(buffer.subarray(bodyStart, end)),
      version: header.version,
    });
  }

  /** Ends a call with its answer, if it is still open. */
  settle(opaque: number, response: RemotingResponse): void {
    const call = this.#calls.get(opaque);
    if (call === undefined) return;
    this.#calls.delete(opaque);
    call.timer.cancel();
    this.hasCarriedLong ||= requestRow(call.code).repeats === 'once';
    call.done(undefined, response);
  }

  /** Tells whether the peer is known to have read this request. */
  hasArrived(opaque: number): boolean {
    return !isLater(opaque, this.#answered);
  }

  /** Tells whether a call with such a code is open. */
  has(isChosen: (code: number) => boolean): boolean {
    for (const { code } of this.#calls.values()) if (isChosen(code)) return true;
    return false;
  }

  /** Fails the calls with such a code, with a WithdrawnError. */
  withdraw(isChosen: (code: number) => boolean): void {
    for (const [opaque, { code, done, timer }] of [...this.#calls]) {
      if (!isChosen(code) || !this.#calls.delete(opaque)) continue;
      timer.cancel();
      const text = `nothing has arrived from ${this.#peer()} since request ${code}`;
      done(new WithdrawnError('REMOTING_CLOSED', text), undefined);
    }
  }

  /** Fails all open calls: the connection has gone. `cause` says why, if that is known. */
  fail(cause?: string): void {
    if (cause !== undefined) this.#closeCause = `: ${cause}`;
    const calls = [...this.#calls];
    this.#calls.clear();
    for (const [opaque, call] of calls) {
      call.timer.cancel();
      const error = this.closedError(call.code);
      const isUnread = this.#lastRead !== undefined && isLater(opaque, this.#lastRead);
      call.done(isUnread ? new WithdrawnError(error.code, error.message) : error, undefined);
    }
  }

  closedError(code: number): GantryError {
    return new GantryError(
      'REMOTING_CLOSED',
      `the connection to ${this.#peer()} was closed before it answered request ${code}${this.#closeCause}`,
    );
  }
}

/** Opaques wrap around within 30 bits, so the shift gives their difference its sign. */
function isLater(opaque: number, other: number): boolean {
  return (opaque - other) << 2 > 0;
}
