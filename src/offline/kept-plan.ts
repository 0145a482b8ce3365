// Decides which kept records go back into the log, and at which queue offsets (append-kept.ts).
//
// A queue of the log has no gaps, and its messages there must keep their offsets. So its kept messages close up towards
// them. An offset can only rise, and a position that nobody adjusts repeats messages, but skips none.
//
//   kept   3 4 . . 7 . │ log 9 10      becomes      6 7 8 │ 9 10
//
// Two kinds of records name offsets, and can't be changed in the log:
//
//   a check point names popped messages     from such a message on, the offsets stay, and placeholders fill the gaps
//   an end names its half message           open half messages go to the end of the log, as after a check

import { countOf, GantryError, type JsonObject } from '../common/index.ts';
import {
  CK_TAG,
  decodeCheckPoint,
  offsetByIndex,
  PropertyName,
  type StoredMessage,
  toMessage,
} from '../message/index.ts';
import {
  BUILT_IN_GROUP,
  DLQ_GROUP_TOPIC_PREFIX,
  isDeadLetterTopic,
  MARKS,
  REPLAY_GROUP_PREFIX,
  REVIVE_GROUP,
  REVIVE_TOPIC_PREFIX,
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
  TRANS_GROUP,
  TRANS_HALF_TOPIC,
  TRANS_OP_HALF_TOPIC,
} from '../protocol/index.ts';
import { isLightQueue, TimerLog, TimerUnit } from '../store/index.ts';
import type { SavedPurges } from '../store/tables/index.ts';
import { entriesOf } from '../store/tables/index.ts';
import { readConfigFile } from './config-files.ts';
import { type GroupOffset, hiddenEnds, savedOffsets, splitReader } from './consumer-offsets.ts';
import { FinishedKeys } from './finished-keys.ts';
import { type KeptQueue, keptFrom, keptQueues, type QueuePlace, queueKey } from './kept-queues.ts';
import { savedPurges } from './saved-purges.ts';
import { settingsOf } from './settings.ts';
import type { Progress, StoreDirectory } from './store-directory.ts';
import { LogCursor } from './verify/index.ts';

type QueueName = Pick<QueuePlace, 'topic' | 'queueId'>;

/** A queue that has kept records, even if none of them goes back. */
export class PlannedQueue {
  readonly topic: string;
  readonly queueId: number;
  /** The first offset that the log has. */
  readonly inLog: number;
  /** The kept messages that go back. */
  readonly messages: number;
  /** The offsets that get placeholders: the end of each range, by its first offset. */
  readonly gaps: Map<number, number> = new Map();
  /** Its runs include the placeholders. */
  readonly #kept: KeptQueue;

  /** The offsets stay from the first run that has one of `popped`. */
  constructor(kept: KeptQueue, inLog: number, popped: readonly number[]) {
    const { runs } = kept;
    ({ topic: this.topic, queueId: this.queueId } = kept);
    this.inLog = inLog;
    this.messages = keptFrom(kept, 0);
    const pinned = runs.findIndex(([from, to]) => popped.some((offset) => from <= offset && offset < to));
    for (let i = pinned; i >= 0 && i < runs.length; i++) {
      const next = runs[i + 1]?.[0] ?? inLog;
      if (runs[i]![1] < next) this.gaps.set(runs[i]![1], next);
    }
    this.#kept = pinned < 0 ? kept : { ...kept, runs: [...runs.slice(0, pinned), [runs[pinned]![0], inLog]] };
  }

  /** The offset at which the queue will begin. */
  get first(): number {
    return this.newOffset(0);
  }

  get placeholders(): number {
    return this.inLog - this.first - this.messages;
  }

