// What each request is told when a sync or a replica is late, when a sync fails, and when the disk counts as full.

import assert from 'node:assert/strict';
import type { SettingTexts } from '../../../src/common/config/index.ts';
import { decodeOffsetMessageId } from '../../../src/message/index.ts';
import { dlqTopic, retryTopic } from '../../../src/protocol/index.ts';
import { Code } from '../../../src/proxy/protocol/codes.ts';
import { type ExtFields, ResponseCode } from '../../../src/remoting/index.ts';
import { addressOf } from './cluster.ts';
import { GrpcClient } from './grpc-client.ts';
import type { Machine } from './machine.ts';
import { internalsOf } from './master-faults.ts';
import { createGroup, readQueue } from './model/feature.ts';
import { healAll } from './network.ts';
import type { RequestName } from './operator.ts';
import { RawPops } from './raw-pops.ts';
import { type Scenario, scenario, TOPIC } from './scenario.ts';
import { slowSyncs } from './slow-parts.ts';

const { SUCCESS, SYSTEM_ERROR, SERVICE_NOT_AVAILABLE } = ResponseCode;
const GROUP = 'workers';
const LOG = /commitlog|\/data\/\d+$/;
const SINGLE = { mode: 'single' } as const;
const LOSES_ALL_UNSYNCED = { int: () => 0, fraction: () => 0 };
const POP = { consumerGroup: GROUP, topic: TOPIC, queueId: -1, maxMsgNums: 1, initMode: 0, invisibleTime: 600_000 };

function stall(s: Scenario, machine: Machine, path?: RegExp) {
  return slowSyncs(s, machine, Number.POSITIVE_INFINITY, path);
}

function ask(s: Scenario, broker: Machine, name: RequestName, fields: ExtFields, body = '') {
  const more = { body, allowed: Object.values(ResponseCode) };
  return s.operator.requests.within(20_000).ask(addressOf(broker), name, fields, more);
}

/** The name of the message is its body and its id. */
function send(s: Scenario, broker: Machine, name: string, more: ExtFields = {}) {
  const fields = { a: 'shop', b: TOPIC, c: 'TBW102', d: 1, e: 0, f: 0, g: 1, h: 0, i: `UNIQ_KEY\x01${name}\x02` };
  return ask(s, broker, 'SEND_MESSAGE_V2', { ...fields, ...more }, name);
}

/** Sends a message, and returns the requests that make it a dead letter of the group. */
async function failing(s: Scenario, broker: Machine, name: string) {
  const { offset } = decodeOffsetMessageId((await send(s, broker, name)).ext['msgId']!);
  const fields = { group: GROUP, offset, delayLevel: -1, originMsgId: name, maxReconsumeTimes: 0 };
  return {
    sendBack: async () => (await ask(s, broker, 'CONSUMER_SEND_MSG_BACK', fields)).code,
    ownRetry: async () => (await send(s, broker, name, { b: retryTopic(GROUP), j: 1, l: 0 })).code,
  };
}

/** Creates the group with its retry and dead-letter topics, whose saves would wait for a stalled disk. */
async function prepareGroup(s: Scenario, broker: Machine): Promise<void> {
  await createGroup(s, GROUP);
  assert.equal(await (await failing(s, broker, 'first')).sendBack(), SUCCESS);
}

async function deadLetters(s: Scenario): Promise<string[]> {
  await s.time.sleep(500);
  return [...(await readQueue(s, dlqTopic(GROUP), 0)).names.values()].slice(1);
}

scenario(
  'a send whose sync is late gets an error, and its repeats are refused before they are stored',
  SINGLE,
  async (s) => {
    const broker = await s.master();
    const heal = stall(s, broker);
    const late = await send(s, broker, 'late');
    assert.equal(late.code, SYSTEM_ERROR);
    assert.match(late.remark!, /^FLUSH_DISK_TIMEOUT: the message may be lost/);
    const repeat = await send(s, broker, 'late');
    assert.equal(repeat.code, SERVICE_NOT_AVAILABLE);
    assert.match(repeat.remark!, /a sync of the CommitLog is overdue/);
    assert.match(await s.sees('sends-refused'), /overdue/);
    heal();
    await s.time.sleep(100);
    assert.equal((await send(s, broker, 'next')).code, SUCCESS);
    assert.deepEqual(await s.read(), ['late', 'next']);
  },
);

