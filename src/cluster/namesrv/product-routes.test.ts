import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { MemoryFileSystem } from '../../io/index.ts';
import { RemotingClient, RemotingServer, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { NameServer } from './namesrv.ts';
import { PASSED_ON, productEntries } from './product-routes.ts';

const ROUTE = '{"brokerDatas":[],"queueDatas":[]}';

async function open(t: TestContext) {
  const deps = { fs: new MemoryFileSystem(), clock: systemClock, logger: new CollectingLogger() };
  const product = new RemotingServer(deps);
  const asked: Array<string | undefined> = [];
  product.register(RequestCode.GET_ROUTEINFO_BY_TOPIC, (request) => {
    asked.push(request.header.get('topic'));
    if (request.header.get('topic') === 'Orders') request.respond(0, null, null, Buffer.from(ROUTE));
    else request.respond(ResponseCode.TOPIC_NOT_EXIST);
  });
  const config = { clusterTest: true, gantryProductNamesrvAddr: `127.0.0.1:${await product.listen('127.0.0.1', 0)}` };
  const server = await NameServer.start({ host: '127.0.0.1', port: 0, kvConfigPath: '/kv.json', config, deps });
  const client = new RemotingClient(deps);
  t.after(() => Promise.all([client.close(), server.stop(), product.close()]));
  const route = (ext: Record<string, string>) =>
    client.invoke(server.address, RequestCode.GET_ROUTEINFO_BY_TOPIC, ext, null, 60_000);
  return { asked, logger: deps.logger, product, route };
}

test('with clusterTest a missing route comes from the other environment, and a request is passed on only once', async (t) => {
  const { asked, route } = await open(t);
  // On a loaded machine the other name server may miss its second.
  await until(async () => Buffer.from((await route({ topic: 'Orders' })).body).toString() === ROUTE);
  assert.equal((await route({ topic: 'Nowhere' })).code, ResponseCode.TOPIC_NOT_EXIST);
  assert.equal((await route({ topic: 'Again', [PASSED_ON]: 'true' })).code, ResponseCode.TOPIC_NOT_EXIST);
  assert.ok(!asked.includes('Again'));
});

test('an environment that is down is named in the log, and the topic counts as unknown', async (t) => {
  const { logger, product, route } = await open(t);
  await product.close();
  assert.equal((await route({ topic: 'Orders' })).code, ResponseCode.TOPIC_NOT_EXIST);
  assert.match(logger.texts('warn').join(), /clusterTest cannot get the route of Orders: cannot connect/);
});

test('without gantryProductNamesrvAddr, productEnvName chooses the list of the address server', () => {
  const [url] = productEntries({ gantryProductNamesrvAddr: '', productEnvName: 'center' });
  assert.match(url!, /:8080\/rocketmq\/nsaddr-center\?nofix=1$/);
});
