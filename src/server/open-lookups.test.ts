import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { base, Run } from '../cli/run.test.support.ts';

/**
 * When the command has returned, this blocks the only thread of the pool, as a silent DNS server would, and starts a
 * look-up behind it. Nobody ever opens the other end of the pipe.
 */
const SILENT_DNS = `process.on('removeListener', (event) => {
  if (event !== 'beforeExit') return;
  require('node:fs').open('never.fifo', 'r', () => {});
  require('node:dns').lookup('localhost', () => {});
});`;

test('a server that has stopped exits although a look-up hangs', { skip: process.platform === 'win32' }, async () => {
  execFileSync('mkfifo', [`${base}/never.fifo`]);
  writeFileSync(`${base}/silent-dns.cjs`, SILENT_DNS);
  const environment = { NODE_OPTIONS: '--require ./silent-dns.cjs', UV_THREADPOOL_SIZE: '1' };
  const run = new Run(['namesrv', '--host', '127.0.0.1', '--port', '0'], environment);
  await run.until(/Ctrl-C stops it/);
  assert.equal(await run.stop(), 0);
});
