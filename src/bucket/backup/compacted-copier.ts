// Copies the compaction logs to the bucket. A new copy is needed before the bucket drops messages that are newer than
// the last copy. That happens about once per retention period. The copy is made in the background, and expiry waits for
// it.

import { crc32 } from '../../common/index.ts';
import {
  COMPACTED_LIST,
  type CompactedCopy,
  type CompactedQueue,
  compactedFolder,
  encodeDocument,
  mayPredate,
} from '../format/index.ts';
import { DEFAULT_SIZES, type UploadDependencies } from './source.ts';

export class CompactedCopier {
  /** The newest whole copy. */
  copy: CompactedCopy | undefined;
  readonly #deps: UploadDependencies;
  readonly #writer: string;
  readonly #check: () => void;
  /** A finished copy. It is published only when the log in the bucket has all the messages that the copy contains. */
  #made: { copy: CompactedCopy; logEnd: number } | undefined;
  #isCopying = false;
  #failure: { error: unknown } | undefined;
  #attempts = 0;
  #deletions = 0;
  /**
   * Whether a topic in the copy has been deleted. The copy must then be replaced, or a restore would bring its messages
   * back.
   */
  #isStale = false;

  /** `check` throws once the broker is no longer master. */
  constructor(deps: UploadDependencies, writer: string, inherited: CompactedCopy | undefined, check: () => void) {
    this.#deps = deps;
    this.#writer = writer;
    this.#check = check;
    this.copy = inherited;
    // The previous writer may have ended before it had replaced a stale copy.
    if (inherited?.topics.some((topic) => mayPredate(inherited, deps.compacted?.deletedBelow(topic) ?? 0))) {
      this.#isStale = true;
    }
  }

  topicDeleted(topic: string): void {
    this.#deletions++;
    if (this.#made?.copy.topics.includes(topic)) this.#made = undefined;
    if (this.copy?.topics.includes(topic)) this.#isStale = true;
  }

  /**
   * Returns the physical offset below which the log in the bucket may be dropped, at most `wanted`. If it returns less,
   * a new copy has been started. `end` is the end of the log in the bucket.
   */
  allow(wanted: number, end: number): number {
    if (this.#made !== undefined && this.#made.logEnd <= end) {
      this.copy = this.#made.copy;
      this.#made = undefined;
      this.#isStale = false;
    }
    const covered = this.copy?.covers ?? 0;
    if (wanted <= covered && !this.#isStale) return wanted;
    if (this.copy === undefined && (this.#deps.compacted?.queues().length ?? 0) === 0) return wanted;
    if (!this.#isCopying && this.#made === undefined) void this.#start();
    return Math.min(wanted, covered);
  }

  /** Returns the error of the last failed copy, and forgets it. */
  takeFailure(): { error: unknown } | undefined {
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  async #start(): Promise<void> {
    const deletions = this.#deletions;
    this.#isCopying = true;
    try {
      const copy = await this.#copyAll();
      if (deletions === this.#deletions) this.#made = { copy, logEnd: this.#deps.store.watermarks.dispatched };
    } catch (error) {
      this.#failure = { error };
    } finally {
      this.#isCopying = false;
    }
  }

  async #copyAll(): Promise<CompactedCopy> {
    const { bucket, compacted, sizes = DEFAULT_SIZES, store } = this.#deps;
    const covers = store.watermarks.dispatched;
    const folder = compactedFolder(covers, this.#writer, this.#attempts++);
    const list: CompactedQueue[] = [];
    let count = 0;
    for (const { topic, queueId } of compacted?.queues() ?? []) {
      const parts: Array<CompactedQueue['parts'][number]> = [];
      for await (const bytes of compacted!.records(topic, queueId, sizes.logObjectBytes / 4)) {
        const name = String(count++);
        await bucket.put(`${folder}/${name}`, bytes);
        this.#check();
        parts.push({ name, crc: crc32(bytes) });
      }
      list.push({ topic, queueId, parts });
    }
    await bucket.put(`${folder}/${COMPACTED_LIST}`, encodeDocument(list));
    return { folder, covers, topics: [...new Set(list.map(({ topic }) => topic))] };
  }
}
