// Runs a broker's departure (departure-steps.ts), which `gantry cluster handover` or SIGTERM begins, and says how far it
// is. The broker does the steps by itself, so whoever stops it needs no password.
//
// After SIGTERM or --wait-for-replicas, a broker is leaving. No master hands over to it, and a Gantry controller
// prefers an equally complete replica that stays. A broker can't tell a stopped replica from a crashed one. So unless
// it has seen another replica leave, it waits for the missing ones to return.
//
// If `gantry cluster handover` began the departure and no SIGTERM follows, the broker cancels the departure 15 s after
// the command has ended.
//
// If two brokers are leaving and the group can spare only one, the second broker waits. If all running replicas are
// leaving, they all stop.

import { endsWithin, GantryError } from '../../../../common/index.ts';
import type { Member } from '../role/member.ts';
import { type DepartingBroker, DepartureSteps, LINGER_MS, QUIET_MS } from './departure-steps.ts';
import { DEFAULT_HOLD_MS } from './hand-over.ts';
import type { DepartureProgress, DepartureSpec, HandoverSpec, Leaving } from './types.ts';

type Dependencies = Pick<Member, 'logger' | 'peerClock' | 'random' | 'role'>;

interface Run {
  readonly steps: DepartureSteps;
  /** A mere handover does not mean that the broker will stop. */
  readonly isBeforeStop: boolean;
  expiresMs: number;
}

/** At SIGTERM, the wait for other replicas leaves this long for the handover and for the clients to follow. */
const RESERVED_MS = 10_000 + LINGER_MS;
/** A departure is cancelled when its command has not asked about it for this long, as after Ctrl-C. */
export const LEASE_MS = 15_000;
const MAX_COMMANDS = 64;

export class Departure {
  readonly #deps: Dependencies;
  readonly #brokerFor: (spec: HandoverSpec) => DepartingBroker;
  readonly #commands = new Map<number, Run>();
  #atSignal: DepartureSteps | undefined;
  #done: Promise<void> | undefined;

  constructor(deps: Dependencies, brokerFor: (spec: HandoverSpec) => DepartingBroker) {
    this.#deps = deps;
    this.#brokerFor = brokerFor;
  }

  get leaving(): Leaving | undefined {
    if (this.#atSignal !== undefined) return this.#atSignal.isWaiting ? 'waiting' : 'going';
    const stages = [...this.#liveCommands().values()]
      .filter(({ isBeforeStop, steps }) => isBeforeStop && steps.progress.failure === undefined)
      .map(({ steps }) => (steps.progress.isOver ? 'ready' : steps.isWaiting ? 'waiting' : 'going'));
    return (['going', 'ready', 'waiting'] as const).find((stage) => stages.includes(stage));
  }

  /** Begins a departure for a command, and returns its id. */
  begin(spec: DepartureSpec & HandoverSpec): number {
    const { peerClock, random } = this.#deps;
    if (this.#liveCommands().size >= MAX_COMMANDS) {
      throw new GantryError('RESPONSE', `${MAX_COMMANDS} handovers were asked for just now; try again later`);
    }
    const id = random.int(2 ** 31);
    const steps = this.#steps(spec, () => !this.#liveCommands().has(id));
    const expiresMs = peerClock.monotonic() + LEASE_MS;
    this.#commands.set(id, { steps, isBeforeStop: spec.waitMs !== undefined, expiresMs });
    void steps.run();
    return id;
  }

  /** Renews the lease of a command's departure, and returns its progress. */
  renew(id: number): DepartureProgress {
    const run = this.#liveCommands().get(id);
    if (run === undefined) return { isOver: true, hasLapsed: true };
    run.expiresMs = this.#deps.peerClock.monotonic() + LEASE_MS;
    return run.steps.progress;
  }

  /** Resolves when the broker may stop, or after `limitMs`. What could not be done is logged. */
  beforeStop(limitMs: number): Promise<void> {
    this.#done ??= this.#beforeStop(limitMs);
    return this.#done;
  }

  async #beforeStop(limitMs: number): Promise<void> {
    const { logger, peerClock, role } = this.#deps;
    let isOver = false;
    const skip = (reason: string): void => {
      if (!isOver) logger.warn(`this broker stops although ${reason}`);
    };
    const spec = {
      holdMs: DEFAULT_HOLD_MS,
      lingerMs: limitMs > LINGER_MS ? LINGER_MS : QUIET_MS,
      timeoutMs: limitMs,
      waitMs: limitMs > RESERVED_MS ? limitMs - RESERVED_MS : undefined,
    };
    const steps = this.#steps(spec, () => isOver, skip);
    steps.hasSeenOthersLeave = [...this.#liveCommands().values()].some((run) => run.steps.hasSeenOthersLeave);
    this.#atSignal = steps;
    if (limitMs === 0 || !role.isOnline) return;
    const hasEnded = await endsWithin(peerClock, limitMs, steps.run());
    const { failure, step, text = 'waiting for a controller' } = steps.progress;
    if (failure !== undefined) skip(failure);
    else if (!hasEnded && step !== 'linger') skip(`it is not ready to (${text})`);
    isOver = true;
    steps.isWaiting = false;
  }

  #steps(spec: DepartureSpec & HandoverSpec, isOver: () => boolean, skip?: (reason: string) => void): DepartureSteps {
    const { logger, peerClock: clock, random, role } = this.#deps;
    let shown: string | undefined;
    const show = (step: string, text: string): void => {
      if (step !== shown) logger.info(`${skip ? 'before the stop' : 'handover'}: ${text}`);
      shown = step;
    };
    const isCancelled = (): boolean => isOver() || role.isStopped;
    const broker = this.#brokerFor(spec);
    return new DepartureSteps({ clock, random, broker, isCancelled, show, ...(skip && { skip }) }, spec);
  }

  #liveCommands(): Map<number, Run> {
    const nowMs = this.#deps.peerClock.monotonic();
    for (const [id, { expiresMs }] of this.#commands) if (expiresMs < nowMs) this.#commands.delete(id);
    return this.#commands;
  }
}
