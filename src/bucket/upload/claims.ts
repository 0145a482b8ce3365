// Reads and writes the folder `epochs/` (docs/formats/bucket.md, "One writer"). It holds the claim of each writer, and
// the exchange by which a restored store finds out whether the broker that it was restored from is still running.
//
// A quiet master stores nothing, so its backup looks like that of a lost one. But it lists this folder in every round.
// So the restored store leaves a question here and waits for longer than a round, and a running master answers it.

import { EPOCHS, writerOfClaim } from '../format/index.ts';
import { type Bucket, listAll } from '../target/index.ts';

/**
 * In a key, this prefix is followed by the time of the restore. These names sort after all claims, so every listing of
 * claims shows them.
 */
const QUESTION = `${EPOCHS}question-`;
const ANSWER = `${EPOCHS}answer-`;

export interface Claims {
  /** The writer with the highest claim. */
  readonly latest: string | undefined;
  /** The times of the restores whose question has no answer yet. */
  readonly unanswered: readonly string[];
}

/** With `writer`, the claims of earlier epochs are not listed. @throws BucketError */
export async function readClaims(bucket: Bucket, writer?: string): Promise<Claims> {
  let latest: string | undefined;
  const others = new Set<string>();
  for await (const { key } of listAll(bucket, EPOCHS, writer && `${EPOCHS}${writer.split('-')[0]}`)) {
    const claimant = writerOfClaim(key);
    if (claimant === undefined) others.add(key);
    else latest = claimant;
  }
  const asked = [...others].filter((key) => key.startsWith(QUESTION)).map((key) => key.slice(QUESTION.length));
  return { latest, unanswered: asked.filter((time) => /^\d{1,15}$/.test(time) && !others.has(ANSWER + time)) };
}

/** @throws BucketError */
export async function ask(bucket: Bucket, restoredMs: number): Promise<void> {
  await bucket.put(QUESTION + restoredMs, Buffer.from('A restored store asks whether a master writes here.\n'));
}

/** @throws BucketError */
export async function answer(bucket: Bucket, { unanswered }: Claims): Promise<void> {
  for (const time of unanswered) await bucket.put(ANSWER + time, Buffer.from('A master writes here.\n'));
}

/** @throws BucketError */
export async function isAnswered(bucket: Bucket, restoredMs: number): Promise<boolean> {
  for await (const { key } of listAll(bucket, ANSWER)) if (key === ANSWER + restoredMs) return true;
  return false;
}
