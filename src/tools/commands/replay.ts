import type { Command } from 'commander';
import type { ReplayCommandOptions } from '../replay.ts';
import { clientCommand, type Ends, wholeNumber } from './frame.ts';

/** `gantry replay` is the released spelling of `gantry dead-letters replay`. */
export function addReplay(parent: Command, ends: Ends): void {
  const help = {
    notes: `Dead letters stay where they are, and the next replay begins after those that were sent.
A group that consumes in order, or that pops without retries, gets them only with --to.`,
    failsIf: 'a dead letter could not be sent',
    examples: ['gantry dead-letters replay GID_orders', 'gantry dead-letters replay GID_orders --to orders --count 10'],
    json: 'print results as lines of JSON',
  };
  const description = 'Send the dead letters of a consumer group again, with their ids and keys.';
  clientCommand(parent, 'replay', description, help, parent.parent === null)
    .argument('<group>', 'the consumer group that failed to process them')
    .option('--to <topic>', 'send them to this topic, for all its groups; otherwise only to the group itself')
    .option('--count <n>', 'end after so many messages', wholeNumber)
    .option('--quiet', 'print no results')
    .action(async (group: string, options: ReplayCommandOptions) => {
      const { replay } = await import('../replay.ts');
      ends(await replay(group, options));
    });
}
