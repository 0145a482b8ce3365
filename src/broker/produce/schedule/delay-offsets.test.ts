import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, onlyLogging, silentLogger } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import { DelayOffsets } from './delay-offsets.ts';

test('an offset that moved while an earlier one waited for its sync is saved, too', (t) => {
  const clock = new FakeClock();
  const watermarks = { wrote: 100, flushed: 0 };
  let synced = (): void => {};
  // biome-ignore lint/suspicious/noThenProperty: the test decides when the sync ends
  const flushLog = () => ({ then: (done: () => void) => (synced = done) });
  const offsets = new DelayOffsets(
    { clock, fs: new MemoryFileSystem({ clock }), ...onlyLogging(silentLogger), folder: '/config' },
    { config: {} as BrokerConfig, store: { watermarks, flushLog } as unknown as MessageStore },
  );
  t.mock.method(offsets, 'persistInSlices', () => offsets.persistIfChanged());
  offsets.set(1, 1);
  offsets.save();
  offsets.set(1, 2);
  offsets.save();
  watermarks.flushed = 100;
  synced();
  offsets.save();
  offsets.load();
  assert.equal(offsets.safeOf(1), 2);
});
