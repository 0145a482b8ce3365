// Reads and writes the folder `epochs/` (docs/formats/bucket.md, "One writer"). It holds the epoch marker of each
// writer, and the exchange by which a restored store finds out whether the broker that it was restored from is still
// running.
//
// A quiet master stores nothing, so its backup looks like that of a master that is gone. But it lists this folder in
// every round. So the restored store leaves a question here and waits for longer than a round, and a running master
// answers it.
//
// A restored store does not ask if `gantryBucketTakeOver` names the epoch, or if it has since copied newer messages of
// the backup from a master. A store with `isRehearsal` refuses without asking, and so does a store whose original has
// stored a manifest since the restore.
//
// A store whose `writer` is older than the manifest's `restored.epoch` has been superseded, and refuses. The exception
// is a store whose log continues the bucket's with more messages, unless there has been a fork since: it asks in the
// same way, at most once an hour, and goes on if nobody answers. That supersedes the restored store in turn. For
// `gantryRetentionGraceHours` after `restored.atMs` nothing expires, so the other store finds all that it needs if it
// returns.

import { EPOCHS, writerOfMarker } from '../format/index.ts';
import { type Bucket, exists, listAll } from '../target/index.ts';

/**
 * In a key, this prefix is followed by the question's name. These keys sort after all epoch markers, so every listing
 * of epoch markers shows them.
 */
const QUESTION = `${EPOCHS}question-`;
const ANSWER = `${EPOCHS}answer-`;

export interface EpochMarkers {
  /** The writer with the highest epoch marker. */
  readonly latest: string | undefined;
  /** The names of the questions that have no answer yet. */
  readonly unanswered: readonly string[];
}

/** With `writer`, the epoch markers of earlier epochs are not listed. @throws BucketError */
export async function readEpochMarkers(bucket: Bucket, writer?: string): Promise<EpochMarkers> {
  let latest: string | undefined;
  const others = new Set<string>();
  for await (const { key } of listAll(bucket, EPOCHS, writer && `${EPOCHS}${writer.split('-')[0]}`)) {
    const markedWriter = writerOfMarker(key);
    if (markedWriter === undefined) others.add(key);
    else latest = markedWriter;
  }
  const asked = [...others].filter((key) => key.startsWith(QUESTION)).map((key) => key.slice(QUESTION.length));
  return { latest, unanswered: asked.filter((name) => /^\d{1,15}-\d{1,10}$/.test(name) && !others.has(ANSWER + name)) };
}

/** @throws BucketError */
export async function ask(bucket: Bucket, name: string): Promise<void> {
  await bucket.put(QUESTION + name, Buffer.from('A restored store asks whether a master writes here.\n'));
  // If the server lists objects late, this listing waits until the question appears. The master's time to answer must
  // not begin before that.
  await bucket.list(QUESTION + name);
}

/** @throws BucketError */
export async function answer(bucket: Bucket, { unanswered }: EpochMarkers): Promise<void> {
  for (const name of unanswered) await bucket.put(ANSWER + name, Buffer.from('A master writes here.\n'));
}

/** @throws BucketError */
export function isAnswered(bucket: Bucket, name: string): Promise<boolean> {
  return exists(bucket, ANSWER + name);
}
