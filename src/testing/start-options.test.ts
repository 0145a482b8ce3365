import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Producer as GrpcProducer } from 'rocketmq-client-nodejs';
import { CollectingLogger, silentLogger } from '../common/index.ts';
import { startBroker } from './index.ts';

test('groups exist from the start, with their settings', async () => {
  await using broker = await startBroker({ groups: { G: { consumeMessageOrderly: true, retryMaxTimes: 2 } } });
  const group = broker.broker.internals.groups.find('G');
  assert.deepEqual([group?.consumeMessageOrderly, group?.retryMaxTimes], [true, 2]);
});

test('the proxy obeys proxyConfig, also after a restart', async () => {
  await using broker = await startBroker({ topics: ['T'], proxyConfig: { userPropertyMaxNum: 1 } });
  await broker.restart();
  const producer = new GrpcProducer({
    endpoints: broker.grpcAddress,
    namespace: '',
    topic: 'T',
    logger: silentLogger as never,
  });
  await producer.startup();
  const properties = new Map(Object.entries({ a: '1', b: '2' }));
  await assert
    .rejects(producer.send({ topic: 'T', body: Buffer.from('x'), properties }), /propert/i)
    .finally(() => producer.shutdown());
});

test('a setting that is misspelt or misplaced is refused, with what helps', async () => {
  const mistakes: Array<[object, RegExp]> = [
    [{ topic: ['T'] }, /the options of startBroker cannot have "topic": did you mean topics\?/],
    [{ enablePropertyFilter: true }, /cannot have "enablePropertyFilter": it belongs in config/],
    [{ config: { autoCreateTopicEnabled: false } }, /config cannot have .*: did you mean autoCreateTopicEnable\?/],
    [{ config: { flushDiskType: 'SYNC_FLUSH' } }, /cannot have "flushDiskType": it belongs in storeConfig/],
    [{ config: { listenPort: 1 } }, /cannot have "listenPort": use the option port or namesrvPort/],
    [{ storeConfig: { enablePropertyFiltr: true } }, /did you mean enablePropertyFilter in config\?/],
    [{ groups: { G: { retryMaxTime: 1 } } }, /cannot have "retryMaxTime": did you mean retryMaxTimes\?/],
  ];
  for (const [options, message] of mistakes) await assert.rejects(startBroker(options), message);

  const logger = new CollectingLogger();
  await using broker = await startBroker({ logger, config: { sendMessageThreadPoolNums: 1 } } as never);
  assert.match(logger.texts('warn').join(), /"sendMessageThreadPoolNums" in config is ignored/);
  await assert.rejects(broker.publish('T', { body: 'x', delaySecond: 1 } as never), /did you mean delaySeconds\?/);
  await assert.rejects(
    startBroker({ storeConfig: { flushDiskType: 'sync' as never } }),
    /flushDiskType in storeConfig is "sync"; it must be .*"SYNC_FLUSH"/,
  );
});

test('the broker keeps the real time while timers and Date are faked', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'], now: 0 });
  await using broker = await startBroker();
  await broker.publish('T', { body: 'x', delaySeconds: 60 });
  await broker.advance('1m');
  const [message] = await broker.messages('T');
  assert.ok(message!.bornTimestamp > 0);
});

test('a broker that is killed in the middle of a sync starts again', async () => {
  await using broker = await startBroker();
  await broker.publish('T', 'before');
  broker.disk!.hold('sync');
  broker.broker.internals.store.flushLog().catch(() => {});
  await broker.restart('kill');
  await broker.publish('T', 'after');
  assert.deepEqual(
    (await broker.messages('T')).map((message) => message.text()),
    ['before', 'after'],
  );
});
