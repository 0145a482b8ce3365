// Saves how far each ConsumeQueue is durable, in `<root>/gantry/queue-bounds.json`. A start that finds a queue shorter than that
// knows that files or pages are lost, and dispatches again from where the queue really ends. RocketMQ would trust the queue and
// never repair it.
//
// With thousands of queues, a start takes them as saved here, and reads only their folders, not their files.
//
// The file names the checkpoint that was written after it. If another broker has moved the checkpoint on since, the file is
// ignored. A bound that is too high only costs a scan.

import { type Clock, crc32, crc32On, errorText, GantryError, type Logger } from '../../common/index.ts';
import { type Done, type FileHandle, type FileSystem, readWhole, saveDurably } from '../../io/index.ts';
import type { StoreCheckpoint } from '../checkpoint/index.ts';
import type { AnyQueue } from '../consume-queue/index.ts';
import type { IndexProgress } from '../index-file/index.ts';
import type { DeletedTopics } from './deleted-topics.ts';
import type { SavedSum } from './queue-sums.ts';

/** Number of queues that are turned into text before other work gets a turn. */
const SLICE = 2000;

interface Saved {
  version: 2;
  /** The logicsPhysicalOffset of the checkpoint that was written right after. */
  logicsPhysicalOffset: number;
  queues: Record<string, Record<string, SavedBound>>;
  /** How far the index was durable, if there was one. */
  index?: IndexProgress;
  /** Where the log began. */
  logMinimum?: number;
  /** Checksums of the newest units of each queue; only after an orderly stop. */
  sums?: Record<string, Record<string, SavedSum>>;
  /** For topics that were deleted once: the physical offset of the deletion before the present topic (DeletedTopics). */
  lives?: Record<string, number>;
}

/**
 * Queue offset behind the last durable unit, end of its record, first queue offset, place of its record. Both places are -1 if
 * unknown.
 */
type SavedBound = [units: number, physicalEnd: number, minimum: number, minPhysicalOffset: number];

/** What was saved of one queue. */
export interface QueueBound {
  /** All units below this ordinal were durable. */
  bound: number;
  /** End of the record of the last such unit; -1 if unknown. */
  physicalEnd: number;
  minOffset: number;
  /** Place of the record at `minOffset`; -1 if unknown. */
  minPhysicalOffset: number;
  /**
   * Checksum of the units [from, end) at the last orderly stop; undefined if there was none, or if there were too many queues.
   */
  sum?: { from: number; crc: number; end: number };
}

/** The content of the file. */
export interface QueueBounds {
  /**
   * False if there is no file, or it belongs to another checkpoint. If true, each record below logicsPhysicalOffset had durable
   * units.
   */
  known: boolean;
  /** Gantry must have saved the file, and it can't be used. Only the whole log can tell then which queues there were. */
  lost: boolean;
  /** Set by the QueueLoader: why all plain queues are built again. */
  anew?: string;
  /** Set by the QueueLoader: the checkpoint row of RocksDB. `isAlone`: Java kept no other checkpoint of the queues. */
  database?: { checkpoint: number; isAlone: boolean };
  /** By topic and queueId. Topics that were deleted since are left out. */
  queues: Map<string, Map<number, QueueBound>>;
  index: IndexProgress | undefined;
  /** Where the log began; -1 if unknown. */
  logMinimum: number;
}

/** What to save. */
export interface BoundsSource {
  /** The logicsPhysicalOffset of the checkpoint that will be written right after. */
  logicsPhysicalOffset: number;
  queues: Iterable<AnyQueue>;
  index: IndexProgress | undefined;
  deleted: DeletedTopics;
  logMinimum: number;
  /** Only at an orderly stop. */
  sums?: Record<string, Record<string, SavedSum>>;
}

