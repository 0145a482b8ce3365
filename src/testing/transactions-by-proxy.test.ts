import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TransactionProducer } from '../client/index.ts';
import { onlyLogging, silentLogger, systemClock, systemRandom } from '../common/index.ts';
import { clusterBrokers, GrpcProxy } from '../proxy/index.ts';
import { startBroker } from './index.ts';

for (const mode of ['local', 'cluster']) {
  test(`a broker asks a producer of the remoting protocol behind a proxy about its transaction (${mode} mode)`, async (t) => {
    const broker = await startBroker({ topics: { paid: { attributes: { 'message.type': 'TRANSACTION' } } } });
    t.after(() => broker.stop());
    let namesrvAddr = broker.grpcAddress;
    if (mode === 'cluster') {
      const deps = { clock: systemClock, random: systemRandom, ...onlyLogging(silentLogger) };
      const options = { namesrvAddr: broker.namesrvAddress, clusterName: 'DefaultCluster', ...deps };
      const brokers = () => clusterBrokers({ ...options, refreshMs: 20_000, heartbeatMs: 20_000 });
      const proxy = await GrpcProxy.start({ host: '127.0.0.1', port: 0, brokers, stopGraceMs: 0, ...deps });
      t.after(() => proxy.close());
      namesrvAddr = `127.0.0.1:${proxy.port}`;
    }
    const asked: string[] = [];
    const producer = new TransactionProducer({
      namesrvAddr,
      logger: silentLogger,
      group: 'TG',
      // It tells the broker of itself with the first heartbeat that comes after the route.
      heartbeatBrokerIntervalMs: 20,
      check: async (message) => {
        asked.push(message.text());
        return 'COMMIT_MESSAGE';
      },
    });
    await producer.start();
    t.after(() => producer.close());
    await producer.sendInTransaction({ topic: 'paid', body: 'half' }, async () => 'UNKNOW');
    for (let minute = 0; minute < 10 && asked.length === 0; minute++) await broker.advance('1m');
    assert.equal(asked[0], 'half');
    assert.deepEqual(
      (await broker.messages('paid')).map((message) => message.text()),
      ['half'],
    );
  });
}
