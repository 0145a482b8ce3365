// A disk that refuses saves or syncs must show in the findings, in the liveness check and in the result of a stop.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { createTopic } from '../../bench/load/requests.ts';
import { Broker } from '../../src/broker/index.ts';
import { silentLogger, systemClock } from '../../src/common/index.ts';
import { until } from '../../src/common/until.test.support.ts';
import { MemoryFileSystem } from '../../src/io/index.ts';
import { defaultMetricsConfig, Monitoring } from '../../src/monitoring/metrics/index.ts';
import { RequestCode } from '../../src/remoting/index.ts';
import { call } from '../interop/probe.ts';

async function open(t: TestContext, flushDiskType: 'ASYNC_FLUSH' | 'SYNC_FLUSH') {
  const fs = new MemoryFileSystem();
  const broker = await Broker.start({
    config: { brokerIP1: '127.0.0.1', listenPort: 0, flushConsumerOffsetInterval: 20 },
    storeConfig: { storePathRootDir: '/store', mappedFileSizeCommitLog: 65_536, flushDiskType },
    host: '127.0.0.1',
    deps: { fs, logger: silentLogger },
  });
  t.after(() => broker.stop().catch(() => {}));
  const address = `127.0.0.1:${broker.port}`;
  await createTopic(address, 'T', 1);
  const ask = (code: number, ext: Record<string, string | number>) =>
    call(
      address,
      code,
      Object.fromEntries(Object.entries(ext).map(([key, value]) => [key, `${value}`])),
      Buffer.from('m'),
    );
  return {
    fs,
    broker,
    send: () => ask(RequestCode.SEND_MESSAGE_V2, { a: 'P', b: 'T', c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0 }),
    commit: (commitOffset: number) =>
      ask(RequestCode.UPDATE_CONSUMER_OFFSET, {
        consumerGroup: 'TOOLS_CONSUMER',
        topic: 'T',
        queueId: 0,
        commitOffset,
      }),
    unsaved: () => broker.internals.findings.list().filter(({ id }) => id === 'not-saved'),
  };
}

test('a table that cannot be saved is a finding until it is saved, and fails a stop', async (t) => {
  const { fs, broker, send, commit, unsaved } = await open(t, 'ASYNC_FLUSH');
  const useUpInodes = () =>
    fs.fail({ operation: 'create', path: 'consumerOffset', times: Number.POSITIVE_INFINITY, code: 'DISK_FULL' });
  await Promise.all([send(), send()]);
  const shortage = useUpInodes();
  await commit(1);
  await until(() => unsaved().length > 0, { what: 'the finding' });
  assert.match(unsaved()[0]!.text, /consumerOffset.json could not be saved/);
  shortage.clear();
  await until(() => unsaved().length === 0, { what: 'the end of the finding' });
  useUpInodes();
  await commit(2);
  await assert.rejects(broker.stop(), /the stop could not save .*consumerOffset.json/);
});

test('a failed sync, which only a restart cures, fails the liveness check', async (t) => {
  const { fs, broker, send } = await open(t, 'SYNC_FLUSH');
  const monitoring = new Monitoring({ ...defaultMetricsConfig(), gantryHealthPort: 0 }, systemClock, silentLogger);
  t.after(() => monitoring.close());
  await monitoring.listen('127.0.0.1');
  await monitoring.watchBroker(broker);
  const probe = () => fetch(`${monitoring.urls.health}/healthz`);
  assert.equal((await probe()).status, 200);
  fs.fail({ operation: 'sync', path: 'commitlog' });
  await send().catch(() => {});
  const answer = await probe();
  assert.equal(answer.status, 503);
  assert.match(await answer.text(), /takes no writes until a restart/);
});

test('a table of a duty that has stopped is saved when there is space again', async (t) => {
  const { fs, broker, unsaved } = await open(t, 'ASYNC_FLUSH');
  const { transactions } = broker.internals;
  await transactions.stop();
  const times = Number.POSITIVE_INFINITY;
  const shortage = fs.fail({ operation: 'create', path: 'transactionMetrics', times, code: 'DISK_FULL' });
  transactions.metrics.add('T', 1);
  await assert.rejects(transactions.metrics.saved(), { code: 'DISK_FULL' });
  assert.equal(unsaved().length, 1);
  shortage.clear();
  await until(() => unsaved().length === 0, { what: 'the end of the finding' });
});
