// Runs test files one after another in a child process, and starts a new one when the last has ended.

import { type ChildProcess, fork } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Job, Order, Report, Verdict } from './messages.ts';

const NODE_OPTIONS = [
  '--experimental-vm-modules',
  '--disable-warning=ExperimentalWarning',
  `--test-reporter=${new URL('reporter.js', import.meta.url)}`,
];
/**
 * A file that changes or measures its process gets one of its own. So does one that uses RocksDB's library
 * directly, whose block cache would know the tables of earlier files.
 */
const NEEDS_OWN_PROCESS =
  /process\.(on|once|umask|chdir|sete[ug]id|memoryUsage|getActiveResourcesInfo)\b|process\.env\S* = |globalThis|prototype\.\w+ = |mock\.timers|syncBuiltinESMExports|requireRocksDbLibrary|node:(v8|inspector)|\/proc\/self/;
/** This only ends a test that hangs. */
const MAX_TEST_MS = 400_000;
/** The wait for the last words of a process. A child that a test has left behind may keep the output open. */
const MAX_DRAIN_MS = 5000;
const SIGNS: Record<Verdict, string> = { passed: '✔', failed: '✖', skipped: '-' };

export interface Result extends Record<Verdict, number> {
  hangs: boolean;
  output: string;
}

export interface RunOptions {
  readonly maxTestMs?: number;
  readonly stopsAtFailure?: boolean;
  readonly listen?: (report: Report) => void;
}

export class TestProcess {
  readonly #sources: Readonly<Record<string, string>> | undefined;
  #free: ChildProcess | undefined;

  /** `sources` replace the built modules at their absolute paths. */
  constructor(sources?: Readonly<Record<string, string>>) {
    this.#sources = sources;
  }

  async run(job: Job, options: RunOptions = {}): Promise<Result> {
    const isAlone = NEEDS_OWN_PROCESS.test(readFileSync(job.file, 'utf8'));
    const child = !isAlone && this.#free?.connected ? this.#free : this.#start();
    send(child, { kind: 'run', job: { ...job, file: resolve(job.file) } });
    const result = await resultOf(child, options);
    if (isAlone) release(child);
    else this.#free = child;
    return result;
  }

  close(): void {
    release(this.#free);
  }

  #start(): ChildProcess {
    const program = join(import.meta.dirname, 'child.js');
    const child = fork(program, { execArgv: NODE_OPTIONS, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.setEncoding('utf8');
      child.on('exit', () => setTimeout(() => stream.destroy(), MAX_DRAIN_MS).unref());
    }
    if (this.#sources !== undefined) send(child, { kind: 'replace', sources: this.#sources });
    return child;
  }
}

function release(child: ChildProcess | undefined): void {
  if (child?.connected) child.disconnect();
}

/** A process that has ended is reported by its `close` event. */
function send(child: ChildProcess, order: Order): void {
  child.send(order, () => {});
}

/** Returns how long a process has waited for a core, which is no sign of a hang. Only Linux tells. */
function starvedMs({ pid }: ChildProcess): number {
  try {
    return Number(readFileSync(`/proc/${pid}/schedstat`, 'latin1').split(' ')[1]) / 1e6;
  } catch {
    return 0;
  }
}

function resultOf(child: ChildProcess, options: RunOptions): Promise<Result> {
  const { maxTestMs = MAX_TEST_MS, stopsAtFailure, listen } = options;
  const result: Result = { passed: 0, failed: 0, skipped: 0, hangs: false, output: '' };
  let step = 'the loading of the file';
  let isComplete = false;
  let lastWords: NodeJS.Timeout | undefined;
  const note = (text: string): void => {
    result.output += text;
  };
  const kill = (text: string): void => {
    note(text);
    child.kill('SIGKILL');
  };
  const stop = (): void => {
    result.hangs = true;
    note(`${step} has not ended within ${maxTestMs / 1000} s\n`);
    send(child, { kind: 'explain' });
    lastWords = setTimeout(kill, stopsAtFailure ? 0 : MAX_DRAIN_MS, 'its event loop is blocked\n');
  };
  let limit: NodeJS.Timeout | undefined;
  const stopAfter = (ms: number): void => {
    const before = starvedMs(child);
    clearTimeout(limit);
    limit = setTimeout(() => {
      const lostMs = starvedMs(child) - before;
      if (lostMs > maxTestMs / 10) stopAfter(lostMs);
      else stop();
    }, ms);
  };
  stopAfter(maxTestMs);

  return new Promise((done) => {
    const end = (code: number | null, signal?: string | null): void => {
      clearTimeout(limit);
      clearTimeout(lastWords);
      child.off('message', hear).off('close', end);
      for (const stream of [child.stdout!, child.stderr!]) stream.off('data', note);
      if (result.failed === 0 && (code !== 0 || !isComplete || result.passed + result.skipped === 0)) {
        note(`the process has ended with ${signal ?? code} in ${step}, after ${result.passed} tests\n`);
        result.failed++;
      }
      done(result);
    };
    const hear = (report: Report): void => {
      listen?.(report);
      if (report.kind === 'begun' || report.kind === 'complete') {
        isComplete = report.kind === 'complete';
        step = report.kind === 'begun' ? `the test "${report.title}"` : 'the work that the tests have left behind';
        if (!result.hangs) stopAfter(maxTestMs);
      } else if (report.kind === 'ended') {
        const { error, ms, title, verdict } = report;
        result[verdict]++;
        note(`${SIGNS[verdict]} ${title} (${Math.round(ms)} ms)\n${error && `${error.replaceAll(/^/gm, '  ')}\n`}`);
        if (verdict === 'failed' && stopsAtFailure) kill('');
      } else if (report.kind === 'pending') kill(report.resources.map((text) => `  pending: ${text}\n`).join(''));
      else if (report.kind === 'free' && !result.hangs) end(0);
    };
    for (const stream of [child.stdout!, child.stderr!]) stream.on('data', note);
    child.on('message', hear).on('close', end);
  });
}
