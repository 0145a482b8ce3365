// Refuses new connections before they take the file descriptors that the store, the replicas and the health checks need.
//
// The system gives each new descriptor the lowest free number. So if no accepted connection may keep one of the highest
// numbers, those always remain for everything else. That needs no count of connections, and holds for any number of
// servers in a process, whatever else the process has open.

import type { Socket } from 'node:net';
import { type Clock, countOf, type Findings, openFileLimit } from '../common/index.ts';

/** The store keeps up to an eighth of the limit open for its queues, and needs more for the log and for saves. */
const RESERVED_SHARE = 1 / 4;
const MAX_RESERVED = 4096;
/** While connections are refused, the limit is read again and the finding is renewed at this interval. */
const RENEW_MS = 10_000;

export class DescriptorReserve {
  readonly #clock: Clock;
  readonly #findings: Findings;
  readonly #readLimit: () => number | undefined;
  #limit: number | undefined;
  #renewAt = Number.NEGATIVE_INFINITY;
  #refused = 0;

  constructor(deps: { clock: Clock; findings: Findings }, readLimit: () => number | undefined = openFileLimit) {
    this.#clock = deps.clock;
    this.#findings = deps.findings;
    this.#readLimit = readLimit;
  }

  /** Returns false if it has closed the socket. One that shows no descriptor, as on Windows, is always admitted. */
  admits(socket: Socket): boolean {
    const descriptor = (socket as { _handle?: { fd?: number } })._handle?.fd;
    if (descriptor === undefined || descriptor < this.#firstReserved()) return true;
    socket.destroy();
    this.#refused++;
    if (this.#clock.monotonic() >= this.#renewAt) this.#report();
    return false;
  }

  #firstReserved(): number {
    this.#limit ??= this.#readLimit() ?? Number.POSITIVE_INFINITY;
    return this.#limit - Math.min(MAX_RESERVED, Math.ceil(this.#limit * RESERVED_SHARE));
  }

  #report(): void {
    this.#renewAt = this.#clock.monotonic() + RENEW_MS;
    const used = `${this.#firstReserved()} of the ${this.#limit} file descriptors of this process are in use`;
    this.#findings.raise({
      id: 'connections-refused',
      severity: 'error',
      text: `${countOf(this.#refused, 'connection')} could not be accepted, because ${used}, and the rest is reserved for files.`,
      advice: 'Fix any client that leaks connections, or raise the limit with LimitNOFILE or "ulimit -n".',
      forMs: 6 * RENEW_MS,
    });
    // An operator may have raised it with prlimit.
    this.#limit = this.#readLimit() ?? this.#limit;
  }
}
