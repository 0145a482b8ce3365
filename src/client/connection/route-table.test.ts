import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger } from '../../common/index.ts';
import type { TopicRoute } from '../../remoting/index.ts';
import { parseTopicRoute } from '../../remoting/index.ts';
import type { NameServers } from './name-servers.ts';
import { RepeatedLog } from './repeated-log.ts';
import { RouteTable } from './route-table.ts';

function routeOf(brokers: string): TopicRoute {
  const names = [...brokers];
  return parseTopicRoute({
    brokerDatas: names.map((brokerName) => ({ brokerName, cluster: 'C', brokerAddrs: { 0: `${brokerName}:1` } })),
    queueDatas: names.map((brokerName) => ({
      brokerName,
      perm: 6,
      readQueueNums: 1,
      writeQueueNums: 1,
      topicSysFlag: 0,
    })),
  });
}

test('keys keep their queues for the first 30 s of each outage, whatever other brokers are gone', () => {
  const clock = new FakeClock();
  const routes = new RouteTable({} as NameServers, clock, new RepeatedLog(silentLogger, clock), () => {});
  const keyedAfter = ({ seconds, inRoute }: { seconds: number; inRoute: string }): string => {
    clock.advance(seconds * 1000);
    routes.put('T', routeOf(inRoute));
    return routes
      .keyedQueues('T')
      .map(({ brokerName }) => brokerName)
      .join('');
  };
  assert.equal(keyedAfter({ seconds: 0, inRoute: 'abcd' }), 'abcd');
  assert.equal(keyedAfter({ seconds: 0, inRoute: 'abc' }), 'abcd');
  assert.equal(keyedAfter({ seconds: 45, inRoute: 'abc' }), 'abc');
  assert.equal(keyedAfter({ seconds: 0, inRoute: 'bc' }), 'abc');
  assert.equal(keyedAfter({ seconds: 7, inRoute: 'abc' }), 'abc');
  assert.equal(keyedAfter({ seconds: 0, inRoute: 'bc' }), 'abc');
  assert.equal(keyedAfter({ seconds: 20, inRoute: 'c' }), 'abc');
  assert.equal(keyedAfter({ seconds: 20, inRoute: 'c' }), 'bc');
  assert.equal(keyedAfter({ seconds: 20, inRoute: 'c' }), 'c');
});
