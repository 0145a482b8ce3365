// Copies from the master how far consumers, delay levels and the timer have come. The more the slave's copy lags, the
// more messages are delivered again after a failover. So the slave asks a Gantry master for the changes five times a
// second. Any other master can only send whole tables, and is asked every gantrySlaveSyncInterval.
//
// Progress describes messages, so it must not arrive before them. Each answer says where the master's log ended, and
// waits here until the slave's log is durable up to there. Otherwise the slave would skip messages after a failover.
// RocketMQ's SlaveSynchronize applies the progress immediately.
//
// Progress must not arrive before its consumer group either, because a new master redelivers no popped messages of a
// group that it doesn't know.

import { GantryError, type JsonObject } from '../../common/index.ts';
import { groupAt } from '../../tables/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { forEachInTurns } from '../in-turns.ts';
import { readIntegerMap, readObject } from '../json-fields.ts';
import type { CopiedTable, CopyStatus } from './copy-status.ts';
import { type Changes, NO_MASTER, type PeerBroker } from './peer-broker.ts';
import { Rounds } from './rounds.ts';

export type ProgressDependencies = Pick<
  BrokerContext,
  'config' | 'drain' | 'peerClock' | 'logger' | 'store' | 'offsets' | 'orders' | 'schedule' | 'timer'
>;

/** Progress that has been fetched, and is waiting for the slave's log to catch up. */
interface Waiting {
  /** When it was asked for, on the monotonic clock. */
  readonly askedAtMs: number;
  readonly logEnd: number;
  /** Only a Gantry master reports it. */
  readonly groupsVersion?: string;
  /** Each table has a function that adopts its copy. */
  readonly steps: ReadonlyMap<CopiedTable, () => Promise<void> | void>;
}

/** A table that is copied entry by entry. */
interface KeyedTable {
  keys(): Iterable<string>;
  /** Copies the entry for `key` from `entries`. If `entries` has none, the table's own entry is removed. */
  adopt(key: string, entries: JsonObject): void;
}

const PROGRESS: readonly CopiedTable[] = ['consumer offsets', 'delay offsets', 'timer'];
const POLL_MS = 200;
/** After a failure everything must be copied again, so the pause is longer than usual. */
const RETRY_MS = 1000;
/** How often, in ms, to check whether the log has caught up with the waiting progress. */
const LOOK_MS = 20;
/** At most this many answers wait for the log together, which bounds their memory. */
const MAX_PAGES = 16;

export class ProgressCopy {
  readonly #deps: ProgressDependencies;
  readonly #master: PeerBroker;
  readonly #status: CopyStatus;
  readonly #isFollowing: () => boolean;
  readonly #copyGroups: () => Promise<void>;
  readonly #rounds: Rounds;
  readonly #tables: Readonly<Record<keyof Changes['entries'], KeyedTable>>;
  #waiting: Waiting | undefined;
  /** The answer to ask for next; 0 asks for everything. It is undefined if the master knows only whole tables. */
  #page: number | undefined = 0;
  #hasMore = false;
  #hasFailed = false;
  #groupsVersion = '';
  /**
   * While everything is being copied, this holds this slave's keys that the master has not sent so far. Those left at
   * the end are removed.
   */
  #unnamed: Map<KeyedTable, Set<string>> | undefined;
  /** When the timer's metrics were last asked for. They are only shown, so they need not be as fresh as the rest. */
  #metricsAtMs = Number.NEGATIVE_INFINITY;

