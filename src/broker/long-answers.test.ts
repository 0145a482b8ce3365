// Answers with long messages, over real sockets: their size, and the memory that they take.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { FakeClock, silentLogger, systemClock } from '../common/index.ts';
import { until } from '../common/until.test.support.ts';
import { MemoryFileSystem } from '../io/index.ts';
import { decodeMessages } from '../message/index.ts';
import { type ExtFields, RemotingClient, RequestCode, ResponseCode } from '../remoting/index.ts';
import { Broker } from './broker.ts';

const MIB = 1024 * 1024;
const PULL = { consumerGroup: 'G', topic: 'T', queueId: 0, queueOffset: 0, maxMsgNums: 32, subscription: '*' };
const POP = { consumerGroup: 'G', topic: 'T', queueId: -1, maxMsgNums: 32, invisibleTime: 60_000, initMode: 0 };

async function start(t: TestContext) {
  const peerClock = new FakeClock();
  const broker = await Broker.start({
    host: '127.0.0.1',
    vipPort: false,
    config: { listenPort: 0, gantryConnectionMemoryBytes: 32 * MIB },
    storeConfig: {
      storePathRootDir: '/store',
      mappedFileSizeCommitLog: 32 * MIB,
      maxHashSlotNum: 64,
      maxIndexNum: 256,
    },
    deps: { fs: new MemoryFileSystem(), peerClock },
  });
  t.after(() => broker.stop());
  const connect = () => {
    const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
    t.after(() => client.close());
    return (code: number, ext: ExtFields, body: Uint8Array | null = null) =>
      client.invoke(broker.address, code, ext, body, 60_000);
  };
  const ask = connect();
  const send = async (queueId: number, bytes: number): Promise<void> => {
    const fields = { a: 'P', b: 'T', c: 'TBW102', d: 8, e: queueId, f: 0, g: 0, h: 0, i: 'KEYS\x01k\x02' };
    const end = broker.internals.store.maxOffsetInQueue('T', queueId);
    assert.equal((await ask(RequestCode.SEND_MESSAGE_V2, fields, Buffer.alloc(bytes, queueId + 1))).code, 0);
    await until(() => broker.internals.store.maxOffsetInQueue('T', queueId) > end);
  };
  return { ask, connect, peerClock, send, memory: broker.server.budget.unsent };
}

test('pops and look-ups of long messages fit a frame, and the pops deliver each message once', async (t) => {
  const { ask, memory, send } = await start(t);
  for (let queueId = 0; queueId < 6; queueId++) await send(queueId, 3_000_000);
  const queues: number[] = [];
  for (let pop = 0; pop < 3; pop++) {
    const messages = decodeMessages((await ask(RequestCode.POP_MESSAGE, POP)).body);
    assert.equal(messages.length, 2);
    for (const { body, queueId } of messages) assert.ok(Buffer.alloc(3_000_000, queueId + 1).equals(body));
    queues.push(...messages.map(({ queueId }) => queueId));
  }
  assert.deepEqual(queues.sort(), [0, 1, 2, 3, 4, 5]);
  const query = { topic: 'T', key: 'k', maxNum: 32, beginTimestamp: 0, endTimestamp: Number.MAX_SAFE_INTEGER };
  const { body, ext } = await ask(RequestCode.QUERY_MESSAGE, { ...query, gantryBelow: Number.MAX_SAFE_INTEGER });
  assert.deepEqual(
    [decodeMessages(body).length, ext['gantryBelow']],
    [5, `${decodeMessages(body)[0]!.physicalOffset}`],
  );
  await until(() => memory.bytes === 0);
});

test('pulls and pops wait while there is no memory, and the pulls then share one copy', async (t) => {
  const { ask, connect, memory, peerClock, send } = await start(t);
  await send(0, 2 * MIB);
  memory.add(32 * MIB);
  const pulls = Array.from({ length: 8 }, () => connect()(RequestCode.PULL_MESSAGE, { ...PULL, sysFlag: 4 }));
  await until(() => memory.waiting === 8);
  const pop = ask(RequestCode.POP_MESSAGE, POP);
  await until(() => memory.waiting === 9);
  peerClock.advance(400);
  assert.equal((await pop).code, ResponseCode.POLLING_TIMEOUT);

  const take = t.mock.method(memory.slabs, 'take');
  memory.add(-32 * MIB);
  for (const { body } of await Promise.all(pulls)) {
    assert.ok(Buffer.alloc(2 * MIB, 1).equals(decodeMessages(body)[0]!.body));
  }
  assert.equal(take.mock.callCount(), 1);
  assert.equal(decodeMessages((await ask(RequestCode.POP_MESSAGE, POP)).body).length, 1);
  await until(() => memory.bytes === 0);
});
