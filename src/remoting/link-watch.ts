// Notices that a connection which we have opened is silent. Only bytes that arrive are a sign of life: a write succeeds
// for many minutes after the peer's machine has vanished, or a firewall has forgotten the connection. One on which
// nothing is awaited is left to TCP keep-alive.
//
// The times here fail no request. They only say when peer-link.ts begins to look for another connection.

import type { Clock, Timer } from '../common/index.ts';
import { RequestCode } from './codes.ts';
import { requestRow } from './request-table.ts';
import type { ExtFields } from './types.ts';

/** A connection is probed when nothing has arrived for this long after a write. The probe has as long for its answer. */
export const PROBE_MS = 750;
/** While only older requests are open, such as long polls, the probe comes after this much silence. */
const OPEN_CALLS_MS = 3000;

/** A Gantry server answers a request with this field at once, whatever its code. */
export const PROBE_FIELD = 'gantryProbe';
export const PROBE_FIELDS: ExtFields = { [PROBE_FIELD]: true };

export function isProbeCode(code: number): boolean {
  return code === RequestCode.GANTRY_IS_RELAYING || code === RequestCode.CONTROLLER_GET_METADATA_INFO;
}

/**
 * Any answer to a probe will do, even a refusal. The code is one that changes nothing and needs no permission, at the
 * kind of server that has got `lastCode`. So RocketMQ's servers log no error for each probe.
 */
function probeCodeAfter(lastCode: number): number {
  const isForController = lastCode === RequestCode.BROKER_HEARTBEAT || requestRow(lastCode).isForController;
  return isForController ? RequestCode.CONTROLLER_GET_METADATA_INFO : RequestCode.GANTRY_IS_RELAYING;
}

export interface WatchedLink {
  /** Whether any of our requests awaits its answer. */
  readonly hasOpenCalls: boolean;
  probe(code: number): void;
}

export interface SilenceListener {
  /** Called every PROBE_MS while a probe is unanswered. A pause of this process does not count towards `ms`. */
  silent(ms: number): void;
  /** Called when bytes arrive after such a silence. */
  heard(): void;
}

export class LinkWatch {
  readonly #clock: Clock;
  readonly #link: WatchedLink;
  readonly #listener: SilenceListener;
  #heardAt: number;
  /** The time of the first write since anything has arrived, or -1. */
  #wroteAt = -1;
  #lastCode = 0;
  /** This is 0 unless a probe is unanswered. */
  #silentMs = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(clock: Clock, link: WatchedLink, listener: SilenceListener) {
    this.#clock = clock;
    this.#link = link;
    this.#listener = listener;
    this.#heardAt = clock.monotonic();
  }

  get probeCode(): number {
    return probeCodeAfter(this.#lastCode);
  }

  wrote(now: number, code: number): void {
    if (this.#silentMs > 0) return;
    this.#lastCode = code;
    if (this.#wroteAt < 0) this.#wroteAt = now;
    if (this.#timer === undefined) this.#checkAfter(PROBE_MS);
  }

  heard(now: number): void {
    const wasSilent = this.#silentMs > PROBE_MS;
    this.#heardAt = now;
    this.#wroteAt = -1;
    this.#silentMs = 0;
    if (wasSilent) this.#listener.heard();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #checkAfter(ms: number): void {
    if (!this.#isStopped) this.#timer = this.#clock.after(ms, this.#check);
  }

  readonly #check = (): void => {
    this.#timer = undefined;
    if (this.#silentMs > 0) {
      this.#silentMs += PROBE_MS;
      this.#checkAfter(PROBE_MS);
      return this.#listener.silent(this.#silentMs);
    }
    const hasWritten = this.#wroteAt >= 0;
    if (!hasWritten && !this.#link.hasOpenCalls) return;
    const dueAt = hasWritten ? this.#wroteAt + PROBE_MS : this.#heardAt + OPEN_CALLS_MS;
    const leftMs = dueAt - this.#clock.monotonic();
    if (leftMs >= 1) return this.#checkAfter(Math.min(leftMs, PROBE_MS));
    this.#silentMs = PROBE_MS;
    this.#link.probe(this.probeCode);
    this.#checkAfter(PROBE_MS);
  };
}
