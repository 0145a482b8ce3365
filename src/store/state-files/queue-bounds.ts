// Saves the bound of each ConsumeQueue, which is the queue offset up to which its units are durable, in
// `<root>/gantry/queue-bounds.json`. A start that finds a queue shorter than that knows that files or pages are lost,
// and dispatches again from where the queue really ends. This is unlike RocketMQ, which trusts the queue and never
// repairs it.
//
// With thousands of queues, a start takes their ends from this file. It lists their folders, but reads none of their
// files.
//
// The file names the checkpoint that was written after it. If another broker has moved the checkpoint on since, the
// file is ignored. A bound that is too high only costs a scan.
//
// Once all messages of a queue have expired, only its last file and this file know its next offset. So this file is
// replaced in one step, and keeps the offsets of such queues through a truncation of the log or an interrupted
// recovery.

import {
  type Clock,
  crc32,
  crc32On,
  errorText,
  GantryError,
  type Logger,
  newMap,
  TimeSlice,
} from '../../common/index.ts';
import {
  type FileSystem,
  readWhole,
  replaceWhole,
  syncFile,
  syncFolder,
  withFileAsync,
  writeAt,
} from '../../io/index.ts';
import type { AnyQueue } from '../derived/consume-queue/index.ts';
import type { IndexProgress } from '../derived/index-file/index.ts';
import type { SavedTimeOrder } from '../derived/time-order/index.ts';
import type { StoreCheckpoint } from '../log/checkpoint/index.ts';
import type { DeletedTopics } from './deleted-topics.ts';
import type { SavedChecksum } from './queue-checksums.ts';

/**
 * A file of another version is ignored. The last field is `crc32`: the CRC-32, with its top bit cleared, of the bytes
 * of the JSON without that field. A file in which it is not right counts as none, with a warning, and the whole log is
 * looked at.
 */
interface Saved {
  version: 2;
  /** The logicsPhysicalOffset of the checkpoint that was written right after. */
  logicsPhysicalOffset: number;
  queues: SavedBounds;
  /** QueueBounds explains these three fields. */
  earlier?: SavedBounds;
  recoveryFrom?: number;
  times?: SavedTimeOrder;
  /** Set while the log is being truncated. Only `earlier` is valid then. */
  cut?: true;
  /** How far the index was durable, if there was one. */
  index?: IndexProgress;
  /** Where the log began. */
  logMinimum?: number;
  /**
   * The checksums of the newest units of each queue. Only a graceful shutdown saves them. They are absent with more
   * queues than `gantryQueuesLookedAt`.
   */
  sums?: Record<string, Record<string, SavedChecksum>>;
  /**
   * For each topic that was deleted and created again, the physical offset of the deletion (DeletedTopics). If
   * `deleted-topics.json` has a later one, the topic's bounds don't count.
   */
  lives?: Record<string, number>;
}

/** The file holds the fields of a QueueBound in this order. */
type SavedBound = [units: number, physicalEnd: number, minimum: number, minPhysicalOffset: number];
type SavedBounds = Record<string, Record<string, SavedBound>>;

/** What was saved of one queue. */
export interface QueueBound {
  /** All units below this queue offset were durable. */
  bound: number;
  /** The end of the record of the last such unit; -1 if unknown. */
  physicalEnd: number;
  minOffset: number;
  /** The physical offset of the record at `minOffset`; -1 if unknown. */
  minPhysicalOffset: number;
  /**
   * The checksum of the units [from, end) at the last graceful shutdown; undefined if there was none, or if there were
   * too many queues.
   */
  checksum?: { from: number; crc: number; end: number };
}

/** The keys are the topic and the queueId. */
export type BoundsByQueue = Map<string, Map<number, QueueBound>>;

/** The content of the file. */
export interface QueueBounds {
  /**
   * False if there is no file, or it belongs to another checkpoint. If true, each record below
   * logicsPhysicalOffset had durable units.
   */
  known: boolean;
  /**
   * True if Gantry has saved the file, but it is missing or unusable. Only the whole log can then show which queues
   * there were.
   */
  lost: boolean;
  /** Topics that were deleted since are left out. */
  queues: BoundsByQueue;
  /** The topics that are left out of `queues`. */
  deletedSince?: string[];
  /**
   * Bounds that queues had before a truncation or an unfinished recovery. They say nothing about the files, only where
   * a queue goes on if the log has no message for it.
   */
  earlier: BoundsByQueue;
  /** Set if a long recovery saved the file before finishing. That recovery has dispatched the records in [from, to). */
  recovered?: { from: number; to: number } | undefined;
  /** Where store times step back in the log, up to logicsPhysicalOffset. */
  times?: SavedTimeOrder | undefined;
  index: IndexProgress | undefined;
  /** Where the log began; -1 if unknown. */
  logMinimum: number;
}

