// Runs built test files side by side, each in a process of its own, and adds up their results.

import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';

const NODE_OPTIONS = ['--experimental-vm-modules', '--disable-warning=ExperimentalWarning', '--test-reporter=spec'];
const LOADER = join(import.meta.dirname, 'load-test.js');
/** This only ends a file that hangs. */
const MAX_FILE_MS = 600_000;
/** A child that a test has left behind may keep the output open. */
const MAX_DRAIN_MS = 5000;

interface Result {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly output: string;
}

function runFile(file: string): Promise<Result> {
  const child = spawn(process.execPath, [...NODE_OPTIONS, LOADER, file], { stdio: ['ignore', 'pipe', 'pipe'] });
  const streams = [child.stdout, child.stderr];
  let output = '';
  const note = (text: string): void => {
    output += text;
  };
  for (const stream of streams) stream.setEncoding('utf8').on('data', note);
  const limit = setTimeout(() => {
    note(`it was stopped after ${MAX_FILE_MS / 1000} s\n`);
    child.kill('SIGKILL');
  }, MAX_FILE_MS);
  child.on('error', (error) => note(`${error.message}\n`));
  child.on('exit', () => {
    for (const stream of streams) setTimeout(() => stream.destroy(), MAX_DRAIN_MS).unref();
  });
  return new Promise((resolve) => {
    child.on('close', (code, signal) => {
      clearTimeout(limit);
      const count = (word: string): number =>
        Number([...output.matchAll(new RegExp(`ℹ ${word} (\\d+)`, 'g'))].at(-1)?.[1] ?? 0);
      const isBroken = code !== 0 || count('tests') === 0;
      if (isBroken) note(`it has ended with ${signal ?? code}, and reported ${count('tests')} tests\n`);
      const failed = Math.max(count('fail') + count('cancelled'), Number(isBroken));
      resolve({ passed: count('pass'), failed, skipped: count('skipped'), output });
    });
  });
}

/** Starts the files in their order. Prints the output of those that fail, or of all if `isVerbose`. Returns the exit code. */
export async function runTests(files: readonly string[], isVerbose: boolean): Promise<number> {
  const sum = { passed: 0, failed: 0, skipped: 0 };
  const failedFiles: string[] = [];
  const queue = [...files];
  const work = async (): Promise<void> => {
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const startMs = performance.now();
      const result = await runFile(file);
      const { failed, output, passed, skipped } = result;
      for (const key of ['passed', 'failed', 'skipped'] as const) sum[key] += result[key];
      if (failed > 0) failedFiles.push(file);
      const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
      const counts = `${passed} passed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
      console.log(`${failed > 0 ? 'FAIL' : 'ok  '}  ${file} (${counts}, ${seconds} s)`);
      if (failed > 0 || isVerbose) console.log(output.replaceAll(/^(?=.)/gm, '      '));
    }
  };
  // One more than there are cores, since many tests wait for a timer or the disk.
  await Promise.all(Array.from({ length: availableParallelism() + 1 }, work));
  for (const file of failedFiles) console.log(`failed: ${file}`);
  console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
  return sum.failed === 0 ? 0 : 1;
}