scenario('a disk that is slow, but syncs in time, refuses no send', SINGLE, async (s) => {
  const broker = await s.master();
  slowSyncs(s, broker, 2200, LOG);
  for (const name of ['a', 'b', 'c']) assert.equal((await send(s, broker, name)).code, SUCCESS);
});

scenario('an overdue sync refuses sends although none has waited for it, but takes retries', SINGLE, async (s) => {
  const broker = await s.master();
  await prepareGroup(s, broker);
  const [one, two] = [await failing(s, broker, 'one'), await failing(s, broker, 'two')];
  const heal = stall(s, broker);
  assert.equal(await one.sendBack(), SUCCESS);
  await s.time.sleep(3000);
  assert.equal((await send(s, broker, 'new')).code, SERVICE_NOT_AVAILABLE);
  assert.equal((await send(s, broker, 'replayed', { b: retryTopic(GROUP) })).code, SERVICE_NOT_AVAILABLE);
  assert.equal(await two.ownRetry(), SUCCESS);
  heal();
  assert.deepEqual(await deadLetters(s), ['one', 'two']);
});

for (const mode of ['single', 'pair'] as const) {
  scenario(`a failed sync refuses the send and the pop that wait for it (${mode})`, { mode }, async (s) => {
    const broker = await s.master();
    await createGroup(s, GROUP);
    await s.send();
    s.network.separate([broker], s.cluster.members);
    broker.hasFaultyDisk = true;
    broker.disk.fail({ operation: 'sync', path: LOG });
    broker.diskMs = 400;
    const answers = await Promise.all([send(s, broker, 'unknown'), ask(s, broker, 'POP_MESSAGE', POP)]);
    for (const { code, remark } of answers) {
      assert.equal(code, SYSTEM_ERROR);
      assert.match(remark!, /a sync of the CommitLog failed/);
    }
  });
}

for (const [mode, code] of [
  ['controller', SYSTEM_ERROR],
  ['dledger', SYSTEM_ERROR],
  ['pair', ResponseCode.FLUSH_SLAVE_TIMEOUT],
] as const) {
  scenario(`a send whose replicas are late gets the code ${code} (${mode})`, { mode }, async (s) => {
    const broker = await s.master();
    await s.send();
    for (const slave of await s.slaves()) stall(s, slave);
    assert.equal((await send(s, broker, 'late')).code, code);
  });
}

for (const [late, code] of [
  ['master', Code.MASTER_PERSISTENCE_TIMEOUT],
  ['slaves', Code.SLAVE_PERSISTENCE_TIMEOUT],
] as const) {
  scenario(`a gRPC client is told that the disk of the ${late} is late`, { mode: 'controller' }, async (s) => {
    const client = new GrpcClient(s.machine(), [await s.startProxy()]);
    await s.until(() => client.send(TOPIC, 'first'));
    for (const one of late === 'master' ? [await s.master()] : await s.slaves()) stall(s, one);
    const systemProperties = { messageId: 'late', messageType: 1 };
    const messages = [{ topic: { name: TOPIC }, systemProperties, body: Buffer.from('late') }];
    assert.equal((await client.call('SendMessage', { messages }))[0]?.status?.code, code);
  });
}

scenario('repeats of a send-back whose replicas are late make one dead letter', { mode: 'dledger' }, async (s) => {
  const broker = await s.master();
  await prepareGroup(s, broker);
  const job = await failing(s, broker, 'job');
  const twin = await failing(s, broker, 'job');
  const heal = healAll((await s.slaves()).map((slave) => stall(s, slave)));
  assert.deepEqual([await job.sendBack(), await job.ownRetry()], [SYSTEM_ERROR, SYSTEM_ERROR]);
  heal();
  assert.equal(await job.sendBack(), SUCCESS);
  assert.deepEqual(await deadLetters(s), ['job']);
  assert.equal(await twin.sendBack(), SUCCESS);
  assert.deepEqual(await deadLetters(s), ['job', 'job'], 'another message with the same id and body has its own');
  assert.equal(await job.sendBack(), SUCCESS);
  assert.deepEqual(await deadLetters(s), ['job', 'job'], 'the client may have missed the success');
});

