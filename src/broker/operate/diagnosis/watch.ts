// Samples the broker once a second, for the statistics that a single snapshot can't give: how fast totals grow, and for
// how long a watermark has been lagging.

import type { HARuntimeInfo } from '../../../cluster/replication/ha/index.ts';
import { type Clock, sumBy, type Timer } from '../../../common/index.ts';
import type { Traffic } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerStats } from '../../base/broker-stats.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { ClientProbes } from './client-probes.ts';
import { LagHistory } from './lag-history.ts';
import { Patience } from './patience.ts';
import type { Follower, NetworkState, ReplicationState, Totals } from './types.ts';
import { WaitingRetries } from './waiting-retries.ts';

const SAMPLE_MS = 1000;
const MINUTE_SAMPLES = 60;
const RATE_SAMPLES = 10;
const MAX_STORE_TIMES = 50_000;
/**
 * For these causes a put fails after it was accepted. The store's other causes also count the puts of the broker's own
 * services, which are refused for a moment in every handover, and are repeated.
 */
const UNCONFIRMED = ['timedOut', 'unsynced', 'abandoned', 'unreplicated'];

/**
 * Measures how far a position lags behind its leader, in time. It notes the leader's value as a target, and returns the
 * time that has passed since. Once the position reaches the target, a new target is noted.
 */
class Pursuit {
  #target = 0;
  #sinceMs = 0;

  waitMs(position: number, leader: number, nowMs: number): number {
    // A leader moves back when the log is truncated.
    if (position >= this.#target || leader < this.#target) {
      this.#target = leader;
      this.#sinceMs = nowMs;
    }
    return nowMs - this.#sinceMs;
  }
}

/** The broker owns its server, registration and replication, and reports their state through these functions. */
export interface ServerState {
  network(): NetworkState;
  traffic(): Iterable<readonly [address: string, Traffic]>;
  haInfo(): HARuntimeInfo | undefined;
  /** Returns undefined unless the broker is a member of a DLedger group. */
  ledgerInfo(): Pick<ReplicationState, 'replicas' | 'needed'> | undefined;
}

