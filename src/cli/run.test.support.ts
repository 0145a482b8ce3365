// Runs the program in processes of its own, in a folder that is also its home folder.

import assert from 'node:assert/strict';
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { after } from 'node:test';
import { fileURLToPath } from 'node:url';
import { type Outcome, runCommand } from './commands.test.support.ts';

export const program: string = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
export const base: string = fs.mkdtempSync(`${tmpdir()}/gantry-cli-`);

const runs: Run[] = [];
// A server that still runs would make new files while the folder is being removed.
after(async () => {
  await Promise.all(runs.map((run) => run.stop('SIGKILL')));
  // The child processes of a killed server stop by themselves, and write a few files as they do.
  await fs.promises.rm(base, { recursive: true, force: true, maxRetries: 20 });
});

/** A running command with all that it has written. */
export class Run {
  readonly child: ChildProcessWithoutNullStreams;
  stdout = '';
  stderr = '';
  readonly #closed: Promise<number | null>;

  /** `launcher` is a command that runs the rest of its arguments, as `nice` does. */
  constructor(
    args: readonly string[],
    environment: Record<string, string> = {},
    script: string = program,
    launcher: readonly string[] = [],
    limitMs = 60_000,
  ) {
    const [command, ...rest] = [...launcher, process.execPath, script, ...args];
    this.child = spawn(command!, rest, {
      cwd: base,
      env: { PATH: process.env['PATH'], HOME: base, USERPROFILE: base, ...environment },
      timeout: limitMs,
    });
    this.child.stdout.setEncoding('utf8').on('data', (text) => {
      this.stdout += text;
    });
    this.child.stderr.setEncoding('utf8').on('data', (text) => {
      this.stderr += text;
    });
    this.child.stdin.on('error', () => {});
    runs.push(this);
    this.#closed = new Promise((resolve) => this.child.on('close', (code) => resolve(code)));
  }

  /** Resolves with the match once stdout or stderr holds it. Fails when the command ends before. */
  async until(pattern: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const match = pattern.exec(this.stdout) ?? pattern.exec(this.stderr);
      if (match !== null) return match;
      const more = [once(this.child.stdout, 'data'), once(this.child.stderr, 'data')];
      const ended = await Promise.race([...more.map((wait) => wait.then(() => false)), this.#closed.then(() => true)]);
      assert.ok(
        !ended || pattern.test(this.stdout + this.stderr),
        `ended without ${pattern}: ${this.stdout}${this.stderr}`,
      );
    }
  }

  end(): Promise<number | null> {
    return this.#closed;
  }

  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.child.kill(signal);
    return this.#closed;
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
