import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { blockBytes } from './block-size.ts';

test('blocks count in frsize, also if Node does not report it', { skip: process.platform !== 'linux' }, () => {
  assert.equal(blockBytes('.', { bsize: 1 << 20, frsize: 512 }), 512);
  assert.equal(blockBytes('.', { bsize: 1 << 20 }), Number(execFileSync('stat', ['-f', '-c', '%S', '.'])));
});
