// A signal that ends `npm start` doesn't reach the script. So a server started by npm watches whether npm still runs.

import { factsOf, isAlive, parentOf } from '../io/index.ts';
import type { EnvironmentVariables } from './server-settings.ts';

const POLL_INTERVAL_MS = 250;
/** Matches scripts that are meant to outlive npm. */
const OUTLIVES_NPM = /&\s*$|\b(nohup|setsid)\b/;
/** Matches the command line of the shell in which npm runs a script: `sh -c`, or `cmd.exe /d /s /c`. */
const SHELL = /^\s*\S+ -c |\bcmd(\.exe)?"? (\/\w )*\/c /i;

/**
 * Resolves when the npm that started this process has ended. It never resolves if npm has not started the process, or
 * if the script is meant to outlive npm.
 */
export async function npmGone(environment: EnvironmentVariables): Promise<string> {
  const script = environment['npm_lifecycle_script'];
  const parents = script === undefined || OUTLIVES_NPM.test(script) ? undefined : await parentsToNpm();
  return await new Promise((resolve) => {
    if (parents === undefined) return;
    const timer = setInterval(() => {
      if (areThere(parents)) return;
      clearInterval(timer);
      resolve('npm has gone');
    }, POLL_INTERVAL_MS);
    timer.unref();
  });
}

/**
 * Returns the ids of the processes above this one, up to npm, or undefined if npm is neither parent nor grandparent. If
 * the system gives no facts about the parent, the parent is assumed to be npm.
 */
async function parentsToNpm(): Promise<number[] | undefined> {
  const { ppid } = process;
  const parent = await factsOf(ppid);
  if (parent === undefined) return ppid > 1 ? [ppid] : undefined;
  if (!SHELL.test(parent.command)) return parent.command.includes('npm') ? [ppid] : undefined;
  const grandparent = await factsOf(parent.parent);
  return grandparent?.command.includes('npm') ? [ppid, parent.parent] : undefined;
}

/**
 * Whether these processes still run. Checking their ids is not enough, because an ended process keeps its id until its
 * parent collects the exit code. Its children get a new parent immediately, though (except on Windows). So the chain of
 * parents is checked too.
 */
function areThere(parents: readonly number[]): boolean {
  const [parent, grandparent] = parents as [number, number?];
  if (process.ppid !== parent || !parents.every(isAlive)) return false;
  return grandparent === undefined || (parentOf(parent) ?? grandparent) === grandparent;
}
