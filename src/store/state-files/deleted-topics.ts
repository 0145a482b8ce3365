// Remembers in `<root>/gantry/deleted-topics.json` which topics were deleted. A deleted topic's messages stay in the
// log. Queues that are built again from the log alone would contain them, and messages of a new topic with the same
// name would find their offsets taken. RocketMQ keeps no such record, and has both faults.
//
//   log   ··A0··A1··B0··A2··|··B1··A0'··A1'··   A was deleted at `|`, so its queues get only what follows.
//                           ^ end of A
//
// Invariant (I5): an end is saved only after the log is durable up to it. If a start finds the log shorter than that,
// it has lost bytes through damage, and the start lowers the ends before anything is appended. After a graceful
// shutdown that can't happen, and the start is refused (recovery/startup/stale-deletions.ts).
//
// The file is saved before a deletion is answered. Entries below the start of the log, and of the cold tier, are
// dropped with the first deletion after the bounds have been saved.

import { type Clock, GantryError, type Logger, TimeSlice } from '../../common/index.ts';
import { type FileSystem, StateFile } from '../../io/index.ts';

interface Saved {
  version: 1;
  /**
   * For each topic, the physical offset at which it was deleted. Earlier records belong to the deleted topic. They can
   * be found by key and by id until the log drops them. A slave has its master's offsets.
   */
  ends: Record<string, number>;
}

/** The text around the entries. An object with many keys would take several times as long to build as their text. */
const HEAD = '{"version":1,"ends":{';
const TAIL = '}}';

const QUEUE_FOLDERS = ['consumequeue', 'batchconsumequeue', 'consumequeue_ext'];

export class DeletedTopics {
  readonly #fs: FileSystem;
  readonly #root: string;
  readonly #file: StateFile;
  #ends: Map<string, number>;
  /**
   * Topics that were deleted after queue-bounds.json was last saved, so that the file may still have their old queues.
   * Their entries in `#ends` must be kept. The value is what `deletions` was after the deletion.
   */
  readonly #unbound: Map<string, number>;
  /** Whether the file may hold a deletion that was reported as failed. */
  #isInDoubt = false;
  /** Whether `setInSlices` is under way, and no other save has overtaken it. */
  #isSetting = false;
  /** The number of deletions so far. */
  deletions = 0;
  /** While the queues of a topic are built again, dispatch takes the position of its deletion from here. */
  readonly unsaved: Map<string, number> = new Map();

  private constructor(fs: FileSystem, root: string, logger: Logger) {
    this.#fs = fs;
    this.#root = root;
    this.#file = new StateFile(fs, `${root}/gantry/deleted-topics.json`, 'if missing or corrupt');
    const corrupt = (problem: string) =>
      logger.warn(`${problem}; messages of topics that were deleted may appear again`);
    this.#ends = this.#file.load(parse, corrupt) ?? new Map();
    this.#unbound = new Map([...this.#ends.keys()].map((topic) => [topic, 0]));
  }

  /**
   * Reads the file, or its `.bak` with a warning. Without either, no topic counts as deleted. @throws GantryError IO.
   */
  static load(fs: FileSystem, root: string, logger: Logger): DeletedTopics {
    return new DeletedTopics(fs, root, logger);
  }

  get path(): string {
    return this.#file.path;
  }

  /** Whether no topic was ever deleted. */
  get isEmpty(): boolean {
    return this.#ends.size === 0;
  }

  /** Records of `topic` below this physical offset belong to a deleted topic of that name; 0 if there was none. */
  endOf(topic: string): number {
    return this.#ends.get(topic) ?? 0;
  }

  topics(): Iterable<string> {
    return this.#ends.keys();
  }

