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
  const after = (seconds: number, brokers: string): string => {
    clock.advance(seconds * 1000);
    routes.put('T', routeOf(brokers));
    return routes
      .keyedQueues('T')
      .map(({ brokerName }) => brokerName)
      .join('');
  };
  assert.deepEqual([after(0, 'abcd'), after(0, 'abc'), after(45, 'abc')], ['abcd', 'abcd', 'abc']);
  assert.deepEqual([after(0, 'bc'), after(7, 'abc')], ['abc', 'abc']);
  assert.deepEqual([after(0, 'bc'), after(20, 'c'), after(20, 'c'), after(20, 'c')], ['abc', 'abc', 'bc', 'c']);
});
