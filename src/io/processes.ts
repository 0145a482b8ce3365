// Asks the system about other processes. Linux has /proc for that. Elsewhere a program must be run: `ps`, or PowerShell
// on Windows.

import { execFile, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { attempt } from '../common/index.ts';
import { parentOf } from './process-identity.ts';

const MAX_ASK_MS = 10_000;

export interface ProcessFacts {
  readonly parent: number;
  /** The command line. */
  readonly command: string;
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
  return attempt(() => {
    const options = { timeout: MAX_ASK_MS, windowsHide: true, encoding: 'utf8' } as const;
    return parseElapsed(execFileSync(program, words, { ...options, stdio: ['ignore', 'pipe', 'ignore'] }));
  });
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
