import type { Command } from 'commander';
import type { ControllerCommandOptions } from '../start-controller.ts';
import { command, type Ends } from './frame.ts';
import { addServerOptions } from './server-options.ts';

export function addController(program: Command, ends: Ends): void {
  const controller = command(program, 'controller', 'Start a controller, which elects the masters of brokers.');
  addServerOptions(controller, 'port of a controller without a file (default: 9878)')
    .option('--store <directory>', 'keep its log here (default: ./gantry-controller, or ~/DLedgerController with -c)')
    .addHelpText(
      'after',
      `
Examples:
  gantry controller
  gantry controller -c controller-n0.conf`,
    )
    .action(async (options: ControllerCommandOptions) => {
      const { startController } = await import('../start.ts');
      ends(await startController(options));
    });
}