scenario('a master whose disk hangs answers its pops before it loses its role', { mode: 'controller' }, async (s) => {
  const broker = await s.master();
  await createGroup(s, GROUP);
  await s.send(2);
  stall(s, broker);
  void send(s, broker, 'late');
  await s.time.sleep(4900);
  assert.equal((await ask(s, broker, 'POP_MESSAGE', POP)).code, SUCCESS);
  assert.equal((await ask(s, broker, 'POP_MESSAGE', POP)).code, SUCCESS);
  assert.equal(s.cluster.leader, broker);
  await s.until(() => s.cluster.leader !== broker);
});

scenario('repeats of a send-back that wait for the save of a new topic make one dead letter', SINGLE, async (s) => {
  const broker = await s.master();
  await createGroup(s, GROUP);
  const job = await failing(s, broker, 'job');
  s.time.after(8000, stall(s, broker));
  const codes = [job.sendBack(), s.time.sleep(5000).then(job.ownRetry), s.time.sleep(7000).then(job.sendBack)];
  assert.deepEqual(await Promise.all(codes), [SUCCESS, SUCCESS, SUCCESS]);
  await s.time.sleep(500);
  assert.deepEqual([...(await readQueue(s, dlqTopic(GROUP), 0)).names.values()], ['job']);
});

scenario('an overdue sync refuses a recall and a replay before they change anything', SINGLE, async (s) => {
  const broker = await s.master();
  await prepareGroup(s, broker);
  await new RawPops(s.operator, GROUP, TOPIC).pop({ invisibleTime: 600_000 });
  const offset = internalsOf(broker).store.positionAtOnce(dlqTopic(GROUP), 0, 0);
  const timed = await send(s, broker, 'timed', { i: 'UNIQ_KEY\x01timed\x02TIMER_DELAY_SEC\x01600\x02' });
  const recall = { producerGroup: 'shop', topic: TOPIC, recallHandle: timed.ext['recallHandle'] };
  const codes = async (): Promise<number[]> => [
    (await ask(s, broker, 'RECALL_MESSAGE', recall)).code,
    (await ask(s, broker, 'GANTRY_REPLAY_DEAD_LETTER', { group: GROUP, offset })).code,
  ];
  const heal = stall(s, broker, LOG);
  await send(s, broker, 'late');
  const { wrote } = internalsOf(broker).store.watermarks;
  assert.deepEqual(await codes(), [SERVICE_NOT_AVAILABLE, SERVICE_NOT_AVAILABLE]);
  assert.equal(internalsOf(broker).store.watermarks.wrote, wrote);
  heal();
  await s.time.sleep(100);
  assert.deepEqual(await codes(), [SUCCESS, SUCCESS]);
});

scenario(`a pop is delivered although its sync is late`, SINGLE, async (s) => {
  const broker = await s.master();
  await createGroup(s, GROUP);
  await s.send();
  stall(s, broker);
  const began = s.time.elapsed;
  assert.equal((await ask(s, broker, 'POP_MESSAGE', POP)).code, SUCCESS);
  assert.ok(s.time.elapsed - began >= 2500, 'it has waited for the sync');
});

scenario(`an acknowledgement and a new invisible time wait for no sync`, SINGLE, async (s) => {
  const broker = await s.master();
  await createGroup(s, GROUP);
  await s.send(2);
  const pops = new RawPops(s.operator, GROUP, TOPIC);
  const [done, kept] = (await pops.pop({ invisibleTime: 5000, gantryLease: true }))!;
  const heal = stall(s, broker);
  // These requests time out before syncFlushTimeout.
  assert.equal(await pops.ack(done!), true);
  assert.equal(typeof (await pops.change(kept!, 600_000)), 'object');
  await s.time.sleep(8000);
  heal();
  await s.time.sleep(15_000);
  assert.deepEqual(await pops.pop({ invisibleTime: 5000 }), []);
});

