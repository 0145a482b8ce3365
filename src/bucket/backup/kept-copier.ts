// Copies the store's kept files to the bucket in the background, and lists the copies for the next manifest.
//
//   settled ─► uploaded ─► named by manifests ─► removed or rewritten by the store: retired ─► off the list ─► swept
//
// A retired copy stays for gantryRetentionGraceHours, so that a restore can undo a wrong purge, reset or deletion.

import { crc32On, HOUR_MS, loopShare, SharedRun } from '../../common/index.ts';
import { addChecksums, type KeptName, objectBytes, overlaps, withPauses } from '../../store/index.ts';
import { isCrcOf, type KeptCopy, type KeptList, type KeptPart, keptFolder, keptPartAt } from '../format/index.ts';
import type { KeptInventory } from './kept-inventory.ts';
import { DEFAULT_SIZES, type UploadDependencies } from './source.ts';

export class KeptCopier {
  /** It stays the same object while its content does. */
  list: KeptList | undefined;
  readonly #deps: UploadDependencies;
  readonly #inventory: KeptInventory;
  readonly #writer: string;
  readonly #check: () => void;
  readonly #uploading = new SharedRun();
  #copies: KeptCopy[];
  /** The upload that is under way. After a failure it continues at the byte `at`. */
  #begun: { readonly copy: KeptCopy; at: number; crc: number } | undefined;
  #failure: { error: unknown } | undefined;
  #attempts = 0;

  /** `check` throws once the broker is no longer master. */
  constructor(
    deps: UploadDependencies,
    inventory: KeptInventory,
    { kept, writer }: { readonly kept?: KeptList | undefined; readonly writer: string },
    check: () => void,
  ) {
    this.#deps = deps;
    this.#inventory = inventory;
    this.#writer = writer;
    this.#check = check;
    this.list = kept;
    this.#copies = [...(kept?.copies ?? [])];
    inventory.forgetRemoved();
  }

  /** Uploads the files that the bucket lacks, or joins that work. @throws BucketError, GantryError IO */
  upload(): Promise<void> {
    return this.#uploading.run(async () => {
      for (let [file] = this.#uncopied; file !== undefined; [file] = this.#uncopied) await this.#uploadFile(file);
      this.#begun = undefined;
    });
  }

  /**
   * Starts the uploads that are due, and retires the copies of files that are gone. Call this before the tables are
   * copied, so that their progress has passed the messages of those files.
   */
  follow(): void {
    const { clock, store } = this.#deps;
    const own = store.kept?.all ?? [];
    const names = new Set(own.map(({ name }) => name));
    const unsent = this.#withoutCopy(own);
    this.#copies = this.#copies.map((copy) => {
      if (names.has(copy.name)) return { ...copy, retiredMs: undefined };
      const stays = !this.#inventory.hasHad(copy) || unsent.some((file) => overlaps(file, copy));
      return stays || copy.retiredMs !== undefined ? copy : { ...copy, retiredMs: clock.now() };
    });
    if (this.#uncopied.length === 0) return;
    this.upload().catch((error: unknown) => {
      this.#failure = { error };
    });
  }

  /** Makes the list for a manifest that has the whole log from `logFrom` on, and progress of the time `progressMs`. */
  choose(logFrom: number, progressMs: number): void {
    const graceMs = this.#deps.store.config.gantryRetentionGraceHours * HOUR_MS;
    const gone = this.#copies.filter(({ retiredMs = Infinity }) => retiredMs + graceMs <= progressMs);
    const copies = this.#copies.filter((copy) => !gone.includes(copy));
    const goneMs = gone.reduce((latest, { retiredMs }) => Math.max(latest, retiredMs!), this.list?.goneMs ?? 0);
    const isCovered = (file: KeptName): boolean =>
      file.start >= logFrom || copies.some((copy) => copy.retiredMs === undefined && overlaps(copy, file));
    const lacking = this.#uncopied.filter((file) => !isCovered(file));
    const isEmpty = copies.length + lacking.length + goneMs === 0;
    const list = isEmpty ? undefined : { copies, lacking, goneMs: goneMs || undefined };
    this.#copies = [...copies];
    if (JSON.stringify(list) !== JSON.stringify(this.list)) this.list = list;
  }

  /** Tells whether a later manifest may name this folder. */
  uses(folder: string): boolean {
    return this.#begun?.copy.folder === folder || this.#copies.some((copy) => copy.folder === folder);
  }

  /** Returns the error of the last failed upload, and forgets it. */
  takeFailure(): { error: unknown } | undefined {
    const failure = this.#failure;
    this.#failure = undefined;
    return failure;
  }

  get #uncopied(): KeptName[] {
    return this.#withoutCopy(this.#deps.store.kept?.settled ?? []);
  }

  #withoutCopy(files: readonly KeptName[]): KeptName[] {
    const copied = new Set(this.#copies.map(({ name }) => name));
    return files
      .filter(({ name }) => !copied.has(name))
      .map(({ end, name, size, start }) => ({ name, start, end, size }));
  }

  /** Gives up if the store removes the file meanwhile. */
  async #uploadFile(file: KeptName): Promise<void> {
    const { bucket, clock, logger, sizes = DEFAULT_SIZES, store } = this.#deps;
    if (this.#begun?.copy.name !== file.name) {
      const folder = keptFolder(this.#writer, this.#attempts++, file.name);
      this.#begun = { copy: { ...file, folder, partBytes: Math.ceil(sizes.logObjectBytes / 4) }, at: 0, crc: 0 };
    }
    const begun = this.#begun;
    while (begun.at < file.size) {
      const part = keptPartAt(begun.copy, begun.at);
      const bytes = await store.kept!.readBytes(file.name, part.at, part.stored);
      if (bytes.length === 0) return;
      const object = await keptObjectOf(part, bytes, loopShare(clock));
      this.#check();
      await bucket.put(part.key, object);
      begun.crc = crc32On(begun.crc, bytes) >>> 0;
      begun.at += part.stored;
    }
    if (!isCrcOf(file, begun.crc))
      logger.warn(`the kept file ${file.name} is corrupt, and went into the bucket as it is`);
    this.#copies.push(begun.copy);
    this.#begun = undefined;
  }
}

/** Returns the object that holds these bytes of a kept file. */
export function keptObjectOf(
  { key }: KeptPart,
  bytes: Uint8Array,
  pause: Parameters<typeof withPauses>[1],
): Promise<Uint8Array> {
  const buffer = Buffer.allocUnsafe(objectBytes(bytes.length));
  buffer.set(bytes);
  return withPauses(addChecksums(key, buffer, bytes.length), pause);
}
