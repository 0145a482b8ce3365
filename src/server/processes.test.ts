import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { HIDE_PROC } from '../io/processes.test.support.ts';
import { parseElapsed, secondsRunning } from '../io/processes.ts';

test('the times that ps and PowerShell print', () => {
  assert.deepEqual(['17\r\n', '  01:02\n', '03:00:01', '2-00:00:05'].map(parseElapsed), [17, 62, 10_801, 172_805]);
  assert.deepEqual(['', 'no such process'].map(parseElapsed), [undefined, undefined]);
});

test('without /proc, a server notices the end of an npm whose shell lives on', async (t) => {
  if (secondsRunning(process.pid) === undefined) return t.skip('ps is not installed here');
  const module = new URL('./npm-parent.js', import.meta.url).href;
  // The server says when the last of its two questions to `ps` is answered.
  const server = `${HIDE_PROC}
    const children = require('node:child_process'), { execFile } = children;
    let answers = 0;
    children.execFile = (...words) => execFile(...words).on('close', () => ++answers === 2 && console.log('watching'));
    require('node:module').syncBuiltinESMExports();
    const alive = setTimeout(() => console.log('not noticed'), 30_000);
    import(${JSON.stringify(module)}).then(async ({ npmGone }) => {
      console.log(await npmGone({ npm_lifecycle_script: 'gantry start' }));
      clearTimeout(alive);
    });`;
  const script = `require('node:child_process').spawn('sh', ['-c', '"$NODE" -e "$SERVER"; true'], { stdio: 'inherit' })`;
  const env = { ...process.env, NODE: process.execPath, SERVER: server };
  const npm = spawn(process.execPath, ['-e', script, 'npm'], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  let text = '';
  npm.stdout.on('data', (bytes) => {
    text += bytes;
    npm.kill('SIGKILL');
  });
  await once(npm.stdout, 'close');
  assert.equal(text, 'watching\nnpm has gone\n');
});
