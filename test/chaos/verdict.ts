// Judges a history afterwards: losses, gaps in the service, and repeats.
//
// How long an election takes is not assumed but measured, by a witness that tries every broker of the group all the time.
//
// A broker that starts again knows only the progress that it had saved. So in a pair, and after faults that restart the
// master at once or take down a majority, repeats may reach back 11 s. A message whose send has failed or timed out may
// always come twice.
//
// The warnings `sends-refused` and `slow-sync` tell of the last minute. They count neither as the sign of a fault nor
// against health.
//
// A seed fails on each of these, some of which are checked elsewhere in this folder:
//
// - loss: a group never gets an acknowledged message, or two brokers show different messages at one offset.
// - content: a message was never sent, is early, belongs to a rolled back transaction, or passes an earlier one of its
//   key.
// - past: after any fault, a member lacks some of the state of past.ts; or in the end the idle queue and delay level
//   don't continue where they had ended.
// - failover: a master is down, paused, partitioned or full for 30 s, and no other takes messages (not in a pair).
// - gap: a master takes messages for 2 s, and none of a client; the gRPC client gets 5 s more after the proxy's
//   restart.
// - repeats: a message comes again that was not sent, due or delivered between 1 s before a failover and 2 s after it.
// - `doctor`: it says healthy when a fault has lasted 8 s, or not within 60 s after the fault.
// - clients: their event loop stands still for 5 s.
// - stores: the logs of a group differ in the end, or `gantry store verify` finds fault with one.

import { GROUPS, type History, type Protocol, type Sent } from './history.ts';

export interface Episode {
  readonly name: string;
  readonly fromMs: number;
  readonly toMs: number;
  /** Whether the broker that went on may have started again, and not just taken over. */
  readonly hasRestart: boolean;
}

/** A send of the witness that a broker has acknowledged. */
export interface Beat {
  readonly atMs: number;
  readonly addr: string;
}

type Span = readonly [fromMs: number, toMs: number];

/** A client may take this much longer than the election to be served again. */
export const MAX_EXTRA_GAP_MS = 2000;
/** On machines a client is told of nothing, and finds a dead connection or name server only by its silence. */
const MAX_SILENT_GAP_MS = 10_000;
/** On machines every fault leaves a quorum connected, so the group must take messages again within this time. */
const MAX_OUTAGE_MS = 20_000;
/** What happened this long before a failover may be repeated. */
const FAILOVER_REPEAT_MS = 1000;
/** A broker that starts again knows the progress that it had saved: that of delay levels is saved every 10 s. */
const RESTART_REPEAT_MS = 11_000;
/** A longer time between two beats means that the group took no messages. */
const MAX_BEAT_PAUSE_MS = 700;
/** The gRPC client waits for a second or more before it dials a proxy again. */
const REDIAL_MS = 5000;
/** After this time both clients send a message again, and do not tell that they have. */
const SEND_TIMEOUT_MS = 3000;
const EXAMPLES = 3;

/** The times in which one and the same broker took messages without a break. */
function servedSpans(beats: readonly Beat[]): Span[] {
  const spans: Array<[number, number]> = [];
  for (const [at, { atMs, addr }] of beats.entries()) {
    const before = beats[at - 1];
    if (before?.addr === addr && atMs - before.atMs <= MAX_BEAT_PAUSE_MS) spans.at(-1)![1] = atMs;
    else spans.push([atMs, atMs]);
  }
  return spans;
}

export class Verdict {
  readonly #history: History;
  readonly #episodes: readonly Episode[];
  readonly #served: readonly Span[];
  /** Formats a time for the report. */
  readonly #timeText: (ms: number) => string;
  readonly #hasMachines: boolean;

  constructor(
    history: History,
    episodes: readonly Episode[],
    beats: readonly Beat[],
    timeText: (ms: number) => string,
    hasMachines = false,
  ) {
    this.#history = history;
    this.#episodes = episodes;
    this.#served = servedSpans(beats);
    this.#timeText = timeText;
    this.#hasMachines = hasMachines;
  }

