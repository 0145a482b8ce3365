// Compares concurrent `Store.append` calls with the raw `put`, both under SYNC_FLUSH: node dist/bench/store/store-append.js

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { Store } from '../../src/store/embedded/index.ts';
import { MessageStore, PutResult } from '../../src/store/index.ts';
import { putRequest } from '../../src/store/write/put/put-request.test.support.ts';

const IN_FLIGHT = 1000;
const ROUNDS = 200;

const folder = mkdtempSync(`${tmpdir()}/gantry-append-`);
const raw = await MessageStore.open({ storePathRootDir: `${folder}/raw`, flushDiskType: 'SYNC_FLUSH' });
const store = await Store.open(`${folder}/checked`);
for (const bytes of [100, 1024]) {
  const body = Buffer.alloc(bytes, 'x');
  const request = putRequest('notes', body);
  const result = new PutResult();
  const put = (): Promise<unknown> => {
    for (let i = 0; i < IN_FLIGHT; i++) raw.put(request, result);
    return new Promise((resolve) => raw.whenDurable(result.wroteOffset + result.wroteBytes, true, resolve));
  };
  const append = () => Promise.all(Array.from({ length: IN_FLIGHT }, () => store.append({ topic: 'notes', body })));
  const sides = [put, append].map((run) => ({ run, times: [] as number[] }));
  for (let round = 0; round < ROUNDS; round++) {
    for (const { run, times } of sides) {
      const began = performance.now();
      await run();
      times.push(performance.now() - began);
    }
  }
  for (const { run, times } of sides) {
    const medianMs = times.sort((a, b) => a - b)[ROUNDS / 2]!;
    console.log(`${bytes} bytes, ${run.name}: ${Math.round((1000 * IN_FLIGHT) / medianMs)} messages/s`);
  }
}
await Promise.all([raw.close(), store.close()]);
rmSync(folder, { recursive: true });