scenario(
  'a pop is delivered while its client still waits, however long syncFlushTimeout is',
  { ...SINGLE, settings: { syncFlushTimeout: '60000' } },
  async (s) => {
    const broker = await s.master();
    await createGroup(s, GROUP);
    await s.send();
    stall(s, broker);
    assert.equal((await ask(s, broker, 'POP_MESSAGE', POP)).code, SUCCESS);
  },
);

const PROGRESS: Readonly<Record<string, { settings?: SettingTexts; pop?: ExtFields }>> = {
  'offsets in a file': {},
  'a queue in order': { pop: { order: true } },
  'keys in order': { pop: { order: true, gantryOrder: 'key' } },
};
for (const [what, { pop, settings = {} }] of Object.entries(PROGRESS)) {
  scenario(`the progress of ${what} is not saved before its dead letter`, { ...SINGLE, settings }, async (s) => {
    const broker = await s.master();
    await prepareGroup(s, broker);
    const position = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
    await ask(s, broker, 'UPDATE_CONSUMER_OFFSET', { ...position, commitOffset: 1 });
    const job = await failing(s, broker, 'job');
    const pops = new RawPops(s.operator, GROUP, TOPIC);
    const wants = { ...pop, invisibleTime: 20_000 };
    const popped = pop && (await pops.pop(wants))![0];
    await s.time.sleep(2000);
    stall(s, broker, LOG);
    assert.equal(await job.sendBack(), SUCCESS);
    if (popped === undefined) await ask(s, broker, 'UPDATE_CONSUMER_OFFSET', { ...position, commitOffset: 2 });
    else await pops.ack(popped);
    await s.time.sleep(12_000);
    broker.end('power cut', LOSES_ALL_UNSYNCED);
    broker.start();
    await s.healthy();
    assert.deepEqual(await deadLetters(s), []);
    if (pop === undefined) assert.equal(internalsOf(broker).offsets.query(GROUP, TOPIC, 0), 1);
    else assert.equal(await s.until(async () => (await pops.pop(wants))?.[0]?.body, 1000), 'job');
  });
}

scenario('a stop after a failed sync saves no offset beyond the dead letter that it has lost', SINGLE, async (s) => {
  const broker = await s.master();
  await prepareGroup(s, broker);
  const position = { consumerGroup: GROUP, topic: TOPIC, queueId: 0 };
  const job = await failing(s, broker, 'job');
  broker.hasFaultyDisk = true;
  broker.disk.fail({ operation: 'sync', path: LOG });
  assert.equal(await job.sendBack(), SUCCESS);
  await ask(s, broker, 'UPDATE_CONSUMER_OFFSET', { ...position, commitOffset: 2 });
  await s.restart(broker);
  await s.healthy();
  assert.equal(internalsOf(broker).offsets.query(GROUP, TOPIC, 0), -1);
});

/** Creates two groups with the saved offset 1, of which only the first reads its retries. */
async function withPullingGroups(s: Scenario) {
  const broker = await s.master();
  await prepareGroup(s, broker);
  await createGroup(s, 'streaming');
  await s.send(3);
  const pull = async (consumerGroup: string, queueOffset: number, topic = TOPIC): Promise<number> => {
    const fields = { consumerGroup, topic, queueId: 0, queueOffset, maxMsgNums: 32 };
    return (await s.operator.requests.pull(addressOf(broker), fields)).next;
  };
  await pull(GROUP, 0, retryTopic(GROUP));
  for (const consumerGroup of [GROUP, 'streaming']) {
    await pull(consumerGroup, 0);
    await ask(s, broker, 'UPDATE_CONSUMER_OFFSET', { consumerGroup, topic: TOPIC, queueId: 0, commitOffset: 1 });
  }
  const restartAfter = async (how: 'kill' | 'power cut'): Promise<void> => {
    await s.time.sleep(2000);
    broker.end(how);
    broker.start();
  };
  const pullsAfter = async (how: 'kill' | 'power cut'): Promise<number[]> => {
    await restartAfter(how);
    await s.healthy();
    return [await pull(GROUP, 4), await pull('streaming', 4)];
  };
  return { broker, pull, pullsAfter, restartAfter };
}

