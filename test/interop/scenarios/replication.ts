// Masters and slaves of both systems in one group, with RocketMQ's clients and RocketMQ's controller.

import assert from 'node:assert/strict';
import { brokersOf, call, storedMessages } from '../probe.ts';
import {
  assertSameLogs,
  MASTER,
  Member,
  SLAVE,
  startController,
  underController,
  untilCaughtUp,
  untilInSync,
} from '../replicas.ts';
import { received, sent } from '../rows.ts';
import type { Env, Scenario, Suite } from '../runner.ts';
import type { SystemKind } from '../system.ts';
import { until } from '../wait.ts';

const SEND_MESSAGE = 10;
const QUERY_CONSUMER_OFFSET = 14;
const UPDATE_CONSUMER_OFFSET = 15;
const UPDATE_AND_CREATE_TOPIC = 17;
const GET_ROUTEINFO_BY_TOPIC = 105;
const UPDATE_AND_CREATE_SUBSCRIPTIONGROUP = 200;
const POP_MESSAGE = 200_050;
const NAME = 'pair';
const TOPIC = 'Copied';
const NAMES: Record<SystemKind, string> = { java: 'Java', gantry: 'Gantry' };

/** Sends with RocketMQ's producer, and remembers what was acknowledged. */
class Traffic {
  readonly #env: Env;
  readonly #namesrv: string;
  readonly #ids: unknown[] = [];

  constructor(env: Env, namesrv: string) {
    this.#env = env;
    this.#namesrv = namesrv;
  }

  async send(): Promise<void> {
    const options = { namesrv: this.#namesrv, topic: TOPIC, count: 60, size: 1000, start: this.#ids.length };
    const rows = sent(await this.#env.java.run('produce', options));
    assert.deepEqual(
      rows.map((row) => row['status']),
      Array(60).fill('SEND_OK'),
    );
    this.#ids.push(...rows.map((row) => row['msgId']));
  }

  async assertAllAreConsumed(): Promise<void> {
    const consumer = this.#env.java.start('consume', { namesrv: this.#namesrv, topic: TOPIC, group: 'G-all' });
    await consumer.until('every acknowledged message', (rows) => {
      const came = new Set(received(rows).map((row) => row['uniqKey']));
      return this.#ids.every((id) => came.has(id));
    });
    await consumer.close();
  }
}

async function ask(
  member: Member,
  code: number,
  fields: Record<string, string | number | boolean>,
  body = '',
): Promise<void> {
  const texts = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)]));
  const answer = await call(member.addr, code, texts, Buffer.from(body));
  assert.equal(answer.code, 0, `request ${code}: ${answer.remark}`);
}

async function createTopic(master: Member, topic: string): Promise<void> {
  const fields = { topic, defaultTopic: 'TBW102', readQueueNums: 4, writeQueueNums: 4, perm: 6 };
  await ask(master, UPDATE_AND_CREATE_TOPIC, { ...fields, topicFilterType: 'SINGLE_TAG', order: false });
  await ask(master, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, '{"groupName":"G"}');
  await until(
    'the topic has a route',
    async () => (await call(master.broker.namesrvAddr, GET_ROUTEINFO_BY_TOPIC, { topic })).code === 0,
  );
}

function sendOne(master: Member, topic: string, properties: Record<string, string | number> = {}): Promise<void> {
  const text = Object.entries(properties)
    .map(([name, value]) => `${name}\u0001${value}\u0002`)
    .join('');
  const fields = { producerGroup: 'P', topic, defaultTopic: 'TBW102', defaultTopicQueueNums: 4, queueId: 0, flag: 0 };
  return ask(master, SEND_MESSAGE, { ...fields, sysFlag: 0, bornTimestamp: Date.now(), properties: text }, 'body');
}

/** Commits an offset on the master, starts the slave if wanted, and waits until it knows the offset. */
async function offsetIsCopied(master: Member, slave: Member, startAs?: SystemKind): Promise<void> {
  const queue = { consumerGroup: 'G', topic: TOPIC, queueId: '0' };
  await ask(master, UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 1 });
  if (startAs !== undefined) await slave.start(startAs);
  const isCopied = async (): Promise<boolean> =>
    (await call(slave.addr, QUERY_CONSUMER_OFFSET, queue)).fields['offset'] === '1';
  // A Java slave first copies its tables after a minute.
  await until('the slave has the consumer offset', isCopied, 150_000);
}

