// Loaded into each server of `--machines`, and into its threads. While the working directory has a file `disk-hangs`, no
// sync returns, as on a network volume that has lost its server. A sync on the event loop blocks that too.

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import threads, { type WorkerOptions } from 'node:worker_threads';

const LOOK_MS = 50;
const hangs = (): boolean => fs.existsSync('disk-hangs');

for (const name of ['fsync', 'fdatasync'] as const) {
  const inPool = fs[name];
  const blocking = fs[`${name}Sync`];
  const later = (fd: number, done: fs.NoParamCallback): void => {
    if (hangs()) setTimeout(later, LOOK_MS, fd, done);
    else inPool(fd, done);
  };
  const now = (fd: number): void => {
    while (hangs()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, LOOK_MS);
    blocking(fd);
  };
  Object.assign(fs, { [name]: later, [`${name}Sync`]: now });
}

class Worker extends threads.Worker {
  constructor(script: string | URL, options?: WorkerOptions) {
    super(script, { ...options, execArgv: ['--import', import.meta.url] });
  }
}
Object.assign(threads, { Worker });
syncBuiltinESMExports();
