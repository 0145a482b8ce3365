import type { Command } from 'commander';
import { clusterCommand } from './cluster-command.ts';
import { command } from './frame.ts';

const FROM = ['--from <url>', 's3://NAME/PREFIX or file:///DIRECTORY'] as const;
const CONFIG = ['-c, --configFile <file>', 'a broker.conf that names the bucket, or says how to reach it'] as const;

export function addBackup(program: Command): void {
  const backup = command(program, 'backup', 'Show and check the backups in buckets.');
  clusterCommand(backup, 'status', 'Print how far the backup of each master is behind, or what a bucket holds.', {
    notes: 'It asks the running brokers. With --from or -c it reads the bucket instead, and needs no broker.',
    failsIf: 'a master has no backup, or one that fails or is late; or the bucket holds none',
    examples: ['gantry backup status', 'gantry backup status --from s3://backups/broker-a'],
  })
    .option(...FROM)
    .option(...CONFIG)
    .action(async (options) => (await import('../backup.ts')).backupStatus(options));
  command(backup, 'check', 'Try what a broker needs of a bucket: rights, paging, conditions and a round trip.', {
    notes: `It stores about 1 MiB under probes/ and removes it again, so a broker may be running.
Run it where the broker runs, with the same environment. A directory that is missing is created, unless the store of -c already has its backup there.`,
    failsIf: 'a check fails',
    examples: ['gantry backup check -c broker.conf', 'gantry backup check --from s3://backups/broker-a'],
  })
    .option(...FROM)
    .option(...CONFIG)
    .option('--no-create', 'fail if the bucket is a directory that is missing')
    .action(async (options) => (await import('../backup-check.ts')).checkBackup(options));
  command(backup, 'verify', 'Read a whole backup, and check that it can be restored.', {
    notes: 'The bucket is only read, and its broker may be running. Without --quick, all of the log is downloaded.',
    failsIf: 'an object is missing, truncated or corrupt, or the bucket holds no backup',
    examples: ['gantry backup verify --from s3://backups/broker-a', 'gantry backup verify -c broker.conf --quick'],
  })
    .option(...FROM)
    .option(...CONFIG)
    .option('--quick', 'read the newest tables, and check only that each piece of the log is there in its length')
    .action(async (options) => (await import('../backup.ts')).verifyBackup(options));
}
