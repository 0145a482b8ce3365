// Runs `gantry backup check`.

import { accessSync, constants } from 'node:fs';
import { dirname } from 'node:path';
import {
  type Bucket,
  type BucketCheck,
  checkBucket,
  directoryOfBucket,
  newestManifest,
  openSealed,
  readStoreNote,
  readTable,
  SEALED,
} from '../bucket/index.ts';
import { countOf, errorText, systemRandom } from '../common/index.ts';
import { nodeFileSystem } from '../io/index.ts';
import { CommandFailure, facts, print, printJson, safeText } from '../server/terminal/index.ts';
import { type BucketOptions, withBucket } from './backup.ts';
import { warn } from './client-side.ts';
import { secretsKeyOf, settingsOf } from './store/restore.ts';

export function checkBackup(options: BucketOptions): Promise<void> {
  return withBucket(options, (bucket) => printChecks(bucket, options));
}

async function printChecks(bucket: Bucket, options: BucketOptions): Promise<void> {
  const checks: BucketCheck[] = [];
  const note = (check: BucketCheck): void => {
    checks.push(check);
    if (!options.json) print(safeText(`${check.result.padEnd(9)}${check.name.padEnd(13)}${check.text}`));
  };
  const directory = directoryOfBucket(bucket);
  // The probes would create a missing directory, and a broker would then take its objects for lost.
  const isMissing = directory !== undefined && nodeFileSystem.stat(directory) === undefined;
  if (isMissing) note(checkMissingDirectory(directory, bucket.url, options));
  else for await (const check of checkBucket(bucket, systemRandom)) note(check);
  const canRead = isMissing || checks.some(({ name, result }) => name === 'list' && result === 'passed');
  const ofKey = canRead ? await checkSecretsKey(bucket, options) : undefined;
  if (ofKey !== undefined) note(ofKey);
  const found = { bucket: bucket.url, ...bucket.describe?.() };
  if (options.json) printJson({ ...found, checks, requests: bucket.counts });
  else print(`\n${facts(Object.entries(found))}`);
  const failed = checks.filter(({ result }) => result === 'failed').map(({ name }) => name);
  if (failed.length > 0) throw new CommandFailure(`${countOf(failed.length, 'check')} failed: ${failed.join(', ')}`);
}

/** A directory may be missing because no broker has run yet. That is no fault, if a broker can create it. */
function checkMissingDirectory(directory: string, url: string, options: BucketOptions): BucketCheck {
  const name = 'directory';
  const root = settingsOf(options)('storePathRootDir');
  if (root !== undefined && readStoreNote(nodeFileSystem, root)?.url === url) {
    return {
      name,
      result: 'failed',
      text: `${directory} is missing, though ${root} has its backup there; mount its disk`,
    };
  }
  let parent = dirname(directory);
  while (nodeFileSystem.stat(parent) === undefined && dirname(parent) !== parent) parent = dirname(parent);
  try {
    // With the separator, a file in place of the folder is refused too.
    accessSync(`${parent}/`, constants.W_OK | constants.X_OK);
  } catch (error) {
    return { name, result: 'failed', text: `${directory} is missing, and cannot be created: ${errorText(error)}` };
  }
  warn(`${directory} is missing. If a backup was there, mount its disk; otherwise create it, and run the check again`);
  return { name, result: 'skipped', text: `${directory} is missing, so the bucket was not tested` };
}

/** Returns undefined if there is neither a key nor anything sealed. */
async function checkSecretsKey(bucket: Bucket, options: BucketOptions): Promise<BucketCheck | undefined> {
  const name = 'secrets key';
  try {
    const key = secretsKeyOf(options);
    const sealed =
      (await newestManifest(bucket, () => {}))?.tables.filter((table) => table.name.startsWith(SEALED)) ?? [];
    if (sealed.length === 0) {
      return key && { name, result: 'passed', text: 'it is usable; the backup has nothing sealed yet' };
    }
    for (const table of sealed) openSealed([[table.name, await readTable(bucket, table)]], key);
    return { name, result: 'passed', text: 'it opens the users in the backup' };
  } catch (error) {
    return { name, result: 'failed', text: errorText(error) };
  }
}
