// Tells another Gantry broker what has changed in this broker's primary state since it last asked
// (docs/formats/replication.md). RocketMQ sends whole tables; here the cost depends only on how much has changed.
// So a slave can ask five times a second, however large the tables are.
//
// The request has these header fields:
//
// - `page`: the number of the last answer on this connection, plus 1. With `reader`, the number of the last answer asks
//   for that answer again. Any other number asks for all entries again.
// - `reader`: as in the last answer. With it, the copy goes on over a new connection, within 60 s.
// - `maxChars`: about how many characters of entries the answer may have, up to 16 MiB.
// - `kinds`: the names of the wanted kinds, with commas between.
// - `timerMetrics`: `true` adds the timer's metrics.
// - `saved`: the `journal` of the newest answer that the slave has adopted. It has saved its tables since it reached
//   that position.
// - `kept`: the CRC of the names of the master's kept files, if the slave has them all.
// - `freeFrom`, `freeTo`: the slave would delete this range of its log, but its first file is held. `isDiskShort` says
//   that its disk is short, and `isOverLimit` that a written limit lets unread messages go.
// - `diskRoom`: the bytes that the slave's disk takes before the levels FULL, RESERVE and LAST (disk-monitor.ts), with
//   commas between them.
// - `isLearner`: the slave confirms no messages.
//
// The answer is a JSON object:
//
// - `page`: the number of this answer. With 0 the master begins to send all entries.
// - `reader`: names this copy.
// - `kinds`: the kinds that it sends. `accounts` is only for a super user.
// - the name of a kind: its changed entries. The kinds that have any share `maxChars`. A removed entry is `null`.
// - `hasMore`: whether changed entries had no room. At the first `false` after page 0, the slave removes the entries
//   that the master has not named.
// - `journal`: the queue offset in the journal below which the state has all changes.
// - `isMaster`: whether the broker is master now. A returning master also asks its slaves.
// - `logStart`, `logEndBefore`, `logWritten`: the start of the log, the cold tier or the kept files, and its end before and after
//   the entries were read.
// - `heldFrom`: no message before this offset of the log is unread, or popped and unfinished, unless it is in a kept
//   file. For a reader without the kind `kept`, there is no such exception.
// - `logEnd`: how far the reader must have dispatched the log. It equals `logWritten`, except on a master below
//   `minInSyncReplicas`, where it is the end of the confirmed part.

import { type Clock, isSlaveRole, sumBy, type Timer, toJson } from '../../../../common/index.ts';
import { type Channel, type Request, ResponseCode } from '../../../../remoting/index.ts';
import type { MessageStore } from '../../../../store/index.ts';
import { bytesInTurns } from '../../../base/in-turns.ts';
import { answerLater } from '../../../base/requests/handler-registry.ts';
import type { HeldLog } from '../../../state/unconsumed/held-log.ts';
import type { Changes } from './changes.ts';
import { KEPT_LIST } from './kept-kinds.ts';
import type { StateRegistry } from './registry.ts';
import { roomIn, type SlaveDisks } from './slave-disks.ts';

export interface FeedDependencies {
  readonly peerClock: Clock;
  readonly store: MessageStore;
  readonly registry: StateRegistry;
  readonly heldLog: HeldLog;
  readonly disks: SlaveDisks;
  /** The queue offset in the journal up to which the state in memory is complete. */
  journalEnd(): number;
  maySeeSecrets(request: Request): boolean;
}

/** A reader says how many characters of entries an answer may have, and the kinds with unsent entries share them. */
export const MAX_PAGE_CHARS: number = 16 * 1024 * 1024;
const MIN_KIND_CHARS = 16 * 1024;
/** A reader whose connection has ended can go on over another one for this long. */
const RETURN_MS = 60_000;
/**
 * Changes are kept for this many connections. Beyond that, the one that has not asked for the longest time must begin
 * again.
 */
const MAX_READERS = 32;

interface Reader {
  /** The number of the answer that comes next. */
  page: number;
  /** The field `saved` of its last request. */
  saved: number;
  /** The field `kept` of its last request. */
  kept?: number;
  readonly changes: Changes;
  /** Names the reader across connections. */
  readonly id: string;
  /** The last answer, which is sent again if the reader has not got it in time. */
  last?: Promise<Buffer>;
}