export class Watch {
  /** A context that was made without a broker has none. */
  readonly server: ServerState | undefined;
  readonly retries: WaitingRetries;
  readonly probes: ClientProbes;
  readonly lags: LagHistory = new LagHistory();
  readonly #clock: Clock;
  readonly #store: MessageStore;
  readonly #stats: BrokerStats;
  readonly #samples: Array<{ atMs: number; totals: Totals }> = [];
  /** The last two samples of what each client has sent and got. They are `RATE_SAMPLES` apart. */
  #clients: Array<{ atMs: number; traffic: ReadonlyMap<string, Traffic> }> = [];
  #sampleCount = 0;
  readonly #pursuits = {
    flushed: new Pursuit(),
    confirmed: new Pursuit(),
    dispatched: new Pursuit(),
    indexed: new Pursuit(),
    sync: new Pursuit(),
  };
  readonly #disk: Patience;
  readonly #older: Patience;
  readonly #storeTimes = new Map<string, number>();
  #timer: Timer | undefined;

  constructor(clock: Clock, store: MessageStore, stats: BrokerStats, server: ServerState | undefined) {
    this.server = server;
    this.retries = new WaitingRetries(clock, store);
    this.probes = new ClientProbes(clock);
    this.#clock = clock;
    this.#store = store;
    this.#stats = stats;
    this.#disk = new Patience(clock);
    this.#older = new Patience(clock);
    const forget = (): void => this.#storeTimes.clear();
    store.watchLog({ truncated: forget, topicDeleted: forget });
  }

  start(): void {
    this.#sample();
    this.#timer = this.#clock.every(SAMPLE_MS, () => this.#sample());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  traffic(): { totals: Totals; rates: Totals | undefined; lastMinute: Totals } {
    const now = { atMs: this.#clock.monotonic(), totals: this.#totals() };
    const oldest = this.#samples[0] ?? now;
    const recent = this.#samples.at(-RATE_SAMPLES) ?? oldest;
    const seconds = (now.atMs - recent.atMs) / 1000;
    return {
      totals: now.totals,
      rates: seconds > 0 ? growth(recent.totals, now.totals, seconds) : undefined,
      lastMinute: growth(oldest.totals, now.totals, 1),
    };
  }

  /** Returns the bytes per second that each connected client sends and gets. */
  async clientRates(): Promise<Array<{ address: string; rateIn: number; rateOut: number }>> {
    const [before] = this.#clients;
    const seconds = Math.max(SAMPLE_MS, this.#clock.monotonic() - (before?.atMs ?? 0)) / 1000;
    return Array.from(await this.#clientTraffic(), ([address, now]) => {
      const rate = (of: keyof Traffic) => Math.max(0, now[of] - (before?.traffic.get(address)?.[of] ?? 0)) / seconds;
      return { address, rateIn: rate('bytesIn'), rateOut: rate('bytesOut') };
    });
  }

  waits(): { waitMs: Record<Follower, number>; syncingMs: number } {
    const now = this.#clock.monotonic();
    const { watermarks: marks, times, statistics } = this.#store;
    const { flushed, confirmed, dispatched, indexed, sync } = this.#pursuits;
    return {
      waitMs: {
        flushed: flushed.waitMs(marks.flushed, marks.wrote, now),
        confirmed: confirmed.waitMs(marks.confirmed, marks.wrote, now),
        dispatched: dispatched.waitMs(marks.dispatched, marks.confirmed, now),
        indexed: indexed.waitMs(marks.indexed, marks.dispatched, now),
      },
      syncingMs: sync.waitMs(times.flush.count, times.flush.count + Number(statistics.syncing), now),
    };
  }

  /**
   * Makes a read for a snapshot, and returns undefined if it fails or takes too long (patience.ts). `from` is the first
   * message that it may need. A bucket that hangs thus does not hide what the disk can tell.
   */
  learn<T>(read: () => Promise<T>, from?: { topic: string; queueId: number; offset: number }): Promise<T | undefined> {
    const isOlder = from !== undefined && from.offset < this.#store.older.localMin(from.topic, from.queueId);
    return (isOlder ? this.#older : this.#disk).learn(read);
  }

  /**
   * Returns the store time of a message, if it can be read. The cache avoids repeated disk reads for groups whose
   * offsets don't move.
   */
  async storeTime(topic: string, queueId: number, offset: number): Promise<number | undefined> {
    const key = `${offset} ${queueId} ${topic}`;
    const known = this.#storeTimes.get(key);
    if (known !== undefined) return known;
    const read = async (): Promise<number | undefined> => {
      const time = await this.#store.messageStoreTimestamp(topic, queueId, offset);
      if (time < 0) return undefined;
      if (this.#storeTimes.size >= MAX_STORE_TIMES) this.#storeTimes.clear();
      this.#storeTimes.set(key, time);
      return time;
    };
    return await this.learn(read, { topic, queueId, offset });
  }

  #sample(): void {
    this.waits();
    this.#samples.push({ atMs: this.#clock.monotonic(), totals: this.#totals() });
    if (this.#samples.length > MINUTE_SAMPLES) this.#samples.shift();
    if (this.#sampleCount++ % RATE_SAMPLES > 0) return;
    const atMs = this.#clock.monotonic();
    void this.#clientTraffic().then((traffic) => {
      this.#clients = [...this.#clients.slice(-1), { atMs, traffic }];
    });
  }

  async #clientTraffic(): Promise<Map<string, Traffic>> {
    const all = new Map<string, Traffic>();
    await forEachInTurns(this.#clock, this.server?.traffic() ?? [], ([address, traffic]) => all.set(address, traffic));
    return all;
  }

  #totals(): Totals {
    const stats = this.#stats;
    const { statistics, recovery, refusals, times, watermarks } = this.#store;
    return {
      messagesIn: stats.putMessages,
      bytesIn: stats.putBytes,
      messagesOut: stats.getMessages,
      logBytes: Math.max(0, watermarks.wrote - recovery.end),
      refused: stats.putRefused + stats.putTooLate + sumBy(UNCONFIRMED, (cause) => refusals.get(cause) ?? 0),
      syncs: times.flush.count,
      syncMs: times.flush.sumMs,
      coldBytes: stats.coldBytes,
      keyReads: statistics.keyReads,
      keyStrangers: statistics.keyStrangers,
    };
  }
}

function growth(from: Totals, to: Totals, seconds: number): Totals {
  const result = { ...to };
  for (const key of Object.keys(to) as Array<keyof Totals>) result[key] = Math.max(0, to[key] - from[key]) / seconds;
  return result;
}