function* pieces({ logicsPhysicalOffset, queues, index, deleted, logMinimum, sums }: BoundsSource): Generator<string> {
  yield `{"version":2,"logicsPhysicalOffset":${logicsPhysicalOffset},"logMinimum":${logMinimum},`;
  if (sums !== undefined) yield `"sums":${JSON.stringify(sums)},`;
  if (index !== undefined) yield `"index":${JSON.stringify(index)},`;
  yield '"queues":{';
  const lives: string[] = [];
  // All queues of a topic follow one another.
  let topic: string | undefined;
  for (const queue of queues) {
    if (queue.synced === 0) continue;
    const bound = `"${queue.queueId}":[${queue.synced},${physicalEndOf(queue)},${queue.minOffset},${minPhysicalOffsetOf(queue)}]`;
    if (queue.topic === topic) yield `,${bound}`;
    else {
      const name = JSON.stringify(queue.topic);
      const life = deleted.endOf(queue.topic);
      if (life > 0) lives.push(`${name}:${life}`);
      yield `${topic === undefined ? '' : '},'}${name}:{${bound}`;
    }
    topic = queue.topic;
  }
  yield `${topic === undefined ? '}' : '}}'},"lives":{${lives.join(',')}}}`;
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

/** The bytes of the file: JSON whose last field is the CRC of the text without that field. */
function sealed(texts: readonly string[]): Buffer {
  const body = new SealedBody();
  body.add(texts);
  return body.end();
}

/** Collects such bytes in pieces. */
class SealedBody {
  readonly #parts: Buffer[] = [];
  #crc = 0;

  add(texts: readonly string[]): void {
    const part = Buffer.from(texts.join(''), 'utf8');
    this.#crc = crc32On(this.#crc, part);
    this.#parts.push(part);
  }

  end(): Buffer {
    // Without the closing brace.
    const body = Buffer.concat(this.#parts).subarray(0, -1);
    return Buffer.concat([body, Buffer.from(`,"crc32":${this.#crc & 0x7fffffff}}`)]);
  }
}

/** Removes the CRC from the JSON. @throws Error if the CRC is missing or wrong, as even a topic's name may be damaged then. */
function unsealed(bytes: Uint8Array): string {
  const text = Buffer.from(bytes).toString('utf8');
  const end = text.lastIndexOf(',"crc32":');
  const body = Buffer.from(`${text.slice(0, Math.max(0, end))}}`, 'utf8');
  if (text.slice(end) !== `,"crc32":${crc32(body, 0, body.length)}}`) throw new Error('the CRC is not right');
  return body.toString('utf8');
}

/**
 * Saves the durable end of every queue. Call this before the checkpoint with these values is written. @throws GantryError IO,
 * DISK_FULL.
 */
export function saveQueueBounds(fs: FileSystem, root: string, source: BoundsSource): void {
  const { deletions } = source.deleted;
  saveDurably(fs, pathOf(root), sealed([...pieces(source)]));
  source.deleted.boundsSaved(deletions);
}

/** As `saveQueueBounds`, in slices. All waiting for the disk happens in threads. */
export function saveQueueBoundsLater(
  fs: FileSystem,
  clock: Clock,
  root: string,
  source: BoundsSource,
  done: Done,
): void {
  const path = pathOf(root);
  const fresh = `${path}.tmp`;
  const rest = pieces(source);
  const { deleted } = source;
  const { deletions } = deleted;
  const body = new SealedBody();
  let file: FileHandle | undefined;
  const end: Done = (error) => {
    file?.close();
    file = undefined;
    if (error !== undefined) return done(error);
    attempt(() => {
      if (fs.stat(path) !== undefined) fs.rename(path, `${path}.bak`);
      fs.rename(fresh, path);
      fs.syncDirectoryLater(`${root}/gantry`, (syncError) => {
        if (syncError === undefined) deleted.boundsSaved(deletions);
        done(syncError);
      });
    });
  };
  const attempt = (step: () => void): void => {
    try {
      step();
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      if (file !== undefined) end(error);
      else done(error);
    }
  };
  const collect = (): void => {
    const texts: string[] = [];
    let isOver = false;
    while (!isOver && texts.length < SLICE) {
      const next = rest.next();
      if (next.done) isOver = true;
      else texts.push(next.value);
    }
    body.add(texts);
    if (isOver) attempt(write);
    else clock.soon(collect);
  };
  const write = (): void => {
    const bytes = body.end();
    file = fs.open(fresh, 'create');
    file.truncateSync(0);
    file.write(bytes, 0, bytes.length, 0, (error) => {
      if (error !== undefined) return end(error);
      attempt(() => file!.sync(end));
    });
  };
  collect();
}

/** Reads the saved bounds. An unreadable file counts as missing. `isOurs`: Gantry wrote the checkpoint last. */
export function loadQueueBounds(input: {
  fs: FileSystem;
  root: string;
  checkpoint: StoreCheckpoint;
  isOurs: boolean;
  deleted: DeletedTopics;
  logger: Logger;
}): QueueBounds {
  const { fs, root, checkpoint, isOurs, deleted, logger } = input;
  const path = pathOf(root);
  const lost = isOurs && checkpoint.logicsPhysicalOffset > 0;
  const none = (): QueueBounds => ({ known: false, lost, queues: new Map(), index: undefined, logMinimum: -1 });
  const bounds: QueueBounds = { known: true, lost: false, queues: new Map(), index: undefined, logMinimum: -1 };
  try {
    const bytes = readWhole(fs, path);
    if (bytes === undefined) return none();
    const saved = JSON.parse(unsealed(bytes)) as Saved;
    // If the checkpoint is newer than the file, another broker wrote it.
    if (saved.version !== 2 || saved.logicsPhysicalOffset < checkpoint.logicsPhysicalOffset) return none();
    bounds.index = saved.index;
    bounds.logMinimum = saved.logMinimum ?? -1;
    const lives = new Map(Object.entries(saved.lives ?? {}));
    const sums = new Map(Object.entries(saved.sums ?? {}));
    for (const [topic, queues] of Object.entries(saved.queues)) {
      if (deleted.endOf(topic) > (lives.get(topic) ?? 0)) continue;
      const ofTopic = new Map<number, QueueBound>();
      for (const [queueId, [bound, physicalEnd, minOffset, minPhysicalOffset]] of Object.entries(queues)) {
        const sum = sums.get(topic)?.[queueId];
        ofTopic.set(Number(queueId), {
          bound,
          physicalEnd,
          minOffset,
          minPhysicalOffset,
          ...(sum === undefined ? {} : { sum: { from: sum[0], crc: sum[1], end: sum[2] ?? bound } }),
        });
      }
      bounds.queues.set(topic, ofTopic);
    }
  } catch (error) {
    logger.warn(`${path} cannot be used (${errorText(error)}); the queues are checked against the whole log`);
    return none();
  }
  return bounds;
}

/** Removes the file durably, because it describes queues that are about to be cut. @throws GantryError IO. */
export function dropQueueBounds(fs: FileSystem, root: string): void {
  fs.remove(pathOf(root));
  fs.syncDirectory(`${root}/gantry`);
}

/** Removes the index's entry from the file durably, because the index is about to be cut. @throws GantryError IO, DISK_FULL. */
export function dropIndexBound(fs: FileSystem, root: string): void {
  const bytes = readWhole(fs, pathOf(root));
  if (bytes === undefined) return;
  const { index: _, ...rest } = JSON.parse(unsealed(bytes)) as Saved;
  saveDurably(fs, pathOf(root), sealed([JSON.stringify(rest)]));
}
