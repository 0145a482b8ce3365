import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseProperties } from './properties.ts';
import { readBrokerSettings, readNamesrvSettings } from './roles.ts';
import type { Settings } from './settings.ts';
import { BROKER_TABLES, NAMESRV_TABLES } from './tables.ts';

const read = (text = ''): Settings => readBrokerSettings({ file: { path: 'broker.conf', text } });

function change(settings: Settings, text: string): string | undefined {
  const { changes, remark } = settings.plan(parseProperties(text, 'the request'), 'a request');
  settings.apply(changes);
  return remark;
}

test('a live setting reaches config objects before listeners are called, once for each request', () => {
  const settings = read();
  const config = settings.follow({ regionId: 'DefaultRegion', traceOn: true });
  const seen: object[] = [];
  settings.onChange(['regionId', 'traceOn'], () => seen.push({ ...config }));
  assert.equal(change(settings, 'regionId=north\ntraceOn=false\nsyncFlushTimeout=4000'), undefined);
  change(settings, 'syncFlushTimeout=5000');
  assert.deepEqual(seen, [{ regionId: 'north', traceOn: false }]);
});

test('the remark names what counts from the next start, and what has no effect', () => {
  const settings = read();
  const config = settings.follow({ flushDiskType: 'SYNC_FLUSH' });
  assert.equal(
    change(settings, 'flushDiskType=ASYNC_FLUSH\nsendMessageThreadPoolNums=8\ntraceOn=false'),
    'saved for the next start: flushDiskType; without effect in Gantry: sendMessageThreadPoolNums',
  );
  assert.deepEqual([config.flushDiskType, settings.value('flushDiskType')], ['SYNC_FLUSH', 'SYNC_FLUSH']);
  assert.deepEqual(settings.saved(), { flushDiskType: 'ASYNC_FLUSH' });
  assert.equal(change(settings, 'flushDiskType=SYNC_FLUSH'), undefined);
  assert.deepEqual(settings.saved(), {});
});

test('the remark names an option that overrides the saved value, and new warnings of a start', () => {
  const settings = readBrokerSettings({ overrides: [{ key: 'listenPort', value: '1', from: '--port' }] });
  assert.match(change(settings, 'listenPort=2')!, /overridden at a start with the same options: listenPort \(--port\)/);
  assert.match(change(settings, 'brokerId=3')!, /brokerId=3 .* is ignored/);
});

test('a change is refused if the running server or its next start would not pass the checks of a start', () => {
  const settings = read();
  for (const [text, responseCode, message] of [
    ['defaultTopicQueueNum=8', 1, /did you mean defaultTopicQueueNums/],
    ['defaultTopicQueueNums=many', 1, /is not allowed/],
    ['deleteWhen=noon', 1, /use hours/],
    ['brokerRole=SLAVE', 1, /needs a brokerId/],
    ['messageStorePlugIn=a.B', 16, /cannot load Java classes/],
    ['storePathRootDir=/elsewhere', 16, /where files are read and written/],
    ['authenticationEnabled=true', 16, /who gets access/],
    ['mappedFileSizeCommitLog=4096', 16, /stored already/],
  ] as const) {
    assert.throws(() => change(settings, `traceOn=false\n${text}`), { responseCode, message }, text);
  }
  assert.equal(settings.value('traceOn'), true);
  change(settings, 'brokerId=1');
  change(settings, 'brokerRole=SLAVE');
  assert.throws(() => change(settings, 'brokerId=0'), /needs a brokerId/);
});

test('every setting but a secret can be set to the value that it has', () => {
  for (const [settings, tables] of [
    [read(), BROKER_TABLES],
    [readNamesrvSettings({}), NAMESRV_TABLES],
  ] as const) {
    const entries = settings.entries().map(([key, value]) => ({ key, value }));
    assert.ok(entries.length > tables.length);
    const { changes } = settings.plan(entries, 'a request', { meansEach: true });
    assert.deepEqual(
      changes.filter(({ effect }) => effect === 'nextStart'),
      [],
    );
  }
});

test('a form that sends its unchanged values back writes only the changed one', () => {
  const settings = read();
  change(settings, 'fileReservedTime=72\nflushDiskType=SYNC_FLUSH\ntraceOn=false');
  const written = (): string[] => [...settings.keys()].filter((key) => settings.isGiven(key));
  assert.deepEqual(written(), ['traceOn']);
  change(settings, 'fileReservedTime=72');
  assert.deepEqual(written().sort(), ['fileReservedTime', 'traceOn']);
});

test('a form does not take back what is saved for the next start, unless its sender means each value', () => {
  const settings = read('flushDiskType=ASYNC_FLUSH');
  change(settings, 'flushDiskType=SYNC_FLUSH');
  const form = 'flushDiskType=ASYNC_FLUSH\ntraceOn=false';
  assert.match(change(settings, form)!, /^flushDiskType keeps the other value that is saved for the next start/);
  assert.deepEqual(settings.saved(), { flushDiskType: 'SYNC_FLUSH' });
  settings.apply(settings.plan(parseProperties(form, 'the request'), 'a request', { meansEach: true }).changes);
  assert.deepEqual(settings.saved(), {});
});
