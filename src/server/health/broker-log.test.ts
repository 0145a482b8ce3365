import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Broker, putInternal } from '../../broker/index.ts';
import { CollectingLogger, FakeClock } from '../../common/index.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { logTroubles } from './broker-log.ts';

async function logged(t: TestContext) {
  const clock = new FakeClock(0);
  const logger = new CollectingLogger();
  const fs = new MemoryFileSystem({ clock, directories: ['/store'] });
  const sizes = {
    mappedFileSizeCommitLog: 65_536,
    mappedFileSizeConsumeQueue: 2000,
    maxHashSlotNum: 10,
    maxIndexNum: 40,
  };
  const broker = await Broker.start({
    config: { brokerIP1: '127.0.0.1', listenPort: 0 },
    storeConfig: { storePathRootDir: '/store', flushDiskType: 'SYNC_FLUSH', ...sizes },
    host: '127.0.0.1',
    deps: { fs, clock, logger },
  });
  const { store, storeHost } = broker.internals;
  const pass = async (ms: number): Promise<void> => {
    for (let at = 0; at < ms; at += 100) {
      clock.advance(100);
      for (let turn = 0; turn < 4; turn++) await setImmediate();
    }
  };
  const put = async (): Promise<void> => {
    const zeros = {
      queueId: 0,
      flag: 0,
      sysFlag: 0,
      bornTimestamp: 0,
      reconsumeTimes: 0,
      preparedTransactionOffset: 0,
    };
    const message = { topic: 'T', bornHost: storeHost, body: Buffer.from('x'), properties: new Map(), ...zeros };
    putInternal(store, { ...message, waitStoreMsgOK: true }, storeHost, () => {});
    for (let turn = 0; turn < 8; turn++) await setImmediate();
  };
  const stop = logTroubles(broker.internals, clock, logger);
  t.after(async () => {
    stop();
    let isStopped = false;
    void broker.stop().finally(() => {
      isStopped = true;
    });
    while (!isStopped) await pass(100);
  });
  await put();
  await pass(1000);
  const lines = (field: string, value: string): string[] =>
    logger.lines.filter(({ fields }) => Object(fields)[field] === value).map(({ text }) => text);
  return { broker, clock, fs, lines, pass, put, store };
}

test('a sync of more than 500 ms is logged while it runs, and when it is over', async (t) => {
  const { fs, lines, pass, put } = await logged(t);
  for (const ms of [400, 3000]) {
    assert.deepEqual(lines('stall', 'slow sync'), []);
    const hold = fs.hold('sync', 'commitlog');
    await put();
    await pass(ms);
    assert.equal(lines('stall', 'slow sync').length, Number(ms > 500));
    hold.end();
    await pass(600);
  }
  await pass(11_000);
  const [begin, end, ...more] = lines('stall', 'slow sync');
  assert.match(begin!, /^A sync of the CommitLog has been running since 1970-01-01T00:00:02.100Z, for 500 ms so far/);
  assert.match(end!, /^Resolved: 1 slow sync from \S+02.100Z to \S+05.\d+Z/);
  assert.deepEqual([more, lines('stall', 'dispatch delay'), lines('stall', 'slow write')], [[], [], []]);
});

test('a slow write is logged, on the event loop and in a thread', async (t) => {
  const { clock, fs, lines, pass, put, store } = await logged(t);
  const monotonic = clock.monotonic.bind(clock);
  let lostMs = 0;
  t.mock.method(clock, 'monotonic', () => monotonic() + lostMs);
  const handle = Object.getPrototypeOf(fs.open(`${store.statistics.logFolder}/${'0'.repeat(20)}`, 'read'));
  const { writeSync } = handle;
  const slow = t.mock.method(handle, 'writeSync', function (this: unknown, ...args: unknown[]) {
    slow.mock.restore();
    lostMs += 700;
    return writeSync.apply(this, args);
  });
  await put();
  await pass(100);
  assert.match(lines('stall', 'slow write').join(), /^A write to the CommitLog was slow: .* for 700 ms\.$/);
  const hold = fs.hold('write', 'commitlog');
  await put();
  await pass(2000);
  hold.end();
  await pass(11_000);
  assert.match(lines('stall', 'slow write')[1]!, /^Resolved: 2 slow writes .* lasted 2 s\.$/);
});

test('dispatch that is behind is logged', async (t) => {
  const { lines, pass, put, store } = await logged(t);
  const { dispatched } = store.watermarks;
  const marks = Object.getOwnPropertyDescriptor(Object.getPrototypeOf(store), 'watermarks')!.get!.bind(store);
  const behind = t.mock.getter(store, 'watermarks', () => ({ ...marks(), dispatched }));
  await put();
  await pass(2000);
  behind.mock.restore();
  await pass(11_000);
  assert.match(
    lines('stall', 'dispatch delay').join('\n'),
    /^Dispatch to the queues has been behind .*\nResolved: .*$/,
  );
});

test('each finding is logged once when it begins, and once when it ends', async (t) => {
  const { broker, fs, lines, pass } = await logged(t);
  fs.reportedUsedFraction = 0.82;
  broker.internals.findings.raise({ id: 'brief', severity: 'note', text: 'A.', advice: 'B.', forMs: 15_000 });
  await pass(30_000);
  fs.reportedUsedFraction = 0.2;
  await pass(20_000);
  assert.match(lines('finding', 'disk-nearly-full').join('\n'), /^The disk is 82% full.*\nResolved: The disk .*$/);
  assert.deepEqual(lines('finding', 'brief'), ['A. B.', 'Resolved: A.']);
});
