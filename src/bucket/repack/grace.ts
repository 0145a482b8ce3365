// A shorter retention takes effect in the bucket only after a grace period, so that a mistake can be undone. The times
// that are in force are a part of the catalog. So the period outlasts a restart, a failover and a restore with other
// settings.

import { durationText, type Findings, timeText } from '../../common/index.ts';
import { type Limit, nextLimit } from '../../store/index.ts';
import type { Catalog } from '../cold/index.ts';

/** The name under which the catalog has the time of the shared log. */
const LOG = '';
const FINDING = 'retention-shortened';

export interface Specs {
  readonly nowMs: number;
  readonly graceMs: number;
  /** How long the settings want the shared log objects to be kept. */
  readonly reservedMs: number;
  /** Returns the time of a topic that has one of its own. */
  keepMs(topic: string): number | undefined;
}

/** Returns how long the bucket keeps a topic's messages, or without `topic` the shared log objects. */
export function keptMs({ kept }: Catalog, topic: string = LOG): number {
  return Math.max(kept.get(topic)?.value ?? 0, kept.get(LOG)?.value ?? 0);
}

/** Returns the times that the catalog should have now, or undefined if it has them. */
export function nextKept(catalog: Catalog, specs: Specs): Map<string, Limit> | undefined {
  const { nowMs, graceMs, reservedMs } = specs;
  const next = new Map<string, Limit>();
  for (const name of new Set([LOG, ...catalog.topics.keys()].sort())) {
    const wanted = Math.max(reservedMs, name === LOG ? 0 : (specs.keepMs(name) ?? 0));
    const limit = nextLimit(catalog.kept.get(name), wanted, nowMs, graceMs);
    if (name === LOG || limit.value > reservedMs) next.set(name, limit);
  }
  return JSON.stringify([...next]) === JSON.stringify([...catalog.kept]) ? undefined : next;
}

/** Tells `doctor` what will go when a grace period ends. The finding ends by itself `forMs` after the last call. */
export function reportShortened(findings: Findings, { kept }: Catalog, graceMs: number, forMs: number): void {
  const lines = [...kept].flatMap(([name, { value, lowered }]) => {
    if (lowered === undefined) return [];
    const atMs = lowered.sinceMs + graceMs;
    const what = name === LOG ? 'all topics without a longer retention time of their own' : name;
    const times = `${durationText(lowered.value)} instead of ${durationText(value)}`;
    return `From ${timeText(atMs)} on, the bucket keeps ${what} for ${times}. The messages from before ${timeText(atMs - lowered.value)} are then deleted for good, unless the disk still has them.`;
  });
  if (lines.length === 0) return findings.clear(FINDING);
  findings.raise({
    id: FINDING,
    severity: 'note',
    text: lines.join(' '),
    advice:
      'To keep those messages, set the longer retention time again. ' +
      'To free the space now, lower gantryRetentionGraceHours.',
    forMs,
  });
}
