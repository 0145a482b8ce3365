// Runs a list of members, which are child processes with one broker each. If one ends or hangs, it is started again,
// while the others keep running.
//
// A member that fails its first start is not tried again: whoever asked for it gets the reason. One that has served
// before is tried for ever, with growing pauses, because its trouble may pass, as a full disk does.

import { type BaseDependencies, backOffMs, errorText, GantryError, type Timer, within } from '../../common/index.ts';
import type { MemberLine } from '../banner.ts';
import type { StopState } from '../stop-watch.ts';
import { INTERRUPTED, type Launch, type MemberLife, MemberProcess } from './member-process.ts';
import type { LogLine, MemberFacts, MemberMetrics, MemberResources, MemberSpec } from './messages.ts';

export interface SupervisorDependencies extends BaseDependencies {
  /** By default, each member is a child process. */
  readonly launch?: Launch;
}

class Member {
  spec: MemberSpec;
  /** What it reported at its last start. It is undefined until the first one is done. */
  facts: MemberFacts | undefined;
  /** Whether it has started, and its event loop answers. */
  isUp = false;
  isHung = false;
  hasFailed = false;
  restarts = 0;
  life: MemberLife | undefined;
  /** How often it has been started since it last served for STABLE_MS. */
  attempts = 1;
  timer: Timer | undefined;
  /** Why its last start has failed. The same reason is not logged twice in a row. */
  failure: string | undefined;
  isLeaving = false;

  constructor(spec: MemberSpec) {
    this.spec = spec;
  }
}

export type MemberState = Readonly<Pick<Member, 'spec' | 'facts' | 'isUp' | 'isHung' | 'hasFailed' | 'restarts'>>;

/** The pause before a restart doubles each time the member ends soon after starting. */
const PAUSES = { firstMs: 250, maxMs: 30_000 };
/** After a member has served for this long, its next pause is the shortest again. */
const STABLE_MS = 10_000;
const MAX_HELD_LINES = 1_000;
/** The metrics are published without a member that leaves a ping open for the first time, or needs the second for them. */
const PROMPT_MS = 1_200;
const METRICS_MS = 5_000;
const PING_MS = 1_000;
/** A member counts as hung after this many pings without an answer. */
const HUNG_PINGS = 5;
/** It is killed after this many, which allows for a disk that stalls for a while. */
const KILL_PINGS = 60;

export class Supervisor {
  readonly #resources: MemberResources;
  readonly #deps: SupervisorDependencies;
  readonly #members = new Map<string, Member>();
  #gone = 0;

  constructor(resources: MemberResources, deps: SupervisorDependencies) {
    this.#resources = resources;
    this.#deps = deps;
  }

  get members(): MemberState[] {
    return [...this.#members.values()];
  }

  /** Asks the members whether any of them serves as a master. The last answers may be from before an election. */
  async whyNotReady(): Promise<string | undefined> {
    const lives = [...this.#members.values()].flatMap(({ isUp, life }) => (isUp && life) || []);
    if (lives.length === 0) return 'no broker serves';
    const hasMaster = (): boolean => lives.some(({ leads }) => leads !== false);
    if (!hasMaster()) {
      await within(this.#deps.clock, PROMPT_MS, Promise.all(lives.map((life) => life.ping())), undefined);
    }
    return hasMaster() ? undefined : 'no master serves';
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
    const members = specs.map((spec) => new Member(spec));
    for (const member of members) this.#members.set(member.spec.name, member);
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
  async metricsOf(name: string): Promise<MemberMetrics | undefined> {
    const { isUp, life } = this.#members.get(name) ?? {};
    if (!isUp || life === undefined) return undefined;
    const { clock } = this.#deps;
    const answer = within(clock, PROMPT_MS, life.ping(), 'late');
    const metrics = within(clock, METRICS_MS, life.metrics(), undefined);
    return (await answer) === 'late' ? undefined : metrics;
  }

  /**
   * Starts a member's process. Once it serves, this resolves with its facts and watches it from then on. If the start
   * fails, it resolves with the reason.
   */
  async #launch(member: Member, log: (line: LogLine) => void): Promise<MemberFacts | string> {
    const { clock, launch = (...args) => new MemberProcess(...args) } = this.#deps;
    const life = launch(member.spec, this.#resources, log);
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
    const pings = this.#watch(member, life);
    void life.ended.then((reason) => {
      pings.cancel();
      member.isUp = false;
      member.isHung = false;
      member.hasFailed = false;
      member.life = undefined;
      if (member.isLeaving) return;
      if (clock.monotonic() - readyAt >= STABLE_MS) member.attempts = 1;
      const next = `it is started again in ${backOffMs(member.attempts, PAUSES) / 1000} s`;
      if (reason === undefined) this.#deps.logger.info(`${facts.name} has stopped; ${next}`);
      else this.#deps.logger.error(`${facts.name} has ended: ${reason}; ${next}`);
      this.#restartLater(member);
    });
    return facts;
  }

  /**
   * Pings a member that has started, so a long recovery is never taken for a hang. It counts pings, and not time: if
   * this process was paused together with the member, as on a sleeping laptop, the whole pause counts as one.
   */
  #watch(member: Member, life: MemberLife): Timer {
    const { clock, logger } = this.#deps;
    const { name } = member.spec;
    let open = 0;
    const answered = (): void => {
      if (open > KILL_PINGS || member.life !== life) return;
      if (member.isHung) logger.info(`Resolved: ${name} answers again`);
      [open, member.isUp, member.isHung] = [0, true, false];
      member.hasFailed = life.hasFailed === true;
    };
    return clock.every(PING_MS, () => {
      if (open === 0) void life.ping().then(answered);
      const silence = `its event loop has not answered for ${(open * PING_MS) / 1000} s`;
      if (open === HUNG_PINGS) {
        [member.isUp, member.isHung] = [false, true];
        logger.error(`${name} hangs: ${silence}; after ${(KILL_PINGS * PING_MS) / 1000} s it is killed`);
      }
      if (open === KILL_PINGS) life.kill(`it was killed, because ${silence}`);
      open++;
    });
  }

  #restartLater(member: Member): void {
    member.timer = this.#deps.clock.after(backOffMs(member.attempts++, PAUSES), () => void this.#restart(member));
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
      logger.error(`${name} cannot start: ${outcome}; it is tried again at least every ${PAUSES.maxMs / 1000} s`);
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
