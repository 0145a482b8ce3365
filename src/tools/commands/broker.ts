import type { Command } from 'commander';
import type { BrokerOptions } from '../server-settings.ts';
import { command, type Ends } from './frame.ts';
import { addBrokerOptions, addServerOptions } from './server-options.ts';

export function addBroker(program: Command, ends: Ends): void {
  addBrokerOptions(addServerOptions(command(program, 'broker', 'Start a broker.'), 'port (default: 10911)'))
    .addHelpText(
      'after',
      `
Examples:
  gantry broker -n 10.0.0.1:9876
  gantry broker -c broker.conf
  gantry broker -c broker.conf -m`,
    )
    .action(async (options: BrokerOptions) => {
      const { startBroker } = await import('../start.ts');
      ends(await startBroker(options, process.env));
    });
}
