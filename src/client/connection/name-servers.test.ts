import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CollectingLogger, FakeClock, SeededRandom, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { type RemotingResponse, RemotingServer, RequestCode, ResponseCode, toJsonBytes } from '../../remoting/index.ts';
import { ClientInstance } from './client-instance.ts';

interface Server {
  address: string;
  asked: number;
  isCutOff?: boolean;
  isSilent?: boolean;
  /** The master of the broker a, if the route has that broker. */
  master?: string;
  /** Whether that broker is listed as a slave. */
  isDemoted?: boolean;
  close(): Promise<void>;
}

async function server(answer: 'route' | 'unknown' | 'empty'): Promise<Server> {
  const remoting = new RemotingServer({ clock: systemClock, logger: new CollectingLogger() });
  const result: Server = { address: '', asked: 0, close: () => remoting.close() };
  remoting.register(RequestCode.GET_ROUTEINFO_BY_TOPIC, (request) => {
    result.asked++;
    if (result.isSilent) return void request.defer();
    if (answer === 'unknown') return request.respond(ResponseCode.TOPIC_NOT_EXIST);
    const brokerAddrs = { [result.isDemoted ? 1 : 0]: result.master };
    const brokerDatas = result.master ? [{ cluster: 'C', brokerName: 'a', brokerAddrs }] : [];
    const body = answer === 'empty' ? null : toJsonBytes({ brokerDatas, queueDatas: [] });
    request.respond(ResponseCode.SUCCESS, null, { gantryCutOff: result.isCutOff }, body);
  });
  result.address = `127.0.0.1:${await remoting.listen('127.0.0.1', 0)}`;
  return result;
}

function instance(t: TestContext, addresses: string[]): ClientInstance {
  const logger = new CollectingLogger();
  // No poll of the routes may come to a test's help.
  const options = { logger, pollNameServerIntervalMs: 3_600_000, random: new SeededRandom(1) };
  const client = new ClientInstance({ namesrvAddr: addresses.join(';'), ...options });
  client.acquire();
  t.after(() => client.release());
  return client;
}

test('one server is asked until it fails, then the others', async (t) => {
  const servers = [await server('route'), await server('route')];
  t.after(() => Promise.all(servers.map((one) => one.close())));
  const { nameServers } = instance(
    t,
    servers.map((one) => one.address),
  );
  const first = servers.find((one) => one.address === nameServers.current)!;
  const second = servers.find((one) => one !== first)!;
  await nameServers.topicRoute('T');
  await nameServers.topicRoute('T');
  assert.deepEqual([first.asked, second.asked], [2, 0]);
  await first.close();
  await nameServers.topicRoute('T');
  await nameServers.topicRoute('T');
  assert.deepEqual([first.asked, second.asked], [2, 2]);
});

test('a silent server is left before its request has timed out', async (t) => {
  const servers = [await server('route'), await server('route')];
  const clock = new FakeClock();
  const namesrvAddr = servers.map(({ address }) => address).join(';');
  const client = new ClientInstance({ namesrvAddr, clock, logger: new CollectingLogger() });
  client.acquire();
  t.after(() => Promise.all([client.release(), ...servers.map((one) => one.close())]));
  const first = servers.find((one) => one.address === client.nameServers.current)!;
  const second = servers.find((one) => one !== first)!;
  first.isSilent = true;
  const route = client.nameServers.topicRoute('T');
  await until(() => first.asked === 1);
  clock.advance(500);
  assert.ok(await route);
  assert.equal(client.nameServers.current, second.address);
});

test('with all of them away the error is that of a connection', async (t) => {
  const gone = [await server('route'), await server('route')];
  await Promise.all(gone.map((one) => one.close()));
  const { nameServers } = instance(
    t,
    gone.map((one) => one.address),
  );
  await assert.rejects(nameServers.topicRoute('T'), { code: 'REMOTING_CONNECT' });
});

test('"no such topic" is no route; a success without a body is an error', async (t) => {
  const unknown = await server('unknown');
  const empty = await server('empty');
  t.after(() => Promise.all([unknown.close(), empty.close()]));
  assert.equal(await instance(t, [unknown.address]).nameServers.topicRoute('T'), undefined);
  await assert.rejects(instance(t, [empty.address]).nameServers.topicRoute('T'), { code: 'FRAME' });
});

test('an instance must be started, and can be started again', async (t) => {
  const one = await server('route');
  t.after(() => one.close());
  const client = new ClientInstance({ namesrvAddr: one.address, logger: new CollectingLogger() });
  assert.throws(() => client.nameServers, { code: 'CLIENT_STATE' });
  for (let i = 0; i < 2; i++) {
    client.acquire();
    await client.nameServers.topicRoute('T');
    await client.release();
  }
  assert.equal(one.asked, 2);
  assert.throws(() => client.routes, { code: 'CLIENT_STATE' });
});

test('a server that is cut off is left for another, and still serves if all are', async (t) => {
  const servers = [await server('route'), await server('route')];
  t.after(() => Promise.all(servers.map((one) => one.close())));
  const { nameServers } = instance(
    t,
    servers.map((one) => one.address),
  );
  const first = servers.find((one) => one.address === nameServers.current)!;
  const second = servers.find((one) => one !== first)!;
  Object.assign(first, { isCutOff: true, master: 'old:1' });
  second.master = 'new:1';
  const master = async () => (await nameServers.topicRoute('T'))?.brokerDatas[0]?.brokerAddrs[0];
  assert.deepEqual([await master(), await master(), first.asked], ['new:1', 'new:1', 1]);
  second.isCutOff = true;
  assert.deepEqual([await master(), await master(), first.asked], ['new:1', 'new:1', 2]);
});

test('while a master fails, the client turns to a name server that knows its successor', async (t) => {
  const one = await server('route');
  const two = await server('route');
  const deposed = await server('empty');
  const elected = await server('empty');
  t.after(() => Promise.all([one, two, elected].map(({ close }) => close())));
  await deposed.close();
  const client = instance(t, [one.address, two.address]);
  const [stale, informed] = client.nameServers.current === one.address ? [one, two] : [two, one];
  stale.master = deposed.address;
  informed.master = elected.address;
  await client.routes.require('T');
  const queue = { topic: 'T', brokerName: 'a', queueId: 0 };
  await assert.rejects(client.invokeMaster(queue, RequestCode.GET_MAX_OFFSET, null), { code: 'REMOTING_CONNECT' });
  await until(() => client.routes.masterAddress(queue) === elected.address);
  assert.equal(client.nameServers.current, informed.address);
});

test('a master that is listed as a slave is given up, although it answers', async (t) => {
  const nameServer = await server('route');
  const broker = await server('empty');
  t.after(() => Promise.all([nameServer.close(), broker.close()]));
  nameServer.master = broker.address;
  const client = instance(t, [nameServer.address]);
  await client.routes.require('T');
  nameServer.isDemoted = true;
  client.noteAnswer(broker.address, { code: ResponseCode.SLAVE_NOT_AVAILABLE } as RemotingResponse);
  await until(() => client.routes.masterAddress({ topic: 'T', brokerName: 'a', queueId: 0 }) === undefined);
});
