// Remembers where the log ended after each loss (config/gantryLosses.json). The tables may lack a group that had only
// just begun to read a queue, and that group gets its limits from here when it first pulls or commits.
//
// The file has up to eight losses of the last 30 days, each under its time:
//
//   {"table":{"1766720000000":{"position":73400320}}}

import type { ConfigDependencies } from '../../base/config-manager.ts';
import { EntryTable } from '../../base/entry-table.ts';
import { readInteger } from '../../base/json-fields.ts';
import { MAX_LIMIT_MS } from './limit-rules.ts';

export interface Loss {
  /** In ms since 1970. */
  readonly atMs: number;
  /** The physical offset from which the log has new messages. */
  readonly position: number;
}

const MAX_LOSSES = 8;

/** The key of an entry is the time of its loss. */
export class Losses extends EntryTable {
  constructor(deps: ConfigDependencies) {
    super(deps, 'gantryLosses.json');
  }

  /** The oldest comes first. */
  list(): Loss[] {
    const read = (key: string): Loss => ({
      atMs: Number(key),
      position: readInteger(this.entry(key)!, 'position') ?? 0,
    });
    return Array.from(this.keys(), read).sort((a, b) => a.atMs - b.atMs);
  }

  /**
   * Returns the lowest physical offset that was used again after a time, or Infinity. A loss in the future is left out:
   * the clock was set back, so its time orders nothing.
   */
  reusedSince(sinceMs: number): number {
    if (this.size === 0) return Number.POSITIVE_INFINITY;
    const nowMs = this.deps.clock.now();
    return this.list().find(({ atMs }) => sinceMs <= atMs && atMs <= nowMs)?.position ?? Number.POSITIVE_INFINITY;
  }

  /** Returns the key of the new entry. */
  add({ atMs, position }: Loss): string {
    const earlier = this.list();
    for (const loss of earlier) if (loss.position > position) this.adoptEntry(String(loss.atMs), { position });
    // The oldest loss has the lowest position, so it covers the one that is dropped.
    if (earlier.length >= MAX_LOSSES) this.adoptEntry(String(earlier[1]!.atMs), undefined);
    this.adoptEntry(String(atMs), { position });
    return String(atMs);
  }

  forgetOld(nowMs: number): void {
    for (const { atMs } of this.list()) if (atMs + MAX_LIMIT_MS < nowMs) this.adoptEntry(String(atMs), undefined);
  }
}
