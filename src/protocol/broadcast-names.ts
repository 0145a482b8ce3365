// What the tables hold about a broadcasting group stands under a name of its own.

import { BROADCAST_SUFFIX } from './group-offsets.ts';

/**
 * Returns the name under which the lowest offsets of a broadcasting group's clients are committed. It is not a legal
 * name for a real group.
 */
export function broadcastGroup(group: string): string {
  return `${group}${BROADCAST_SUFFIX}`;
}

export function isBroadcast(group: string): boolean {
  return group.endsWith(BROADCAST_SUFFIX);
}

/** Returns the name of a group without the suffix of a broadcasting one. */
export function groupOfOwner(owner: string): string {
  return isBroadcast(owner) ? owner.slice(0, -BROADCAST_SUFFIX.length) : owner;
}
