// Notices that a backup was copied over the store. If the backup has no deleted-topics.json, the newer file stays, and
// would hide the messages of every topic that was deleted after the backup.
//
// A deletion is saved only after the log is durable up to it, a truncation lowers it, and a graceful shutdown saves the
// bounds without the queues of deleted topics. So after a graceful shutdown, no deletion lies beyond the end of the
// log, or is newer than the bounds. After a crash both can happen, and the start adjusts the deletions
// (truncate-tail.ts).

import { GantryError, listText } from '../../../common/index.ts';
import { Verify } from '../../../message/index.ts';
import { scanLog } from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import type { FoundStore, Survey } from './survey.ts';

/**
 * `scanFrom` is where the start's own scan begins.
 * @throws GantryError STORE_DAMAGED; nothing has been changed.
 */
export async function checkDeletionsFitLog(store: FoundStore, survey: Survey, scanFrom: number): Promise<void> {
  const { bounds, clean, deleted, durable, root } = store;
  // A Java broker truncates its log in a failover, and does not know the file.
  if (!clean || (durable === undefined && survey.replicaFile !== undefined)) return;
  let stale: string[];
  if (durable !== undefined && bounds.deletedSince !== undefined) {
    // These bounds name every topic with messages, so any other deletion hides nothing. Version 0.10.0 could finish a
    // deletion beside its shutdown, and the log then went on past it.
    stale = bounds.deletedSince.filter((topic) => deleted.endOf(topic) >= durable.flushed);
  } else {
    const end = await logEndBelowDeletions(store, durable?.flushed ?? scanFrom);
    stale = [...deleted.topics()].filter((topic) => deleted.endOf(topic) > end);
  }
  if (stale.length === 0) return;
  throw new GantryError(
    'STORE_DAMAGED',
    `${deleted.path} is newer than the rest of the store, and would hide the messages of ${listText(stale)}: it records ` +
      'a deletion that the store had not seen when it was shut down. Nothing was changed. If a backup was copied over ' +
      `${root}, copy it into an empty directory instead. If that backup has no such file, you can also remove the ` +
      'file and its .bak',
  );
}

/** Returns the end of the log, or Infinity if the log reaches all deletions, or if damage hides its end. */
async function logEndBelowDeletions({ deleted, durable, files }: FoundStore, knownEnd: number): Promise<number> {
  let to = 0;
  for (const topic of deleted.topics()) to = Math.max(to, deleted.endOf(topic));
  if (to <= knownEnd) return Number.POSITIVE_INFINITY;
  const from = (segmentAt(files, knownEnd) ?? files.at(-1)!).base;
  const { damage, fillerEnd } = await scanLog({ files, from, to, verify: Verify.STRUCTURE, visit: () => {} });
  if (damage === undefined) return fillerEnd;
  return durable === undefined ? Number.POSITIVE_INFINITY : Math.max(fillerEnd, knownEnd);
}
