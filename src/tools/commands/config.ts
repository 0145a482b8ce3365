import type { Command } from 'commander';
import { command } from './frame.ts';

export function addConfig(program: Command): void {
  const config = command(program, 'config', 'Look at settings.');
  config
    .command('explain')
    .description('Say what a setting means, its value, where that comes from, and whether it can be changed.')
    .argument('<key>', 'the setting')
    .option('-c, --configFile <file>', "read RocketMQ's configuration file")
    .option('--namesrv', 'a setting of the name server')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      `
Examples:
  gantry config explain flushDiskType
  gantry config explain fileReservedTime -c broker.conf --json`,
    )
    .action(async (key: string, options: { configFile?: string; namesrv?: boolean; json?: boolean }) => {
      const { explain } = await import('../explain.ts');
      process.stdout.write(explain(key, options));
    });
}
