// The proxy is real, and so is its silent name server. Only the proxy's clock is the test's.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { CollectingLogger, FakeClock, onlyLogging, SeededRandom, silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { RemotingClient, RemotingServer, RequestCode, ResponseCode, toJsonBytes } from '../remoting/index.ts';
import { clusterBrokers, GrpcProxy } from './index.ts';

test('an isolated proxy closes all connections, refuses new ones for a moment, and stops when it is over', async (t) => {
  const direct = { clock: systemClock, logger: silentLogger };
  const nameServer = new RemotingServer(direct);
  let isSilent = true;
  for (const code of [RequestCode.GET_ROUTEINFO_BY_TOPIC, RequestCode.GET_BROKER_CLUSTER_INFO]) {
    nameServer.register(code, (request) => {
      if (isSilent) request.defer();
      else if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC) request.respond(ResponseCode.TOPIC_NOT_EXIST);
      else request.respond(ResponseCode.SUCCESS, null, null, toJsonBytes({ brokerAddrTable: {} }));
    });
  }
  const namesrvAddr = `127.0.0.1:${await nameServer.listen('127.0.0.1', 0)}`;
  const clock = new FakeClock();
  const logger = new CollectingLogger();
  const deps = { clock, ...onlyLogging(logger), random: new SeededRandom(1) };
  const reach = { ...deps, namesrvAddr, clusterName: 'C', refreshMs: 20_000, heartbeatMs: 20_000 };
  const proxy = await GrpcProxy.start({ ...deps, host: '127.0.0.1', port: 0, brokers: () => clusterBrokers(reach) });
  const client = new RemotingClient(direct);
  t.after(async () => {
    const closed = Promise.all([client.close(), proxy.close(), nameServer.close()]);
    const ticks = setInterval(() => clock.advance(500), 5);
    await closed.finally(() => clearInterval(ticks));
  });
  const address = `127.0.0.1:${proxy.port}`;
  const route = () => client.invoke(address, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'T' }, null, 60_000);
  const step = (): void => clock.advance(100);

  const channel = await client.connect(address);
  route().catch(() => {});
  await until(() => !channel.isOpen, { what: 'the end of the connection', step });
  assert.match(logger.texts('warn').join('\n'), /sends its clients to other proxies: .* 1 of 1 name servers/);
  await once(connect(proxy.port, '127.0.0.1').resume(), 'close');

  isSilent = false;
  await until(() => logger.texts('info').includes('this proxy keeps its clients again'), { what: 'the end', step });
  const kept = await client.connect(address);
  assert.match((await route()).remark!, /no broker is registered/);
  clock.advance(11_000);
  assert.match((await route()).remark!, /no broker is registered/);
  assert.ok(kept.isOpen);
});
