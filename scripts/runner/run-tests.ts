// Runs built test files side by side, and adds up their results.

import { availableParallelism } from 'node:os';
import { TestProcess } from './test-process.ts';

export interface RunTestsOptions {
  /** Whether the output of files that pass is printed too. */
  readonly isVerbose?: boolean;
  /** The default is one more than there are cores, since many tests wait for a timer or the disk. */
  readonly jobs?: number | undefined;
  /** Receives the seconds of each file that passes. */
  readonly durations?: Map<string, number>;
}

/** Starts the files in their order, and returns the exit code. */
export async function runTests(files: readonly string[], options: RunTestsOptions = {}): Promise<number> {
  const { isVerbose, jobs = availableParallelism() + 1, durations } = options;
  const sum = { passed: 0, failed: 0, skipped: 0 };
  const failedFiles: string[] = [];
  const queue = [...files];
  const work = async (): Promise<void> => {
    const child = new TestProcess();
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const startMs = performance.now();
      const result = await child.run({ file });
      const { failed, output, passed, skipped } = result;
      for (const key of ['passed', 'failed', 'skipped'] as const) sum[key] += result[key];
      if (failed > 0) failedFiles.push(file);
      const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
      if (failed === 0) durations?.set(file, Number(seconds));
      const counts = `${passed} passed${skipped > 0 ? `, ${skipped} skipped` : ''}`;
      console.log(`${failed > 0 ? 'FAIL' : 'ok  '}  ${file} (${counts}, ${seconds} s)`);
      if (failed > 0 || isVerbose) console.log(output.replaceAll(/^(?=.)/gm, '      '));
    }
    child.close();
  };
  await Promise.all(Array.from({ length: jobs }, work));
  for (const file of failedFiles) console.log(`failed: ${file}`);
  console.log(`${sum.passed} passed, ${sum.failed} failed, ${sum.skipped} skipped`);
  return sum.failed === 0 ? 0 : 1;
}
