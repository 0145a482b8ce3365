import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proxyAddress } from './routes.ts';

test('the advertised address takes from the connection only what the setting lacks', () => {
  const advertised = (setting: string): string => proxyAddress({ localAddress: '10.0.0.1:8080' }, setting);
  assert.deepEqual(['', 'mq.example', 'mq.example:443', 'fd00::1', '[fd00::1]:443'].map(advertised), [
    '10.0.0.1:8080',
    'mq.example:8080',
    'mq.example:443',
    '[fd00::1]:8080',
    '[fd00::1]:443',
  ]);
});
