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
      'gantryBucket is not set, but this store has had a bucket. Consumers skip the messages that lie only ' +
        'there. Set it again, or remove gantry/bucket.json and its .bak from the store to end this warning',
    );
    return;
  }
  const { url } = backup.bucket;
  const path = resolve(root).replaceAll(sep, '/').replace(/^\//, '');
  if (!`${url}/`.startsWith(`file:///${path}/`)) return;
  findings.raise({
    id: 'backup-in-store',
    severity: 'warning',
    text: `The backup in ${url} lies inside the store, so whatever removes the store takes the backup too.`,
    advice: 'Let gantryBucket name a directory outside the store, on another disk.',
  });
}
