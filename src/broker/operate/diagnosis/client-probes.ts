// Asks a consumer what it is doing with a queue that stands still. A broker can't see whether a listener hangs, fails in
// place, or has finished without a commit, but RocketMQ's clients answer GET_CONSUMER_RUNNING_INFO.

import { attempt, type Clock, isJsonObject, type JsonObject, newMap, parseJson } from '../../../common/index.ts';
import { type Channel, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { Patience } from './patience.ts';

/** A client is asked at most this often about one group, and has this long to answer. */
const PROBE_MS = 10_000;
/**
 * An ordered consumer pauses at most 30 s between two attempts, and pulls or renews its lock every 20 s. So after a
 * minute, the last call of a listener that hangs lies at least 40 s before the last of those.
 */
const MAX_PAUSE_MS = 35_000;

/** What a consumer says of one queue. */
export interface QueueReport {
  /** The messages that it has fetched and not finished. */
  readonly held: number;
  readonly isOrderly: boolean;
  /** Whether it has called its listener for the queue lately. */
  readonly isCalling: boolean;
  /** Whether its listener has failed in the topic. */
  readonly hasFailed: boolean;
  /** Whether it is paused, and no listener runs for the queue. Only Gantry's client says so. */
  readonly isPaused: boolean;
}

export class ClientProbes {
  readonly #clock: Clock;
  readonly #patience: Patience;
  readonly #asked = new WeakMap<Channel, Map<string, Probe>>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#patience = new Patience(clock);
  }

  /** Returns `silent` if the client has not answered in time, and undefined if its answer says nothing of the queue. */
  async ask(
    { channel, clientId }: { channel: Channel; clientId: string },
    consumerGroup: string,
    queue: { topic: string; brokerName: string; queueId: number },
  ): Promise<QueueReport | 'silent' | undefined> {
    const probes = this.#asked.getOrInsertComputed(channel, newMap);
    let probe = probes.get(consumerGroup);
    if (probe === undefined || this.#clock.monotonic() - probe.atMs >= PROBE_MS) {
      const fields = { consumerGroup, clientId, jstackEnable: false };
      const started: Probe = { atMs: this.#clock.monotonic(), ended: Promise.resolve() };
      started.ended = channel.invoke(RequestCode.GET_CONSUMER_RUNNING_INFO, fields, null, PROBE_MS).then(
        ({ body, code }) => {
          started.info = objectOf(code === ResponseCode.SUCCESS ? attempt(() => parseJson(body)) : undefined);
        },
        () => {},
      );
      probes.set(consumerGroup, started);
      probe = started;
    }
    const { ended } = probe;
    if (probe.info === undefined) await this.#patience.learn(() => ended);
    return probe.info === undefined ? 'silent' : reportIn(probe.info, queue);
  }
}

interface Probe {
  readonly atMs: number;
  ended: Promise<void>;
  /** It is empty if the client has refused. */
  info?: JsonObject;
}

function objectOf(value: unknown): JsonObject {
  return isJsonObject(value as JsonObject) ? (value as JsonObject) : {};
}

/** Java writes the keys of `mqTable` as objects, and some clients as strings that hold one. A missing id is 0. */
function reportIn(info: JsonObject, queue: Record<string, string | number>): QueueReport | undefined {
  const table = info['mqTable'];
  const entries: Array<[unknown, unknown]> = table instanceof Map ? [...table] : Object.entries(objectOf(table));
  const found = entries.find(([key]) => {
    const fields = objectOf(typeof key === 'string' ? attempt(() => parseJson(key)) : key);
    return Object.entries(queue).every(([name, value]) => String(fields[name] ?? 0) === String(value));
  });
  if (found === undefined) return undefined;
  const numberIn = (of: unknown, name: string): number => Number(objectOf(of)[name]) || 0;
  const [, own] = found;
  const status = objectOf(info['statusTable'])[queue['topic']!];
  const nowMs = Math.max(numberIn(own, 'lastPullTimestamp'), numberIn(own, 'lastLockTimestamp'));
  return {
    held: numberIn(own, 'cachedMsgCount') + numberIn(own, 'transactionMsgCount'),
    isOrderly: String(objectOf(info['properties'])['PROP_CONSUMEORDERLY']) === 'true',
    isCalling: nowMs - numberIn(own, 'lastConsumeTimestamp') <= MAX_PAUSE_MS,
    isPaused: objectOf(own)['gantryPaused'] === true,
    hasFailed: numberIn(status, 'consumeFailedTPS') > 0 || numberIn(status, 'consumeFailedMsgs') > 0,
  };
}
