import type { Command } from 'commander';
import { command } from './frame.ts';
import { pointInTime, zeroOrMore } from './store/options.ts';

export function addRestore(program: Command): void {
  command(program, 'restore', 'Make a store out of the backup in a bucket.', {
    notes: `Give either --take-over or --rehearse.
The bucket is only read. If a restore is interrupted, the same command continues where it was.
S3 is reached as -c says, or else by AWS_ENDPOINT_URL and AWS_REGION, with the credentials in
AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, in ~/.aws, or of the pod's role.`,
    failsIf: 'the store is not complete',
    examples: [
      'gantry restore --from s3://backups/broker-a ~/store --rehearse',
      'gantry restore -c broker.conf ~/store --until 2026-01-31T08:15Z --take-over',
    ],
  })
    .argument('<directory>', 'a new or empty directory, or one in which a restore was interrupted')
    .option('--from <url>', 's3://NAME/PREFIX or file:///DIRECTORY (default: gantryBucket of -c)')
    .option('--until <time>', 'restore the store as it was then: 2026-01-31T08:15Z, or 10m (ago)', pointInTime)
    .option('-c, --configFile <file>', "the broker.conf that will run on it (default: the backup's settings)")
    .option('--recent', 'fetch only the newest part of the log; the broker reads the rest from the bucket')
    .option('--take-over', 'replace a broker that is gone: a broker on this store continues the backup')
    .option('--rehearse', 'only try the backup out: a broker on this store reads the bucket, but never writes to it')
    .option(
      '--log-start <offset>',
      'leave out the log before this physical offset, and lost kept messages, to get around corruption',
      zeroOrMore,
    )
    .option(
      '--log-end <offset>',
      'leave out the log from this physical offset on, to get around corruption',
      zeroOrMore,
    )
    .option('--secrets-key <file>', 'the key that has sealed the users (default: gantryBucketSecretsKeyFile of -c)')
    .option('--without-users', 'leave out the users and their passwords, for example because that key is lost')
    .action(async (directory: string, options) => (await import('../store/restore.ts')).restore(directory, options));
}
