// Finds an atomic list (message/atomic-list.ts) of which a crash has left only the first records.

import { isSlaveRole } from '../../../common/index.ts';
import { startOfOpenList, Verify } from '../../../message/index.ts';
import { type ScanResult, scanLog } from '../../log/scan/index.ts';
import { segmentAt } from '../../log/segment/index.ts';
import { isConfirmedByOthers } from '../../store-config.ts';
import type { SavedStore } from './survey.ts';

/**
 * Returns the scan as it would be if the log ended before such a list. The list stays if others may have read it: on a
 * replica, whose master sends the rest, and once RocketMQ has recovered the crash. The durable mark then lies at its
 * end, since Gantry itself syncs only whole lists.
 */
export async function withoutUnfinishedList<T extends ScanResult>(store: SavedStore, scan: T): Promise<T> {
  const { config, durable, files, isFromJava } = store;
  const isReplica = isSlaveRole(config.brokerRole) || isConfirmedByOthers(config);
  if (scan.lastRecord < 0 || isReplica || isFromJava || durable?.flushed === scan.end) return scan;
  let start: number | undefined;
  await scanLog({
    files,
    from: scan.lastRecord,
    to: scan.lastRecord + 1,
    verify: Verify.STRUCTURE,
    visit: (bytes, record) => {
      start = startOfOpenList(bytes, record);
    },
  });
  if (start === undefined || segmentAt(files, start) !== segmentAt(files, scan.lastRecord)) return scan;
  return { ...scan, end: start, fillerEnd: start, lastRecord: -1, damage: 'a crash has interrupted an atomic commit' };
}
