// Copies the primary state from one master (docs/design/replication.md). The more the copy lags, the more messages
// are delivered again after a failover. So a slave asks a Gantry master for the changes five times a second. Any other
// master can only send whole tables, and is asked every gantrySlaveSyncInterval.
//
// What describes messages must not arrive before them, or the slave would skip messages after a failover. It waits here
// until the slave's log is durable up to where the master's ended. RocketMQ's SlaveSynchronize applies it immediately.

import { type FailStop, type Findings, GantryError, RETRY_MS, Rounds, waitFor } from '../../../../common/index.ts';
import type { PeerDependencies } from '../../../state/dependencies.ts';
import type { HeldLog } from '../../../state/unconsumed/held-log.ts';
import { NO_MASTER, type PeerBroker } from '../role/peer-broker.ts';
import { CopyStatus, isAway } from './copy-status.ts';
import { KEPT_LIST } from './kept-kinds.ts';
import { LOSSES, type StateKind } from './kind.ts';
import { refusalOfMaster } from './master-engines.ts';
import { addPart, type Pass, StateReader } from './state-reader.ts';

/** The broker's side of a copy. Each function returns the kinds that have failed, with their errors. */
export interface Adopter {
  readonly kinds: readonly StateKind[];
  /** Adopts the kinds that don't need the log. */
  adoptDefinitions(pass: Pass, peer: PeerBroker, isWanted: () => boolean): Promise<Pass['failures']>;
  /** Adopts the others. The log must be durable up to the pass's end. */
  adoptProgress(pass: Pass, peer: PeerBroker, isWanted: () => boolean): Promise<Pass['failures']>;
  /** Replays the journal. Returns whether it had anything new. */
  replay(): Promise<boolean>;
}

export interface StateCopyDependencies extends PeerDependencies {
  readonly failStop: FailStop;
  readonly findings: Findings;
  readonly heldLog: HeldLog;
  readonly config: { readonly gantrySlaveSyncInterval: number };
}

/** Changes that wait for the slave's log. `askedAtMs` is on the monotonic clock. */
type Waiting = Pass & { readonly askedAtMs: number };

const POLL_MS = 200;
/**
 * A master that has lost its power leaves a half-open connection, on which an answer is awaited until it times out.
 * Once the machine is back, any write resets that connection. So while an answer is this late, a short request is sent.
 */
const PROBE_MS = 400;
/** How often, in ms, to check whether the log has caught up with the waiting changes. */
const POLL_INTERVAL_MS = 10;

export class StateCopy {
  /** Whether the master has answered in the last round. */
  isReachable = false;
  readonly #deps: StateCopyDependencies;
  readonly #adopter: Adopter;
  readonly #master: PeerBroker;
  readonly #isFollowing: () => boolean;
  readonly #reader: StateReader;
  readonly #status: CopyStatus;
  readonly #rounds: Rounds;
  /**
   * The oldest changes, and all that came after them. Only the second grows: newer changes wait for a later end of the
   * log, so a slave that always lags would never adopt any.
   */
  #waiting: Waiting[] = [];
  #hasFailed = false;
  /** Whether the last round has failed only for lack of a master, which costs that master nothing. */
  #wasAway = false;
  /** When whole tables and statistics were last asked for. */
  #wholeAtMs = Number.NEGATIVE_INFINITY;

