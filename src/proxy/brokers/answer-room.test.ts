import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FakeClock, silentLogger, systemClock } from '../../common/index.ts';
import { until } from '../../common/until.test.support.ts';
import { decodeMessages } from '../../message/index.ts';
import { MemoryBudget, RemotingClient, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { TestCaller } from '../caller.test.support.ts';
import { clusterProxyOf, nameServerOf, openProxiedBroker } from '../proxied-broker.test.support.ts';
import { askWithRoom } from './answer-room.ts';

const LIMIT = 8 * 1024 * 1024;
const BODY = Buffer.alloc(1_000_000, 'x');
const SEND = { a: 'P', b: 'T', c: 'TBW102', d: 1, e: 0, f: 0, g: 0, h: 0, i: 'UNIQ_KEY\x01id\x02' };
const READ = { consumerGroup: 'G', topic: 'T', queueId: '0', maxMsgNums: '32' };
const REQUESTS = [
  { code: RequestCode.PULL_MESSAGE, ext: { ...READ, queueOffset: '0', sysFlag: '4', subscription: '*' } },
  { code: RequestCode.POP_MESSAGE, ext: { ...READ, invisibleTime: '60000', initMode: '0' } },
];

test('a long message stays at its broker until the proxy has room for it', async (t) => {
  const world = await openProxiedBroker(t);
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  await world.order(RequestCode.SEND_MESSAGE_V2, SEND, BODY);
  await until(() => world.broker.internals.store.maxOffsetInQueue('T', 0) === 1);
  for (const request of REQUESTS) {
    const clock = new FakeClock();
    const memory = new MemoryBudget(clock, LIMIT).unsent;
    const ask = () =>
      askWithRoom(memory, request, (ext) => client.invoke(world.broker.address, request.code, ext, null, 60_000));
    memory.add(LIMIT);
    const sentAway = ask();
    await until(() => memory.waiting === 1);
    clock.advance(2100);
    const { body, code } = await sentAway;
    assert.ok(
      body.length === 0 && (code === ResponseCode.PULL_RETRY_IMMEDIATELY || code === ResponseCode.POLLING_TIMEOUT),
    );

    const served = ask();
    await until(() => memory.waiting === 1);
    memory.add(-LIMIT);
    const [message] = decodeMessages((await served).body);
    assert.deepEqual([BODY.equals(message!.body), message!.reconsumeTimes], [true, 0]);
    await until(() => memory.bytes === 0);
  }
});

test('a gRPC consumer that waits at a proxy of its own gets a long message', async (t) => {
  const nameServer = await nameServerOf(t);
  const world = await openProxiedBroker(t, {}, {}, false, nameServer.address);
  await world.createTopic('T', 'NORMAL', 1);
  const caller = new TestCaller(t, (await clusterProxyOf(t, nameServer)).port);
  const receiving = caller.receive('T');
  await until(() => world.broker.internals.pop.queues.find('T', 'readers', 0) !== undefined);
  await world.order(RequestCode.SEND_MESSAGE_V2, SEND, BODY);
  assert.ok(BODY.equals((await receiving).messages[0]!.body));
});
