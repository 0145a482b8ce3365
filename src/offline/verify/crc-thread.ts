// Checks the CRCs of a log in a worker thread, since that takes about as long as all other work on the log. The thread
// opens the files itself, so it is used only on a real disk.

import { Worker } from 'node:worker_threads';
import { type FileSystem, nodeFileSystem } from '../../io/index.ts';
import { type Damage, LogCursor } from './log-cursor.ts';
import type { LogFiles, LogOptions } from './log-files.ts';

/** For a shorter log, checking is faster than starting a thread. */
const MIN_BYTES = 64 * 1024 * 1024;

export interface CrcTask extends LogOptions {
  root: string;
  knownEnd: number;
}

export interface CrcResult {
  damage: Damage[];
  records: number;
  end: number;
}

export interface CrcThread {
  result(): Promise<CrcResult>;
  stop(): Promise<unknown>;
}

export function checkCrcs(log: LogFiles): CrcResult {
  const damage: Damage[] = [];
  const cursor = new LogCursor(log, log.start, { onDamage: (found) => damage.push(found) });
  let records = 0;
  while (cursor.next()) records++;
  return { damage, records, end: cursor.position };
}

/** Returns undefined if a thread would not help: the caller then checks the CRCs itself. */
export function startCrcThread(fs: FileSystem, root: string, log: LogFiles, bytes: number): CrcThread | undefined {
  if (fs !== nodeFileSystem || bytes < MIN_BYTES || log.rejected.size > 0) return undefined;
  const task: CrcTask = { root, folders: log.folders, mappedFileSizeCommitLog: log.fileBytes, knownEnd: log.knownEnd };
  const worker = new Worker(new URL('./crc-worker.js', import.meta.url), { execArgv: [], workerData: task });
  const answer = new Promise<CrcResult | undefined>((resolve) => {
    worker.once('message', resolve);
    worker.once('error', () => resolve(undefined));
  });
  return { result: async () => (await answer) ?? checkCrcs(log), stop: () => worker.terminate() };
}
