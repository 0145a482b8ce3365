import type { Command } from 'commander';
import type { ReplayCommandOptions } from '../replay.ts';
import { clientCommand, type Ends, wholeNumber } from './frame.ts';

export function addReplay(program: Command, ends: Ends): void {
  clientCommand(program, 'replay', 'Send the dead letters of a consumer group again, with their ids and keys.')
    .argument('<group>', 'consumer group that gave them up')
    .option('--to <topic>', 'send them to this topic, for all its groups; otherwise only to the group itself')
    .option('--count <n>', 'end after so many messages', wholeNumber)
    .option('--json', 'print results as lines of JSON')
    .option('--quiet', 'print no results')
    .addHelpText(
      'after',
      `
Dead letters stay where they are, and the next replay begins after those that were sent.
A group that consumes in order, or that pops without retries, gets them only with --to.

Examples:
  gantry replay GID_orders
  gantry replay GID_orders --to orders --count 10`,
    )
    .action(async (group: string, options: ReplayCommandOptions) => {
      const { replay } = await import('../replay.ts');
      ends(await replay(group, options));
    });
}