scenario(
  'after a power failure, only a group that reads its retries goes back to its saved offset',
  SINGLE,
  async (s) => {
    const { broker, pull, pullsAfter } = await withPullingGroups(s);
    assert.deepEqual(await pullsAfter('kill'), [4, 4]);
    assert.deepEqual(await pullsAfter('power cut'), [1, 4]);

    await ask(s, broker, 'CONSUMER_SEND_MSG_BACK', { group: 'streaming', offset: 0, delayLevel: 18 });
    await pull('streaming', 0, retryTopic('streaming'));
    assert.equal((await pullsAfter('kill'))[1], 4, 'a power failure is handled only once');
    assert.equal((await pullsAfter('power cut'))[1], 1);
  },
);

scenario('a group goes back also if the start after the power failure is killed early', SINGLE, async (s) => {
  const { broker, pullsAfter, restartAfter } = await withPullingGroups(s);
  await restartAfter('power cut');
  const heal = stall(s, broker, /gantryGroupStarts/);
  await s.time.sleep(2000);
  broker.end('kill');
  heal();
  assert.deepEqual(await pullsAfter('kill'), [1, 4]);
});

for (const mode of ['controller', 'dledger', 'pair'] as const) {
  scenario(`full slaves stop sends only if they are needed, and go on copying (${mode})`, { mode }, async (s) => {
    const master = await s.master();
    const slaves = await s.slaves();
    const pops = new RawPops(s.operator, GROUP, TOPIC);
    await prepareGroup(s, master);
    for (const { disk } of slaves) {
      assert.equal((await send(s, master, 'a slave has room')).code, SUCCESS);
      Object.assign(disk, { reportedBytes: 1e9, reportedUsedFraction: 0.97 });
      await s.time.sleep(10_000);
    }
    assert.equal((await send(s, master, 'refused')).code, SERVICE_NOT_AVAILABLE);
    assert.ok(await pops.ack(await s.until(async () => (await pops.pop({ maxMsgNums: 1 }))?.[0], 1000)));
    await s.time.sleep(2000);
    for (const slave of slaves) {
      assert.equal(internalsOf(slave).store.watermarks.wrote, internalsOf(master).store.watermarks.wrote);
    }
    slaves[0]!.disk.reportedUsedFraction = 0;
    await s.time.sleep(10_000);
    assert.equal((await send(s, master, 'resumed')).code, SUCCESS);
  });
}

for (const [gantryOrder, kills] of ['key', 'queue'].flatMap((order) => [0, 1, 2].map((n) => [order, n] as const))) {
  scenario(
    `in order by ${gantryOrder}, a later receipt finishes no job whose dead letter is lost (further kills: ${kills})`,
    SINGLE,
    async (s) => {
      const broker = await s.master();
      const pops = new RawPops(s.operator, GROUP, TOPIC);
      const wants = { order: true, gantryOrder, gantryLease: true, maxMsgNums: 1, invisibleTime: 30_000 };
      const pop = () => s.until(async () => (await pops.pop(wants))?.[0], 1000);
      await prepareGroup(s, broker);
      await pops.ack(await pop());
      for (const name of ['dead', 'next']) await send(s, broker, name, { i: '__SHARDINGKEY\x01order-1\x02' });
      const dead = await pop();
      await s.time.sleep(12_000);

      const heal = stall(s, broker);
      const giveUp = { group: GROUP, offset: dead.message.physicalOffset, delayLevel: -1, maxReconsumeTimes: 0 };
      assert.equal((await ask(s, broker, 'CONSUMER_SEND_MSG_BACK', giveUp)).code, SUCCESS);
      assert.ok(await pops.ack(dead));
      const next = await pop();
      broker.end('power cut', LOSES_ALL_UNSYNCED);
      heal();
      broker.start();
      for (let kill = 0; kill < kills; kill++) {
        await s.master();
        broker.end('kill');
        broker.start();
      }

      await s.until(() => pops.ack(next));
      assert.deepEqual(await deadLetters(s), []);
      assert.deepEqual([next.body, (await pop()).body], ['next', 'dead']);
    },
  );
}
