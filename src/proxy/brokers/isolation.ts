// Notices that this proxy reaches no master, although other proxies may.
//
// A gRPC client keeps its proxy for as long as the connection lasts, whatever the answers are. So an isolated proxy
// sends its clients to the others (../proxy.ts). An outage of the masters themselves is no isolation, since it hits all
// proxies alike. The name servers tell the two apart: most of them are silent too, or they still hear a master.

import { type BaseDependencies, errorText, type Timer, within } from '../../common/index.ts';
import { silenceOf } from '../../remoting/index.ts';

/** Each of the requests rejects with an error of remoting. */
export interface IsolationReach {
  nameServers(): readonly string[];
  /** Returns the addresses of the masters that a name server lists. */
  mastersAt(nameServer: string): Promise<readonly string[]>;
  /** Returns the masters of the cached routes. */
  knownMasters(): readonly string[];
  probe(master: string): Promise<unknown>;
}

type Answer<T> = { readonly value: T } | 'silent' | 'failed';

const ANSWER_MS = 1500;
const PAUSE_MS = 500;
/** While most name servers are silent too, a doubt must last this long. That takes a second look. */
const PARTITION_MS = 1000;
/** While name servers list a silent master, a doubt must last this long, which is more than a failover takes. */
const ONE_LINK_MS = 15_000;

export class Isolation {
  readonly #reach: IsolationReach;
  readonly #deps: BaseDependencies;
  #listener: (isIsolated: boolean) => void = () => {};
  #isIsolated = false;
  /** Whether a look is under way or planned. */
  #isLooking = false;
  #timer: Timer | undefined;
  /** Whether a master has answered a client's request since the last look. */
  #hasReached = false;
  #doubtSince: number | undefined;
  #isStopped = false;

  constructor(reach: IsolationReach, deps: BaseDependencies) {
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
    if (this.#isLooking || this.#isStopped) return;
    this.#isLooking = true;
    this.#hasReached = false;
    this.#timer = this.#deps.clock.after(PAUSE_MS, () => void this.#look());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #look(): Promise<void> {
    const doubt = this.#hasReached ? undefined : await this.#doubt();
    this.#isLooking = false;
    if (this.#isStopped) return;
    const { clock, logger } = this.#deps;
    if (doubt === undefined || this.#hasReached) {
      this.#doubtSince = undefined;
      if (this.#set(false)) logger.info('this proxy keeps its clients again');
      return;
    }
    this.#doubtSince ??= clock.monotonic();
    if (clock.monotonic() - this.#doubtSince >= doubt.afterMs && this.#set(true))
      logger.warn(`this proxy sends its clients to other proxies: it reaches no master, and ${doubt.reason}`);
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
    const lists = await Promise.all(reach.nameServers().map((address) => this.#ask(reach.mastersAt(address))));
    if (this.#isStopped) return undefined;
    const answers = lists.filter((list) => typeof list === 'object');
    // A cached route may name a deposed master on this machine, so it counts only if no name server answers.
    const masters = answers.length > 0 ? [...new Set(answers.flatMap(({ value }) => value))] : reach.knownMasters();
    const probes = await Promise.all(masters.map((address) => this.#ask(reach.probe(address))));
    if (probes.some((probe) => typeof probe === 'object')) return undefined;
    const silent = lists.filter((list) => list === 'silent').length;
    if (2 * silent > lists.length)
      return { reason: `${silent} of ${lists.length} name servers are silent`, afterMs: PARTITION_MS };
    const listed = answers.length > 0 ? masters[probes.indexOf('silent')] : undefined;
    return listed === undefined ? undefined : { reason: `a name server still lists ${listed}`, afterMs: ONE_LINK_MS };
  }

  /** A refused connection is no silence, since it shows that the network works. */
  #ask<T>(request: Promise<T>): Promise<Answer<T>> {
    const answer = request.then(
      (value): Answer<T> => ({ value }),
      (error: unknown) => (['slow', 'unreachable'].includes(silenceOf(errorText(error))) ? 'silent' : 'failed'),
    );
    return within(this.#deps.clock, ANSWER_MS, answer, 'silent' as const);
  }
}