  /** `copyGroups` brings the table of groups up to date, and never rejects. */
  constructor(
    deps: ProgressDependencies,
    master: PeerBroker,
    status: CopyStatus,
    isFollowing: () => boolean,
    copyGroups: () => Promise<void>,
  ) {
    this.#deps = deps;
    this.#master = master;
    this.#status = status;
    this.#isFollowing = isFollowing;
    this.#copyGroups = copyGroups;
    this.#tables = keyedTables(deps);
    this.#rounds = new Rounds({
      clock: deps.peerClock,
      logger: deps.logger,
      failure: 'cannot take the progress of the master',
      work: () => this.#round(),
      pauseMs: () => this.#pauseMs(),
    });
  }

  run(): Promise<void> {
    return this.#rounds.run();
  }

  stop(): void {
    this.#rounds.stop();
  }

  /** Drops the progress that waits for the log, and copies all progress again. */
  restart(): void {
    this.#waiting = undefined;
    this.#page = 0;
    this.#hasMore = false;
  }

  /** Drops the waiting progress if it refers to messages that are no longer in the master's log. */
  limitTo(masterEnd: number): void {
    if (this.#waiting !== undefined && this.#waiting.logEnd > masterEnd) this.restart();
  }

  #pauseMs(): number {
    const { gantrySlaveSyncInterval } = this.#deps.config;
    if (this.#waiting !== undefined) return LOOK_MS;
    if (this.#hasMore) return 0;
    const pollMs = this.#hasFailed ? RETRY_MS : POLL_MS;
    return this.#page === undefined ? gantrySlaveSyncInterval : Math.min(gantrySlaveSyncInterval, pollMs);
  }

  async #round(): Promise<void> {
    this.#hasFailed = false;
    // A master that comes back may have another log, or be a Java broker in place of a Gantry one, or the reverse.
    if (!this.#isFollowing()) return this.restart();
    try {
      // Nothing is fetched while earlier progress waits. Newer progress would wait for a later end of the log, so a
      // slave that always lags would never take any.
      this.#waiting ??= await this.#fetch();
      await this.#take(this.#waiting);
    } catch (error) {
      this.#failed(PROGRESS, error);
    }
  }

  /** Each change is sent only once. So after a failure, everything must be copied again. */
  #failed(tables: readonly CopiedTable[], error: unknown): void {
    this.#hasFailed = true;
    this.restart();
    this.#status.failed(tables, error);
  }

  async #fetch(): Promise<Waiting> {
    const { peerClock, store } = this.#deps;
    const { dispatched } = store.watermarks;
    const askedAtMs = peerClock.monotonic();
    const fetched = (await this.#fetchChanges(askedAtMs)) ?? (await this.#fetchWhole());
    refuseShorterLog(fetched.logEnd, dispatched);
    if (fetched.groupsVersion !== this.#groupsVersion) await this.#copyGroups();
    this.#groupsVersion = fetched.groupsVersion ?? '';
    return { askedAtMs, ...fetched };
  }

  async #fetchChanges(nowMs: number): Promise<Omit<Waiting, 'askedAtMs'> | undefined> {
    const { config, drain, schedule, timer } = this.#deps;
    const withMetrics = nowMs - this.#metricsAtMs >= config.gantrySlaveSyncInterval;
    if (withMetrics) this.#metricsAtMs = nowMs;
    const pages: Changes[] = [];
    do {
      const page = this.#page;
      const changes = page === undefined ? undefined : await this.#master.changes(page, withMetrics);
      // `restart` may have been called meanwhile.
      if (this.#page === page) this.#page = changes && changes.page + 1;
      this.#hasMore = changes?.hasMore ?? false;
      if (changes === undefined) return undefined;
      if (!changes.isMaster) throw new GantryError('RESPONSE', NO_MASTER);
      pages.push(changes);
    } while (this.#hasMore && pages.length < MAX_PAGES && !this.#rounds.stopped);
    const last = pages.at(-1)!;
    const steps = new Map<CopiedTable, () => Promise<void> | void>();
    steps.set('delay offsets', () => schedule.offsets.adopt(last.delays, 'all'));
    steps.set('timer', () => last.timer && timer.adopt(last.timer.checkpoint, last.timer.metrics, 'all'));
    steps.set('consumer offsets', async () => {
      for (const page of pages) await this.#takeEntries(page);
      if (!this.#rounds.stopped) drain.set(last.drainClosesAt);
    });
    return { logEnd: last.logEnd, groupsVersion: last.groupsVersion, steps };
  }

  async #fetchWhole(): Promise<Omit<Waiting, 'askedAtMs'>> {
    const { offsets, schedule, store, timer } = this.#deps;
    const master = this.#master;
    const steps = new Map<CopiedTable, () => void>();
    const fetch = <T>(table: CopiedTable, asked: Promise<T>, adopt: (content: T) => void): Promise<unknown> =>
      asked.then(
        (content) => steps.set(table, () => adopt(content)),
        (error: unknown) => this.#status.failed([table], error),
      );
    // The tables are fetched one after the other, since an answer that is too large ends the connection.
    await fetch('consumer offsets', master.offsets(), (json) => offsets.adopt(json, store, 'all'));
    await fetch('delay offsets', master.delays(), (json) => schedule.offsets.adopt(json, 'all'));
    await fetch('timer', master.timer(), (found) => found && timer.adopt(found.checkpoint, found.metrics, 'all'));
    return { logEnd: await master.logEnd(), steps };
  }

  async #take(waiting: Waiting): Promise<void> {
    const { store } = this.#deps;
    const { askedAtMs, logEnd, steps } = waiting;
    const isHere = (): boolean => this.#isFollowing() && store.watermarks.dispatched >= logEnd;
    if (!isHere()) return;
    if (store.watermarks.flushed < logEnd) await store.flushLog();
    if (this.#waiting !== waiting || !isHere()) return;
    this.#waiting = undefined;
    for (const [table, step] of steps) {
      if (this.#rounds.stopped) return;
      try {
        await step();
        if (!this.#hasMore) this.#status.copied(table, askedAtMs);
      } catch (error) {
        if (table === 'consumer offsets' && this.#page !== undefined) this.#failed([table], error);
        else this.#status.failed([table], error);
      }
    }
  }

  async #takeEntries({ entries, hasMore, page, version }: Changes): Promise<void> {
    const { offsets, peerClock } = this.#deps;
    const tables = Object.entries(this.#tables) as Array<[keyof Changes['entries'], KeyedTable]>;
    const adopt = (table: KeyedTable, keys: Iterable<string>, from: JsonObject): Promise<void> =>
      forEachInTurns(peerClock, keys, (key) => {
        this.#unnamed?.get(table)?.delete(key);
        if (!this.#rounds.stopped) table.adopt(key, from);
      });
    if (page === 0) this.#unnamed = new Map(tables.map(([, table]) => [table, new Set(table.keys())]));
    for (const [name, table] of tables) await adopt(table, Object.keys(entries[name]), entries[name]);
    if (hasMore) return;
    for (const [table, keys] of this.#unnamed ?? []) await adopt(table, keys, Object.create(null));
    this.#unnamed = undefined;
    if (!this.#rounds.stopped) offsets.dataVersion.assign(version);
  }
}

/** A master that has lost its disk must not wipe out the only copy of the tables. @throws GantryError RESPONSE */
export function refuseShorterLog(masterEnd: number, ownEnd: number): void {
  if (masterEnd < ownEnd) throw new GantryError('RESPONSE', 'its log ends before the log of this slave');
}

function keyedTables({ offsets, orders, store }: ProgressDependencies): Record<keyof Changes['entries'], KeyedTable> {
  const byEntry = (table: typeof orders | typeof offsets.starts): KeyedTable => ({
    keys: () => table.keys(),
    adopt: (key, entries) => table.adoptEntry(key, readObject(entries, key)),
  });
  return {
    offsets: {
      keys: () => Array.from(offsets.entries(), ({ key }) => key),
      adopt(key, entries) {
        const at = groupAt(key);
        offsets.adoptEntry(key.slice(at + 1), key.slice(0, at), readIntegerMap(entries, key), store);
      },
    },
    orderedPops: byEntry(orders),
    groupStarts: byEntry(offsets.starts),
  };
}
