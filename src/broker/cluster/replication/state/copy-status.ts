// Tracks, for each table that a slave copies, when the copy last matched the master's table. A copy that stays behind
// becomes a finding of `gantry doctor`, because nothing else shows it before a failover.

import {
  type Clock,
  errorText,
  type Findings,
  GantryError,
  type Logger,
  type Timer,
} from '../../../../common/index.ts';
import { isVersionRefusal } from '../../../../remoting/index.ts';
import { NO_MASTER } from '../role/peer-broker.ts';

interface Dependencies {
  readonly config: { readonly gantrySlaveSyncInterval: number };
  readonly logger: Logger;
  readonly findings: Findings;
  readonly peerClock: Clock;
}

const FINDING = 'table-not-copied';
const CANNOT_COPY = 'master-lacks-state-feed';
/** Like all findings that compare a slave with its master, these end when it stops following that master. */
export const USERS_DIFFER = 'users-differ';
export const SETTINGS_DIFFER = 'live-settings-differ';
/** A copy is reported once its age exceeds gantrySlaveSyncInterval by this much. */
const MAX_LATE_MS = 15_000;
const CHECK_MS = 1000;
/** A master is away for a moment in every start, stop and election. So its absence is logged only after this time. */
const QUIET_MS = 5000;

interface TableState {
  currentAtMs: number;
  /** Why the last try has failed, and since when tries have failed. */
  failure?: { readonly text: string; readonly sinceMs: number; readonly isOfVersion: boolean };
  /** The reason that was logged last. */
  logged?: string;
}

export class CopyStatus {
  readonly #deps: Dependencies;
  readonly #masterAddr: string;
  readonly #tables: Map<string, TableState>;
  readonly #timer: Timer;
  /** When copying began. This is a table's `currentAtMs` until its first copy. */
  readonly #beganMs: number;
  #stopped = false;

  constructor(deps: Dependencies, masterAddr: string, tables: readonly string[]) {
    const currentAtMs = deps.peerClock.monotonic();
    this.#deps = deps;
    this.#beganMs = currentAtMs;
    this.#masterAddr = masterAddr;
    this.#tables = new Map(tables.map((table) => [table, { currentAtMs }]));
    this.#timer = deps.peerClock.every(CHECK_MS, () => this.#check());
  }

  /** Notes that the copy equals the master's table as it was at the given time, by the monotonic clock. */
  copied(table: string, atMs: number): void {
    this.#tables.set(table, { currentAtMs: Math.max(atMs, this.#beganMs) });
  }

  /** Tells whether all copies are at least as new as the given time, by the monotonic clock. */
  isCurrentAt(atMs: number): boolean {
    return atMs > this.#beganMs && [...this.#tables.values()].every(({ currentAtMs }) => currentAtMs >= atMs);
  }

  /** Notes why tables were not copied. A reason that persists is logged only once. */
  failed(tables: readonly string[], error: unknown): void {
    const failure = errorText(error);
    const now = this.#deps.peerClock.monotonic();
    const news: string[] = [];
    for (const table of tables) {
      const state = this.#tables.get(table)!;
      state.failure = { text: failure, sinceMs: state.failure?.sinceMs ?? now, isOfVersion: isVersionRefusal(error) };
      if (state.logged === failure || (isAway(error) && now - state.failure.sinceMs < QUIET_MS)) continue;
      state.logged = failure;
      news.push(table);
    }
    if (news.length === 0 || this.#stopped) return;
    this.#deps.logger.warn(
      `cannot copy the ${news.join(', ')} of the master ${this.#masterAddr}: ${failure}; trying again`,
    );
  }

  /** Reports the tables that this master has no request for. */
  cannotCopy(tables: readonly string[]): void {
    if (tables.length === 0 || this.#stopped) return this.#deps.findings.clear(CANNOT_COPY);
    this.#deps.findings.raise({
      id: CANNOT_COPY,
      severity: 'note',
      text:
        `The master ${this.#masterAddr} does not send its ${tables.join(', ')} to this slave. ` +
        'After a failover, this slave would have only its own version of that data.',
      advice:
        'A master that runs RocketMQ cannot send this data. ' +
        "Users are replicated only if the slave's innerClientAuthenticationCredentials name a super " +
        'user.',
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#timer.cancel();
    for (const id of [FINDING, CANNOT_COPY, USERS_DIFFER, SETTINGS_DIFFER]) this.#deps.findings.clear(id);
  }

  #check(): void {
    const { config, findings, peerClock } = this.#deps;
    const now = peerClock.monotonic();
    const late = [...this.#tables].filter(
      ([, { currentAtMs }]) => now - currentAtMs > config.gantrySlaveSyncInterval + MAX_LATE_MS,
    );
    if (late.length === 0) return findings.clear(FINDING);
    const seconds = Math.round((now - Math.min(...late.map(([, { currentAtMs }]) => currentAtMs))) / 1000);
    const reasons = new Set(
      late.map(([, { failure }]) => failure?.text ?? "its CommitLog has not caught up with the master's"),
    );
    findings.raise({
      id: FINDING,
      severity: 'warning',
      text:
        `For ${seconds} s this slave has not copied the ` +
        `${late.map(([table]) => table).join(', ')} of its master ${this.#masterAddr}: ` +
        `${[...reasons].join('; ')}. After a failover the slave would continue with ` +
        'outdated data.',
      advice: late.some(([, { failure }]) => failure?.isOfVersion)
        ? "Run the master's release, or the next one, on this slave. docs/operate/upgrade.md describes the upgrade."
        : 'Check that the master runs, and that both have the same innerClientAuthenticationCredentials.',
    });
  }
}

export function isAway(error: unknown): boolean {
  if (!(error instanceof GantryError)) return false;
  return error.code === 'REMOTING_CONNECT' || error.code === 'REMOTING_CLOSED' || error.message === NO_MASTER;
}
