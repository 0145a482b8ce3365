// A program that calls the bundled command line once for each message of its parent. See commands.test.support.ts.

import { fileURLToPath } from 'node:url';
import type { Command, Outcome } from './commands.test.support.ts';

const PROGRAM = new URL('../../lib/gantry.js', import.meta.url);

let outcome: Outcome;
let count = 0;

for (const name of ['stdout', 'stderr'] as const) {
  process[name].write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
    outcome[name] += Buffer.from(chunk).toString();
    const done = rest.at(-1);
    if (typeof done === 'function') process.nextTick(done);
    return true;
  };
}

function answer(): void {
  outcome.code = Number(process.exitCode ?? 0);
  process.exitCode = 0;
  for (const stream of [process.stdout, process.stderr]) stream.removeAllListeners('error');
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.removeAllListeners(signal);
  // Windows can't remove the working directory of a process.
  process.chdir(import.meta.dirname);
  process.channel!.ref();
  process.send!(outcome);
}

process.on('disconnect', () => process.exit());
process.on('message', async ({ args, cwd, env }: Command) => {
  outcome = { code: 0, stdout: '', stderr: '' };
  process.chdir(cwd);
  for (const name of Object.keys(process.env)) delete process.env[name];
  Object.assign(process.env, env);
  process.argv = [process.execPath, fileURLToPath(PROGRAM), ...args];
  // With a new query, the program's first module runs again. All that it imports stays loaded.
  await import(`${PROGRAM}?${count++}`);
  // As in a process of its own, a command has ended only when nothing is left open.
  process.once('beforeExit', answer);
  process.channel!.unref();
});
