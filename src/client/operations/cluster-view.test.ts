import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, GantryError, nextTurn, pause, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { type Invoke, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { AdminRequests } from './admin-requests.ts';
import { ClusterView } from './cluster-view.ts';
import { scopeOf } from './masters.ts';
import { applyTopicDeletion, planTopicDeletion } from './topic-deletion.ts';

/** A name server has the addresses of each broker group, the master first. A broker has its settings. */
interface Server {
  readonly groups?: Record<string, string[]>;
  readonly lost?: readonly object[];
  readonly settings?: string;
  readonly delayMs?: number;
}

function answerOf({ groups = {}, lost, settings }: Server, code: number): RemotingResponse {
  const brokerDatas = Object.entries(groups).map(([brokerName, addresses]) => ({
    cluster: brokerName === 'foreign' ? 'other' : 'c',
    brokerName,
    brokerAddrs: { ...addresses },
  }));
  const brokerAddrTable = Object.fromEntries(brokerDatas.map((one) => [one.brokerName, one]));
  const queueDatas = brokerDatas.map(({ brokerName }) => ({ brokerName, perm: 6 }));
  const body = Buffer.from(
    settings ?? JSON.stringify({ brokerAddrTable, brokerDatas, queueDatas, gantryLostBrokers: lost }),
  );
  const isUnknown = code === RequestCode.GET_ROUTEINFO_BY_TOPIC && brokerDatas.length === 0;
  return { code: isUnknown ? ResponseCode.TOPIC_NOT_EXIST : 0, body, ext: {} } as unknown as RemotingResponse;
}

/** A new connection reaches the server `again`. */
function viewOf(given: string[], servers: Record<string, Server>, anew = '') {
  const clock = new FakeClock();
  const invoke: Invoke = async (address, code) => {
    const server = servers[address];
    if (server === undefined) throw new GantryError('REMOTING_CONNECT', `cannot connect to ${address}`);
    if (server.delayMs) await pause(clock, server.delayMs);
    return answerOf(server, code);
  };
  const invokeAgain: Invoke = (_address, ...request) => invoke(anew, ...request);
  const requests = new AdminRequests(invoke);
  const view = new ClusterView({ requests, clock, nameServers: () => given, invokeAgain });
  const timed = async <T>(work: Promise<T>): Promise<T> => {
    let isOver = false;
    void Promise.allSettled([work]).then(() => {
      isOver = true;
    });
    await until(() => isOver, { step: () => clock.advance(100) });
    return work;
  };
  const brokers = async () => (await timed(view.allRoutes())).brokers.map((one) => `${one.brokerId} ${one.address}`);
  return { brokers, requests, timed, view };
}

test('neither an empty name server nor one that knows a part wins by being the fastest', async () => {
  const { brokers, timed, view } = viewOf(['empty:1', 'part:1', 'slow:1', 'down:1'], {
    'empty:1': {},
    'part:1': { groups: { b: ['b:1'] }, delayMs: 2000 },
    'slow:1': { groups: { a: ['a:1'] }, delayMs: 2200 },
  });
  assert.deepEqual(await brokers(), ['0 a:1', '0 b:1']);
  assert.deepEqual(
    (await timed(view.topicRoute('t')))?.queueDatas.map((one) => one.brokerName),
    ['b', 'a'],
  );
});

test('a name server that hangs is waited for once, and without any answer the query fails', async () => {
  const { brokers, view } = viewOf(['hung:1', 'n:1'], {
    'hung:1': { delayMs: 1e9 },
    'n:1': { groups: { a: ['a:1'] } },
  });
  assert.deepEqual(await brokers(), ['0 a:1']);
  // The clock stands still here.
  assert.equal((await view.routes()).brokers.length, 1);
  assert.deepEqual(await view.responsiveNameServers(), ['n:1']);
  await assert.rejects(viewOf(['down:1'], {}).brokers(), { code: 'REMOTING_CONNECT' });
});

test('where name servers contradict each other, the brokers decide, also against a majority', async () => {
  const place = (brokerName: string) => ({ cluster: 'c', brokerName, address: `${brokerName}:1` });
  const stale = { groups: { a: ['a:1', 'a:2'], dead: ['dead:1'] }, lost: [place('b')] };
  const { brokers, view } = viewOf(['stale:1', 'stale:2', 'n:1'], {
    'stale:1': stale,
    'stale:2': stale,
    'n:1': { groups: { a: ['a:2', 'a:1'], b: ['b:1'] }, lost: [place('dead')] },
    'a:1': { settings: 'brokerName=a\nbrokerRole=SLAVE' },
    'a:2': { settings: 'brokerName=a\nbrokerRole=SYNC_MASTER' },
    'b:1': { settings: 'brokerName=b\nbrokerRole=ASYNC_MASTER' },
  });
  assert.deepEqual(await brokers(), ['0 a:2', '1 a:1', '0 b:1']);
  assert.deepEqual(
    (await view.routes()).lost.map(({ address }) => address),
    ['dead:1'],
  );
  assert.deepEqual((await view.topicRoute('t'))?.brokerDatas[0]?.brokerAddrs, { 0: 'a:2', 1: 'a:1' });
});

test("a load balancer's address leads to all name servers of its brokers, and to no other cluster", async () => {
  const servers = {
    'balancer:1': {},
    'n:1': { groups: { a: ['a:1'] } },
    'n:2': { groups: { a: ['a:1'], b: ['b:1'], foreign: ['f:1'] } },
    'localhost:1': { groups: { a: ['elsewhere:1'] } },
    'a:1': { settings: 'namesrvAddr=n:1;n:2;localhost:1;down:1' },
  };
  const { brokers, view } = viewOf(['balancer:1'], servers, 'n:1');
  assert.deepEqual(await brokers(), ['0 a:1', '0 b:1']);
  assert.deepEqual(await view.allNameServers(), ['balancer:1', 'n:1', 'n:2']);
});

test('a name server that hangs does not hold up every query for a missing topic', async () => {
  const { timed, view } = viewOf(['hung:1', 'n:1'], { 'hung:1': { delayMs: 1e9 }, 'n:1': {} });
  assert.equal(await timed(view.topicRoute('t')), undefined);
  // The clock stands still here.
  assert.equal(await Promise.race([view.topicRoute('u'), nextTurn(systemClock).then(() => 'waits')]), undefined);
});

test('a deletion fails for a name server that was given, and only warns of one that was discovered', async () => {
  const warningsOf = async (given: string[]): Promise<string[]> => {
    const servers: Record<string, Server> = {
      'n:1': { groups: { a: ['a:1'] } },
      'n:2': { groups: { a: ['a:1'] } },
      'a:1': { settings: 'namesrvAddr=n:1;n:2' },
    };
    const { requests, timed, view } = viewOf(given, servers);
    const plan = await planTopicDeletion(scopeOf(requests, await timed(view.allRoutes()), {}), view, 't');
    delete servers['n:2'];
    const warnings: string[] = [];
    await applyTopicDeletion(requests, plan, { warn: (text) => warnings.push(text) });
    return warnings;
  };
  assert.match((await warningsOf(['n:1'])).join(), /n:2 may still have the route of t/);
  await assert.rejects(warningsOf(['n:1', 'n:2']), { code: 'REMOTING_CONNECT' });
});
