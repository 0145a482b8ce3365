// Checks the records of a log while it is still being copied into a new store, and makes its checksums in the same
// pass. The result is left in the note of an interrupted check (checked-ranges.ts), so the store's first start checks
// only the records that this pass has not found intact. What a damaged record means is still decided by that start.
//
// `enableBuildConsumeQueueConcurrently` is off, and applies only during a start. Parsing the log in other threads costs
// extra CPU time, so it can shorten a start only if cores are idle and bodies are large.

import type { DiskDependencies } from '../../../io/index.ts';
import { StoreCheckpoint } from '../../log/checkpoint/index.ts';
import { scanProgress } from '../../log/scan/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { writeFirstChecksums } from '../repair/index.ts';
import { CheckedRanges } from './checked-ranges.ts';
import { verifyOf } from './damage.ts';

/**
 * Returns the physical offset up to which the log is intact and has durable checksums. `seedStore` must have run.
 * @throws GantryError IO, DISK_FULL
 */
export async function checkAhead(
  { fs, clock, logger }: DiskDependencies,
  config: MessageStoreConfig,
  log: Parameters<typeof writeFirstChecksums>[2],
): Promise<number> {
  const root = config.storePathRootDir;
  const verify = verifyOf(config);
  const showProgress = scanProgress(clock, logger, log.end - log.start, 'the records are checked');
  const read = async (offset: number, into: Uint8Array): Promise<boolean> => {
    await showProgress(offset - log.start);
    return await log.read(offset, into);
  };
  const { lastRecord, end } = await writeFirstChecksums(fs, root, { ...log, read }, verify);
  new CheckedRanges(fs, root, StoreCheckpoint.load(fs, `${root}/checkpoint`), verify).save(log.start, lastRecord);
  return end;
}
