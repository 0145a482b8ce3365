import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { MARKS } from './marks.ts';

/** Runs `work`, and fails unless it has passed each of the marks. Write their names as literals in the call. */
export async function reaching<T>(names: string | readonly string[], work: () => T | Promise<T>): Promise<T> {
  const missed = new Set<unknown>([names].flat());
  const note = (name: unknown): void => void missed.delete(name);
  subscribe(MARKS.name, note);
  try {
    const result = await work();
    assert.ok(missed.size === 0, `these marks were not reached: ${[...missed].join('; ')}`);
    return result;
  } finally {
    unsubscribe(MARKS.name, note);
  }
}
