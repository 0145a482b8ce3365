// A signal that ends `npm start` doesn't reach the script. So a server started by npm watches whether npm still runs.

import { readFileSync } from 'node:fs';
import type { Environment } from './server-settings.ts';

const LOOK_MS = 250;
/** Matches scripts that are meant to outlive npm. */
const LIVES_ON = /&\s*$|\b(nohup|setsid)\b/;

/** Resolves when the npm that started this process has ended. Never, if there is none or we should outlive it. */
export function npmGone(environment: Environment): Promise<string> {
  return new Promise((resolve) => {
    const script = environment['npm_lifecycle_script'];
    if (script === undefined || LIVES_ON.test(script)) return;
    const parents = parentsToNpm();
    if (parents === undefined) return;
    const timer = setInterval(() => {
      if (`${parentsToNpm()}` === `${parents}`) return;
      clearInterval(timer);
      resolve('npm has gone');
    }, LOOK_MS);
    timer.unref();
  });
}

/** The process ids up to npm; undefined if npm is not our parent or grandparent. Without /proc, only the parent. */
function parentsToNpm(): number[] | undefined {
  const { ppid } = process;
  const words = commandOf(ppid);
  if (words === undefined) return ppid > 1 ? [ppid] : undefined;
  const parents = words[1] === '-c' ? [ppid, parentOf(ppid)] : [ppid];
  return commandOf(parents.at(-1)!)?.join(' ').includes('npm') ? parents : undefined;
}

function commandOf(pid: number): string[] | undefined {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0');
  } catch {
    return undefined;
  }
}

function parentOf(pid: number): number {
  try {
    // "12 (sh) S 11 ...": the name may hold anything.
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return Number(stat.slice(stat.lastIndexOf(')') + 4).split(' ')[0]);
  } catch {
    return 0;
  }
}
