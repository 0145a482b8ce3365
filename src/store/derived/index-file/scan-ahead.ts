// After a crash, a thread scans the newest index file while the main thread scans the log. It changes nothing. If the
// thread fails, the main thread does the scan.

import { SHARE_ENV, Worker } from 'node:worker_threads';
import { errorText, type Logger } from '../../../common/index.ts';
import { firstDoubtful, type IndexOptions } from './index-load.ts';
import type { UnitScan } from './index-scan.ts';

/** With fewer units, scanning is faster than starting a thread. */
const MIN_UNITS = 1_000_000;

/** The thread's input. */
export interface ScanTask {
  path: string;
  slots: number;
  units: number;
  minOffset: number;
  maxOffset: number;
}

/** The thread's result, which saves repeating the same scan. */
export interface ScannedAhead {
  path: string;
  minOffset: number;
  scan: UnitScan;
}

/** Starts the scan if there are many units and the disk is real. @throws GantryError IO, STORE_FILE_SIZE. */
export function scanAhead(options: IndexOptions, minUnits: number = MIN_UNITS): ScanAhead | undefined {
  if (options.lastExitClean) return undefined;
  const first = firstDoubtful(options);
  if (first === undefined || first.units < minUnits || !first.isReal) return undefined;
  const { slots, units } = options.layout;
  const { path, minOffset } = first;
  return new ScanAhead({ path, slots, units, minOffset, maxOffset: first.maxOffset }, options.logger);
}

export class ScanAhead {
  readonly #worker: Worker | undefined;
  readonly #scanned: Promise<ScannedAhead | undefined>;

  constructor(task: ScanTask, logger: Logger) {
    const lost = (cause: unknown): undefined => {
      logger.warn(`a thread that scans ${task.path} is not there (${errorText(cause)}): it is scanned later`);
    };
    try {
      const url = new URL('./scan-worker.js', import.meta.url);
      const worker = new Worker(url, { name: 'gantry-index', execArgv: [], env: SHARE_ENV, workerData: task });
      this.#worker = worker;
      this.#scanned = new Promise((resolve) => {
        const { path, minOffset } = task;
        worker.once('message', (scan: UnitScan) => resolve({ path, minOffset, scan }));
        worker.once('error', (error) => resolve(lost(error)));
        worker.once('exit', () => resolve(undefined));
      });
    } catch (error) {
      this.#scanned = Promise.resolve(lost(error));
    }
  }

  /** Waits for the thread's result. Returns undefined if the thread failed. */
  async end(): Promise<ScannedAhead | undefined> {
    const scanned = await this.#scanned;
    await this.close();
    return scanned;
  }

  async close(): Promise<void> {
    await this.#worker?.terminate();
  }
}
