// Looks up host names for connections. With one silent DNS server of two, each look-up takes five seconds, which is
// longer than anybody waits for a connection. So a look-up goes on after its caller has given up, and its answer serves
// the next attempt. The addresses that a name had last also serve while the DNS is slow or down.

import type { LookupAddress, LookupAllOptions } from 'node:dns';
import { lookup } from 'node:dns/promises';
import type { LookupFunction } from 'node:net';
import { type Clock, systemClock } from './clock.ts';
import { setNewest } from './collections.ts';
import { within } from './wait.ts';

type Resolve = (host: string, options: LookupAllOptions) => Promise<LookupAddress[]>;

/** A working DNS answers within this time, so a name that has moved is followed at once. */
const FRESH_ANSWER_MS = 250;
const MAX_NAMES = 1000;

export class HostLookup {
  readonly #resolve: Resolve;
  readonly #clock: Clock;
  /** The last answer for each name, the oldest first. */
  readonly #known = new Map<string, LookupAddress[]>();
  /** The system's resolver blocks one of a few threads, so each name has at most one look-up under way. */
  readonly #asking = new Map<string, Promise<LookupAddress[]>>();

  constructor(resolve: Resolve, clock: Clock) {
    this.#resolve = resolve;
    this.#clock = clock;
  }

  /** Returns at least one address. It rejects if the name does not exist, or has never had an answer. */
  addresses(host: string, { family = 0, hints = 0 }: Omit<LookupAllOptions, 'all'> = {}): Promise<LookupAddress[]> {
    const key = `${host} ${family} ${hints}`;
    const asking = this.#asking.get(key) ?? this.#ask(key, host, { family, hints, all: true });
    const known = this.#known.get(key);
    if (known === undefined) return asking;
    const answer = asking.catch((error) => (this.#known.has(key) ? known : Promise.reject(error)));
    return within(this.#clock, FRESH_ANSWER_MS, answer, known);
  }

  /** This is for the option `lookup` of Node's sockets and requests. */
  readonly forSockets: LookupFunction = (host, options, done) => {
    // Node's callback may throw, which must not become the rejection of a promise.
    this.addresses(host, options).then(
      (all) => process.nextTick(() => (options.all ? done(null, all) : done(null, all[0]!.address, all[0]!.family))),
      (error) => process.nextTick(done, error),
    );
  };

  #ask(key: string, host: string, options: LookupAllOptions): Promise<LookupAddress[]> {
    const found = (addresses: LookupAddress[]): LookupAddress[] => {
      setNewest(this.#known, key, addresses, MAX_NAMES);
      return addresses;
    };
    const failed = (error: NodeJS.ErrnoException): never => {
      // The address of a name that was removed may belong to another machine by now.
      if (error.code === 'ENOTFOUND') this.#known.delete(key);
      throw error;
    };
    const asking = this.#resolve(host, options)
      .then(found, failed)
      .finally(() => this.#asking.delete(key));
    this.#asking.set(key, asking);
    return asking;
  }
}

/** Asks the system's resolver, which also knows the file `hosts` and the search domains that Kubernetes sets. */
export const systemLookup: HostLookup = new HostLookup(async (host, options) => lookup(host, options), systemClock);