/** Where the file is stored, and the checkpoint and the deleted topics that it is compared with. */
type BoundsPlace = { fs: FileSystem; root: string; checkpoint: StoreCheckpoint; deleted: DeletedTopics };

/** What to save. */
export interface BoundsSource {
  /** The logicsPhysicalOffset of the checkpoint that will be written right after. */
  logicsPhysicalOffset: number;
  queues: Iterable<AnyQueue>;
  index: IndexProgress | undefined;
  deleted: DeletedTopics;
  logMinimum: number;
  times?: SavedTimeOrder | undefined;
  earlier?: BoundsByQueue;
  /** A recovery gives the position at which it began to dispatch. */
  recoveryFrom?: number;
  cut?: true;
  /** Only a graceful shutdown gives checksums. */
  checksums?: Record<string, Record<string, SavedChecksum>>;
}

function* pieces(source: BoundsSource): Generator<string> {
  const { logicsPhysicalOffset, queues, index, deleted, logMinimum, checksums, times, recoveryFrom, cut } = source;
  const deletions = new Map<string, number>();
  const noteDeletion = (topic: string): void => {
    if (deleted.endOf(topic) > 0) deletions.set(topic, deleted.endOf(topic));
  };
  const earlier = source.earlier === undefined ? undefined : savedForm(source.earlier);
  for (const topic of source.earlier?.keys() ?? []) noteDeletion(topic);
  const head = {
    version: 2,
    logicsPhysicalOffset,
    logMinimum,
    sums: checksums,
    index,
    times,
    recoveryFrom,
    cut,
    earlier,
  };
  yield `${JSON.stringify(head).slice(0, -1)},"queues":{`;
  // All queues of a topic follow one another.
  let topic: string | undefined;
  for (const queue of queues) {
    // The offsets below a queue's minimum were given out, even if the queue was built again and has no file yet.
    const units = Math.max(queue.synced, queue.minOffset);
    if (units === 0) {
      // A slice can end only between two pieces.
      yield '';
      continue;
    }
    const bound = `"${queue.queueId}":[${units},${physicalEndOf(queue)},${queue.minOffset},${minPhysicalOffsetOf(queue)}]`;
    if (queue.topic === topic) yield `,${bound}`;
    else {
      noteDeletion(queue.topic);
      yield `${topic === undefined ? '' : '},'}${JSON.stringify(queue.topic)}:{${bound}`;
    }
    topic = queue.topic;
  }
  yield `${topic === undefined ? '}' : '}}'},"lives":{`;
  let comma = '';
  for (const [name, end] of deletions) {
    yield `${comma}${JSON.stringify(name)}:${end}`;
    comma = ',';
  }
  yield '}}';
}

function savedForm(bounds: BoundsByQueue): SavedBounds {
  const ofTopic = (queues: Map<number, QueueBound>): SavedBounds[string] =>
    Object.fromEntries(
      Array.from(queues, ([id, one]) => [id, [one.bound, one.physicalEnd, one.minOffset, one.minPhysicalOffset]]),
    );
  return Object.fromEntries(Array.from(bounds, ([topic, queues]) => [topic, ofTopic(queues)]));
}

/** Yields every bound of the tables, in their order. */
export function* eachBound(...tables: BoundsByQueue[]): Generator<[topic: string, queueId: number, bound: QueueBound]> {
  for (const bounds of tables) {
    for (const [topic, ofTopic] of bounds) for (const [queueId, bound] of ofTopic) yield [topic, queueId, bound];
  }
}

/** Adds the bound of a queue, unless the table has a higher one. */
export function raiseBound(bounds: BoundsByQueue, topic: string, queueId: number, bound: QueueBound): void {
  const ofTopic = bounds.getOrInsertComputed(topic, newMap);
  if (bound.bound > (ofTopic.get(queueId)?.bound ?? 0)) ofTopic.set(queueId, bound);
}

