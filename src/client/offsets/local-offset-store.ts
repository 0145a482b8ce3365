// In broadcast mode each member keeps its own offsets, in <localOffsetStoreDir>/<clientId>/<group>/offsets.json. Java
// clients read the file too. RocketMQ calls this LocalFileOffsetStore.
//
// Unlike in RocketMQ, further members with the same client id use offsets-2.json and so on, and the field `gantrySince`
// holds the time from which the member has read each topic.

import { errorText, type FailStop, isRecord, type JsonObject, type Logger, toJsonBytes } from '../../common/index.ts';
import { type FileSystem, loadSaved, saveDurably } from '../../io/index.ts';
import { jsonNumber, queueEntries, queueMap } from '../message/queue-json.ts';
import type { MessageQueue } from '../message/queues.ts';
import { OffsetStore } from './offset-store.ts';
import { OffsetTable } from './offset-table.ts';
import { takeWorkerSlot, type WorkerSlot } from './worker-slot.ts';

export class LocalOffsetStore extends OffsetStore {
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  readonly #failStop: FailStop;
  readonly #folder: string;
  /** The offsets that are in the file. */
  readonly #saved = new OffsetTable();
  /** Fields of the file that a newer RocketMQ has written. */
  #others: JsonObject = {};
  #since = new Map<string, number>();
  #slot: WorkerSlot | undefined;
  #loaded = false;
  #dirty = false;

  constructor(fs: FileSystem, logger: Logger, failStop: FailStop, folder: string) {
    super();
    this.#fs = fs;
    this.#logger = logger;
    this.#failStop = failStop;
    this.#folder = folder;
  }

  get path(): string {
    const number = this.#slot?.number ?? 1;
    return `${this.#folder}/offsets${number === 1 ? '' : `-${number}`}.json`;
  }

  /** Chooses a file that no other running consumer uses. `token` must differ between the consumers of a process. */
  open(token: string): void {
    try {
      this.#slot = takeWorkerSlot(this.#fs, this.#folder, token);
    } catch (error) {
      this.#logger.error(`whether another consumer uses ${this.path} is unknown: ${errorText(error)}`);
    }
    if ((this.#slot?.number ?? 1) === 1) return;
    this.#logger.warn(
      `another broadcasting consumer has the same client id and group, so this one keeps its offsets in ${this.path}; ` +
        'consumers that restart together may swap their files, so give each an instanceName of its own',
    );
  }

  close(): void {
    try {
      this.#slot?.release();
    } catch (error) {
      this.#logger.error(`${this.path} stays reserved until this process ends: ${errorText(error)}`);
    }
  }

  /**
   * Returns the time from which the member has read a topic. If the topic is new to it, `now` is noted and returned.
   * @throws as `fetch`
   */
  since(topic: string, now: number): { atMs: number; isNew: boolean } {
    this.#load();
    const atMs = this.#since.get(topic);
    if (atMs !== undefined) return { atMs, isNew: false };
    this.#since.set(topic, now);
    this.#dirty = true;
    return { atMs: now, isNew: true };
  }

  async fetch(queue: MessageQueue): Promise<number | undefined> {
    this.#load();
    const offset = this.#saved.peek(queue);
    if (offset !== undefined) this.update(queue, offset, false);
    return offset;
  }

  async persist(queues: Iterable<MessageQueue>, _confirm: boolean): Promise<void> {
    if (this.#failStop.failure !== undefined) return;
    try {
      this.#load();
      for (const queue of queues) {
        const offset = this.peek(queue);
        if (offset !== undefined && this.#saved.update(queue, offset, false)) this.#dirty = true;
      }
      if (!this.#dirty) return;
      this.#fs.makeDirectory(this.#folder);
      const since = this.#since.size > 0 && { gantrySince: Object.fromEntries(this.#since) };
      const offsetTable = queueMap(this.#saved.entries());
      saveDurably(this.#fs, this.path, toJsonBytes({ ...this.#others, ...since, offsetTable }));
      this.#dirty = false;
    } catch (error) {
      this.#logger.error(`the offsets in ${this.path} could not be saved: ${errorText(error)}`);
    }
  }

  /** @throws GantryError CONFIG_FILE when the file or its `.bak` exists, but neither can be read. */
  #load(): void {
    if (this.#loaded) return;
    // A worker without a file of its own starts from the first worker's file, since all workers shared that file in
    // earlier versions.
    const hasOwn = [this.path, `${this.path}.bak`].some((path) => this.#fs.stat(path) !== undefined);
    const path = hasOwn ? this.path : `${this.#folder}/offsets.json`;
    // `gantryLogMarks`, which an earlier version wrote, is dropped, since it would not match the offsets that are saved
    // from now on.
    loadSaved(this.#fs, this.#logger, path, ({ offsetTable, gantryLogMarks: _, gantrySince, ...others }) => {
      this.#since = numbersIn(gantrySince);
      for (const [queue, value] of queueEntries(offsetTable)) {
        const offset = jsonNumber(value, -1);
        if (offset >= 0) this.#saved.update(queue, offset, false);
      }
      this.#others = others;
      return undefined;
    });
    this.#loaded = true;
  }
}

function numbersIn(table: unknown): Map<string, number> {
  const entries = Object.entries(isRecord(table) ? table : {});
  return new Map(entries.filter((entry): entry is [string, number] => typeof entry[1] === 'number'));
}