export class ChangeFeed {
  readonly #deps: FeedDependencies;
  /** The readers are in the order of their last requests. */
  readonly #readers = new Map<Channel, Reader>();
  /** The readers whose connections have ended, by id. */
  readonly #away = new Map<string, { readonly reader: Reader; readonly timer: Timer }>();
  readonly #watched = new WeakSet<Channel>();
  /** With this in its id, no reader of an earlier run is taken for one of this run. */
  readonly #bornMs: number;
  #ids = 0;

  constructor(deps: FeedDependencies) {
    this.#deps = deps;
    this.#bornMs = deps.peerClock.now();
    // What was sent before may describe records that are gone.
    deps.store.watchLog({
      truncated: () => {
        for (const channel of this.#readers.keys()) this.#drop(channel);
        for (const id of this.#away.keys()) this.#dropAway(id);
      },
    });
  }

  get hasReaders(): boolean {
    return this.#readers.size > 0;
  }

  /** Counts the readers that have adopted and saved the state as it was at this position of the journal, or later. */
  countSaved(position: number): number {
    return sumBy(this.#readers.values(), ({ saved }) => Number(saved >= position));
  }

  /** Counts the readers that can fetch kept files, or with `keptId`, those that have these files. */
  countKeeping(keptId?: number): number {
    const keeping = this.#readers.values().filter((reader) => fetchesKept(reader));
    return sumBy(keeping, ({ kept }) => Number(keptId === undefined || kept === keptId));
  }

  answer(request: Request): void {
    const { header } = request;
    const pageChars = Math.min(MAX_PAGE_CHARS, header.int('maxChars'));
    const reader = this.#readerOf(request);
    reader.saved = header.longOr('saved', 0);
    reader.kept = header.longOr('kept', -1);
    this.#noteWish(request);
    const disk = { room: roomIn(header.get('diskRoom')), isLearner: header.bool('isLearner', false) };
    this.#deps.disks.note(request.channel, disk);
    if (!isRepeated(reader, request)) {
      const pieces = this.#pieces(reader, reader.page++, pageChars, header.bool('timerMetrics', false));
      reader.last = bytesInTurns(this.#deps.peerClock, pieces);
    }
    const body = reader.last!;
    answerLater(request, async (responder) => {
      try {
        responder.respond(ResponseCode.SUCCESS, null, null, await body);
      } catch (error) {
        // The entries of this answer are gone from the reader's changes.
        reader.changes.hasOverflowed = true;
        throw error;
      }
    });
  }

  #noteWish({ header }: Request): void {
    const [start, end] = [header.longOr('freeFrom', 0), header.longOr('freeTo', 0)];
    if (start < 0 || end <= start) return;
    const [isDiskShort, isOverLimit] = [header.bool('isDiskShort', false), header.bool('isOverLimit', false)];
    this.#deps.heldLog.heldBySlave({
      start,
      end: Math.min(end, this.#deps.store.watermarks.wrote),
      isDiskShort,
      isOverLimit,
    });
  }

  /** A peer that asks for any page but the next or the last one has missed an answer, and gets everything again. */
  #readerOf(request: Request): Reader {
    const { maySeeSecrets, registry } = this.#deps;
    const { channel, header } = request;
    const readers = this.#readers;
    this.#moveReader(request);
    let reader = readers.get(channel);
    if (reader === undefined || !goesOn(reader, request) || reader.changes.hasOverflowed) {
      this.#drop(channel);
      const names = header.required('kinds').split(',');
      const kinds = registry.copied.filter(({ isSecret, name }) => {
        return names.includes(name) && (!isSecret || maySeeSecrets(request));
      });
      const id = `${this.#bornMs}-${++this.#ids}`;
      reader = { id, page: 0, saved: 0, changes: registry.watch(kinds, 'everything') };
    }
    readers.delete(channel);
    if (readers.size >= MAX_READERS) this.#drop(readers.keys().next().value!);
    readers.set(channel, reader);
    if (!this.#watched.has(channel)) channel.onClose(() => this.#left(channel));
    this.#watched.add(channel);
    return reader;
  }

  /**
   * Gives a connection the reader that its request names, if that was on another connection. A request that arrives late
   * on a replaced connection may ask for a page before the last, and must not make the reader begin again.
   */
  #moveReader(request: Request): void {
    const { channel, header } = request;
    const id = header.get('reader');
    if (id === undefined || this.#readers.get(channel)?.id === id) return;
    const [former, reader = this.#away.get(id)?.reader] = [...this.#readers].find(([, one]) => one.id === id) ?? [];
    if (reader === undefined || !goesOn(reader, request)) return;
    if (reader.changes.kinds.some(({ isSecret }) => isSecret) && !this.#deps.maySeeSecrets(request)) return;
    if (former !== undefined) {
      this.#readers.delete(former);
      this.#deps.disks.forget(former);
    }
    this.#away.get(id)?.timer.cancel();
    this.#away.delete(id);
    this.#drop(channel);
    this.#readers.set(channel, reader);
  }

  #left(channel: Channel): void {
    this.#deps.disks.forget(channel);
    const reader = this.#readers.get(channel);
    if (reader === undefined) return;
    this.#readers.delete(channel);
    if (this.#away.size >= MAX_READERS) this.#dropAway(this.#away.keys().next().value!);
    this.#away.set(reader.id, {
      reader,
      timer: this.#deps.peerClock.after(RETURN_MS, () => this.#dropAway(reader.id)),
    });
  }

  #dropAway(id: string): void {
    const { reader, timer } = this.#away.get(id)!;
    timer.cancel();
    this.#deps.registry.unwatch(reader.changes);
    this.#away.delete(id);
  }

  #drop(channel: Channel): void {
    const reader = this.#readers.get(channel);
    if (reader !== undefined) this.#deps.registry.unwatch(reader.changes);
    this.#readers.delete(channel);
  }