  /** The number of messages that get a higher offset. */
  get renumbered(): number {
    const [from, to] = this.#kept.runs.at(-1) ?? [0, 0];
    return keptFrom(this.#kept, 0) - (to === this.inLog ? to - from : 0);
  }

  /** Returns where the message at an offset will be, or else the next one. */
  newOffset(offset: number): number {
    return offset >= this.inLog ? offset : this.inLog - keptFrom(this.#kept, offset);
  }
}

export class KeptPlan {
  /** By `queueKey`. */
  readonly queues: Map<string, PlannedQueue> = new Map();
  readonly #store: StoreDirectory;
  readonly #offsets: ReadonlyMap<string, GroupOffset[]>;
  readonly #purges: SavedPurges;
  readonly #hiddenEnd: ReturnType<typeof hiddenEnds>;
  readonly #hasLightQueues: boolean;
  readonly #delayOffsets: ReadonlyMap<string, unknown>;
  readonly #cancelled: ReadonlyMap<string, unknown>;
  readonly #settled: Map<string, Array<[first: number, last: number]>> = new Map();
  readonly #copiedBelow: number;
  /** The physical offsets of the kept records that wait in the timer's wheel. */
  readonly #inWheel: ReadonlySet<number>;
  /** The offsets before the log that ends of transactions name, and those that check points name, by `queueKey`. */
  readonly #ended = new Map<string, Set<number>>();
  readonly #popped = new Map<string, number[]>();
  /** For the queues whose order by key begins again, what each such group has finished, by TOPIC@GROUP@QUEUE_ID. */
  readonly #finished = new Map<string, FinishedKeys>();

  /** The store must be intact, and shut down gracefully. @throws GantryError CONFIG_UNSUPPORTED, STORE_DAMAGED */
  constructor(store: StoreDirectory, progress?: Progress) {
    const table = (name: string) => entriesOf(readConfigFile(store.fs, `${store.root}/config/${name}`).json, 'table');
    this.#store = store;
    this.#offsets = Map.groupBy(savedOffsets(store), queueKey);
    this.#purges = savedPurges(store);
    this.#hiddenEnd = hiddenEnds(store);
    this.#hasLightQueues = settingsOf(store).enableMultiDispatch;
    const delays = readConfigFile(store.fs, `${store.root}/config/delayOffset.json`).json?.['offsetTable'];
    this.#delayOffsets = new Map(Object.entries(delays ?? {}));
    this.#cancelled = table('gantryCancelled.json');
    for (const [key, entry] of table('gantryReplayed.json'))
      this.#settled.set(key, Object.keys(entry).map(letterRange));
    this.#copiedBelow = Number(table('gantryTimerCopies.json').get('copied')?.['below'] ?? 0);
    this.#inWheel = waitingPlaces(store);
    const old = new Map(store.queues.map((queue) => [queueKey(queue), queue.minOffset(store.log.start)]));
    this.#readNamedOffsets(old, progress);
    this.#planQueues(old, progress);
    if (this.#readFinishedKeys(table('gantryKeyOrders.json'))) this.#planQueues(old, progress);
  }

  /**
   * A group that is ordered by key forgets its open keys if its offsets change, and gets all messages after its offset
   * again. But the kept files may have an older message of a finished key without the newer ones, so those stay out.
   * Returns whether there is such a group.
   */
  #readFinishedKeys(entries: ReadonlyMap<string, JsonObject>): boolean {
    for (const [id, entry] of entries) {
      const [reader, queueId] = splitQueue(id);
      const { topic, group } = splitReader(reader);
      const queue = this.queues.get(queueKey({ topic, queueId }));
      const offset = Math.max(0, this.offsetOf(group, { topic, queueId }));
      if (queue === undefined || queue.newOffset(offset) === offset || queue.messages === 0) continue;
      if (this.#store.isBatchTopic(topic))
        refuse(queue, `and ${group} reads their batches by key; let it finish them first`);
      this.#finished.set(id, new FinishedKeys(entry, offset));
    }
    return this.#finished.size > 0;
  }

  #isFinishedByKey(message: StoredMessage): boolean {
    const { topic, queueId, queueOffset } = message;
    if (this.#finished.size === 0 || this.#popped.get(queueKey(message))?.includes(queueOffset)) return false;
    const readers = this.readersBefore(message, queueOffset + 1);
    return (
      readers.length > 0 && readers.every((group) => this.#finished.get(`${topic}@${group}@${queueId}`)?.has(message))
    );
  }

  /** `old` has the first offset of each queue in the log. */
  #planQueues(old: ReadonlyMap<string, number>, progress: Progress | undefined): void {
    const all = new Map<string, QueueName>();
    const returning = keptQueues(
      this.#store,
      (place, message) => {
        if (this.#hasLightQueues || !isLightQueue(place.topic)) all.set(queueKey(place), place);
        return this.returns(place, message);
      },
      progress,
    );
    for (const [key, { topic, queueId }] of all) {
      const kept = returning.get(key) ?? { topic, queueId, runs: [], bytes: 0 };
      const inLog = old.get(key) ?? 0;
      if (inLog < (kept.runs.at(-1)?.[1] ?? 0)) {
        const reason = `${topic} queue ${queueId} does not continue after its kept messages`;
        throw new GantryError('STORE_DAMAGED', `${reason}; run gantry store rebuild first`);
      }
      this.queues.set(key, this.#checked(new PlannedQueue(kept, inLog, this.#popped.get(key) ?? [])));
    }
  }

  /** Tells whether a kept message goes back into one of its queues, in front of what the log has. */
  returns(place: QueuePlace, message: StoredMessage): boolean {
    const { topic } = message;
    if (topic === TRANS_HALF_TOPIC || topic === TRANS_OP_HALF_TOPIC || !this.#isLive(message)) return false;
    if (place.topic === topic) return place.offset + place.count > this.#hiddenEnd(topic, place.queueId);
    return this.#hasLightQueues && place.offset >= this.#hiddenEnd(place.topic, place.queueId);
  }

  isOpenHalf(message: StoredMessage): boolean {
    const { topic, queueOffset } = message;
    if (topic !== TRANS_HALF_TOPIC || queueOffset < this.offsetOf(TRANS_GROUP, message)) return false;
    return this.#isLive(message) && !this.#ended.get(queueKey(message))?.has(queueOffset);
  }

  /** Returns a group's saved offset, or -1. */
  offsetOf(group: string, queue: QueueName): number {
    return this.#offsets.get(queueKey(queue))?.find((saved) => saved.group === group)?.offset ?? -1;
  }

  /** Returns the groups of applications that have yet to pass an offset of a queue. */
  readersBefore(queue: QueueName, offset: number): string[] {
    const saved = (this.#offsets.get(queueKey(queue)) ?? []).filter((one) => one.offset < offset);
    return saved
      .map(({ group }) => group)
      .filter(
        (group) => !BUILT_IN_GROUP.test(group) && !MARKS.includes(group) && !group.startsWith(REPLAY_GROUP_PREFIX),
      );
  }

  /** A kept file may still have what was deleted, purged, cancelled or delivered after it was written. */
  #isLive(message: StoredMessage): boolean {
    const { topic, queueId, queueOffset, physicalOffset, properties } = message;
    const { deleted } = this.#store.marks;
    if (physicalOffset < deleted.endOf(topic) || this.#purges.drops(message)) return false;
    if (this.#isFinishedByKey(message)) return false;
    if (!this.#store.isBatchTopic(topic) && queueOffset < this.#hiddenEnd(topic, queueId)) return false;
    if (isDeadLetterTopic(topic))
      return !this.#isSettled(message) || this.readersBefore(message, queueOffset + 1).length > 0;
    if (topic !== TIMER_TOPIC && topic !== SCHEDULE_TOPIC && topic !== TRANS_HALF_TOPIC) return true;
    if (physicalOffset < deleted.endOf(properties.get(PropertyName.REAL_TOPIC) ?? '')) return false;
    if (topic === TIMER_TOPIC) {
      return physicalOffset >= this.#copiedBelow && (this.#inWheel.has(physicalOffset) || this.#isUnread(message));
    }
    if (topic === TRANS_HALF_TOPIC) return true;
    const isDelivered = queueOffset < Number(this.#delayOffsets.get(String(queueId + 1)) ?? 0);
    return !isDelivered && !this.#cancelled.has(`${queueId + 1} ${queueOffset} ${message.messageId}`);
  }

  #isUnread({ queueOffset }: StoredMessage): boolean {
    const { lastTimerQueueOffset, masterTimerQueueOffset } = this.#store.marks.timer;
    return queueOffset >= Math.min(lastTimerQueueOffset, masterTimerQueueOffset);
  }

  #isSettled(letter: StoredMessage): boolean {
    const { queueId, queueOffset, topic } = letter;
    const group = topic.slice(DLQ_GROUP_TOPIC_PREFIX.length);
    if (queueOffset < this.offsetOf(REPLAY_GROUP_PREFIX + group, letter)) return true;
    const ranges = this.#settled.get(`${group}@${queueId}`) ?? [];
    return ranges.some(([first, last]) => first <= queueOffset && queueOffset <= last);
  }

  /** `inLog` has the first offset of each queue in the log. */
  #readNamedOffsets(inLog: ReadonlyMap<string, number>, progress: Progress | undefined): void {
    const { log } = this.#store;
    for (const cursor = new LogCursor(log, log.first, { progress }); cursor.next();) {
      const { topic } = cursor;
      if (topic !== TRANS_OP_HALF_TOPIC && topic !== TIMER_TOPIC && !topic.startsWith(REVIVE_TOPIC_PREFIX)) continue;
      const message = toMessage(cursor.bytes, cursor.record);
      if (topic === TRANS_OP_HALF_TOPIC) {
        const key = queueKey({ topic: TRANS_HALF_TOPIC, queueId: message.queueId });
        const named = Buffer.from(message.body)
          .toString()
          .split(',')
          .filter((item) => /^\d+$/.test(item));
        const ended = this.#ended.getOrInsertComputed(key, () => new Set());
        for (const offset of named.map(Number)) if (offset < (inLog.get(key) ?? 0)) ended.add(offset);
      } else if (this.#isOpenCheckPoint(message)) {
        const point = decodeCheckPoint(Buffer.from(message.body).toString());
        if (point === undefined || point.startOffset >= (inLog.get(queueKey(point)) ?? 0)) continue;
        const offsets = Array.from({ length: point.num }, (_, i) => offsetByIndex(point, i));
        this.#popped.getOrInsertComputed(queueKey(point), () => []).push(...offsets);
      }
    }
  }

  #isOpenCheckPoint(message: StoredMessage): boolean {
    const { properties, queueOffset, topic } = message;
    if (properties.get(PropertyName.TAGS) !== CK_TAG) return false;
    if (topic !== TIMER_TOPIC) return queueOffset > this.offsetOf(REVIVE_GROUP, message);
    if (!properties.get(PropertyName.REAL_TOPIC)?.startsWith(REVIVE_TOPIC_PREFIX)) return false;
    const dueMs = Number(properties.get(PropertyName.TIMER_OUT_MS));
    return dueMs >= this.#store.marks.timer.lastReadTimeMs || this.#isUnread(message);
  }

  #checked(queue: PlannedQueue): PlannedQueue {
    const { topic, gaps } = queue;
    const wait = 'start Gantry without the consumers that pop, until the invisible time of their jobs is over';
    if (gaps.size > 0 && isLightQueue(topic)) refuse(queue, `and some are popped; ${wait}`);
    const readers = this.readersBefore(queue, [...gaps.values()].at(-1) ?? 0);
    if (readers.length > 0) {
      refuse(
        queue,
        `and some are popped, so ${readers[0]} would get ${countOf(queue.placeholders, 'placeholder')}; ${wait}`,
      );
    }
    if (queue.renumbered > 0 && this.#isStatic(topic)) {
      refuse(queue, 'and the offsets of a static topic cannot change; let its groups consume them first');
    }
    return queue;
  }

  #isStatic(topic: string): boolean {
    const { json } = readConfigFile(this.#store.fs, `${this.#store.root}/config/topicQueueMapping.json`);
    return entriesOf(json, 'topicQueueMappingInfoMap').has(topic);
  }
}

function refuse({ topic, queueId }: QueueName, reason: string): never {
  throw new GantryError('CONFIG_UNSUPPORTED', `the kept messages of ${topic} queue ${queueId} have gaps, ${reason}`);
}

/** Splits a key that ends with @QUEUE_ID. */
export function splitQueue(key: string): [name: string, queueId: number] {
  const at = key.lastIndexOf('@');
  return [key.slice(0, at), Number(key.slice(at + 1))];
}

/** Reads a key of an entry in gantryReplayed.json. */
export function letterRange(key: string): [first: number, last: number] {
  const [first = 0, last = first] = key.split('-').map(Number);
  return [first, last];
}

function waitingPlaces(store: StoreDirectory): Set<number> {
  const { fs, log, marks, root } = store;
  const places = new Set<number>();
  if (fs.list(`${root}/timerlog`).length === 0) return places;
  const units = new TimerLog(fs, root, settingsOf(store).mappedFileSizeTimerLog);
  try {
    units.load(0);
    units.end = Math.min(marks.timer.lastTimerLogFlushPos, units.last);
    const unit = new TimerUnit();
    const visit = (): boolean => {
      if (unit.offset < log.start && unit.slotTime >= marks.timer.lastReadTimeMs) places.add(unit.offset);
      return true;
    };
    units.scan(units.first, visit, unit);
    return places;
  } finally {
    units.close();
  }
}
