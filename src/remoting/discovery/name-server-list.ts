// Keeps the addresses of the name servers current, for a broker, a proxy or a client. The entries of the list are
// addresses, DNS names or address servers (common/name-server-entry.ts). A list of plain addresses asks nobody and has
// no timer.
//
// A failed look-up never shortens the list: each entry keeps its last good answer. Unlike Gantry, RocketMQ forgets all
// name servers when their DNS name fails once, and treats any text from an address server as a list of addresses.
//
// If a server or client cannot get the list of name servers from DNS or from an address server, it keeps using the last
// good list. It logs the cause once, and `gantry doctor` reports `name-servers-not-found` for that server until a
// look-up succeeds. A look-up fails if it takes more than 3 s, or if the answer
//
// - has another status than 200, including a redirection,
// - is empty, or anything but `host:port;host:port`,
// - has more than 64 KiB or 64 addresses.

import {
  BackOffs,
  type BaseDependencies,
  errorText,
  type Findings,
  GantryError,
  lookupOf,
  type NameServerLookup,
  type Timer,
  withDetail,
} from '../../common/index.ts';
import { lookUp } from './look-up.ts';
import { type LookupNetwork, nodeLookupNetwork } from './lookup-network.ts';

export interface NameServerListDependencies extends BaseDependencies {
  readonly findings: Findings;
  /** The default is the real network. */
  readonly network?: LookupNetwork | undefined;
  /** Returns the ms between two look-ups. The default is 120,000, as in RocketMQ's clients. */
  readonly periodMs?: () => number;
  /** If true, a failure is not logged while there is no address, because the callers of `known` get it as an error. */
  readonly isQuietWhileEmpty?: boolean;
}

/** What a client needs of a list, which may be its own or that of the server in which it runs. */
export interface NameServerSource {
  readonly addresses: readonly string[];
  /** Returns the addresses, after a look-up if there is none yet. @throws GantryError REMOTING_CONNECT */
  known(): Promise<readonly string[]>;
  /** Says that a name server has failed. It may have moved, so the next look-up comes within seconds. */
  doubt(): void;
}

interface Entry {
  readonly text: string;
  readonly lookup: NameServerLookup | undefined;
  /** The last good answer. It is empty until there has been one. */
  addresses: readonly string[];
  error?: string | undefined;
  /**
   * The look-up in progress. The system's resolver can't be interrupted, so no second look-up begins while a slow one
   * runs.
   */
  asking?: Promise<string[]> | undefined;
}

const FINDING = 'name-servers-not-found';
const DEFAULT_PERIOD_MS = 120_000;
const MIN_PERIOD_MS = 100;
/** As in RocketMQ, a look-up may take this long. */
const TIMEOUT_MS = 3000;

export class NameServerList implements NameServerSource {
  readonly #deps: NameServerListDependencies;
  readonly #listeners: Array<() => void> = [];
  #entries: Entry[] = [];
  #addresses: readonly string[] = [];
  /** The addresses from before the last `replace`. They stay until each new entry has had an answer. */
  #former: readonly string[] = [];
  #round: Promise<void> | undefined;
  #timer: Timer | undefined;
  #isDoubted = false;
  readonly #waits = new Set<AbortController>();
  #stopped = false;