  /** The longest time for which the group took no messages. */
  get longestOutageMs(): number {
    return Math.max(0, ...this.#served.slice(1).map(([fromMs], at) => fromMs - this.#served[at]![1]));
  }

  /** The longest time in which the group took messages, but none from this producer, and when that began. */
  longestGap(by: Protocol): { ms: number; fromMs: number } {
    const sent = [...this.#history.sent.values()].filter((entry) => entry.by === by && entry.topic === 'single');
    const acks = sent.flatMap(({ ackedMs }) => ackedMs ?? []).sort((a, b) => a - b);
    const firstMs = sent[0]?.sentMs ?? 0;
    const lastMs = sent.at(-1)?.sentMs ?? 0;
    let longest = { ms: 0, fromMs: 0 };
    for (const span of this.#served) {
      const beginMs = Math.max(span[0], firstMs);
      const endMs = Math.min(span[1], lastMs);
      const times = [beginMs, ...acks.filter((ms) => ms > beginMs && ms < endMs), endMs];
      for (const [at, toMs] of times.slice(1).entries()) {
        const away = by === 'grpc' ? this.#proxyAway().find(([from, to]) => times[at]! < to && toMs > from) : undefined;
        const fromMs = away?.[1] ?? times[at]!;
        if (toMs - fromMs > longest.ms) longest = { ms: toMs - fromMs, fromMs };
      }
    }
    return longest;
  }

  get repeats(): number {
    return GROUPS.flatMap((group) => [...this.#history.got.get(group)!.values()]).reduce(
      (sum, { length }) => sum + length - 1,
      0,
    );
  }

  /** One line for each thing that is wrong. */
  *problems(): Iterable<string> {
    for (const [kind, examples] of this.#history.wrong) yield listed(kind, examples);
    for (const [at, { name, fromMs }] of this.#episodes.entries()) {
      const nextMs = this.#episodes[at + 1]?.fromMs ?? Number.POSITIVE_INFINITY;
      const isLong = ([beginMs, endMs]: Span): boolean =>
        Math.min(endMs, nextMs) - Math.max(beginMs, fromMs) > MAX_EXTRA_GAP_MS;
      if (!this.#served.some(isLong)) {
        yield `no master served steadily after ${name}, so gaps cannot be judged; is the machine too busy?`;
      }
    }
    if (this.#hasMachines && this.longestOutageMs > MAX_OUTAGE_MS) {
      yield `the group took no messages for ${this.longestOutageMs} ms`;
    }
    for (const by of ['remoting', 'grpc'] as const) {
      const { ms, fromMs } = this.longestGap(by);
      if (ms > (this.#hasMachines ? MAX_SILENT_GAP_MS : MAX_EXTRA_GAP_MS)) {
        yield `the ${by} producer was not served for ${ms} ms from ${this.#when(fromMs)}, while a master was`;
      }
    }
    for (const group of GROUPS) {
      const lost = this.#history.missing(group).map(({ id, sentMs }) => `${id}, sent ${this.#when(sentMs)}`);
      if (lost.length > 0) yield listed(`${group} never got an acknowledged message`, lost);
      const spans = [...this.#failovers(), ...(group.startsWith('grpc') ? this.#proxyAway() : [])];
      const repeats = [...this.#history.got.get(group)!]
        .filter(([id, times]) => !mayRepeat(this.#history.sent.get(id)!, times, spans))
        .map(([id, times]) => `${id} at ${times.map((ms) => this.#when(ms)).join(' and ')}`);
      if (repeats.length > 0) yield listed(`${group} got a message again that no failover explains`, repeats);
    }
  }

  /** For each fault that interrupted the master: from shortly before it until clients have found the one that goes on. */
  #failovers(): Span[] {
    return this.#episodes.flatMap(({ fromMs, hasRestart, toMs }, at): Span[] => {
      // On machines, any fault can swallow a consumer's acknowledgements.
      if (this.#hasMachines) return [[fromMs - FAILOVER_REPEAT_MS, toMs + MAX_SILENT_GAP_MS]];
      const nextMs = this.#episodes[at + 1]?.fromMs ?? Number.POSITIVE_INFINITY;
      const resumed = this.#served.findLast(([beginMs]) => beginMs > fromMs && beginMs < nextMs);
      const backMs = hasRestart ? RESTART_REPEAT_MS : FAILOVER_REPEAT_MS;
      return resumed === undefined ? [] : [[fromMs - backMs, resumed[0] + MAX_EXTRA_GAP_MS]];
    });
  }

  #proxyAway(): Span[] {
    const bounces = this.#episodes.filter(({ name }) => name === 'bounce-proxy' || name.endsWith('-supervisor'));
    return bounces.map(({ fromMs, toMs }) => [fromMs - FAILOVER_REPEAT_MS, toMs + REDIAL_MS]);
  }

  /** A time, with its distance from the nearest beginning of a fault. */
  #when(ms: number): string {
    const [near] = this.#episodes.toSorted((a, b) => Math.abs(a.fromMs - ms) - Math.abs(b.fromMs - ms));
    if (near === undefined) return this.#timeText(ms);
    const seconds = (Math.abs(ms - near.fromMs) / 1000).toFixed(1);
    return `${this.#timeText(ms)} (${seconds} s ${ms < near.fromMs ? 'before' : 'after'} ${near.name})`;
  }
}

/**
 * A message may be stored twice if its send was retried, or if it was sent or fell due around a failover. Otherwise each delivery but the last must
 * lie there, because only then can the group's acknowledgement have been lost.
 */
function mayRepeat(
  { sentMs, ackedMs = sentMs, dueMs, hasFailed }: Sent,
  deliveries: readonly number[],
  spans: readonly Span[],
): boolean {
  const isNear = (ms: number | undefined): boolean =>
    spans.some(([fromMs, toMs]) => ms !== undefined && ms >= fromMs && ms <= toMs);
  const wasRetried = hasFailed === true || ackedMs - sentMs >= SEND_TIMEOUT_MS;
  return wasRetried || isNear(sentMs) || isNear(dueMs) || deliveries.slice(0, -1).every(isNear);
}

function listed(kind: string, examples: readonly string[]): string {
  return `${kind}, ${examples.length} times: ${examples.slice(0, EXAMPLES).join('; ')}`;
}