function pair(masterKind: SystemKind, slaveKind: SystemKind, withTables = true): Scenario {
  return {
    name: `a ${NAMES[slaveKind]} slave copies the log${withTables ? ' and the tables' : ''} of a ${NAMES[masterKind]} master, each killed in turn`,
    async run(env) {
      const { addr } = await env.startNamesrv('gantry');
      const traffic = new Traffic(env, addr);
      const master = await new Member(env, addr, NAME, MASTER).start(masterKind);
      await createTopic(master, TOPIC);
      const slave = await new Member(env, addr, NAME, SLAVE).start(slaveKind);
      await untilCaughtUp(master);
      await traffic.send();
      await slave.kill();
      // Without its slave, a master stores a message but does not acknowledge it. With WAIT=false, Java's does both.
      if (masterKind === 'java') await sendOne(master, TOPIC, { WAIT: 'false' });
      else await assert.rejects(sendOne(master, TOPIC), /replica/);
      await until('the master is ahead', async () => (await storedMessages(master.addr, TOPIC)) > 60);
      await slave.start();
      await untilCaughtUp(master);
      await master.kill();
      await master.start();
      await untilCaughtUp(master);
      await traffic.send();
      await assertSameLogs(master, slave);
      if (!withTables) return;
      assert.match(
        await env.java.mqadmin(['haStatus', '-n', addr, '-b', master.addr]),
        /#SlaveNum\s+1\s+#InSyncSlaveNum\s+1/,
      );
      await offsetIsCopied(master, slave);
      await master.kill();
      await traffic.assertAllAreConsumed();
    },
  };
}

function elected(firstKind: SystemKind, secondKind: SystemKind): Scenario {
  return {
    name: `Java's controller elects a ${NAMES[firstKind]} and a ${NAMES[secondKind]} broker in turn`,
    async run(env) {
      const { namesrvAddr, controllerAddr } = await startController(env, 'java');
      const traffic = new Traffic(env, namesrvAddr);
      let master = await new Member(env, namesrvAddr, NAME, underController(controllerAddr)).start(firstKind);
      await createTopic(master, TOPIC);
      await traffic.send();
      let slave = new Member(env, namesrvAddr, NAME, underController(controllerAddr));
      await offsetIsCopied(master, slave, secondKind);
      for (let turn = 0; turn < 2; turn++) {
        await untilInSync(controllerAddr, NAME, 2);
        await master.kill();
        [master, slave] = [slave, master];
        await until('the slave is master', async () => (await brokersOf(namesrvAddr)).get(NAME) === master.addr);
        await traffic.send();
        await slave.start();
      }
      await assertSameLogs(master, slave);
      const epochs = await env.java.mqadmin(['getBrokerEpoch', '-n', namesrvAddr, '-b', NAME]);
      assert.equal(epochs.match(/epoch=3,/g)?.length, 2, epochs);
      await traffic.assertAllAreConsumed();
    },
  };
}

function acting(slaveKind: SystemKind, othersKind: SystemKind): Scenario {
  return {
    name: `a ${NAMES[slaveKind]} slave acts for a ${NAMES[othersKind]} master, which then takes its progress back`,
    async run(env) {
      const { addr } = await env.startNamesrv('gantry', undefined, { supportActingMaster: true });
      const conf = {
        enableSlaveActingMaster: true,
        enableRemoteEscape: true,
        messageDelayLevel: '1s 8s',
        // A Java slave hands back the progress of its last flush, which in other scenarios may be 20 s old.
        timerFlushIntervalMs: 1000,
      };
      const other = await new Member(env, addr, 'other', conf).start(othersKind);
      const master = await new Member(env, addr, NAME, { ...MASTER, ...conf }).start(othersKind);
      for (const member of [other, master]) await createTopic(member, TOPIC);
      const slave = await new Member(env, addr, NAME, { ...SLAVE, ...conf }).start(slaveKind);
      await until('the master counts its slave', () =>
        sendOne(master, TOPIC).then(
          () => true,
          () => false,
        ),
      );
      await sendOne(master, TOPIC);
      await offsetIsCopied(master, slave);
      await sendOne(master, TOPIC, { DELAY: 2 });
      await sendOne(master, TOPIC, { TIMER_DELAY_SEC: 8 });
      await master.kill();
      await until(
        'both due messages reach the other broker',
        async () => (await storedMessages(other.addr, TOPIC)) === 2,
      );
      const pop = { consumerGroup: 'G', topic: TOPIC, queueId: 0, maxMsgNums: 1, invisibleTime: 5000, pollTime: 5000 };
      await ask(slave, POP_MESSAGE, { ...pop, bornTime: Date.now(), initMode: 0, order: false });
      await until(
        'the popped message comes back there',
        async () => (await storedMessages(other.addr, `%RETRY%G_${TOPIC}`, 1)) === 1,
      );
      await master.start();
      await untilCaughtUp(master);
      // These two are delivered after the earlier ones, if those come again at all.
      await createTopic(master, 'Later');
      await sendOne(master, 'Later', { DELAY: 2 });
      await sendOne(master, 'Later', { TIMER_DELAY_SEC: 1 });
      await until('the master delivers again', async () => (await storedMessages(master.addr, 'Later')) === 2);
      assert.equal(await storedMessages(master.addr, TOPIC), 2);
    },
  };
}

export const replication: Suite = {
  name: 'replication',
  needs: ['java'],
  shared: 'none',
  scenarios: [
    pair('gantry', 'gantry'),
    pair('java', 'gantry'),
    pair('gantry', 'java', false),
    elected('gantry', 'gantry'),
  ],
};

export const replicationLong: Suite = {
  name: 'replication-long',
  needs: ['java'],
  shared: 'none',
  long: true,
  scenarios: [
    pair('gantry', 'java'),
    pair('java', 'java', false),
    elected('java', 'gantry'),
    acting('gantry', 'java'),
    acting('java', 'gantry'),
  ],
};
