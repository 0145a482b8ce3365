import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { until } from '../common/until.test.support.ts';
import { isAlive } from './process-identity.ts';

test('a zombie is not alive', { skip: process.platform !== 'linux' }, async (t) => {
  // The shell becomes a program that never waits for its child.
  const parent = spawn('sh', ['-c', 'sleep 600 & echo $!; exec sleep 600']);
  t.after(() => parent.kill());
  const pid = Number(String(await once(parent.stdout, 'data')));
  await until(() => readFileSync(`/proc/${parent.pid}/comm`, 'utf8') === 'sleep\n');
  assert.equal(isAlive(pid), true);
  process.kill(pid, 'SIGKILL');
  await until(() => /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8')));
  assert.equal(isAlive(pid), false);
});
