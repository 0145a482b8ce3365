// Asks the system about other processes. Linux has /proc for that. Elsewhere a program must be run: `ps`, or PowerShell
// on Windows.

import { execFile, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const MAX_ASK_MS = 10_000;

export interface ProcessFacts {
  readonly parent: number;
  /** The command line. */
  readonly command: string;
}

/** Whether a process has this id. Ids are reused, so it may not be the process that the caller has in mind. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process exists, and belongs to someone else.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** Returns the fields of /proc/PID/stat from the third on, or undefined if there is no such file. */
function statFields(pid: number): string[] | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is a name in parentheses, which may hold anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return undefined;
  }
}

/**
 * Returns when a process started, in ticks since the boot. This distinguishes it from a later process with the same id.
 * It works only on Linux.
 */
export function startMark(pid: number): string | undefined {
  return statFields(pid)?.[19];
}

/** Returns the present parent of a process. It works only on Linux. */
export function parentOf(pid: number): number | undefined {
  const parent = statFields(pid)?.[1];
  return parent === undefined ? undefined : Number(parent);
}

/** Resolves with undefined if the process has ended, or if the system gives no answer. */
export async function factsOf(pid: number): Promise<ProcessFacts | undefined> {
  try {
    const command = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
    return { parent: parentOf(pid) ?? 0, command };
  } catch {
    const [program, words] = question(pid, ['ppid', 'args'], '"$($_.ParentProcessId) $($_.CommandLine)"');
    const answer = await new Promise<string>((resolve) => {
      execFile(program, words, { timeout: MAX_ASK_MS, windowsHide: true }, (_error, text) => resolve(text));
    }).catch(() => '');
    const [, parent, command] = /^\s*(\d+)\s(.*)/s.exec(answer) ?? [];
    return command === undefined ? undefined : { parent: Number(parent), command };
  }
}

/**
 * Returns for how many seconds a process has been running, or undefined if the system gives no answer. This may run a
 * program, and blocks until that has ended.
 */
export function secondsRunning(pid: number): number | undefined {
  const [program, words] = question(pid, ['etime'], '[int]((Get-Date) - $_.CreationDate).TotalSeconds');
  try {
    const options = { timeout: MAX_ASK_MS, windowsHide: true, encoding: 'utf8' } as const;
    return parseElapsed(execFileSync(program, words, { ...options, stdio: ['ignore', 'pipe', 'ignore'] }));
  } catch {
    return undefined;
  }
}

/** Reads `[[[days-]hours:]minutes:]seconds`. */
export function parseElapsed(text: string): number | undefined {
  if (!/^\d+([-:]\d+){0,3}$/.test(text.trim())) return undefined;
  const [seconds = 0, minutes = 0, hours = 0, days = 0] = text.trim().split(/[-:]/).map(Number).reverse();
  return ((days * 24 + hours) * 60 + minutes) * 60 + seconds;
}

/**
 * Returns the command that prints facts about a process: these columns of `ps`, or on Windows the value of this
 * PowerShell expression.
 */
function question(pid: number, columns: readonly string[], expression: string): [program: string, words: string[]] {
  if (process.platform !== 'win32') return ['ps', [...columns.flatMap((name) => ['-o', `${name}=`]), '-p', `${pid}`]];
  const script = `Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}' | ForEach-Object { ${expression} }`;
  // As Base64, the script needs no quoting.
  const encoded = Buffer.from(script, 'utf16le').toString('base64');
  return ['powershell.exe', ['-NoProfile', '-NonInteractive', '-EncodedCommand', encoded]];
}
