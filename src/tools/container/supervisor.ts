// Runs a list of members, which are child processes with one broker each. If one ends, it is started again, while the
// others keep running.
//
// A member that fails its first start is not tried again: whoever asked for it gets the reason. One that has served
// before is tried for ever, with growing pauses, because its trouble may pass, as a full disk does.

import { type Clock, errorText, GantryError, type Logger, type Timer } from '../../common/index.ts';
import type { MemberLine } from '../banner.ts';
import type { StopState } from '../stop-watch.ts';
import { INTERRUPTED, type Launch, type MemberLife, MemberProcess } from './member-process.ts';
import type { Household, LogLine, MemberFacts, MemberMetrics, MemberSpec } from './messages.ts';

export interface SupervisorDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  /** By default, each member is a child process. */
  readonly launch?: Launch;
}

export interface MemberState {
  readonly spec: MemberSpec;
  /** What it reported at its last start. It is undefined until the first one is done. */
  readonly facts: MemberFacts | undefined;
  readonly isUp: boolean;
  readonly restarts: number;
}

interface Member extends MemberState {
  spec: MemberSpec;
  facts: MemberFacts | undefined;
  isUp: boolean;
  restarts: number;
  life: MemberLife | undefined;
  pauseMs: number;
  timer: Timer | undefined;
  /** Why its last start has failed. The same reason is not logged twice in a row. */
  failure: string | undefined;
  isLeaving: boolean;
}

/** The pause before a restart begins at this, and doubles each time the member ends soon after starting. */
const MIN_PAUSE_MS = 250;
const MAX_PAUSE_MS = 30_000;
/** After a member has served for this long, its next pause is the shortest again. */
const STABLE_MS = 10_000;
const MAX_HELD_LINES = 1_000;
/** If a member has not answered within this time, the metrics are published without it. */
const METRICS_MS = 5_000;

export class Supervisor {
  readonly #household: Household;
  readonly #deps: SupervisorDependencies;
  readonly #members = new Map<string, Member>();
  #gone = 0;

  constructor(household: Household, deps: SupervisorDependencies) {
    this.#household = household;
    this.#deps = deps;
  }