  /** Plain addresses are available immediately. Nothing is looked up before `refresh` or `known` is called. */
  constructor(entries: readonly string[], deps: NameServerListDependencies) {
    this.#deps = deps;
    this.#take(entries);
    this.#addresses = this.#collect();
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Names the look-ups that fail at present, with their reasons. It is undefined if there is none. */
  get error(): string | undefined {
    return this.#entries.flatMap(({ error }) => error ?? []).join('; ') || undefined;
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  async known(): Promise<readonly string[]> {
    if (this.#addresses.length === 0) await this.refresh();
    if (this.#addresses.length > 0) return this.#addresses;
    if (this.error === undefined) throw new GantryError('REMOTING_CONNECT', 'no name server is configured');
    throw withDetail(new GantryError('REMOTING_CONNECT', this.error), 'lookup-failed');
  }

  doubt(): void {
    if (this.#isDoubted || this.#round !== undefined) return;
    this.#isDoubted = true;
    this.#schedule(BackOffs.STEADY.maxMs);
  }

  /** Looks the entries up, now and from then on periodically. It takes at most 3 s, and never rejects. */
  refresh(): Promise<void> {
    this.#round ??= this.#lookUpAll().finally(() => {
      this.#round = undefined;
      this.#isDoubted = false;
      if (this.#addresses.length === 0) this.#schedule(BackOffs.STEADY.firstMs);
      else this.#schedule(this.error === undefined ? Number.POSITIVE_INFINITY : BackOffs.STEADY.maxMs);
    });
    return this.#round;
  }

  /** Replaces the entries. Resolves when the new ones have been looked up. */
  async replace(entries: readonly string[]): Promise<void> {
    this.#former = this.#addresses;
    this.#take(entries);
    this.#publish();
    // A round in progress knows only the old entries.
    await this.#round;
    await this.refresh();
  }

  /** Ends the look-ups. The addresses stay as they are. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    for (const wait of this.#waits) wait.abort();
  }

  #take(texts: readonly string[]): void {
    const old = new Map(this.#entries.map((entry) => [entry.text, entry]));
    this.#entries = [...new Set(texts)].map((text) => {
      const lookup = lookupOf(text);
      return old.get(text) ?? { text, lookup, addresses: lookup === undefined ? [text] : [] };
    });
    for (const text of old.keys()) if (!texts.includes(text)) this.#deps.findings.clear(FINDING, text);
  }

  /** Sets the timer to the period, or to `limitMs` if that is shorter. */
  #schedule(limitMs: number): void {
    this.#timer?.cancel();
    if (this.#stopped || this.#entries.every(({ lookup }) => lookup === undefined)) return;
    const periodMs = Math.max(MIN_PERIOD_MS, this.#deps.periodMs?.() ?? DEFAULT_PERIOD_MS);
    this.#timer = this.#deps.clock.after(Math.min(periodMs, limitMs), () => void this.refresh());
  }

  async #lookUpAll(): Promise<void> {
    if (this.#stopped) return;
    await Promise.all(this.#entries.map((entry) => entry.lookup && this.#lookUpOne(entry, entry.lookup)));
  }

  async #lookUpOne(entry: Entry, lookup: NameServerLookup): Promise<void> {
    const answer = await this.#ask(entry, lookup).catch((error: unknown) => reasonOf(error));
    if (this.#stopped || !this.#entries.includes(entry)) return;
    if (typeof answer !== 'string') return this.#found(entry, answer);
    this.#failed(entry, lookup, answer);
  }

  #found(entry: Entry, answer: string[]): void {
    if (this.#stopped || !this.#entries.includes(entry)) return;
    entry.addresses = answer;
    entry.error = undefined;
    this.#deps.findings.clear(FINDING, entry.text);
    this.#publish();
  }

  #ask(entry: Entry, lookup: NameServerLookup): Promise<string[]> {
    const { clock, network = nodeLookupNetwork } = this.#deps;
    const wait = new AbortController();
    this.#waits.add(wait);
    const timer = clock.after(TIMEOUT_MS, () => wait.abort());
    return new Promise<string[]>((resolve, reject) => {
      wait.signal.onabort = () => reject(new GantryError('REMOTING_TIMEOUT', `no answer in ${TIMEOUT_MS} ms`));
      entry.asking ??= lookUp(lookup, network, wait.signal)
        .then((answer) => {
          // With a silent DNS server, every answer comes after its caller has given up.
          if (wait.signal.aborted) this.#found(entry, answer);
          return answer;
        })
        .finally(() => {
          entry.asking = undefined;
        });
      entry.asking.then(resolve, reject);
    }).finally(() => {
      timer.cancel();
      this.#waits.delete(wait);
    });
  }

  #failed(entry: Entry, lookup: NameServerLookup, reason: string): void {
    const asked = lookup.kind === 'dns' ? `the DNS name ${lookup.host}` : `the address server ${lookup.url}`;
    const error = `${asked} gives no name servers: ${reason}`;
    if (error === entry.error) return;
    entry.error = error;
    const isEmpty = this.#addresses.length === 0;
    if (isEmpty && this.#deps.isQuietWhileEmpty === true) return;
    const outcome = isEmpty
      ? 'No name server is known.'
      : `The last known list stays in use: ${this.#addresses.join(';')}.`;
    this.#deps.findings.raise({
      id: FINDING,
      subject: entry.text,
      severity: isEmpty ? 'error' : 'warning',
      text: `T${error.slice(1)}. ${outcome}`,
      advice: 'That source is asked again every few seconds. Repair it, or list the name servers in namesrvAddr.',
    });
  }

  #collect(): string[] {
    if (this.#entries.every(({ addresses }) => addresses.length > 0)) this.#former = [];
    return [...new Set([...this.#entries.flatMap(({ addresses }) => addresses), ...this.#former])];
  }

  #publish(): void {
    const addresses = this.#collect();
    if (addresses.length === this.#addresses.length && addresses.every((one) => this.#addresses.includes(one))) return;
    this.#addresses = addresses;
    if (addresses.length > 0) this.#deps.logger.info(`the name servers are ${addresses.join(';')}`);
    for (const listener of this.#listeners) listener();
  }
}

/** A failure to connect to several IP addresses has a code, but no message. */
function reasonOf(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  if (error instanceof GantryError || code === undefined) return errorText(error);
  return code === 'ENOTFOUND' ? 'the name is unknown (ENOTFOUND)' : code;
}
