// Reports saves that fail in the background, where no request is waiting to be told. Each is a finding until the same
// thing has been saved, and makes a graceful shutdown fail, since a restart would go back to an older state.

import { errorText, GantryError } from './errors.ts';
import type { Findings } from './findings.ts';

const FINDING = 'not-saved';

/** `what` is a path or a short name, and begins the sentence. */
export function saveFailed(findings: Findings, what: string, error: unknown): void {
  findings.raise({
    id: FINDING,
    subject: what,
    severity: 'error',
    text: `${what} could not be saved (${errorText(error)}); it is tried again.`,
    advice:
      "Check the disk's space, inodes and permissions. Until a save succeeds, " +
      'a restart would go back to the last saved state.',
  });
}

export function saveSucceeded(findings: Findings, what: string): void {
  findings.clear(FINDING, what);
}

/** Call this after the last save. @throws GantryError IO, which names all whose last save has failed. */
export function requireSaved(findings: Findings): void {
  const unsaved = findings.list().flatMap(({ id, subject }) => (id === FINDING ? [subject] : [])) ?? [];
  if (unsaved.length === 0) return;
  const text = `the stop could not save ${unsaved.join(', ')}; the next start goes back to the last saved state`;
  throw new GantryError('IO', text);
}
