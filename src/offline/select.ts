// Finds messages in a store, in the order of the log, so those of kept files come first. Those that an operator has purged are left out.

import { errorText } from '../common/index.ts';
import {
  type Decompress,
  hasContent,
  isInRange,
  type MessageSelection,
  type StoredMessage,
  SysFlag,
  toMessage,
  unpacked,
} from '../message/index.ts';
import { furtherPlaces, isLightQueue } from '../store/index.ts';
import type { SavedPurges } from '../store/tables/index.ts';
import { savedPurges } from './saved-purges.ts';
import { type Range, SearchPlan } from './search-plan.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { type Damage, type Fault, LogCursor } from './verify/index.ts';

const FIRST_TAIL_BYTES = 64 * 1024;
const MAX_TAIL_BYTES = 16 * 1024 * 1024;

export interface Selection extends MessageSelection {
  topic?: string;
  /** If this is true, the log is read without the help of queues and index. */
  scan?: boolean;
}

export interface FinderOptions {
  onFault: (fault: Fault) => void;
  /** Without it, messages stay as they are stored: still compressed, and with each batch as a single message. */
  decompress?: Decompress | undefined;
  /** Called with the reason if a message could not be unpacked. The message is then treated as it is stored. */
  onPacked?: (reason: string) => void;
  progress?: Progress | undefined;
}

export class MessageFinder {
  /** The physical offset just after the last record that was read. */
  position = 0;
  readonly #store: StoreDirectory;
  readonly #wanted: Selection;
  readonly #options: FinderOptions;
  readonly #plan: SearchPlan;
  /** Bytes that every wanted record contains. A record without them is skipped without being decoded. */
  readonly #needle: Buffer | undefined;
  #purges: SavedPurges | undefined;

  constructor(store: StoreDirectory, wanted: Selection, options: FinderOptions) {
    this.#store = store;
    this.#wanted = wanted;
    this.#options = options;
    this.#plan = new SearchPlan(store, wanted);
    const [property] = wanted.property ?? [];
    const needle = wanted.key ?? wanted.id ?? property?.value ?? property?.name ?? wanted.tag ?? wanted.topic;
    this.#needle = needle === undefined ? undefined : Buffer.from(needle);
  }

  *all(from = 0): Generator<StoredMessage> {
    const { id = '' } = this.#wanted;
    const byPlace = /^([0-9A-F]{32}|[0-9A-F]{56})$/.test(id) ? (this.at(Number(`0x${id.slice(-16)}`)) ?? []) : [];
    const [start, end] = this.#bounds();
    if (byPlace[0]?.offsetMessageId === id) yield* byPlace.filter(({ physicalOffset }) => physicalOffset >= from);
    else {
      yield* this.#kept(from);
      yield* this.#within([Math.max(from, start), end]);
    }
  }

  /** Kept files are small, and no queue or index of the log lists their records, so they are scanned. */
  *#kept(from: number): Generator<StoredMessage> {
    const { log } = this.#store;
    const { onFault, progress } = this.#options;
    const cursor = new LogCursor(log, Math.max(from, log.first), { progress, onKeptFault: onFault });
    while (cursor.nextKept()) if (this.#mayBeWanted(cursor)) yield* this.#wantedOf(cursor);
  }

