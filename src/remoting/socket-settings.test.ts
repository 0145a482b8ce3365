import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readBrokerSettings, type Settings } from '../common/config/index.ts';
import { clientOptionsOf, serverOptionsOf } from './socket-settings.ts';

function settingsOf(...lines: string[]): Settings {
  return readBrokerSettings({ file: { path: 'broker.conf', text: lines.join('\n') } });
}

test('settings that are not given leave the defaults of servers and clients alone', () => {
  for (const settings of [undefined, settingsOf()]) {
    assert.deepEqual(serverOptionsOf(settings), { limits: {} });
    assert.deepEqual(clientOptionsOf(settings, { frameLimit: 9 }), { limits: { frameLimit: 9 } });
  }
});

test('idle times, water marks, backlog and the time to connect become options, without a warning', () => {
  const settings = settingsOf(
    'serverChannelMaxIdleTimeSeconds=30',
    'clientChannelMaxIdleTimeSeconds=0',
    'writeBufferHighWaterMark=65536',
    'writeBufferLowWaterMark=1024',
    'serverSocketBacklog=4096',
    'connectTimeoutMillis=500',
  );
  assert.deepEqual(settings.warnings, []);
  const limits = { idleMs: 30_000, unsentLimit: 65_536, drainedLimit: 1024 };
  assert.deepEqual(serverOptionsOf(settings), { limits, backlog: 4096 });
  assert.deepEqual(clientOptionsOf(settings), { limits: { idleMs: Number.POSITIVE_INFINITY }, connectTimeoutMs: 500 });
});

test('one water mark without the other changes nothing', () => {
  assert.deepEqual(serverOptionsOf(settingsOf('writeBufferHighWaterMark=65536')), { limits: {} });
});
