// Takes a broker that is to stop through the steps of `gantry cluster handover --yes --wait-for-replicas`. The broker
// does that by itself, so whoever stops it needs no password.

import { errorText, pause, RETRY_MS, waitFor, within } from '../../../../common/index.ts';
import { DEFAULT_HOLD_MS, type HandOver, type HandOverDependencies, type HandOverParts } from './hand-over.ts';
import { type PlanDependencies, planHandover, whyNeeded } from './plan.ts';

type Dependencies = HandOverDependencies & PlanDependencies;
type Parts = Pick<HandOverParts, 'elector' | 'relay'> & { readonly handOver: HandOver };

/** RocketMQ's clients keep a route for 30 s. */
const LINGER_MS = 35_000;
/** The wait for other replicas leaves this long for the handover and for the clients to follow. */
const RESERVED_MS = 10_000 + LINGER_MS;
/** Producers count as gone when no send was forwarded for this long. */
const QUIET_MS = 2000;
/** Controllers that say nothing for this long are probably being stopped too. */
const UNKNOWN_MS = 5000;
const MAX_ATTEMPTS = 3;
const LOOK_MS = 50;

export class Departure {
  readonly #deps: Dependencies;
  readonly #parts: Parts;
  #endMs: number | undefined;
  #done: Promise<void> | undefined;

  constructor(deps: Dependencies, parts: Parts) {
    this.#deps = deps;
    this.#parts = parts;
  }

  get hasBegun(): boolean {
    return this.#endMs !== undefined;
  }

  /** Resolves when the broker may stop, or after `limitMs`. What could not be done is logged. */
  run(limitMs: number): Promise<void> {
    this.#done ??= this.#run(limitMs);
    return this.#done;
  }

  async #run(limitMs: number): Promise<void> {
    const { logger, peerClock, role } = this.#deps;
    this.#endMs = peerClock.monotonic() + limitMs;
    if (limitMs === 0 || !role.isOnline) return;
    await this.#untilDispensable();
    if (role.isSlave) return;
    const failure = await within(peerClock, this.#leftMs, this.#handOver().catch(errorText), 'the time is up');
    if (role.isSlave) await this.#linger(limitMs > LINGER_MS ? LINGER_MS : QUIET_MS);
    else if (failure !== undefined) logger.warn(`this master stops without a handover: ${failure}`);
  }

  get #leftMs(): number {
    return Math.max(0, this.#endMs! - this.#deps.peerClock.monotonic());
  }

  async #untilDispensable(): Promise<void> {
    const { logger, peerClock } = this.#deps;
    let needed: string | undefined;
    let knownAtMs = peerClock.monotonic();
    while (this.#leftMs > RESERVED_MS) {
      const answer = await within(peerClock, UNKNOWN_MS, whyNeeded(this.#deps, this.#parts.elector), null).catch(
        () => null,
      );
      if (answer === undefined) return;
      if (answer !== null) {
        if (answer !== needed) logger.info(`the stop waits for another replica: ${answer}`);
        needed = answer;
        knownAtMs = peerClock.monotonic();
      } else if (peerClock.monotonic() - knownAtMs >= UNKNOWN_MS) {
        return logger.warn('no controller says whether the group can spare this broker, so it stops');
      }
      await pause(peerClock, RETRY_MS);
    }
    if (needed !== undefined) logger.warn(`this broker stops although its group needs it: ${needed}`);
  }

  /** Returns why this broker is still the master, unless its group has no other member. */
  async #handOver(): Promise<string | undefined> {
    const { peerClock, role } = this.#deps;
    const { elector, handOver } = this.#parts;
    for (let attempt = 1; ; attempt++) {
      const plan = await planHandover(this.#deps, elector, { wanted: undefined, allowsIncomplete: false });
      const { candidates, obstacle, successor } = plan;
      if (candidates.length === 0 || this.#leftMs === 0) return undefined;
      if (successor !== undefined && !handOver.isUnderWay && !role.isSlave) {
        handOver.begin(successor.id, successor.address!, DEFAULT_HOLD_MS);
      }
      await waitFor(peerClock, () => !handOver.isUnderWay, { limitMs: this.#leftMs, everyMs: LOOK_MS });
      const mayPass = plan.mayPass && candidates.some(({ inSync }) => inSync) && this.#leftMs > RETRY_MS;
      if (role.isSlave || !mayPass || attempt === MAX_ATTEMPTS) return obstacle ?? handOver.attempt?.error;
      await pause(peerClock, RETRY_MS);
    }
  }

  /** An idle producer may still have the old route, so this lasts for `leastMs` even if no send comes. */
  async #linger(leastMs: number): Promise<void> {
    const { logger, peerClock, role } = this.#deps;
    let followedAtMs = peerClock.monotonic();
    const isOver = (): boolean => {
      const { forwarding } = this.#parts.relay;
      if (role.isFollowing()) followedAtMs = peerClock.monotonic();
      // If the successor has stopped too, there is nobody to forward to.
      if (forwarding === undefined || peerClock.monotonic() - followedAtMs > UNKNOWN_MS) return true;
      const { forMs, lastSend } = forwarding;
      return forMs >= LINGER_MS || (forMs >= leastMs && (lastSend?.agoMs ?? QUIET_MS) >= QUIET_MS);
    };
    logger.info('this broker forwards for clients with an old route, and then stops');
    await waitFor(peerClock, isOver, { limitMs: this.#leftMs, everyMs: LOOK_MS });
  }
}
