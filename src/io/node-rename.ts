// Renames files on the real disk. Windows refuses a rename while another program has either file open, and a virus
// scanner or the search indexer opens every new file for a moment. So a refused rename is retried.

import * as fs from 'node:fs';
import { pause, systemClock } from '../common/index.ts';

const REFUSALS = new Set(['EPERM', 'EACCES', 'EBUSY']);
const PAUSE_MS = 10;
/**
 * Other systems meet a scanner only in a folder that Windows shares with them. There a refusal is usually permanent, so
 * they give up sooner.
 */
const MAX_RETRIES = process.platform === 'win32' ? 100 : 10;

function mayRetry(error: unknown, retries: number): boolean {
  return retries < MAX_RETRIES && REFUSALS.has((error as NodeJS.ErrnoException).code ?? '');
}

/** Blocks the thread between the attempts, because its callers rely on nothing else running meanwhile. */
export function renameFileSync(from: string, to: string): void {
  for (let retries = 0; ; retries++) {
    try {
      fs.renameSync(from, to);
      return;
    } catch (error) {
      if (!mayRetry(error, retries)) throw error;
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS);
  }
}

export async function renameFile(from: string, to: string): Promise<void> {
  for (let retries = 0; ; retries++) {
    try {
      return await fs.promises.rename(from, to);
    } catch (error) {
      if (!mayRetry(error, retries)) throw error;
    }
    await pause(systemClock, PAUSE_MS);
  }
}
