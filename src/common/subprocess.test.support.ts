// The rig for a child process in a test. It keeps what the program prints, and kills the program if the test's own
// process ends first.

import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';

export interface SubprocessOptions {
  readonly cwd?: string | undefined;
  /** The whole environment. By default it is that of this process. */
  readonly env?: NodeJS.ProcessEnv | undefined;
  /** By default all three streams are pipes. Only what comes through a pipe is kept. */
  readonly stdio?: StdioOptions;
  /** After this time the program is killed. The limit only ends a run that hangs. */
  readonly timeoutMs?: number | undefined;
}

export interface Exit {
  code: number | null;
  signal: NodeJS.Signals | null;
}

/** An error message quotes so many characters from the end of each stream. */
const QUOTED_LENGTH = 1500;

const running = new Set<Subprocess>();

function killRunning(): void {
  for (const { child } of running) child.kill('SIGKILL');
}

export class Subprocess {
  readonly child: ChildProcess;
  stdout = '';
  stderr = '';
  /** Is set once the program has ended, and all its output has arrived. */
  exit: Exit | undefined;
  /** Rejects if the program cannot be started. */
  readonly exited: Promise<Exit>;
  readonly #watchers = new Set<() => void>();

  constructor(command: string, args: readonly string[], { cwd, env, stdio, timeoutMs }: SubprocessOptions = {}) {
    const child = spawn(command, args, { cwd, env, stdio: stdio ?? 'pipe', timeout: timeoutMs, killSignal: 'SIGKILL' });
    this.child = child;
    // The runner loads this module again for each test file, so a listener that stayed would be added many times.
    if (running.size === 0) process.on('exit', killRunning);
    running.add(this);
    // A program may end without having read its input.
    child.stdin?.on('error', () => {});
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream]?.setEncoding('utf8').on('data', (text: string) => {
        this[stream] += text;
        for (const watcher of this.#watchers) watcher();
      });
    }
    this.exited = new Promise((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code, signal) => {
        running.delete(this);
        if (running.size === 0) process.off('exit', killRunning);
        this.exit = { code, signal };
        resolve(this.exit);
      });
    });
    this.exited.catch(() => {});
  }

  /** Returns the programs that were started and have not ended. */
  static running(): Subprocess[] {
    return [...running];
  }

  /** Is -1 if the program could not be started. */
  get pid(): number {
    return this.child.pid ?? -1;
  }

  get hasEnded(): boolean {
    return this.exit !== undefined;
  }

  /** Resolves to the exit code, or to the name of the signal that has ended the program. */
  get ended(): Promise<number | string> {
    return this.exited.then(({ code, signal }) => code ?? signal!);
  }

  /** The end of what the program has printed. */
  get output(): string {
    return `${this.stdout.slice(-QUOTED_LENGTH)}${this.stderr.slice(-QUOTED_LENGTH)}`.trim();
  }

  /** Resolves to the first match in stdout or stderr, or to undefined if the program ends without one. */
  printed(pattern: RegExp): Promise<RegExpExecArray | undefined> {
    return new Promise((resolve, reject) => {
      const look = (): void => {
        const match = pattern.exec(this.stdout) ?? pattern.exec(this.stderr) ?? undefined;
        if (match === undefined && !this.hasEnded) return;
        this.#watchers.delete(look);
        resolve(match);
      };
      this.#watchers.add(look);
      this.exited.then(look, reject);
      look();
    });
  }

  /** Waits for the end, and returns stdout. @throws Error unless the exit code is 0 */
  async succeeded(): Promise<string> {
    const code = await this.ended;
    const command = this.child.spawnargs.join(' ').slice(0, 300);
    if (code !== 0) throw new Error(`${command} has ended with ${code}: ${this.output}`);
    return this.stdout;
  }

  /** Sends a signal, and waits for the end. */
  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | string> {
    this.child.kill(signal);
    return this.ended;
  }
}

/** Runs a program to its end, and returns its stdout. @throws Error unless the exit code is 0 */
export function outputOf(command: string, args: readonly string[], options?: SubprocessOptions): Promise<string> {
  return new Subprocess(command, args, options).succeeded();
}
