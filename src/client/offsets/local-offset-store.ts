// In broadcast mode each member keeps its own offsets, in <localOffsetStoreDir>/<clientId>/<group>/offsets.json. Java
// clients read the file too. RocketMQ calls this LocalFileOffsetStore.

import { errorText, type JsonObject, type Logger, toJsonBytes } from '../../common/index.ts';
import { type FileSystem, loadSaved, saveDurably } from '../../io/index.ts';
import { jsonNumber, queueEntries, queueMap } from '../message/queue-json.ts';
import type { MessageQueue } from '../message/queues.ts';
import type { OffsetStore } from './offset-store.ts';
import { OffsetTable } from './offset-table.ts';

export class LocalOffsetStore implements OffsetStore {
  readonly #fs: FileSystem;
  readonly #logger: Logger;
  readonly #folder: string;
  /** The offsets that are in the file. */
  readonly #saved = new OffsetTable();
  /** Fields of the file that a newer RocketMQ has written. */
  #others: JsonObject = {};
  readonly #table = new OffsetTable();
  #loaded = false;
  #dirty = false;

  constructor(fs: FileSystem, logger: Logger, folder: string) {
    this.#fs = fs;
    this.#logger = logger;
    this.#folder = folder;
  }

  get path(): string {
    return `${this.#folder}/offsets.json`;
  }

  update(queue: MessageQueue, offset: number, increaseOnly: boolean): void {
    this.#table.update(queue, offset, increaseOnly);
  }

  updateAndFreeze(queue: MessageQueue, offset: number): void {
    this.#table.freeze(queue, offset);
  }

  peek(queue: MessageQueue): number | undefined {
    return this.#table.get(queue);
  }

  async fetch(queue: MessageQueue): Promise<number | undefined> {
    this.#load();
    const offset = this.#saved.get(queue);
    if (offset !== undefined) this.#table.update(queue, offset, false);
    return offset;
  }

  async persist(queues: Iterable<MessageQueue>, _confirm: boolean): Promise<void> {
    if (this.#logger.failStop?.failure !== undefined) return;
    try {
      this.#load();
      for (const queue of queues) {
        const offset = this.#table.get(queue);
        if (offset !== undefined && this.#saved.update(queue, offset, false)) this.#dirty = true;
      }
      if (!this.#dirty) return;
      this.#fs.makeDirectory(this.#folder);
      saveDurably(this.#fs, this.path, toJsonBytes({ ...this.#others, offsetTable: queueMap(this.#saved.entries()) }));
      this.#dirty = false;
    } catch (error) {
      this.#logger.error(`the offsets in ${this.path} could not be saved: ${errorText(error)}`);
    }
  }

  remove(queue: MessageQueue): void {
    this.#table.remove(queue);
  }

  entries(topic?: string): Array<[MessageQueue, number]> {
    return this.#table.entries(topic);
  }

  /** @throws GantryError CONFIG_FILE when the file or its `.bak` exists, but neither can be read. */
  #load(): void {
    if (this.#loaded) return;
    loadSaved(this.#fs, this.#logger, this.path, ({ offsetTable, ...others }) => {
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
