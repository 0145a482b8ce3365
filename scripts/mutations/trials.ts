// Finds out which mutants a test file notices. The file runs with all survivors switched on, so they cost one run
// together. When a test fails, each mutant that it has reached is tried alone. A mutant counts as noticed only if a test
// fails with it alone, and passes without it. Two mutants that hide each other can therefore only lower the score.

import { newList } from '../../src/common/index.ts';
import type { Job } from '../runner/messages.ts';
import { TestProcess } from '../runner/test-process.ts';

/** With a mutant, a test hangs if it takes this many times as long as without, plus the spare time. */
const HANG_FACTOR = 3;
const SPARE_MS = 15_000;

interface Trial {
  readonly hasFailed: boolean;
  readonly hangs: boolean;
  readonly ms: number;
  /** The test that has failed, or else the last that began. It is empty while the file is loaded. */
  readonly title: string;
  /** The mutants that each test has reached. */
  readonly reached: ReadonlyMap<string, number[]>;
}

export class Trials {
  readonly survivors: Set<number>;
  readonly reached: Set<number> = new Set();
  readonly #process: TestProcess;
  readonly #onNoticed: (mutant: number, by: string) => void;

  constructor(
    sources: Record<string, string>,
    mutants: Iterable<number>,
    onNoticed: (mutant: number, by: string) => void,
  ) {
    this.#process = new TestProcess(sources);
    this.survivors = new Set(mutants);
    this.#onNoticed = onNoticed;
  }

  /** Returns false if the file fails without a mutant, and so says nothing. */
  async runFile(file: string, expectedMs: number): Promise<boolean> {
    while (this.survivors.size > 0) {
      const { size } = this.survivors;
      const { hasFailed, reached, title } = await this.#run({ file, mutants: [...this.survivors] }, expectedMs);
      if (!hasFailed) break;
      await this.#tryEach({ file, only: [title] }, reached.get(title));
      // The test depends on an earlier one, or it takes several mutants to fail it.
      if (this.survivors.size === size) return await this.#tryEach({ file });
    }
    return true;
  }

  close(): void {
    this.#process.close();
  }

  async #tryEach(job: Job, suspects?: readonly number[]): Promise<boolean> {
    const sound = await this.#run(job);
    if (sound.hasFailed) return false;
    for (const mutant of new Set(suspects ?? [...sound.reached.values()].flat())) {
      if (!this.survivors.has(mutant)) continue;
      const { hangs, hasFailed, title } = await this.#run({ ...job, mutants: [mutant] }, sound.ms);
      if (!hasFailed) continue;
      this.survivors.delete(mutant);
      this.#onNoticed(mutant, `${job.file} ${hangs ? 'hangs' : 'fails'}: ${title}`);
    }
    return true;
  }

  async #run(job: Job, expectedMs?: number): Promise<Trial> {
    const startMs = performance.now();
    const reached = new Map<string, number[]>();
    let running = '';
    let failing: string | undefined;
    const { failed, hangs } = await this.#process.run(job, {
      ...(expectedMs !== undefined && { maxTestMs: HANG_FACTOR * expectedMs + SPARE_MS }),
      stopsAtFailure: true,
      listen: (report) => {
        if (report.kind === 'begun') running = report.title;
        else if (report.kind === 'ended' && report.verdict === 'failed') failing ??= report.title;
        else if (report.kind === 'reached') {
          reached.getOrInsertComputed(running, newList).push(report.mutant);
          this.reached.add(report.mutant);
        }
      },
    });
    return { hasFailed: failed > 0, hangs, ms: performance.now() - startMs, title: failing ?? running, reached };
  }
}