function physicalEndOf(queue: AnyQueue): number {
  if (queue.synced === queue.maxOffset) return queue.maxPhysicalEnd;
  if (queue.isBatch) return -1;
  return queue.synced <= queue.tailStart ? -1 : queue.physicalEndAt(queue.synced - 1);
}

function minPhysicalOffsetOf(queue: AnyQueue): number {
  if (queue.isBatch) return -1;
  const { minOffset, minPhysicalOffset } = queue;
  if (minPhysicalOffset >= 0 || minOffset >= queue.maxOffset || !queue.inTail(minOffset)) return minPhysicalOffset;
  return queue.physicalOffsetAt(minOffset);
}

function pathOf(root: string): string {
  return `${root}/gantry/queue-bounds.json`;
}

/** Returns the bytes of the file, which are JSON whose last field is the CRC of the text without that field. */
function sealed(texts: readonly string[]): Buffer {
  const body = new SealedBody();
  body.add(texts);
  return body.end();
}

/** Builds the same bytes as `sealed`, from texts that are added in several steps. */
class SealedBody {
  readonly #parts: Buffer[] = [];
  #crc = 0;

  add(texts: readonly string[]): void {
    const part = Buffer.from(texts.join(''), 'utf8');
    this.#crc = crc32On(this.#crc, part);
    this.#parts.push(part);
  }