  /**
   * Other work runs between the pieces. The position in the journal is read first, so that the answer has all that it
   * covers. The end of the log is read last, so that every message that the answer refers to comes before it.
   */
  *#pieces(reader: Reader, page: number, pageChars: number, withStatistics: boolean): Generator<string> {
    const { heldLog, journalEnd, registry, store } = this.#deps;
    const { changes, id } = reader;
    const { kinds } = changes;
    const kindChars = Math.max(MIN_KIND_CHARS, pageChars / Math.max(1, kinds.filter((one) => changes.has(one)).length));
    const head = { journal: journalEnd(), kinds: kinds.map(({ name }) => name), logEndBefore: store.watermarks.wrote };
    // This is read before the list of kept files, which then has all that it relies on.
    const keptFrom = fetchesKept(reader) ? Number.POSITIVE_INFINITY : heldLog.kept.keptFrom;
    const heldFrom = Math.min(heldLog.from, keptFrom, store.watermarks.wrote);
    yield toJson(head).slice(0, -1);
    let hasMore = false;
    for (const kind of registry.kinds.toReversed()) {
      if (!kinds.includes(kind)) continue;
      if (kind.entries !== undefined && !kind.feedsOnlyFields) {
        yield `,"${kind.name}":`;
        if (yield* changes.take(kind, kindChars)) hasMore = true;
      }
      for (const [name, text] of Object.entries(kind.fields?.(withStatistics) ?? {})) {
        if (text !== undefined) yield `,"${name}":${text}`;
      }
    }
    const { dispatched, wrote: logWritten } = store.watermarks;
    // A reader waits until it has dispatched up to `logEnd`. Below minInSyncReplicas nothing more is confirmed until a
    // replica joins, and a new one needs this answer to do so.
    const isHeld = store.config.enableControllerMode && store.replication.shortage !== undefined;
    const logStart = store.older.firstPosition();
    const logEnd = isHeld ? dispatched : logWritten;
    const isMaster = !isSlaveRole(store.config.brokerRole);
    yield `,${toJson({ hasMore, heldFrom, isMaster, logEnd, logStart, logWritten, page, reader: id }).slice(1)}`;
  }
}

function fetchesKept({ changes }: Reader): boolean {
  return changes.kinds.some(({ name }) => name === KEPT_LIST);
}

function goesOn(reader: Reader, request: Request): boolean {
  return reader.page === request.header.intOr('page', 0) || isRepeated(reader, request);
}

function isRepeated({ id, page }: Reader, { header }: Request): boolean {
  return header.get('reader') === id && header.intOr('page', 0) === page - 1 && page > 0;
}
