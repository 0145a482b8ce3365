// Checks the objects of the cold tier. They are the only copy of the topics that are kept longer than the log, and
// without them no consumer reaches the messages that have left the disk.

import { Catalog, checkSection, sectionKeys } from '../cold/index.ts';
import { BucketDamage, unlessDamaged } from '../format/index.ts';
import { type Bucket, listAll } from '../target/index.ts';

export interface ColdObject {
  readonly key: string;
  /** It is undefined if the listing lacks the object. */
  readonly size: number | undefined;
}

export class ColdObjects {
  /** The sections that the newest catalog named when the check began. */
  readonly sections: ColdObject[] = [];
  readonly #bucket: Bucket;
  readonly #onDamage: (damage: BucketDamage) => void;
  #catalog: Catalog | undefined;

  private constructor(bucket: Bucket, onDamage: (damage: BucketDamage) => void) {
    this.#bucket = bucket;
    this.#onDamage = onDamage;
  }

  /** A catalog of another backup than `storeId` is ignored, as the broker ignores it. @throws BucketError */
  static async list(bucket: Bucket, storeId: string, onDamage: (damage: BucketDamage) => void): Promise<ColdObjects> {
    const objects = new ColdObjects(bucket, onDamage);
    // A catalog that is missing was replaced since the listing.
    await objects.#loadCatalog((damage) => damage.isMissing || onDamage(damage));
    if (objects.#catalog?.storeId !== storeId) return objects;
    for (const chain of objects.#catalog.chains()) {
      const sizes = new Map<string, number>();
      for await (const { key, size } of listAll(bucket, chain.folder)) sizes.set(key, size);
      for (const key of sectionKeys(chain)) objects.sections.push({ key, size: sizes.get(key) });
    }
    return objects;
  }

  /** Reads a section, and reports damage unless the section has expired since the check began. @throws BucketError */
  async check(key: string): Promise<void> {
    try {
      await checkSection(this.#bucket, key);
    } catch (error) {
      if (!(error instanceof BucketDamage)) throw error;
      await this.#loadCatalog();
      const chain = this.#catalog?.chains().find(({ folder }) => key.startsWith(folder));
      if (chain !== undefined && sectionKeys(chain).includes(key)) this.#onDamage(error);
    }
  }

  async #loadCatalog(onDamage?: (damage: BucketDamage) => void): Promise<void> {
    // Damage means that no catalog is intact, and `onDamage` has been told of each.
    const loaded = Catalog.load(this.#bucket, this.#catalog, onDamage);
    this.#catalog = (await unlessDamaged(loaded)) ?? this.#catalog;
  }
}