  /** Returns the wanted messages of the record at a physical offset, or undefined if no intact record begins there. */
  at(offset: number): StoredMessage[] | undefined {
    const cursor = new LogCursor(this.#store.log);
    return Number.isSafeInteger(offset) && cursor.at(offset) ? this.#wantedOf(cursor) : undefined;
  }

  /** Goes back from the log's end in growing steps. */
  last(count: number): StoredMessage[] {
    const [start, limit] = this.#bounds();
    const { end } = this.#store.logEnd();
    let found = this.#wanted.id === undefined ? [] : [...this.all()];
    let to = this.#wanted.id === undefined ? Math.min(limit, end) : start;
    for (
      let step = 1;
      to > start && found.length < count;
      step = Math.min(2 * step, MAX_TAIL_BYTES / FIRST_TAIL_BYTES)
    ) {
      const near = to - step * FIRST_TAIL_BYTES;
      const from =
        this.#plan.startOfLast(count * step, to) ??
        new LogCursor(this.#store.log).seek((record) => record.physicalOffset >= near);
      found = lastOf(this.#within([Math.max(start, from), to]), count).concat(found);
      to = from;
    }
    if (this.#wanted.id === undefined && found.length < count) found = lastOf(this.#kept(0), count).concat(found);
    this.position = end;
    return found.slice(Math.max(0, found.length - count));
  }

  #bounds(): Range {
    const { since, until, scan } = this.#wanted;
    const store = this.#store;
    return [
      since === undefined || scan ? store.log.start : store.times.startOf(since),
      until === undefined || scan ? Number.POSITIVE_INFINITY : store.times.endOf(until),
    ];
  }

  *#within(whole: Range): Generator<StoredMessage> {
    const { log, marks } = this.#store;
    const { onFault, progress } = this.#options;
    const onDamage = ({ start, reason, isTail }: Damage): void => {
      // A running broker may be in the middle of writing its last record.
      if (!isTail || marks.isClean || start < marks.knownEnd) onFault(log.faultAt(start, reason));
    };
    const cursor = new LogCursor(log, whole[0], { progress, onDamage });
    this.position = whole[0];
    for (const [from, to] of this.#plan.ranges(whole)) {
      const isWrong = to === from + 1 && (from < this.position || !cursor.at(from));
      const end = isWrong ? whole[1] : to;
      cursor.position = isWrong ? this.position : Math.max(from, this.position);
      while (this.#nextCandidate(cursor, end)) yield* this.#wantedOf(cursor);
      if (isWrong) return;
    }
  }

  #nextCandidate(cursor: LogCursor, end: number): boolean {
    const { record } = cursor;
    while (cursor.position < end && cursor.next() && record.physicalOffset < end) {
      this.position = cursor.position;
      if (this.#mayBeWanted(cursor)) return true;
    }
    return false;
  }

  #mayBeWanted({ bytes, record }: LogCursor): boolean {
    const { body } = this.#wanted;
    if (record.sysFlag & SysFlag.INNER_BATCH) return true;
    if (this.#needle && !bytes.subarray(record.topicStart, record.propertiesEnd).includes(this.#needle)) return false;
    return (
      !body || (record.sysFlag & SysFlag.COMPRESSED) !== 0 || body(bytes.subarray(record.bodyStart, record.bodyEnd))
    );
  }

  #wantedOf({ bytes, record }: LogCursor): StoredMessage[] {
    const stored = toMessage(bytes, record);
    return this.#unpack(stored).filter(
      (message) => isInPlace(message, this.#wanted) && hasContent(message, this.#wanted) && !this.#isPurged(message),
    );
  }

  /** A follower makes a new finder for each look at the log, so the tables are read only if there is a message. */
  #isPurged(message: StoredMessage): boolean {
    this.#purges ??= savedPurges(this.#store);
    return this.#purges.covers(message);
  }

  #unpack(stored: StoredMessage): StoredMessage[] {
    const { decompress, onPacked } = this.#options;
    try {
      return decompress === undefined ? [stored] : unpacked(stored, decompress);
    } catch (error) {
      if (isInPlace(stored, this.#wanted)) onPacked?.(errorText(error));
      return [stored];
    }
  }
}

/** Returns at least the last `count` messages. */
function lastOf(messages: Iterable<StoredMessage>, count: number): StoredMessage[] {
  let last: StoredMessage[] = [];
  for (const message of messages) if (last.push(message) > 2 * count) last = last.slice(-count);
  return last;
}

function isInPlace(message: StoredMessage, wanted: Selection): boolean {
  const { topic = message.topic } = wanted;
  if (topic === message.topic) return isInRange(message, wanted);
  const place = isLightQueue(topic) && furtherPlaces(message.properties, 0)?.places.find(({ name }) => name === topic);
  if (!place) return false;
  return isInRange(
    { queueId: place.queueId, queueOffset: place.ordinal, storeTimestamp: message.storeTimestamp },
    wanted,
  );
}
