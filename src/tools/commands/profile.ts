import type { Command } from 'commander';
import type { ProfileOptions } from '../health/profile.ts';
import { command, type Ends, helpText, wholeNumber } from './frame.ts';

export function addProfile(program: Command, ends: Ends): void {
  command(program, 'profile', 'Take the stack and a CPU profile of servers on this machine, also of stuck ones.')
    .argument('[pid...]', 'process ids (default: all servers)', (id, ids: number[] = []) => [...ids, wholeNumber(id)])
    .option('--seconds <n>', 'length of the profile', wholeNumber, 5)
    .option('--out <directory>', 'where the .cpuprofile files go', '.')
    .option('--json', 'print JSON')
    .addHelpText(
      'after',
      helpText({
        notes: "Run it as the server's user or as root. It uses a local socket, and opens no port.",
        failsIf: 'there is no server, or one did not answer',
        examples: ['gantry profile', 'gantry profile 4711 --seconds 30 --out /tmp'],
      }),
    )
    .action(async (pids: number[] | undefined, options: ProfileOptions) => {
      const { profile } = await import('../health/profile.ts');
      ends(await profile(pids ?? [], options));
    });
}
