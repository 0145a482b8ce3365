// Adds up the sizes of the cold tier's objects: the index of the log, and the topics that are kept longer than the log.
// No manifest names them, so they are listed, and only after the catalog has changed.

import { type Bucket, listAll, MAX_PAGE_OBJECTS } from '../../../../bucket/index.ts';
import { type BaseDependencies, errorText, type FailStop, reportBroken, SharedRun } from '../../../../common/index.ts';

export interface ColdSizeDependencies extends BaseDependencies {
  readonly failStop: FailStop;
  readonly bucket: Bucket;
  /** Returns the number of the cold tier's catalog, or undefined unless this broker writes the backup and knows it. */
  catalogNumber(): number | undefined;
}

/** A listing is followed by this pause for each of its pages. So a tier of any size costs one LIST a minute at most. */
const PAUSE_PER_PAGE_MS = 60_000;

export class ColdSize {
  readonly #deps: ColdSizeDependencies;
  #counted: { readonly bytes: number; readonly catalogNumber: number } | undefined;
  #dueAtMs = Number.NEGATIVE_INFINITY;
  readonly #checking = new SharedRun();

  constructor(deps: ColdSizeDependencies) {
    this.#deps = deps;
  }

  /** The result of the last listing. It is undefined before the first, and on a broker that does not write. */
  get bytes(): number | undefined {
    return this.#deps.catalogNumber() === undefined ? undefined : this.#counted?.bytes;
  }

  /** Lists the objects if that is due. It never rejects. */
  check(): Promise<void> {
    const { logger, failStop } = this.#deps;
    return this.#checking.run(() =>
      this.#count().catch((error: unknown) => {
        // The next look tries again. A bucket that can't be listed is reported by the uploader.
        if (!reportBroken(failStop, error)) logger.debug(`the cold tier's size is not known: ${errorText(error)}`);
      }),
    );
  }

  async #count(): Promise<void> {
    const { bucket, clock } = this.#deps;
    const catalogNumber = this.#deps.catalogNumber();
    if (catalogNumber === undefined || catalogNumber === this.#counted?.catalogNumber) return;
    if (clock.monotonic() < this.#dueAtMs) return;
    let bytes = 0;
    let objects = 0;
    for await (const { size } of listAll(bucket, 'cold/')) {
      if (this.#deps.catalogNumber() === undefined) return;
      bytes += size;
      objects++;
    }
    this.#counted = { bytes, catalogNumber };
    this.#dueAtMs = clock.monotonic() + Math.ceil(objects / MAX_PAGE_OBJECTS) * PAUSE_PER_PAGE_MS;
  }
}
