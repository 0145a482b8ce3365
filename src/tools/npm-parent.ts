// A signal that ends `npm start` doesn't reach the script. So a server started by npm watches whether npm still runs.

import { factsOf, isAlive, parentOf } from './processes.ts';
import type { Environment } from './server-settings.ts';

const LOOK_MS = 250;
/** Matches scripts that are meant to outlive npm. */
const LIVES_ON = /&\s*$|\b(nohup|setsid)\b/;
/** Matches the command line of the shell in which npm runs a script: `sh -c`, or `cmd.exe /d /s /c`. */
const SHELL = /^\s*\S+ -c |\bcmd(\.exe)?"? (\/\w )*\/c /i;

/** Resolves when the npm that started this process has ended. Never, if there is none or we should outlive it. */
export async function npmGone(environment: Environment): Promise<string> {
  const script = environment['npm_lifecycle_script'];
  const parents = script === undefined || LIVES_ON.test(script) ? undefined : await parentsToNpm();
  return await new Promise((resolve) => {
    if (parents === undefined) return;
    const timer = setInterval(() => {
      if (areThere(parents)) return;
      clearInterval(timer);
      resolve('npm has gone');
    }, LOOK_MS);
    timer.unref();
  });
}

/** The process ids up to npm; undefined if npm is not our parent or grandparent. If the system does not tell, only the parent. */
async function parentsToNpm(): Promise<number[] | undefined> {
  const { ppid } = process;
  const parent = await factsOf(ppid);
  if (parent === undefined) return ppid > 1 ? [ppid] : undefined;
  if (!SHELL.test(parent.command)) return parent.command.includes('npm') ? [ppid] : undefined;
  const grandparent = await factsOf(parent.parent);
  return grandparent?.command.includes('npm') ? [ppid, parent.parent] : undefined;
}

/**
 * A process that has ended keeps its id until its own parent notices. Its children get a new parent at once, except on Windows. So
 * both are looked at.
 */
function areThere(parents: readonly number[]): boolean {
  const [parent, grandparent] = parents as [number, number?];
  if (process.ppid !== parent || !parents.every(isAlive)) return false;
  return grandparent === undefined || (parentOf(parent) ?? grandparent) === grandparent;
}
