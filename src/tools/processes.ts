// Asks the system about other processes. Linux has /proc for that. Elsewhere a program must be run: `ps`, or PowerShell on Windows.

import { execFile, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

const MAX_ASK_MS = 10_000;

export interface ProcessFacts {
  readonly parent: number;
  /** The command line. */
  readonly command: string;
}

/** Whether a process has this id. It may be a later one than the caller means, since ids are given out again. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that it is there, and belongs to someone else.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/** The fields of /proc/PID/stat from the third on; undefined if there is no such file. */
function statFields(pid: number): string[] | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The second field is a name in parentheses, which may hold anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  } catch {
    return undefined;
  }
}

/** On Linux, a text that tells a process from every later one with its id: its start in ticks since the boot. */
export function startMark(pid: number): string | undefined {
  return statFields(pid)?.[19];
}

/** On Linux, the present parent of a process. */
export function parentOf(pid: number): number | undefined {
  const parent = statFields(pid)?.[1];
  return parent === undefined ? undefined : Number(parent);
}

/** undefined if the process has ended, or the system does not tell. */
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

/** For how many seconds a process has been running; undefined if the system does not tell. This blocks while a program runs. */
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

/** The program that prints something about a process: these columns of `ps`, or on Windows the value of this expression. */
function question(pid: number, columns: readonly string[], expression: string): [program: string, words: string[]] {
  if (process.platform !== 'win32') return ['ps', [...columns.flatMap((name) => ['-o', `${name}=`]), '-p', `${pid}`]];
  const script = `Get-CimInstance Win32_Process -Filter 'ProcessId=${pid}' | ForEach-Object { ${expression} }`;
  // As Base64, the script needs no quoting.
  const encoded = Buffer.from(script, 'utf16le').toString('base64');
  return ['powershell.exe', ['-NoProfile', '-NonInteractive', '-EncodedCommand', encoded]];
}
