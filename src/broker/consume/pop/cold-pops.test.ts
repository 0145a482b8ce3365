// Pops that read messages from disk: the queue is locked meanwhile, and messages deleted during the read are not
// delivered.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { interceptReads } from '../../../store/read/cursor.test.support.ts';
import { FakeChannel, messageWith } from '../../broker-fixture.test.support.ts';
import { numbered } from '../../broker-rig.test.support.ts';
import { PopBroker } from './pop-broker.test.support.ts';

const LOG = '/store/commitlog/00000000000000000000';
const POP = 200050;

const bodies = (popped: ReadonlyArray<{ body: string }>): string[] => popped.map(({ body }) => body);

const WANTS = {
  consumerGroup: 'G',
  topic: 'T',
  queueId: 0,
  maxMsgNums: 4,
  invisibleTime: 60_000,
  pollTime: 0,
  bornTime: 0,
};

/** Ten messages that are no longer in memory. */
async function open(): Promise<PopBroker> {
  const w = await PopBroker.open();
  await w.send(numbered(10));
  await w.pass(11_000);
  await w.kill();
  return w;
}

test('while a pop waits for the disk its queue is closed to others, who are told what is left', async () => {
  const w = await open();
  const hold = w.fs.hold('read', LOG);
  // Responses are matched to requests by connection, so each pop needs its own.
  const first = w.broker.ask(POP, { ...WANTS, initMode: 0 }, '', new FakeChannel());
  await w.turns(5);
  assert.ok(hold.waiting > 0);
  const other = await w.pop();
  assert.deepEqual([other.code, other.ext['restNum']], [210, '10']);
  hold.end();
  for (let turn = 0; turn < 10; turn++) {
    await w.turns(1);
    w.endTurn();
  }
  const answer = await first;
  assert.deepEqual([answer.code, answer.ext['msgOffsetInfo']], [0, '0 0 0,1,2,3']);
  assert.deepEqual(bodies((await w.pop()).popped), numbered(10).slice(4));
});

test('the records of pops are nobody’s sends: only beside sends pops of old messages keep to gantryColdReadBytesPerSecond', async () => {
  const store = { gantryColdReadBytesPerSecond: 1000, mappedFileSizeCommitLog: 4 * 1024 * 1024 };
  for (const isSending of [false, true]) {
    const w = await PopBroker.open({ store });
    await w.send(numbered(10).map((name) => name.padEnd(300_000, '.')));
    await w.pass(11_000);
    await w.kill();
    let got = 0;
    for (let pops = 0; pops < 5; pops++) {
      if (isSending) await w.broker.put(messageWith({ topic: 'Other' }));
      void w.broker.ask(POP, { ...WANTS, maxMsgNums: 2 }, '', new FakeChannel()).then(({ code }) => {
        if (code === 0) got += 2;
      });
      for (let turn = 0; turn < 40; turn++) {
        await w.turns(1);
        w.endTurn();
      }
    }
    if (isSending) assert.ok(got < 10, `${got} were popped at once`);
    else assert.equal(got, 10);
  }
});

test('a pop that has waited a second for the disk answers with what it has, and reads no further queue', async () => {
  const w = await PopBroker.open({ queues: 8 });
  for (let queueId = 0; queueId < 8; queueId++) await w.send([`m${queueId}`], { queueId, tag: 'a' });
  let selections = 0;
  interceptReads(w.context.store, {
    async select(request, select) {
      if (request.topic === 'T') selections++;
      await Promise.resolve();
      if (request.topic === 'T') w.clock.advance(400);
      await select(request);
    },
  });
  const { ext, popped } = await w.pop();
  assert.deepEqual({ selections, got: popped.length, rest: ext['restNum'] }, { selections: 3, got: 3, rest: '5' });
  selections = 0;
  const filtered = await w.pop({ exp: 'b' });
  assert.deepEqual({ selections, code: filtered.code }, { selections: 3, code: 210 });
  assert.equal((await w.pop()).popped.length, 2);
});

test('a client that has gone while its pop waited takes nothing', async () => {
  const w = await open();
  const hold = w.fs.hold('read', LOG);
  const gone = new FakeChannel();
  void w.broker.ask(POP, { ...WANTS, initMode: 0 }, '', gone);
  await w.turns(5);
  assert.ok(hold.waiting > 0);
  gone.close('test');
  hold.end();
  await w.turns(5);
  assert.deepEqual(bodies((await w.pop()).popped), numbered(10));
  const checkPoints = await w.waiting();
  assert.equal(checkPoints.length, 1);
});

test('a damaged record is left out, of the answer and of the check point', async () => {
  const w = await PopBroker.open();
  await w.send(numbered(5));
  const places = (await w.drain()).map(({ physicalOffset }) => physicalOffset);
  await w.pass(11_000);
  await w.kill();
  // A byte in the message's body.
  const file = w.fs.open(LOG, 'write');
  file.writeSync(Buffer.from('?'), 0, 1, places[2]! + 88);
  file.close();
  const answer = await w.pop();
  assert.deepEqual(bodies(answer.popped), ['m0', 'm1', 'm3', 'm4']);
  assert.equal(answer.ext['msgOffsetInfo'], '0 0 0,1,3,4');
  assert.match((await w.waiting())[0]!, /"d":\[0,1,3,4\],"it":60000,"n":4/);
  assert.equal(w.context.offsets.query('G', 'T', 0), 5);
});

test('a log that cannot be read is told, harms no other pop, and the queue is open again', async () => {
  const w = await open();
  const fault = w.fs.fail({ operation: 'read', path: LOG, times: Infinity });
  const failed = await w.pop();
  fault.clear();
  assert.equal(failed.code, 210);
  assert.match(w.broker.logger.texts('error').join(), /a pop of G from T queue 0 failed/);
  assert.deepEqual(bodies((await w.pop()).popped), numbered(10));
});

test('the queues of a backlog stay close to each other in the log, so that they share its reads', async () => {
  const w = await PopBroker.open({
    queues: 4,
    store: {
      mappedFileSizeCommitLog: 64 * 1024 * 1024,
      gantryColdReadBytesPerSecond: 0,
      gantryReadCacheBytes: 4 << 20,
    },
  });
  for (let i = 0; i < 600; i++) await w.send(['.'.repeat(70_000)], { queueId: i % 4 });
  const taken = [0, 0, 0, 0];
  let widest = 0;
  for (let pops = 0; pops < 500; pops++) {
    for (const { message } of (await w.pop({ maxMsgNums: 1 })).popped) taken[message.queueId]!++;
    widest = Math.max(widest, Math.max(...taken) - Math.min(...taken));
  }
  assert.ok(Math.min(...taken) > 100 && widest <= 10, `${taken} were taken, up to ${widest} apart`);
});

test('a backlog that fits into memory is popped evenly, although its queues were filled one after the other', async () => {
  const w = await PopBroker.open({ queues: 4, store: { mappedFileSizeCommitLog: 16 * 1024 * 1024 } });
  for (let queueId = 0; queueId < 4; queueId++) await w.send(Array(200).fill('.'.repeat(3000)), { queueId });
  const taken = [0, 0, 0, 0];
  for (let pops = 0; pops < 400; pops++) {
    for (const { message } of (await w.pop({ maxMsgNums: 1 })).popped) taken[message.queueId]!++;
  }
  assert.ok(Math.min(...taken) > 70 && Math.max(...taken) < 130, `${taken} were taken`);
});
