// Send de-duplication of a transactional message, when the master changes between or after its two commits.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { TransactionProducer } from '../../../src/client/index.ts';
import { decodeOffsetMessageId, propertiesText, SysFlag } from '../../../src/message/index.ts';
import { Code, MessageType, TransactionResolution } from '../../../src/proxy/protocol/codes.ts';
import type { StatusResponse } from '../../../src/proxy/protocol/types.ts';
import type { ExtFields } from '../../../src/remoting/index.ts';
import { addressOf } from './cluster.ts';
import { GrpcClient } from './grpc-client.ts';
import type { Machine } from './machine.ts';
import { createTopic, readQueue } from './model/feature.ts';
import { attempt } from './operator.ts';
import { type Scenario, scenario } from './scenario.ts';

const PAYMENTS = 'payments';
const GROUP = 'payers';
const ID = 'A1';
const BODY = 'paid';
const IN_FILES = { gantrySendDeduplicationEnable: 'true' };
const IN_ROCKSDB = { ...IN_FILES, storeType: 'defaultRocksDB' };

const internalsOf = (broker: Machine): Broker['internals'] => (broker.server as Broker).internals;

/** Returns the fields of the request that commits the half message. */
async function sendHalf(s: Scenario): Promise<ExtFields> {
  const properties = { UNIQ_KEY: ID, TRAN_MSG: 'true', PGROUP: GROUP, WAIT: 'true' };
  const fields = {
    producerGroup: GROUP,
    topic: PAYMENTS,
    defaultTopic: 'TBW102',
    defaultTopicQueueNums: 1,
    queueId: 0,
    sysFlag: SysFlag.TRANSACTION_PREPARED,
    bornTimestamp: s.operator.machine.process.clock.now(),
    flag: 0,
    properties: propertiesText(new Map(Object.entries(properties))),
  };
  const { ext } = await s.operator.ask('SEND_MESSAGE', fields, BODY);
  // With equal born timestamps, the outcome of one half message could end the other without de-duplication.
  await s.time.sleep(10);
  return {
    producerGroup: GROUP,
    msgId: ID,
    tranStateTableOffset: ext['queueOffset'],
    commitLogOffset: decodeOffsetMessageId(ext['msgId']!).offset,
    commitOrRollback: SysFlag.TRANSACTION_COMMIT,
  };
}

async function sendTwice(s: Scenario): Promise<[ExtFields, ExtFields]> {
  await createTopic(s, PAYMENTS, 1, '+message.type=TRANSACTION');
  return [await sendHalf(s), await sendHalf(s)];
}

/** Starts a producer that answers every check with a commit. */
async function startChecker(s: Scenario): Promise<void> {
  const producer = new TransactionProducer({ ...s.clientOptions(), group: GROUP, check: async () => 'COMMIT_MESSAGE' });
  await producer.start();
  // A producer registers only with the brokers of the topics that it has sent to.
  const message = { topic: PAYMENTS, body: 'rolled back' };
  await s.until(() => attempt(producer.sendInTransaction(message, async () => 'ROLLBACK_MESSAGE')));
}

async function delivered(s: Scenario): Promise<string[]> {
  return [...(await readQueue(s, PAYMENTS, 0)).names.values()];
}

async function allEnded(s: Scenario): Promise<void> {
  await s.until(async () => !internalsOf(await s.master()).transactions.open);
}

for (const mode of ['controller', 'dledger'] as const) {
  for (const [store, settings] of Object.entries({ files: IN_FILES, RocksDB: IN_ROCKSDB })) {
    scenario(`${mode}, ${store}: a failover between the two commits delivers once`, { mode, settings }, async (s) => {
      const [first, second] = await sendTwice(s);
      await s.operator.ask('END_TRANSACTION', first);
      // A commit is answered before a slave has it, but a send is not.
      await s.send();
      (await s.master()).end('kill');
      await s.operator.ask('END_TRANSACTION', second);
      assert.equal(internalsOf(await s.master()).stats.putDuplicates, 1);
      await startChecker(s);
      await allEnded(s);
      assert.deepEqual(await delivered(s), [BODY]);
    });

    scenario(
      `${mode}, ${store}: checks deliver once after both commits are truncated`,
      { mode, settings },
      async (s) => {
        const commits = await sendTwice(s);
        const old = await s.master();
        const others = s.cluster.servers.filter((one) => one !== old);
        const heal = s.network.separate([old], others);
        await Promise.all(
          commits.map((one) => attempt(s.operator.requests.ask(addressOf(old), 'END_TRANSACTION', one))),
        );
        assert.equal(internalsOf(old).stats.putDuplicates, 1);
        await s.until(async () => (await s.master()) !== old);
        await s.send();
        heal();
        await s.until(() => internalsOf(old).role.isSlave);
        await s.healthy();
        // Only this process has ever had the truncated message in its de-duplication window.
        await s.operator.insist('handing back', (master) => s.operator.leadAt(old, master));
        await s.until(async () => (await s.master()) === old);
        assert.deepEqual(await delivered(s), []);
        await startChecker(s);
        await allEnded(s);
        assert.deepEqual(await delivered(s), [BODY]);
      },
    );
  }
}

scenario(
  'through a proxy, a message is delivered once after a rollback and two commits',
  { mode: 'single', settings: IN_FILES },
  async (s) => {
    await createTopic(s, PAYMENTS, 1, '+message.type=TRANSACTION');
    const machine = s.machine();
    const client = new GrpcClient(machine, [await s.startProxy()]);
    const topic = { name: PAYMENTS };
    const { COMMIT, ROLLBACK } = TransactionResolution;
    for (const resolution of [ROLLBACK, COMMIT, COMMIT]) {
      await s.time.sleep(1000);
      const bornTimestamp = { seconds: Math.floor(machine.process.clock.now() / 1000) };
      const systemProperties = { messageId: ID, messageType: MessageType.TRANSACTION, bornTimestamp };
      const messages = [{ topic, systemProperties, body: Buffer.from(BODY) }];
      const [sent] = await client.call<StatusResponse & { entries: object[] }>('SendMessage', { messages });
      const [ended] = await client.call<StatusResponse>('EndTransaction', { ...sent?.entries[0], topic, resolution });
      assert.equal(ended?.status.code, Code.OK);
      assert.deepEqual(await delivered(s), resolution === COMMIT ? [BODY] : []);
    }
    await allEnded(s);
  },
);
