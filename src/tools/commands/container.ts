import type { Command } from 'commander';
import type { ServerOptions } from '../server-settings.ts';
import { command, type Ends } from './frame.ts';
import { addServerOptions } from './server-options.ts';

export function addContainer(program: Command, ends: Ends): void {
  const container = command(program, 'container', 'Start several brokers, each with its own configuration file.');
  addServerOptions(container, 'port for mqadmin addBroker and removeBroker (default: 10811)')
    .option('-n, --namesrvAddr <addresses>', 'register all brokers with these name servers: host:port;host:port')
    .addHelpText(
      'after',
      `
The file names the brokers' files: brokerConfigPaths=broker-a.conf:broker-b.conf

Examples:
  gantry container -c container.conf
  gantry container -n 10.0.0.1:9876`,
    )
    .action(async (options: ServerOptions & { namesrvAddr?: string }) => {
      const { startContainer } = await import('../start-container.ts');
      ends(await startContainer(options, process.env));
    });
}