  /**
   * Marks each topic as deleted at its position, durably.
   * @throws GantryError IO, DISK_FULL: in memory nothing has changed, but the disk may have the deletions.
   */
  set(news: ReadonlyMap<string, number>, logMinimum: number): void {
    const ends = new Map<string, number>();
    for (const [topic, end] of this.#endsWith(news, logMinimum)) ends.set(topic, end);
    try {
      this.#save(ends);
    } catch (error) {
      this.#putBack();
      throw error;
    }
    this.unbind(news.keys());
  }

  /**
   * Works like `set`, between other work. Two of these calls must not overlap.
   * @throws GantryError IO, DISK_FULL as `set`; STORE_CLOSED after `abandon`.
   */
  async setInSlices(clock: Clock, news: ReadonlyMap<string, number>, logMinimum: number): Promise<void> {
    const ends = new Map<string, number>();
    const parts = [Buffer.from(HEAD)];
    const slice = new TimeSlice(clock);
    let text = '';
    this.#isSetting = true;
    for (const [topic, end] of this.#endsWith(news, logMinimum)) {
      text += `${ends.size === 0 ? '' : ','}${entryText(topic, end)}`;
      ends.set(topic, end);
      if (!slice.step()) continue;
      parts.push(Buffer.from(text));
      text = '';
      await slice.next();
    }
    const content = Buffer.concat([...parts, Buffer.from(text + TAIL)]);
    const isWanted = (): boolean => this.#isSetting;
    const isSaved = isWanted() && (await this.#file.saveLater(content, isWanted).then(isWanted, () => false));
    if (!isWanted()) throw new GantryError('STORE_CLOSED', 'the store was closed or its log was truncated meanwhile');
    this.#isSetting = false;
    // Only the save on the event loop makes a missing folder, and gets by on a full disk.
    if (!isSaved) return this.set(news, logMinimum);
    this.#ends = ends;
    this.#isInDoubt = false;
    this.unbind(news.keys());
  }

  /** Makes a `setInSlices` that is under way fail. Call it before the log is truncated or closed. */
  abandon(): void {
    if (this.#isSetting) this.#putBack();
  }

  /** Yields each deletion that is still needed once. */
  *#endsWith(news: ReadonlyMap<string, number>, logMinimum: number): Generator<[string, number]> {
    for (const entry of this.#ends) {
      const [topic, end] = entry;
      if (!news.has(topic) && (end > logMinimum || this.#unbound.has(topic))) yield entry;
    }
    yield* news;
  }

  /** Notes that queue-bounds.json may have the old queues of these topics until it is saved again. */
  unbind(topics: Iterable<string>): void {
    this.deletions++;
    for (const topic of topics) this.#unbound.set(topic, this.deletions);
  }

  /** Called when queue-bounds.json has been saved. `deletions` is the number of deletions when the save began. */
  boundsSaved(deletions: number): void {
    for (const [topic, at] of this.#unbound) if (at <= deletions) this.#unbound.delete(topic);
    if (this.#isInDoubt && !this.#isSetting) this.#putBack();
  }

  /**
   * A failed save may have got as far as renaming the file. Saves the old state again, so that the next start doesn't
   * treat topics that still exist as deleted.
   */
  #putBack(): void {
    try {
      this.#save(this.#ends);
    } catch {
      // The caller was told that the disk may have the deletion. Each later save of the bounds tries again.
      this.#isInDoubt = true;
    }
  }

  /**
   * Called after the log was truncated. It lowers the ends above `logEnd`, so that new records don't count as deleted.
   * @throws GantryError IO, DISK_FULL.
   */
  lowerTo(logEnd: number): void {
    const lowered = [...this.#ends].filter(([, end]) => end > logEnd);
    if (lowered.length === 0) return;
    // Once the saved offset of a deletion is lowered, old queue files of the deleted topic can't be recognized any
    // more. So their removal is made durable first.
    for (const kind of QUEUE_FOLDERS) {
      for (const topic of ['', ...lowered.map(([name]) => name)]) this.#syncFolder(`${this.#root}/${kind}/${topic}`);
    }
    this.#save(new Map([...this.#ends].map(([topic, end]) => [topic, Math.min(end, logEnd)])));
  }

  #syncFolder(path: string): void {
    if (this.#fs.stat(path)?.isDirectory === true) this.#fs.syncDirectory(path);
  }

  #save(ends: Map<string, number>): void {
    this.#isSetting = false;
    this.#file.save(HEAD + Array.from(ends, ([topic, end]) => entryText(topic, end)).join() + TAIL);
    this.#ends = ends;
    this.#isInDoubt = false;
  }
}

function entryText(topic: string, end: number): string {
  return `${JSON.stringify(topic)}:${end}`;
}

function parse(text: string): Map<string, number> {
  const { version, ends } = JSON.parse(text) as Saved;
  if (version !== 1 || !Object.values(ends).every(Number.isSafeInteger)) throw new Error('it is not of version 1');
  return new Map(Object.entries(ends));
}
