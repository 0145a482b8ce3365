import type { Command } from 'commander';
import type { ServerOptions } from '../server-settings.ts';
import { command, type Ends } from './frame.ts';
import { addServerOptions } from './server-options.ts';

export function addNamesrv(program: Command, ends: Ends): void {
  addServerOptions(command(program, 'namesrv', 'Start a name server.'), 'port (default: 9876)')
    .addHelpText(
      'after',
      `
Examples:
  gantry namesrv
  gantry namesrv -c namesrv.conf --port 9877`,
    )
    .action(async (options: ServerOptions) => {
      const { startNamesrv } = await import('../start.ts');
      ends(await startNamesrv(options));
    });
}
