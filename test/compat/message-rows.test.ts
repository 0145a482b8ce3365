// A store whose index and timed messages a Java broker has kept in RocksDB.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TimerBroker } from '../../src/broker/produce/timer/timer-broker.test.support.ts';
import { type HexRows, loadRows, readRows } from '../../src/io/rocksdb/rows.test.support.ts';
import { type GoldenManifest, goldenFiles, goldenManifest, unpack } from './golden.ts';

const NAME = '550-rocksmessage';
const DB = '/store/rocksdbstore';
const manifest = goldenManifest(NAME) as GoldenManifest & { rocksdbAfterJavaShutdown: { rocksdbstore: HexRows } };
const java = manifest.rocksdbAfterJavaShutdown.rocksdbstore;
const isRow = ([key]: readonly string[]): boolean => key!.startsWith('00');

function brokerAt(nowMs: number): TimerBroker {
  const sizes = Object.entries(manifest.brokerConf).filter(([key]) => /^(mappedFileSize|maxHash|maxIndex)/.test(key));
  const conf = Object.fromEntries(sizes.map(([key, value]) => [key, Number(value)]));
  const w = new TimerBroker(conf, { ...conf, indexRocksDBEnable: true, timerRocksDBEnable: true });
  w.startClockAt(nowMs);
  unpack(w.fs, '/store', goldenFiles(NAME));
  return w;
}

test("the rows built from the log are Java's, and those of the keys that Java leaves out", async () => {
  const w = brokerAt(manifest.messages[0]!.storeTimestamp);
  w.fs.removeTree(DB);
  await w.start();
  await w.pass(1500);
  await w.stop();
  const ours = await readRows(w.fs, DB);
  const keyWithoutId = ([key]: readonly string[]) => /@K@([^@]+)@@/.exec(Buffer.from(key!, 'hex').toString())?.[1];
  assert.deepEqual(
    ours['default']!.flatMap((row) => keyWithoutId(row) ?? []),
    ['empty-1', 'empty-2', 'more'],
  );
  assert.deepEqual(
    ours['default']!.filter((row) => !keyWithoutId(row)),
    java['default'],
  );
  // Java delivers what is due within a second at once, without a row.
  const hasWaited = ([key]: readonly string[]): boolean => {
    const id = Buffer.from(key!.slice(16), 'hex').toString();
    const [sent, delivered] = manifest.messages.filter(({ uniqKey }) => uniqKey === id);
    return delivered?.topic !== 'GoldenTimer' || delivered.storeTimestamp - sent!.storeTimestamp >= 1000;
  };
  assert.deepEqual(ours['timer']!.filter(isRow).filter(hasWaited), java['timer']!.filter(isRow));
});

test('the timed messages that Java has left are delivered, and no others', async () => {
  const w = brokerAt(manifest.messages.at(-1)!.storeTimestamp + 30 * 86_400_000);
  await loadRows(w.fs, DB, java);
  await w.start();
  await w.pass(5000);
  const doneMs = java['timer']!.at(-1)![1]!;
  const waiting = java['timer']!.filter((row) => isRow(row) && row[0]! >= doneMs);
  assert.ok(waiting.length > 0);
  assert.equal(w.broker.context.timer.statistics.delivered, waiting.length);
});