  end(): Buffer {
    // The closing brace is left out, so that the CRC can follow.
    const body = Buffer.concat(this.#parts).subarray(0, -1);
    return Buffer.concat([body, Buffer.from(`,"crc32":${this.#crc & 0x7fffffff}}`)]);
  }
}

/**
 * Checks the CRC and returns the JSON without it.
 * @throws Error if the CRC is missing or wrong. No part of the file can be trusted then, not even the names of topics.
 */
function unsealed(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString('utf8');
  const end = text.lastIndexOf(',"crc32":');
  const body = Buffer.from(`${text.slice(0, Math.max(0, end))}}`, 'utf8');
  if (text.slice(end) !== `,"crc32":${crc32(body, 0, body.length)}}`) throw new Error('the CRC is not right');
  return body.toString('utf8');
}

/**
 * Saves the durable end of every queue. Call this before the checkpoint with these values is written.
 * @throws GantryError IO, DISK_FULL.
 */
export function saveQueueBounds(fs: FileSystem, root: string, source: BoundsSource): void {
  const { deletions } = source.deleted;
  replaceWhole(fs, pathOf(root), sealed([...pieces(source)]));
  source.deleted.boundsSaved(deletions);
}

/** Does the same as `saveQueueBounds`, but in slices. All waiting for the disk happens in threads. */
export async function saveQueueBoundsLater(
  fs: FileSystem,
  clock: Clock,
  root: string,
  source: BoundsSource,
): Promise<void> {
  const { deletions } = source.deleted;
  const body = new SealedBody();
  const slice = new TimeSlice(clock);
  const texts: string[] = [];
  for (const text of pieces(source)) {
    texts.push(text);
    if (!slice.step()) continue;
    body.add(texts.splice(0));
    await slice.next();
  }
  body.add(texts);
  const fresh = `${pathOf(root)}.tmp`;
  await withFileAsync(fs, fresh, 'create', async (file) => {
    file.truncateSync(0);
    await writeAt(file, body.end(), 0);
    await syncFile(file);
  });
  fs.rename(fresh, pathOf(root));
  await syncFolder(fs, `${root}/gantry`);
  source.deleted.boundsSaved(deletions);
}

/**
 * Reads the saved bounds. An unreadable file counts as missing. `isOurs` means that Gantry wrote the checkpoint last.
 */
export function loadQueueBounds(input: BoundsPlace & { isOurs: boolean; logger: Logger }): QueueBounds {
  const { fs, root, checkpoint, isOurs, deleted, logger } = input;
  const path = pathOf(root);
  const lost = isOurs && checkpoint.logicsPhysicalOffset > 0;
  const none = (): QueueBounds => ({ ...noBounds(), lost, logMinimum: -1 });
  try {
    const bytes = readWhole(fs, path);
    if (bytes === undefined) return none();
    const saved = JSON.parse(unsealed(bytes)) as Saved;
    // If the checkpoint is newer than the file, another broker wrote it.
    if (saved.version !== 2 || saved.logicsPhysicalOffset < checkpoint.logicsPhysicalOffset) return none();
    const earlier = readBounds(saved.earlier ?? {}, saved, deleted);
    if (saved.cut) return { ...none(), earlier };
    const { index, logMinimum = -1, times, recoveryFrom, logicsPhysicalOffset } = saved;
    const queues = readBounds(saved.queues, saved, deleted);
    const bounds: QueueBounds = { known: true, lost: false, queues, earlier, index, logMinimum, times };
    bounds.deletedSince = Object.keys(saved.queues).filter((topic) => !queues.has(topic));
    if (recoveryFrom !== undefined) bounds.recovered = { from: recoveryFrom, to: logicsPhysicalOffset };
    return bounds;
  } catch (error) {
    logger.warn(`${path} cannot be used (${errorText(error)}); the queues are checked against the whole log`);
    return none();
  }
}

/** Returns the values for a store of which no bounds are known. */
export function noBounds(): Omit<QueueBounds, 'lost' | 'logMinimum'> {
  const nothing = { index: undefined, times: undefined, recovered: undefined };
  return { known: false, queues: new Map(), earlier: new Map(), ...nothing };
}

function readBounds(table: SavedBounds, saved: Saved, deleted: DeletedTopics): BoundsByQueue {
  const bounds: BoundsByQueue = new Map();
  const deletions = new Map(Object.entries(saved.lives ?? {}));
  const checksums = new Map(Object.entries(saved.sums ?? {}));
  for (const [topic, queues] of Object.entries(table)) {
    if (deleted.endOf(topic) > (deletions.get(topic) ?? 0)) continue;
    const ofTopic = new Map<number, QueueBound>();
    for (const [queueId, [bound, physicalEnd, minOffset, minPhysicalOffset]] of Object.entries(queues)) {
      const checksum = checksums.get(topic)?.[queueId];
      const one: QueueBound = { bound, physicalEnd, minOffset, minPhysicalOffset };
      if (checksum !== undefined) one.checksum = { from: checksum[0], crc: checksum[1], end: checksum[2] ?? bound };
      ofTopic.set(Number(queueId), one);
    }
    bounds.set(topic, ofTopic);
  }
  return bounds;
}

/** The first offset of a queue that has not expired. */
export interface QueueBeginning {
  readonly topic: string;
  readonly queueId: number;
  readonly minOffset: number;
}

/**
 * Invalidates the saved bounds durably, because the queues are about to be truncated. The file keeps only where each
 * queue begins, since no truncation reaches below that. It is removed if all queues begin at 0, or if the disk is full.
 * @throws GantryError IO.
 */
export function dropQueueBounds(
  { fs, root, checkpoint, deleted }: BoundsPlace,
  beginnings: Iterable<QueueBeginning>,
): void {
  const earlier: BoundsByQueue = new Map();
  for (const { topic, queueId, minOffset } of beginnings) {
    if (minOffset > 0) {
      raiseBound(earlier, topic, queueId, { bound: minOffset, physicalEnd: -1, minOffset, minPhysicalOffset: -1 });
    }
  }
  if (earlier.size > 0) {
    const { logicsPhysicalOffset } = checkpoint;
    const nothing = { queues: [], index: undefined, logMinimum: -1 };
    try {
      return saveQueueBounds(fs, root, { ...nothing, logicsPhysicalOffset, deleted, earlier, cut: true });
    } catch (error) {
      if (!(error instanceof GantryError && error.code === 'DISK_FULL')) throw error;
    }
  }
  fs.remove(pathOf(root));
  fs.syncDirectory(`${root}/gantry`);
}

/**
 * Removes the index's entry from the file durably, because the index is about to be truncated.
 * @throws GantryError IO, DISK_FULL.
 */
export function dropIndexBound(fs: FileSystem, root: string): void {
  const bytes = readWhole(fs, pathOf(root));
  if (bytes === undefined) return;
  const { index: _, ...rest } = JSON.parse(unsealed(bytes)) as Saved;
  replaceWhole(fs, pathOf(root), sealed([JSON.stringify(rest)]));
}
