// Keeps the counters and rates of the whole broker, which tools show. Code that handles messages only adds to plain
// numbers; every ten seconds a sample is taken. RocketMQ has this in StoreStatsService and BrokerStats.

import type { Clock, Histogram, Timer } from '../../common/index.ts';
import { PutMessageStatus, type PutResult } from '../../store/index.ts';
import type { BrokerEvents } from './broker-events.ts';
import type { TrafficCount } from './traffic-stats.ts';

const SAMPLE_MS = 10_000;
/** This many samples cover ten minutes. */
const SAMPLES = 61;
const SAMPLES_OF_A_MINUTE = 6;

/** Puts are sorted by duration into these classes. Each has RocketMQ's name, and its upper limit in ms. */
const PUT_TIMES: ReadonlyArray<readonly [string, number]> = [
  ['[<=0ms]', 1],
  ['[0~10ms]', 10],
  ['[10~50ms]', 50],
  ['[50~100ms]', 100],
  ['[100~200ms]', 200],
  ['[200~500ms]', 500],
  ['[500ms~1s]', 1000],
  ['[1~2s]', 2000],
  ['[2~3s]', 3000],
  ['[3~4s]', 4000],
  ['[4~5s]', 5000],
  ['[5~10s]', 10_000],
  ['[10s~]', Number.POSITIVE_INFINITY],
];

/** With these, the store refuses a message that it would take at another time. */
const REFUSALS: readonly PutMessageStatus[] = [
  PutMessageStatus.SERVICE_NOT_AVAILABLE,
  PutMessageStatus.IN_SYNC_REPLICAS_NOT_ENOUGH,
  PutMessageStatus.OS_PAGE_CACHE_BUSY,
  PutMessageStatus.CREATE_MAPPED_FILE_FAILED,
];

interface Sample {
  atMs: number;
  put: number;
  found: number;
  missed: number;
  transferred: number;
  /** The number of puts below each limit of PUT_TIMES. */
  shorter: readonly number[];
}

export class BrokerStats {
  /** All parts of the broker report their events here. It is undefined unless metrics are switched on. */
  events: BrokerEvents | undefined;
  /** These count stored messages, their bytes, and refused puts. */
  putMessages = 0;
  putBytes = 0;
  putFailed = 0;
  /**
   * This counts the sends that were refused because they had waited too long for the store. `putFailed` includes them.
   */
  putTooLate = 0;
  /** Counts the valid sends that the store refused. `putFailed` includes them. */
  putRefused = 0;
  /** Counts the repeated sends that were recognised and not stored again. */
  putDuplicates = 0;
  /** With send de-duplication, it returns how far back sends are recognised. */
  deduplicationReachMs: (() => number | undefined) | undefined = undefined;
  /** These count pulls with and without messages, and delivered messages. */
  getFound = 0;
  getMissed = 0;
  getMessages = 0;
  /** These record how many delivered bytes were too old for the page cache, and which group last got some. */
  coldBytes = 0;
  coldGroup: string | undefined;
  /** Totals at the last two midnights (local time). They are 0 until the broker has run past those midnights. */
  putTodayMorning = 0;
  putYesterdayMorning = 0;
  getTodayMorning = 0;
  getYesterdayMorning = 0;
  readonly bootMs: number;
  readonly #clock: Clock;
  readonly #putTimes: Histogram;
  readonly #samples: Sample[] = [];
  #timer: Timer | undefined;
  #day: number;

  /** @param putTimes durations of all puts */
  constructor(clock: Clock, putTimes: Histogram) {
    this.#clock = clock;
    this.#putTimes = putTimes;
    this.bootMs = clock.now();
    this.#day = localDay(this.bootMs);
  }

  /** Counts a stored request, for the broker and for its topic. */
  stored(puts: TrafficCount, result: PutResult): void {
    this.putMessages += result.messageCount;
    this.putBytes += result.wroteBytes;
    puts.messages += result.messageCount;
    puts.bytes += result.wroteBytes;
    puts.requests++;
  }

  readCold(group: string, bytes: number): void {
    this.coldBytes += bytes;
    this.coldGroup = group;
  }

  /** Counts a client's send that was not stored. */
  failed(status: PutMessageStatus): void {
    this.putFailed++;
    if (REFUSALS.includes(status)) this.putRefused++;
  }

  start(): void {
    this.#sample();
    this.#timer = this.#clock.every(SAMPLE_MS, () => this.#sample());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Returns the rates per second over the last 10, 60 and 600 seconds, in RocketMQ's text form. If the broker has run
   * for less than such a period, the rate covers the time since its start.
   */
  rates(of: 'put' | 'found' | 'missed' | 'transferred' | 'get'): string {
    const now = this.#now();
    const value = (sample: Sample): number => (of === 'get' ? sample.found + sample.missed : sample[of]);
    return [1, SAMPLES_OF_A_MINUTE, SAMPLES - 1]
      .map((back) => {
        const then = this.#back(back) ?? now;
        const seconds = (now.atMs - then.atMs) / 1000;
        return seconds <= 0 ? '0.0' : asDouble((value(now) - value(then)) / seconds);
      })
      .join(' ');
  }

  /**
   * Returns the number of puts in the last minute by duration, in RocketMQ's text form. All puts of an event-loop turn
   * count as one.
   */
  distribution(): string {
    const now = this.#now().shorter;
    const then = this.#back(SAMPLES_OF_A_MINUTE)?.shorter;
    const counts = now.map((count, i) => count - (then?.[i] ?? 0));
    return PUT_TIMES.map(([name], i) => `${name}:${counts[i]! - (counts[i - 1] ?? 0)} `).join('');
  }

  /** Returns the sample that is `steps` from the end, where 1 is the newest, or the oldest if there are fewer. */
  #back(steps: number): Sample | undefined {
    return this.#samples[Math.max(0, this.#samples.length - steps)];
  }

  #now(): Sample {
    return {
      atMs: this.#clock.now(),
      put: this.putMessages,
      found: this.getFound,
      missed: this.getMissed,
      transferred: this.getMessages,
      shorter: PUT_TIMES.map(([, ms]) => this.#putTimes.below(ms)),
    };
  }

  #sample(): void {
    this.#samples.push(this.#now());
    if (this.#samples.length > SAMPLES) this.#samples.shift();
    const day = localDay(this.#clock.now());
    if (day === this.#day) return;
    this.#day = day;
    this.putYesterdayMorning = this.putTodayMorning;
    this.putTodayMorning = this.putMessages;
    this.getYesterdayMorning = this.getTodayMorning;
    this.getTodayMorning = this.getMessages;
  }
}

/** Formats a number like a Java double: with a decimal point. */
export function asDouble(value: number): string {
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

function localDay(ms: number): number {
  const date = new Date(ms);
  return date.getFullYear() * 1000 + date.getMonth() * 40 + date.getDate();
}
