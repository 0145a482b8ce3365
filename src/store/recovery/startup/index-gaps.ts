// Finds the keys that RocketMQ has dropped from the index. After a crash it deletes the newest index file, and indexes
// only the end of the log again. The records between two files, or before the first, then have keys that no file holds.

import { ENTRY_HEAD_BYTES, PropertyName, parsePropertyBytes, SysFlag, Verify } from '../../../message/index.ts';
import type { IndexService } from '../../derived/index-file/index.ts';
import { scanLog, scanProgress } from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import { recordBeginsAt } from './checkpoint-position.ts';
import type { SavedStore } from './survey.ts';

/** Truncates the index at its first gap, so that the start builds the rest again. @throws GantryError IO, DISK_FULL. */
export async function truncateAtGap(store: SavedStore, index: IndexService): Promise<void> {
  const { bounds, files, isFromJava, logger } = store;
  if (files.length === 0 || (bounds.index?.hasNoGaps === true && !isFromJava)) return;
  let indexed = -1;
  for (const { header, name } of index.describe()) {
    if (header.unitCount === 0) continue;
    const gap = await firstWithKeys(store, indexed, header.beginPhyOffset);
    if (gap !== undefined) {
      logger.warn(`the index lacks keys before its file ${name}, so it is built again from offset ${gap} on`);
      return await index.truncateTo(gap);
    }
    indexed = header.endPhyOffset;
  }
}

/** Returns the offset of the first record with a key that lies between two records. */
async function firstWithKeys(store: SavedStore, after: number, before: number): Promise<number | undefined> {
  const { clock, config, files, logger } = store;
  const file = segmentAt(files, Math.max(after, files[0]!.base));
  if (file === undefined || before <= Math.max(after, file.base)) return undefined;
  const isRecord = after - ENTRY_HEAD_BYTES > file.base && recordBeginsAt(file, after);
  const from = isRecord && !config.enableDLegerCommitLog ? after : file.base;
  let found: number | undefined;
  await scanLog({
    files,
    from,
    to: before,
    verify: Verify.STRUCTURE,
    progress: scanProgress(clock, logger, before - from, 'the index is compared with the log'),
    visit: (bytes, { physicalOffset, propertiesStart, propertiesEnd, sysFlag }) => {
      const isRollback = (sysFlag & SysFlag.TRANSACTION_MASK) === SysFlag.TRANSACTION_ROLLBACK;
      if (physicalOffset <= after || physicalOffset >= before || isRollback) return true;
      const properties = parsePropertyBytes(bytes, propertiesStart, propertiesEnd);
      if (properties.has(PropertyName.UNIQ_KEY) || properties.get(PropertyName.KEYS)?.trim()) found = physicalOffset;
      return found === undefined;
    },
  });
  return found;
}
