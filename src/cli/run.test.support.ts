// Runs the program in processes of its own, in a folder that is also its home folder.

import assert from 'node:assert/strict';
import type { ChildProcessWithoutNullStreams } from 'node:child_process';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { after } from 'node:test';
import { fileURLToPath } from 'node:url';
import { Subprocess } from '../common/subprocess.test.support.ts';
import { type Outcome, runCommand } from './commands.test.support.ts';

export const program: string = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
export const base: string = fs.mkdtempSync(`${tmpdir()}/gantry-cli-`);

// A server that still runs would make new files while the folder is being removed.
after(async () => {
  await Promise.all(Subprocess.running().map((run) => run.stop('SIGKILL')));
  // The child processes of a killed server stop by themselves, and write a few files as they do.
  await fs.promises.rm(base, { recursive: true, force: true, maxRetries: 20 });
});

/** A command of `gantry`, with pipes for all three streams. */
export class Run extends Subprocess {
  declare readonly child: ChildProcessWithoutNullStreams;

  /** `launcher` is a command that runs the rest of its arguments, as `nice` does. */
  constructor(
    args: readonly string[],
    environment: Record<string, string> = {},
    script: string = program,
    launcher: readonly string[] = [],
    limitMs = 60_000,
  ) {
    const [command, ...rest] = [...launcher, process.execPath, script, ...args];
    const env = { PATH: process.env['PATH'], HOME: base, USERPROFILE: base, ...environment };
    super(command!, rest, { cwd: base, env, timeoutMs: limitMs });
  }

  /** Resolves with the match once stdout or stderr holds it. Fails when the command ends before. */
  async until(pattern: RegExp): Promise<RegExpExecArray> {
    return (await this.printed(pattern)) ?? assert.fail(`ended without ${pattern}: ${this.stdout}${this.stderr}`);
  }

  /** Resolves to the exit code, or to null if a signal has ended the command. */
  async end(): Promise<number | null> {
    return (await this.exited).code;
  }
}

/** Runs a command that needs no input and no signal, which is much quicker than a `Run`. */
export function complete(args: readonly string[], environment: Record<string, string> = {}): Promise<Outcome> {
  return runCommand(args, { PATH: process.env['PATH'], HOME: base, USERPROFILE: base, ...environment }, base);
}

export async function succeed(args: readonly string[], input?: string): Promise<string> {
  if (input === undefined) {
    const { code, stdout, stderr } = await complete(args);
    assert.equal(code, 0, stderr);
    return stdout;
  }
  const run = new Run(args);
  run.child.stdin.end(input);
  assert.equal(await run.end(), 0, run.stderr);
  return run.stdout;
}

export async function startServer(store: string, ...more: string[]): Promise<{ run: Run; namesrv: string }> {
  const run = new Run(['start', '--store', store, '--port', '0', '--namesrv-port', '0', ...more]);
  const [, namesrv] = await run.until(/name server +(\S+:\d+)[\s\S]*Ctrl-C stops it/);
  return { run, namesrv: namesrv! };
}

/** A process that has ended keeps its id until its parent notices. Linux then shows the state Z. */
export function hasEnded(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return process.platform === 'linux' && /\) Z /.test(fs.readFileSync(`/proc/${pid}/stat`, 'latin1'));
  } catch {
    return true;
  }
}
