// The list of the files in a Java broker's tier, as primary state. Without it, consumers skip the tier's messages.
//
// If the Java members of one broker group wrote separate tiers, those tiers can contain different topics. If an
// operator deletes a topic that only one of the tiers contains, the deletion may not be applied to that tier. The same
// can happen when a failover undoes a deletion.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import type { JavaTier } from '../../../../bucket/index.ts';
import type { FileSystem } from '../../../../io/index.ts';
import { readObject } from '../../../base/json-fields.ts';
import type { Entries, Part, StateKind } from './kind.ts';
import { storeFile } from './queue-kinds.ts';

export class JavaTierKind implements StateKind {
  readonly name = 'javaTier';
  readonly title = 'list of the Java tier';
  readonly needsLog = false;
  /** The tier, once a broker that reads one has opened it. */
  tier: JavaTier | undefined;
  /** Gantry never changes the list, and after its first pass a replica follows deletions of topics by itself. */
  readonly entries: Entries = {
    keys: () => (this.tier?.copy === undefined ? [] : ['tier']),
    entry: () => this.tier?.copy,
    whenChanged: () => {},
  };
  readonly files: () => TableSource[];

  constructor(fs: FileSystem, root: string) {
    this.files = () => [
      { ...storeFile(fs, root, 'config/tieredStoreMetadata.json'), isProgress: false, version: 0 },
      storeFile(fs, root, 'gantry/java-tier.json'),
    ];
  }

  async adopt({ entries }: Part): Promise<void> {
    await this.tier?.adopt(readObject(entries, 'tier') ?? {});
  }
}
