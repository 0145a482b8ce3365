// Notices that this proxy reaches no master, although other proxies may.
//
// A gRPC client keeps its proxy for as long as the connection lasts, whatever the answers are. So an isolated proxy
// sends its clients to the others (../proxy.ts). An outage of the masters themselves is no isolation, since it hits all
// proxies alike. The name servers tell the two apart: most of them are silent too, or they still hear a master.

import { type BaseDependencies, type Timer, within } from '../../common/index.ts';
import { silenceOf } from '../../remoting/index.ts';

export interface ListedMaster {
  readonly address: string;
  /** A name server lists a master that has vanished for up to two minutes. One that can't tell says true. */
  readonly isHeard: boolean;
}

/** Each of the requests rejects with an error of remoting. */
export interface IsolationReach {
  nameServers(): readonly string[];
  /** Returns the masters that a name server lists, and whether it has heard them in the last `withinMs`. */
  mastersAt(nameServer: string, withinMs: number): Promise<readonly ListedMaster[]>;
  /** Returns the masters of the cached routes. */
  knownMasters(): readonly string[];
  probe(master: string): Promise<unknown>;
}

type Answer<T> = { readonly value: T } | 'silent' | 'failed';

const PAUSE_MS = 500;
/** While most name servers are silent too, a doubt must last this long. That takes a second look. */
const PARTITION_MS = 1000;
/** While name servers hear a silent master, a doubt must last this long, which is more than a failover takes. */
const ONE_LINK_MS = 15_000;

export class Isolation {
  readonly #reach: IsolationReach;
  readonly #deps: BaseDependencies;
  readonly #minAnswerMs: number;
  #listener: (isIsolated: boolean) => void = () => {};
  #isIsolated = false;
  /** Whether a look is under way or planned. */
  #isChecking = false;
  #timer: Timer | undefined;
  /** Whether a master has answered a client's request since the last look. */
  #hasReached = false;
  #doubtSince: number | undefined;
  #slowestMs = 0;
  #isStopped = false;

  /** A server counts as silent after `minAnswerMs`, or twice the time of the slowest answer since the last look began. */
  constructor(reach: IsolationReach, deps: BaseDependencies, minAnswerMs: number) {
    this.#minAnswerMs = minAnswerMs;
    this.#reach = reach;
    this.#deps = deps;
  }

  onChange(listener: (isIsolated: boolean) => void): void {
    this.#listener = listener;
  }

  noteMaster(): void {
    this.#hasReached = true;
  }

  /** Called when a request to a broker or name server has failed. A proxy without failures asks nobody. */
  noteFailure(): void {
    if (this.#isChecking || this.#isStopped) return;
    this.#isChecking = true;
    this.#hasReached = false;
    this.#timer = this.#deps.clock.after(PAUSE_MS, () => void this.#check());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const doubt = this.#hasReached ? undefined : await this.#doubt();
    this.#isChecking = false;
    if (this.#isStopped) return;
    const { clock, logger } = this.#deps;
    if (doubt === undefined || this.#hasReached) {
      this.#doubtSince = undefined;
      if (this.#set(false)) logger.info('this proxy keeps its clients again');
      return;
    }
    this.#doubtSince ??= clock.monotonic();
    if (clock.monotonic() - this.#doubtSince >= doubt.afterMs && this.#set(true)) {
      logger.warn(`this proxy sends its clients to other proxies: it reaches no master, and ${doubt.reason}`);
    }
    this.noteFailure();
  }

  /** Returns whether this is a change. */
  #set(isIsolated: boolean): boolean {
    if (isIsolated === this.#isIsolated) return false;
    this.#isIsolated = isIsolated;
    this.#listener(isIsolated);
    return true;
  }

  /** Returns why other proxies may be better off, or undefined. */
  async #doubt(): Promise<{ reason: string; afterMs: number } | undefined> {
    const reach = this.#reach;
    const now = this.#deps.clock.monotonic();
    const doubtMs = Math.floor(now - (this.#doubtSince ?? now));
    const limitMs = Math.max(this.#minAnswerMs, 2 * this.#slowestMs);
    this.#slowestMs = 0;
    const lists = await Promise.all(
      reach.nameServers().map((address) => this.#ask(reach.mastersAt(address, doubtMs), limitMs)),
    );
    if (this.#isStopped) return undefined;
    const answers = lists.filter((list) => typeof list === 'object');
    const listed = answers.flatMap(({ value }) => value);
    // A cached route may name a former master on this machine, so it counts only if no name server answers.
    const masters = answers.length > 0 ? [...new Set(listed.map(({ address }) => address))] : reach.knownMasters();
    const probes = await Promise.all(masters.map((address) => this.#ask(reach.probe(address), limitMs)));
    if (probes.some((probe) => typeof probe === 'object')) return undefined;
    const silent = lists.filter((list) => list === 'silent').length;
    if (2 * silent > lists.length) {
      return { reason: `${silent} of ${lists.length} name servers are silent`, afterMs: PARTITION_MS };
    }
    const unreached = listed.filter(({ address }) => probes[masters.indexOf(address)] === 'silent');
    if (unreached.length === 0) return undefined;
    const heard = unreached.find(({ isHeard }) => isHeard);
    if (heard === undefined) return { reason: 'nobody hears one', afterMs: Number.POSITIVE_INFINITY };
    return { reason: `a name server still hears ${heard.address}`, afterMs: ONE_LINK_MS };
  }

  /** A refused connection is no silence, since it shows that the network works. */
  #ask<T>(request: Promise<T>, limitMs: number): Promise<Answer<T>> {
    const { clock } = this.#deps;
    const askedAt = clock.monotonic();
    const answer = request.then(
      (value): Answer<T> => {
        this.#slowestMs = Math.max(this.#slowestMs, clock.monotonic() - askedAt);
        return { value };
      },
      (error: unknown) => (['slow', 'unreachable'].includes(silenceOf(error)) ? 'silent' : 'failed'),
    );
    return within(clock, limitMs, answer, 'silent' as const);
  }
}