  constructor(deps: StateCopyDependencies, adopter: Adopter, master: PeerBroker, isFollowing: () => boolean) {
    const { logger, peerClock: clock } = deps;
    this.#deps = deps;
    this.#adopter = adopter;
    this.#master = master;
    this.#isFollowing = isFollowing;
    this.#reader = new StateReader(master, adopter.kinds, clock);
    this.#status = new CopyStatus(deps, master.address, titlesOf(adopter.kinds));
    this.#rounds = new Rounds({
      clock,
      logger,
      failure: `cannot copy the state of the master ${master.address}`,
      work: () => this.#round(),
      pauseMs: () => this.#pauseMs(),
    });
  }

  /** Copies everything once more, as far as the log allows. It never rejects. */
  run(): Promise<void> {
    this.#wholeAtMs = Number.NEGATIVE_INFINITY;
    return this.#rounds.run();
  }

  hasCopiedSince(atMs: number): boolean {
    return this.#status.isCurrentAt(atMs);
  }

  stop(): void {
    this.#rounds.stop();
    this.#status.stop();
    this.#master.cancel();
  }

  /** Drops what waits for the log, and copies everything again. */
  restart(): void {
    this.#waiting = [];
    this.#reader.restart();
  }

  #pauseMs(): number {
    const { gantrySlaveSyncInterval } = this.#deps.config;
    if (this.#hasFailed) return Math.min(gantrySlaveSyncInterval, this.#wasAway ? POLL_MS : RETRY_MS);
    if (!this.#reader.hasFeed && this.#waiting.length === 0) return gantrySlaveSyncInterval;
    // A round that leaves changes waiting for a log that is on its way has had its pause already.
    return this.#waiting.length > 0 && this.#isFollowing() ? 0 : Math.min(gantrySlaveSyncInterval, POLL_MS);
  }

  async #round(): Promise<void> {
    this.#hasFailed = false;
    this.#wasAway = false;
    try {
      await this.#ask();
      await this.#adoptWaiting();
    } catch (error) {
      this.#hasFailed = true;
      this.#wasAway = isAway(error);
      // Each change is sent only once, except that the master repeats its last answer.
      if (!this.#reader.canGoOn) this.restart();
      this.#status.failed(titlesOf(this.#adopter.kinds), error);
    }
  }

  async #ask(): Promise<void> {
    const { config, peerClock, store } = this.#deps;
    const askedAtMs = peerClock.monotonic();
    const { dispatched } = store.watermarks;
    const isDue = askedAtMs - this.#wholeAtMs >= config.gantrySlaveSyncInterval;
    if (isDue) this.#wholeAtMs = askedAtMs;
    const probe = peerClock.every(PROBE_MS, () => void this.#master.haAddress().catch(() => {}));
    const pass = await this.#read(dispatched, isDue)
      .catch((error: unknown) => {
        this.isReachable = false;
        throw error;
      })
      .finally(() => probe.cancel());
    this.#checkLog(pass.logEnd, dispatched);
    // A master without a journal overrides what its predecessors wrote there, so that must be adopted first.
    if (pass.journal === undefined && this.#isFollowing() && (await this.#adopter.replay())) return this.restart();
    this.#status.cannotCopy(titlesOf(this.#reader.missing));
    if (pass.isFirst || this.#waiting.some(({ logEnd }) => logEnd > pass.logEnd)) this.#waiting = [];
    const failures = await this.#adopter.adoptDefinitions(pass, this.#master, () => !this.#rounds.stopped);
    for (const [kind, error] of failures) pass.failures.set(kind, error);
    // The master no longer holds what it has kept aside, so this counts only together with its list of kept files.
    const hasList = ![...failures.keys()].some(({ name }) => name === KEPT_LIST);
    if (hasList && !this.#rounds.stopped) this.#deps.heldLog.from = pass.heldFrom;
    this.#report(pass, askedAtMs, false);
    // A new master redelivers no popped messages of a group that it doesn't know.
    for (const [{ name }, error] of failures) if (name === 'topics' || name === 'groups') throw error;
    if (this.#reader.hasFeed || pass.parts.size > 0) this.#enqueue({ ...pass, askedAtMs });
  }

  async #read(ownEnd: number, isDue: boolean): Promise<Pass> {
    // This short request saves asking for whole tables that could not be used.
    if (this.#reader.isAtStart || !this.#reader.hasFeed) {
      const masterEnd = await this.#master.logEnd('master');
      this.#checkLog(masterEnd, ownEnd);
    }
    const { heldLog, store } = this.#deps;
    const { asyncLearner, enableControllerMode } = store.config;
    this.#reader.disk = { room: store.replication.measureDisk(), isLearner: enableControllerMode && asyncLearner };
    this.#reader.wish = heldLog.takeWishes().at(-1);
    this.#reader.keptId = heldLog.keptId;
    const pass = await this.#reader.read(isDue);
    if (!pass.isMaster) throw new GantryError('RESPONSE', NO_MASTER);
    // A restart of RocketMQ, and so a change of its settings, does not always cause a first pass.
    if (pass.isFirst || !this.#reader.hasFeed) await this.#checkEngines();
    this.isReachable = true;
    return pass;
  }

  async #checkEngines(): Promise<void> {
    const refusal = await refusalOfMaster(this.#master, !this.#reader.hasFeed);
    if (refusal === undefined) return;
    if (!this.#rounds.stopped) this.#deps.failStop.refuse(refusal);
    this.#rounds.stop();
    throw refusal;
  }

  /** A master that has lost its disk must not wipe out the only copy of the state. */
  #checkLog(masterEnd: number, ownEnd: number): void {
    if (masterEnd < ownEnd) throw new GantryError('RESPONSE', 'its log ends before the log of this slave');
    if (this.#deps.store.replication.standing.stopped !== undefined) {
      throw new GantryError('RESPONSE', 'it lacks messages of this slave');
    }
  }

  #enqueue(pass: Waiting): void {
    const older = this.#waiting[1];
    if (older === undefined) return void this.#waiting.push(pass);
    for (const [kind, part] of pass.parts) addPart(older.parts, kind, part);
    this.#waiting[1] = { ...pass, parts: older.parts, failures: new Map([...older.failures, ...pass.failures]) };
  }

  /**
   * Runs right after an answer of the master, which shows that it still has the log that the waiting changes belong
   * to: after a restart or a truncation it would have begun with a first pass.
   */
  async #adoptWaiting(): Promise<void> {
    const { peerClock, store } = this.#deps;
    for (let pass = this.#waiting[0]; pass !== undefined; pass = this.#waiting[0]) {
      const { logEnd, queuesEnd } = pass;
      const isWanted = (): boolean => !this.#rounds.stopped && this.#waiting[0] === pass;
      const isHere = (): boolean => {
        const { committed, dispatched } = store.watermarks;
        return logEnd === 0 || (this.#isFollowing() && committed >= logEnd && dispatched >= queuesEnd);
      };
      const isCancelled = (): boolean => !isWanted() || !this.#isFollowing();
      if (!(await waitFor(peerClock, isHere, { limitMs: POLL_MS, everyMs: POLL_INTERVAL_MS, isCancelled }))) return;
      if (store.watermarks.flushed < logEnd) await store.flushLog();
      const failures = await this.#adopter.adoptProgress(pass, this.#master, () => isWanted() && isHere());
      if (!isWanted() || !isHere()) return;
      this.#waiting.shift();
      for (const [kind, error] of failures) pass.failures.set(kind, error);
      this.#report(pass, pass.askedAtMs, true);
      if (pass.failures.size === 0) {
        this.#reader.saved = pass.journal;
        store.lostEnd.caughtUp(this.#reader.isFed({ name: LOSSES }));
        continue;
      }
      this.#hasFailed = true;
      return this.restart();
    }
  }

  #report({ failures }: Pass, askedAtMs: number, needsLog: boolean): void {
    const kinds = this.#adopter.kinds.filter((kind) => kind.needsLog === needsLog);
    for (const kind of kinds) {
      if (failures.has(kind)) this.#status.failed([kind.title], failures.get(kind));
      // What is fetched as a whole is as old as its last fetch.
      else this.#status.copied(kind.title, this.#reader.isFed(kind) ? askedAtMs : Math.min(askedAtMs, this.#wholeAtMs));
    }
  }
}

function titlesOf(kinds: readonly StateKind[]): string[] {
  return kinds.map(({ title }) => title);
}
