// Warns of gantryBucket values that let a broker start, but give less protection than its operator may expect.

import { resolve, sep } from 'node:path';
import type { Member } from '../role/member.ts';
import type { BrokerBackup } from './broker-backup.ts';

type Dependencies = Pick<Member, 'fs' | 'logger' | 'store' | 'findings'> & {
  readonly backup: BrokerBackup | undefined;
};

export function warnOfBucket({ backup, fs, logger, findings, store }: Dependencies): void {
  const root = store.config.storePathRootDir;
  if (backup === undefined) {
    if (store.watermarks.minimum === 0 || fs.stat(`${root}/gantry/bucket.json`) === undefined) return;
    logger.warn(
      'gantryBucket is not set, but this store used a bucket before. ' +
        'Consumers skip the messages that exist only in that bucket. ' +
        'Set gantryBucket again, or remove gantry/bucket.json and its .bak from the store to ' +
        'end this warning',
    );
    return;
  }
  const { url } = backup.bucket;
  const path = resolve(root).replaceAll(sep, '/').replace(/^\//, '');
  if (!`${url}/`.startsWith(`file:///${path}/`)) return;
  findings.raise({
    id: 'backup-in-store',
    severity: 'warning',
    text: `The backup in ${url} is inside the store directory, so if the store is lost or deleted, the backup is lost too.`,
    advice: 'Set gantryBucket to a directory outside the store, on another disk.',
  });
}