  get members(): MemberState[] {
    return [...this.#members.values()];
  }

  /** Describes the members that have started, for the banner. */
  get lines(): MemberLine[] {
    const started = this.members.flatMap(({ facts }) => facts ?? []);
    return started.map(({ name, pid, address, store }) => ({ name, pid, address, store }));
  }

  /** Sums up the progress of the members that are stopping. */
  get stopState(): StopState {
    const states = [...this.#members.values()].flatMap(({ life }) => life?.stopState ?? []);
    return {
      moved: states.reduce((sum, { moved }) => sum + moved, this.#gone),
      filesLeft: states.reduce((sum, { filesLeft }) => sum + filesLeft, 0),
    };
  }

  /**
   * Starts members in parallel, and resolves when all of them serve.
   * @throws GantryError with the reason of the first that fails. In that case, all of them are stopped.
   */
  async start(specs: readonly MemberSpec[]): Promise<MemberFacts[]> {
    const members = specs.map((spec) => this.#add(spec));
    try {
      return await Promise.all(
        members.map(async (member) => {
          const outcome = await this.#launch(member, (line) => this.#log(member, line));
          if (typeof outcome !== 'string') return outcome;
          throw new GantryError('CONFIG_VALUE', `${member.spec.name} cannot start: ${outcome}`);
        }),
      );
    } catch (error) {
      await Promise.all(members.map((member) => this.#stop(member)));
      throw error;
    }
  }

  /** Stops one member cleanly. @throws GantryError IO if the stop was not clean. The member is removed either way. */
  async remove(name: string): Promise<void> {
    const member = this.#members.get(name);
    const reason = member && (await this.#stop(member));
    if (reason !== undefined) throw new GantryError('IO', `${name} has not shut down gracefully: ${reason}`);
  }

  /** Stops all members in parallel. @throws as `remove` */
  async stop(): Promise<void> {
    const outcomes = await Promise.allSettled([...this.#members.keys()].map((name) => this.remove(name)));
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
  }

  /** Returns the metrics of a member, or undefined if it has none or does not answer. */
  metricsOf(name: string): Promise<MemberMetrics | undefined> {
    const { isUp, life } = this.#members.get(name) ?? {};
    if (!isUp || life === undefined) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const timer = this.#deps.clock.after(METRICS_MS, () => resolve(undefined));
      void life.metrics().then((metrics) => {
        timer.cancel();
        resolve(metrics);
      });
    });
  }

  #add(spec: MemberSpec): Member {
    const member = {
      spec,
      facts: undefined,
      isUp: false,
      restarts: 0,
      life: undefined,
      pauseMs: MIN_PAUSE_MS,
      timer: undefined,
      failure: undefined,
      isLeaving: false,
    };
    this.#members.set(spec.name, member);
    return member;
  }

  /**
   * Starts a member's process. Once it serves, this resolves with its facts and watches it from then on. If the start
   * fails, it resolves with the reason.
   */
  async #launch(member: Member, log: (line: LogLine) => void): Promise<MemberFacts | string> {
    const { clock, launch = (...args) => new MemberProcess(...args) } = this.#deps;
    const life = launch(member.spec, this.#household, log);
    member.life = life;
    const facts = await life.ready;
    if (facts === undefined) {
      member.life = undefined;
      const reason = (await life.ended) ?? 'it was stopped';
      // A member that Ctrl-C has ended while it was loading has not failed, so it is launched again. The supervisor got
      // the same signal, and stops all members cleanly once the start is complete.
      return reason === INTERRUPTED && !member.isLeaving ? this.#launch(member, log) : reason;
    }
    const readyAt = clock.monotonic();
    member.spec = { ...member.spec, overrides: [...member.spec.overrides, ...facts.chosenPorts] };
    member.facts = facts;
    member.isUp = true;
    void life.ended.then((reason) => {
      member.isUp = false;
      member.life = undefined;
      if (member.isLeaving) return;
      if (clock.monotonic() - readyAt >= STABLE_MS) member.pauseMs = MIN_PAUSE_MS;
      const next = `it is started again in ${member.pauseMs / 1000} s`;
      if (reason === undefined) this.#deps.logger.info(`${facts.name} has stopped; ${next}`);
      else this.#deps.logger.error(`${facts.name} has ended: ${reason}; ${next}`);
      this.#restartLater(member);
    });
    return facts;
  }

  #restartLater(member: Member): void {
    member.timer = this.#deps.clock.after(member.pauseMs, () => void this.#restart(member));
    member.pauseMs = Math.min(2 * member.pauseMs, MAX_PAUSE_MS);
  }

  async #restart(member: Member): Promise<void> {
    const { logger } = this.#deps;
    const { name } = member.spec;
    // After a failed start, the log lines of the next attempt are held back, and dropped if that attempt fails in the
    // same way.
    let held: LogLine[] | undefined = member.failure === undefined ? undefined : [];
    const outcome = await this.#launch(member, (line) => {
      if (held === undefined || held.length >= MAX_HELD_LINES) this.#log(member, line);
      else held.push(line);
    }).catch(errorText);
    if (outcome !== member.failure) for (const line of held ?? []) this.#log(member, line);
    held = undefined;
    if (member.isLeaving) return;
    if (typeof outcome !== 'string') {
      member.failure = undefined;
      member.restarts++;
      logger.info(`${name} serves again, as process ${outcome.pid}`);
      return;
    }
    if (outcome !== member.failure) {
      logger.error(`${name} cannot start: ${outcome}; it is tried again at least every ${MAX_PAUSE_MS / 1000} s`);
    }
    member.failure = outcome;
    this.#restartLater(member);
  }

  /** Resolves when the member is gone, with the reason if it did not stop cleanly. */
  async #stop(member: Member): Promise<string | undefined> {
    const { life, spec, timer } = member;
    member.isLeaving = true;
    timer?.cancel();
    life?.stop();
    const reason = await life?.ended;
    if (this.#members.get(spec.name) === member) this.#members.delete(spec.name);
    this.#gone++;
    return reason;
  }

  #log({ spec }: Member, { fields, level, text }: LogLine): void {
    this.#deps.logger[level](`${spec.name}: ${text}`, fields);
  }
}
