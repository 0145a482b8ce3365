// Says how far each queue is compacted: the queue offset of the last message whose key the last compaction read. The
// file is `compaction/position-checkpoint`, in RocketMQ's JSON. A position is saved after the files it describes. If
// one is lost, the next compaction only reads more messages again. RocketMQ calls this CompactionPositionMgr.

import {
  errorText,
  type JsonObject,
  type Kept,
  type Logger,
  type PrettyDocument,
  prettyDocument,
  WorkQueue,
  withKept,
} from '../../common/index.ts';
import { type FileSystem, findSaved, StateFile } from '../../io/index.ts';

const NAME = 'position-checkpoint';

export class CompactionPositions {
  readonly path: string;
  readonly #fs: FileSystem;
  readonly #file: StateFile;
  #positions = new Map<string, number>();
  #kept: Kept | undefined;
  readonly #saving = new WorkQueue();
  #changes = 0;
  #saved = 0;

  constructor(fs: FileSystem, folder: string) {
    this.#fs = fs;
    this.path = `${folder}/${NAME}`;
    this.#file = new StateFile(fs, this.path, 'if missing or corrupt');
  }

  /** Reads the file or its `.bak`. Without either, every queue is compacted from its beginning. */
  load(logger: Logger): void {
    try {
      const { kept } = findSaved(this.#fs, logger, this.path, (json) => {
        this.#positions = positionsOf(json);
        return this.#document();
      });
      this.#kept = kept;
    } catch (error) {
      logger.warn(`${errorText(error)}; the next compaction reads all messages again`);
    }
  }

  /** Returns how far a queue is compacted, or -1 if nothing is compacted yet. */
  get(name: string): number {
    return this.#positions.get(name) ?? -1;
  }

  set(name: string, offset: number): void {
    if (this.get(name) === Math.max(-1, offset)) return;
    if (offset < 0) this.#positions.delete(name);
    else this.#positions.set(name, offset);
    this.#changes++;
  }

  /** Returns whether there are changes that are not saved yet. */
  get changed(): boolean {
    return this.#changes !== this.#saved;
  }

  /** Saves the current positions, after any save that is under way. @throws GantryError IO, DISK_FULL. */
  save(): Promise<void> {
    return this.#saving.run(async () => {
      const covered = this.#changes;
      await this.#file.saveLater(this.text());
      this.#saved = Math.max(this.#saved, covered);
    });
  }

  /**
   * Works like `save`, but synchronously. This is needed before files that a position describes are removed.
   * @throws GantryError IO, DISK_FULL.
   */
  saveNow(): void {
    this.#file.save(this.text());
    // A save under way may still overwrite the file with older positions, so save once more after it.
    void this.save().catch(() => {});
  }

  /** Returns the content of the file. */
  text(): string {
    return [...prettyDocument(withKept(this.#document(), this.#kept))].join('');
  }

  /** Has the fields that fastjson2 writes for RocketMQ's manager, including `empty`. */
  #document(): PrettyDocument {
    return { empty: this.#positions.size === 0, queueOffsetMap: this.#positions };
  }
}

function positionsOf({ queueOffsetMap }: JsonObject): Map<string, number> {
  const positions = new Map<string, number>();
  for (const [name, offset] of Object.entries(queueOffsetMap ?? {})) {
    if (Number.isSafeInteger(offset)) positions.set(name, offset as number);
  }
  return positions;
}
