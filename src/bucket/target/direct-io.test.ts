import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';

const skip = process.platform !== 'linux' && 'only Linux has direct reads and writes';

test('a process with a limited address space reserves none of it for aligned bytes', { skip }, () => {
  const module = JSON.stringify(new URL('./direct-io.js', import.meta.url).href);
  const script = `import(${module}).then(({ alignedBytes }) => console.log(alignedBytes(70_000).buffer.byteLength + ''))`;
  // This limit of 64 GB has room for WebAssembly's memory, whose length would be rounded up to whole pages.
  const words = ['-c', 'ulimit -v 64000000; exec "$@"', 'sh', process.execPath, '-e', script];
  const { stdout, stderr } = spawnSync('sh', words, { encoding: 'utf8' });
  assert.equal(stdout, '70000\n', stderr);
});
