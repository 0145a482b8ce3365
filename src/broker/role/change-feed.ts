// Tells another Gantry broker what has changed in this broker's progress since it last asked
// (docs/formats/replica-requests.md). RocketMQ sends whole tables; here the cost depends only on how much has changed.
// So a slave can ask five times a second, however large the tables are.
//
// For each connection that asks, the feed keeps the keys that have changed and were not sent yet. At first these are
// all keys. An answer carries the present values of the oldest of them, so an entry that changes often is sent only
// once.

import { toJson } from '../../common/index.ts';
import { type Channel, type Request, ResponseCode } from '../../remoting/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { bytesInTurns } from '../in-turns.ts';
import type { GroupOffsets } from '../offset/consumer-offset-manager.ts';
import { answerLater, type HandlerRegistry } from '../requests/handler-registry.ts';
import { GET_LOG_TAIL, GET_PROGRESS_CHANGES } from './peer-broker.ts';

type Dependencies = Pick<
  BrokerContext,
  'clock' | 'drain' | 'groups' | 'offsets' | 'orders' | 'role' | 'schedule' | 'store' | 'timer'
>;

/** Once a table takes up this many characters in an answer, no more of its entries are added. */
const MAX_TABLE_CHARS = 256 * 1024;
/**
 * Changes are kept for this many connections. Beyond that, the one that has not asked for the longest time must begin
 * again.
 */
const MAX_READERS = 32;
const TAIL_BYTES = 1024;

interface Reader {
  /** The number of the answer that comes next. */
  page: number;
  readonly offsets: Set<GroupOffsets>;
  readonly orders: Set<string>;
  readonly starts: Set<string>;
}

export class ChangeFeed {
  readonly #deps: Dependencies;
  /** The readers are in the order of their last requests. */
  readonly #readers = new Map<Channel, Reader>();
  readonly #watched = new WeakSet<Channel>();

  constructor(deps: Dependencies) {
    const { offsets, orders } = deps;
    const readers = this.#readers;
    this.#deps = deps;
    offsets.whenChanged((entry) => {
      if (readers.size > 0) for (const reader of readers.values()) reader.offsets.add(entry);
    });
    orders.whenChanged((key) => {
      if (readers.size > 0) for (const reader of readers.values()) reader.orders.add(key);
    });
    offsets.starts.whenChanged((group) => {
      for (const reader of readers.values()) reader.starts.add(group);
    });
  }

  register(registry: HandlerRegistry): void {
    registry.register(GET_PROGRESS_CHANGES, (request) => this.#answer(request));
    registry.register(GET_LOG_TAIL, (request) =>
      answerLater(request, async (responder) => {
        const { store } = this.#deps;
        const logEnd = store.watermarks.wrote;
        responder.respond(ResponseCode.SUCCESS, null, { logEnd }, await logTail(store, logEnd));
      }),
    );
  }

  #answer(request: Request): void {
    const { channel, header } = request;
    const reader = this.#readerOf(channel, header.intOr('page', 0));
    const pieces = this.#pieces(reader, reader.page++, header.bool('timerMetrics', false));
    answerLater(request, async (responder) => {
      responder.respond(ResponseCode.SUCCESS, null, null, await bytesInTurns(this.#deps.clock, pieces));
    });
  }

  /** A peer that asks for any page but the next one has missed an answer, and gets everything again. */
  #readerOf(channel: Channel, page: number): Reader {
    const { offsets, orders } = this.#deps;
    const readers = this.#readers;
    let reader = readers.get(channel);
    if (reader?.page !== page) {
      const starts = new Set(offsets.starts.keys());
      reader = { page: 0, offsets: new Set(offsets.entries()), orders: new Set(orders.keys()), starts };
    }
    readers.delete(channel);
    if (readers.size >= MAX_READERS) readers.delete(readers.keys().next().value!);
    readers.set(channel, reader);
    if (!this.#watched.has(channel)) channel.onClose(() => readers.delete(channel));
    this.#watched.add(channel);
    return reader;
  }

  /**
   * Other work runs between the pieces. The end of the log is read last, so that every message that the answer refers
   * to comes before it.
   */
  *#pieces(reader: Reader, page: number, withMetrics: boolean): Generator<string> {
    const { drain, groups, offsets, orders, role, schedule, store, timer } = this.#deps;
    const committed = ({ group, key, topic }: GroupOffsets): Entry => [key, offsets.find(group, topic)?.committed];
    yield '{"offsets":';
    const moreOffsets = yield* oldestOf(reader.offsets, committed);
    yield ',"orderedPops":';
    const moreOrders = yield* oldestOf(reader.orders, (key) => [key, orders.entry(key)]);
    yield ',"groupStarts":';
    const moreStarts = yield* oldestOf(reader.starts, (group) => [group, offsets.starts.entry(group)]);
    if (withMetrics && timer.enabled) yield `,"timerMetrics":${timer.metrics.text()}`;
    const checkpoint = timer.liveProgress();
    const rest = {
      page,
      hasMore: moreOffsets || moreOrders || moreStarts,
      dataVersion: offsets.dataVersion.fields(),
      groupsVersion: groups.dataVersion.fields(),
      delayOffsets: {
        dataVersion: schedule.offsets.dataVersion.fields(),
        offsetTable: new Map(schedule.offsets.entries()),
      },
      timer: checkpoint && Buffer.from(checkpoint).toString('base64'),
      drainClosesAt: drain.isOn ? drain.closesAtMs : undefined,
      isMaster: !role.isSlave,
      logEnd: store.watermarks.wrote,
    };
    yield `,${toJson(rest).slice(1)}`;
  }
}

/**
 * Returns the last bytes of the log before `end`. Two brokers compare them to see whether their logs match up to there.
 */
export function logTail(store: Dependencies['store'], end: number): Promise<Buffer> {
  const start = Math.max(end - TAIL_BYTES, end - 1 - ((end - 1) % store.config.mappedFileSizeCommitLog), 0);
  const bytes = Buffer.alloc(end - start);
  return new Promise((resolve, reject) => {
    const count = store.readRaw(start, bytes, (error, read) =>
      error ? reject(error) : resolve(bytes.subarray(0, read)),
    );
    if (count >= 0) resolve(bytes.subarray(0, count));
  });
}

/** The value is undefined if the entry was removed. */
type Entry = readonly [key: string, value: unknown];

/** Takes the oldest changes out of the set, and yields them as a JSON object. Returns true if some did not fit. */
function* oldestOf<Key>(changed: Set<Key>, entryOf: (key: Key) => Entry): Generator<string, boolean> {
  // A key that changes again meanwhile goes to the end of the set, and waits for the next answer.
  let left = changed.size;
  let chars = 0;
  yield '{';
  for (const key of changed) {
    if (left === 0 || chars >= MAX_TABLE_CHARS) break;
    left--;
    changed.delete(key);
    const [name, value] = entryOf(key);
    const piece = `${chars === 0 ? '' : ','}${JSON.stringify(name)}:${value === undefined ? 'null' : toJson(value)}`;
    chars += piece.length;
    yield piece;
  }
  yield '}';
  return left > 0;
}
