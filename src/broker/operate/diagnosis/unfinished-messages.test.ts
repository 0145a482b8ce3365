// What `lag`, the log and `doctor` say of messages that consumers have got and not finished.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StandingFindings } from '../../../common/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import { PopBroker } from '../../consume/pop/pop-broker.test.support.ts';
import { registerSendBack } from '../../produce/send/send-back.ts';
import { FailingGroups } from '../../state/progress/failing-groups.ts';
import { groupSnapshots } from './group-snapshots.ts';

async function lagOf(w: PopBroker): Promise<[inFlight: number, retrying: number, lagMs: number | undefined]> {
  const { inFlight, retrying = 0, lagMs } = (await groupSnapshots(w.context, 'G'))[0]!;
  return [inFlight, retrying, lagMs];
}

test('a popped message has an age while a consumer has it, and counts as retrying once it has failed', async () => {
  const w = await PopBroker.open();
  await w.send(['m0']);
  const [first] = (await w.pop()).popped;
  await w.pass(20_000, 1000);
  await w.send(['m1']);
  const [second] = (await w.pop()).popped;
  await w.pass(10_000, 1000);
  const { ext } = await w.change(first!, 300_000);
  await w.pass(20_000, 1000);
  assert.deepEqual(await lagOf(w), [2, 0, 50_000]);
  const handle = first!.handle.replace(/ \d+ \d+ /, ` ${ext['popTime']} ${ext['invisibleTime']} `);
  await w.change({ ...first!, handle }, 300_000, { gantryFailed: true });
  assert.deepEqual(await lagOf(w), [2, 1, 30_000]);
  await w.ack(second!);
  assert.deepEqual(await lagOf(w), [1, 1, 0]);
});

test('messages that were sent back count as retrying until they are due', async () => {
  const w = await PopBroker.open();
  registerSendBack(w.broker, w.context);
  w.context.schedule.start();
  await w.send(['m0', 'm1', 'm2']);
  for (const [i, { physicalOffset: offset }] of (await w.drain()).entries()) {
    await w.ask(RequestCode.CONSUMER_SEND_MSG_BACK, { group: i < 2 ? 'G' : 'H', offset, delayLevel: 2 + i });
  }
  const counts = [];
  for (const ms of [0, 7000, 5000]) {
    await w.pass(ms, 500);
    counts.push((await lagOf(w))[1]);
  }
  assert.deepEqual(counts, [2, 1, 0]);
});

test('the log names a group whose pops are never acknowledged', async () => {
  const w = await PopBroker.open();
  w.context.revive.start();
  await w.send(['m0', 'm1', 'm2']);
  await w.pop({ invisibleTime: 10_000 });
  await w.pass(20_000, 200);
  assert.match(
    w.broker.logger.texts('warn').join(),
    /^Group G acknowledges no messages of T: the messages' invisible time/,
  );
});

test('the finding needs several failures over some time, and ends when the group has recovered', async () => {
  const { clock, broker } = await PopBroker.open();
  const logger = broker.logger;
  const findings = new StandingFindings(logger, clock);
  const failing = new FailingGroups({
    clock,
    logger,
    findings,
    offsets: broker.context.offsets,
    isWatched: () => true,
    blockageOf: () => undefined,
  });
  broker.context.offsets.of('G', 'T');
  const subjects = () => findings.list().map(({ subject }) => subject);
  for (let i = 0; i < 50; i++) failing.popFailed('T', 'G', clock.now(), 'reported');
  assert.deepEqual(subjects(), []);
  clock.advance(10_000);
  failing.popFailed('%RETRY%G_T', 'G', clock.now(), 'reported');
  failing.acknowledged('U', 'G', 1);
  assert.deepEqual(subjects(), ['T@G']);
  failing.acknowledged('%RETRY%G_T', 'G', 1);
  assert.deepEqual(
    findings.list().map(({ text }) => text.split(':')[0]),
    ['Group G has failed 51 of its last 52 deliveries of T'],
  );
  clock.advance(20_000);
  failing.sweep();
  assert.deepEqual(subjects(), []);
});
