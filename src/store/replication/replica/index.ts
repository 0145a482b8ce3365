// Offers replication what it needs from the store: the confirm offset, truncation, and whether this replica may be
// elected.

export { Replication } from './replication.ts';
