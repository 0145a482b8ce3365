// The test broker shows its parts to programs through small interfaces. These give our own tests all their members.

import type { Broker, EmbeddedBroker } from '../broker/index.ts';
import type { Disk, MemoryFileSystem } from '../io/index.ts';

export function brokerOf(owner: { readonly broker: EmbeddedBroker }): Broker {
  return owner.broker as Broker;
}

export function diskOf(owner: { readonly disk: Disk | undefined }): MemoryFileSystem {
  return owner.disk as MemoryFileSystem;
}
