import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Running } from './running.ts';

test('a stop runs every step, the newest first, and throws the first failure itself', async () => {
  const running = new Running();
  const ran: string[] = [];
  for (const name of ['lock', 'store', 'broker', 'proxy', 'dashboard']) {
    running.push(() => {
      ran.push(name);
      if (name !== 'lock' && name !== 'dashboard') throw new Error(name);
    });
  }
  await assert.rejects(running.undo(), { name: 'Error', message: 'proxy' });
  assert.deepEqual(ran, ['dashboard', 'proxy', 'broker', 'store', 'lock']);
  assert.equal(running.state.moved, 5);
});
