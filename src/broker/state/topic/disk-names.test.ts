// A broker on a disk of Windows refuses new names that the disk cannot hold or tell apart.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger, systemClock } from '../../../common/index.ts';
import { MemoryFileSystem } from '../../../io/index.ts';
import { RemotingClient, type RemotingResponse, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { Broker } from '../../index.ts';
import { sendHeader } from '../../produce/send/sender.test.support.ts';

const SAME = /differs only in case from/;

test('names that the disk cannot hold or tell apart are refused with the reason, and nothing is stored', async (t) => {
  const fs = new MemoryFileSystem({ directories: ['/store/config'], names: { ignoresCase: true, isWindows: true } });
  const sizes = { mappedFileSizeCommitLog: 256 * 1024, maxHashSlotNum: 100, maxIndexNum: 400 };
  const broker = await Broker.start({
    storeConfig: { storePathRootDir: '/store', ...sizes, enableLmq: true, enableMultiDispatch: true },
    config: { listenPort: 0, brokerIP1: '127.0.0.1' },
    host: '127.0.0.1',
    deps: { fs, logger: silentLogger },
  });
  t.after(() => broker.stop());
  const client = new RemotingClient({ clock: systemClock, logger: silentLogger });
  t.after(() => client.close());
  const ask = (code: number, header: object, body: unknown = ''): Promise<RemotingResponse> =>
    client.invoke(`127.0.0.1:${broker.port}`, code, { ...header }, Buffer.from(JSON.stringify(body)), 10_000);
  const send = (b: string, i = '') => ask(RequestCode.SEND_MESSAGE_V2, sendHeader({ b, i }));
  const sendLight = (names: string) => send('orders', `INNER_MULTI_DISPATCH\u0001${names}\u0002`);
  const createTopics = (...names: string[]) => {
    const topicConfigList = names.map((topicName) => ({ topicName, readQueueNums: 1, writeQueueNums: 1, perm: 6 }));
    return ask(RequestCode.UPDATE_AND_CREATE_TOPIC_LIST, {}, { topicConfigList });
  };
  const createGroup = (groupName: string) => ask(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, { groupName });
  const pull = (consumerGroup: string) => {
    const numbers = { queueId: 0, queueOffset: 0, maxMsgNums: 1, sysFlag: 4, commitOffset: 0, subVersion: 0 };
    const header = { consumerGroup, topic: 'orders', subscription: '*', suspendTimeoutMillis: 0, ...numbers };
    return ask(RequestCode.PULL_MESSAGE, header);
  };
  const accepted = async (answer: Promise<RemotingResponse>) => assert.equal((await answer).code, ResponseCode.SUCCESS);
  const refused = async (answer: Promise<RemotingResponse>, reason: RegExp) => {
    const { code, remark } = await answer;
    assert.notEqual(code, ResponseCode.SUCCESS);
    assert.match(remark ?? '', reason);
  };

  await accepted(send('orders'));
  await accepted(sendLight('%LMQ%a'));
  await accepted(createGroup('billing'));
  const { store, topics, groups } = broker.internals;
  const before = [store.watermarks.wrote, topics.size, groups.size];
  await refused(send('Orders'), SAME);
  await refused(send('a|b'), /allows no "\|"/);
  await refused(send('NUL'), /for a device/);
  await refused(createTopics('ORDERS'), SAME);
  await refused(createTopics('fresh', 'Fresh'), SAME);
  await refused(sendLight('%LMQ%A'), SAME);
  await refused(sendLight('%LMQ%b,%LMQ%B'), SAME);
  await refused(sendLight('%LMQ%a:b'), /allows no ":"/);
  await refused(createGroup('Billing'), SAME);
  await refused(pull('BILLING'), SAME);
  await refused(pull('a|b'), /allows no "\|"/);
  assert.deepEqual([store.watermarks.wrote, topics.size, groups.size], before);

  await accepted(sendLight('%LMQ%a'));
  await accepted(pull('CON'));
  await accepted(ask(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: 'orders' }));
  await accepted(send('Orders'));
});
