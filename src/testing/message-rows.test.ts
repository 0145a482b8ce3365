import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { AdminClient } from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { withLibrary } from '../io/rocksdb/rows.test.support.ts';
import { RawClient } from '../proxy/grpc-client.test.support.ts';
import { startBroker } from './index.ts';

const storeConfig = {
  indexRocksDBEnable: true,
  indexFileWriteEnable: false,
  timerRocksDBEnable: true,
  transRocksDBEnable: true,
  transWriteOriginTransHalfEnable: false,
};
const topics = {
  later: { attributes: { 'message.type': 'DELAY' } },
  paid: { attributes: { 'message.type': 'TRANSACTION' } },
};
const DELAY = 3;
const TRANSACTION = 4;
const COMMIT = 1;
const OK = 20_000;

for (const isReal of [false, true]) {
  const name = `a gRPC client and the test's clock work with ${isReal ? 'the real' : 'the simulated'} RocksDB`;
  test(name, isReal ? withLibrary() : {}, async (t) => {
    const dir = mkdtempSync(`${tmpdir()}/gantry-rows-`);
    const broker = await startBroker({
      topics,
      storeConfig,
      config: { recallMessageEnable: true },
      ...(isReal && { dir }),
    });
    const client = new RawClient(broker.grpcAddress);
    const admin = new AdminClient({ namesrvAddr: broker.namesrvAddress, logger: silentLogger });
    t.after(async () => {
      await Promise.all([client.shutdown(), admin.close()]);
      await broker.stop();
      rmSync(dir, { recursive: true });
    });
    const call = async (method: string, request: object): Promise<object | undefined> => {
      const [answer] = (await client.call<{ status: { code: number }; entries?: object[] }>(method, request)).messages;
      assert.equal(answer?.status.code, OK, method);
      return answer.entries?.[0];
    };
    const send = async (topic: object, messageId: string, more: object): Promise<object> => {
      const message = { topic, systemProperties: { messageId, tag: 'red', ...more }, body: Buffer.from(messageId) };
      return { topic, ...(await call('SendMessage', { messages: [message] })) };
    };
    const texts = async (topic: string): Promise<string[]> => (await broker.messages(topic)).map((one) => one.text());

    const timed = { messageType: DELAY, deliveryTimestamp: { seconds: Math.floor(broker.now() / 1000) + 3600 } };
    await send({ name: 'later' }, 'due', timed);
    await call('RecallMessage', await send({ name: 'later' }, 'recalled', timed));
    const half = await send({ name: 'paid' }, 'half', { messageType: TRANSACTION });
    for (let i = 0; i < 2; i++) await call('EndTransaction', { ...half, resolution: COMMIT });
    await admin.start();
    // A commit is answered once it is written, and is indexed once it is synced, for which the list waits.
    assert.deepEqual(await texts('paid'), ['half']);
    assert.equal((await admin.queryMessage('paid', 'red', { indexType: 'T' })).length, 1);
    await broker.restart();
    await broker.advance('30m');
    assert.deepEqual([await texts('later'), await texts('paid')], [[], ['half']]);
    await broker.advance('30m');
    assert.deepEqual(await texts('later'), ['due']);
  });
}
