// DLedger members whose disks are empty, restored, full or broken.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { flip } from '../../../src/store/recovery/repair/rot.test.support.ts';
import { backupOf, restore } from '../cluster/backup.ts';
import { Group, type Node } from './group.ts';
import { assertSameEverywhere, isAcknowledged } from './history.ts';
import { send, setUp } from './scenes.ts';

const WAIT = { gantryElectionWaitMillis: 2000 };
/** Longer than that wait and two elections. */
const LONG_STEPS = 400;

for (const [how, config] of [
  ['empty', WAIT],
  ['copy', WAIT],
  ['snapshot', { gantryElectionWaitMillis: -1 }],
] as const) {
  test(`a member on a lost disk (${how}) and one that lags wait for the third, and say so`, async () => {
    const { group, leader, follower, other } = await setUp(config);
    const backup = how === 'empty' ? new Map() : backupOf(follower.fs);
    group.cutOff = [other];
    const sent = await send(group, leader, 5);
    for (const node of [leader, follower]) node.crash('powerCut');
    group.cutOff = [];
    restore(follower.fs, backup, how === 'snapshot' ? how : 'copy');
    await follower.start();
    await group.step(LONG_STEPS);
    assert.deepEqual([follower.member!.leaderId, other.member!.leaderId], [undefined, undefined]);
    assert.match(follower.warnings.join(), new RegExp(`waits for the members ${leader.id}\\b`));
    await leader.start();
    assert.equal(await group.inStep(), leader);
    await assertSameEverywhere(group, sent);
  });
}

test('a restored member whose leader dies before it has caught up says whom it waits for', async () => {
  const { group, leader, follower, other } = await setUp(WAIT);
  const backup = backupOf(follower.fs);
  follower.crash('kill');
  const sent = await send(group, leader, 5);
  restore(follower.fs, backup, 'copy');
  // It can hear from both others, but stores none of the entries that it lacks.
  await follower.start();
  follower.fs.fail({ operation: 'write', path: '/data/', times: Number.POSITIVE_INFINITY });
  await group.until('it knows the leader', () => follower.member!.leaderId === leader.id);
  await group.step(20);
  leader.crash('kill');
  await group.step(LONG_STEPS);
  assert.equal(other.member!.leaderId, undefined);
  assert.match(follower.warnings.join(), new RegExp(`waits for the members ${leader.id}\\b`));
  await leader.start();
  await group.master();
  assert.ok(sent.every(isAcknowledged));
});

test('a restored member does not help a deposed leader whose successor it has forgotten', async () => {
  const { group, leader, follower, other } = await setUp(WAIT);
  const backups = new Map([follower, other].map((node) => [node, backupOf(node.fs)]));
  leader.isFrozen = true;
  const next = await group.master();
  const sent = await send(group, next, 3);
  const victim = next === follower ? other : follower;
  group.cutOff = [next];
  victim.crash('kill');
  restore(victim.fs, backups.get(victim)!, 'copy');
  await victim.start();
  leader.isFrozen = false;
  assert.ok(!(await send(group, leader, 3)).some(isAcknowledged));
  group.cutOff = [];
  await group.inStep();
  await assertSameEverywhere(group, sent);
});

test('two members on their own stores go on without the third after the wait', async () => {
  const { group, leader, follower, other } = await setUp(WAIT);
  for (const node of group.nodes) node.crash('powerCut');
  for (const node of [follower, other]) await node.start();
  assert.ok((await send(group, await group.master(), 1)).every(isAcknowledged));
  assert.equal(leader.member, undefined);
});

test('the newest log wins if all members answer, although their wait has run out while the network was down', async () => {
  const { group, leader, follower, other } = await setUp(WAIT);
  const backup = backupOf(follower.fs);
  group.cutOff = [other];
  const sent = await send(group, leader, 5);
  for (const node of group.nodes) node.crash('powerCut');
  restore(follower.fs, backup, 'snapshot');
  group.cutOff = [];
  // Each of the two passes its wait alone, and stands for election before the third does.
  for (const node of [follower, other]) {
    group.cutOff = [node];
    await node.start();
    await group.step(LONG_STEPS);
  }
  group.cutOff = [];
  await leader.start();
  assert.equal(await group.inStep(), leader);
  await assertSameEverywhere(group, sent);
});

test('two new members begin a group without the third after the wait', async () => {
  const group = new Group(1, 3, WAIT);
  for (const node of group.nodes.slice(1)) await node.start();
  assert.ok((await send(group, await group.master(), 1)).every(isAcknowledged));
});

const fill = ({ fs }: Node) => (fs.reportedUsedFraction = 0.99);

for (const [trouble, cause] of Object.entries({
  'is full': fill,
  'takes no write': ({ fs }: Node) => fs.fail({ operation: 'write', times: Number.POSITIVE_INFINITY }),
  'has failed a sync': ({ fs }: Node) => fs.fail({ operation: 'sync', path: '/data/' }),
})) {
  test(`a leader hands over when its disk ${trouble}`, async () => {
    const { group, leader } = await setUp();
    const sent = await send(group, leader, 3);
    cause(leader);
    leader.put('the first after that');
    const next = await group.until('another master', () => group.nodes.find((n) => n !== leader && n.member!.isMaster));
    assert.ok((await send(group, next, 3)).every(isAcknowledged));
    assert.ok(next.ledger.committedIndex > sent.length);
    await group.until('it says why', () => /leaves the master's role/.test(leader.warnings.join()));
  });
}

test('a leader with a full disk stays if no majority could go on without it', async () => {
  const { group, leader, follower } = await setUp();
  fill(follower);
  await group.until('the follower knows', () => follower.store.replication.standing.isUnfit);
  fill(leader);
  await group.until('the leader knows', () => leader.store.replication.standing.isUnfit);
  await group.step(100);
  assert.ok(leader.member!.isMaster);
});

test('a leader stays if the disk that it shares with the others becomes full', async () => {
  const { group, leader, follower, other } = await setUp();
  const { term } = leader.member!;
  // Each store measures its disk by a timer of its own. After these restarts, the leader's is the next one that is due.
  await group.until('some time has passed', () => leader.clock.monotonic() > 4000);
  for (const node of [follower, other]) {
    await node.stop();
    await node.start();
    await group.inStep();
  }
  for (const node of group.nodes) fill(node);
  await group.step(LONG_STEPS);
  assert.deepEqual([leader.member!.isMaster, leader.member!.term], [true, term]);
});

const CHECKED = { gantrySelfRepair: true, gantryCheckBytesPerSecond: 0, mappedFileSizeCommitLog: 65_536 };

/** Restarts a member, and damages the record at `offset` before the leader compares their logs. */
async function restartDamaged(group: Group, node: Node, offset: number): Promise<void> {
  group.cutOff = [node];
  await node.stop();
  await node.start();
  flip(node.fs, `${node.store.statistics.logFolder}/${'0'.repeat(20)}`, offset + 200);
  group.cutOff = [];
}

test('a member follows although the block of its last entry is damaged', async () => {
  const { group, leader, follower } = await setUp(CHECKED);
  const [first] = await send(group, leader, 3);
  await group.inStep();
  await restartDamaged(group, follower, first!.offset);
  await send(group, leader, 2);
  await group.inStep();
  assert.match(follower.warnings.join(), /corrupt/);
  assert.doesNotMatch(follower.warnings.join(), /are not in the leader's log/);
});

test('a member does not take its damaged entry for one that the leader lacks', async () => {
  const { group, leader, follower } = await setUp(CHECKED);
  const last = (await send(group, leader, 3)).at(-1)!;
  await group.inStep();
  await restartDamaged(group, follower, last.offset);
  await group.until('it says why', () => /cannot follow the leader: the log is corrupt/.test(follower.warnings.join()));
  assert.equal(follower.ledger.endIndex, leader.ledger.endIndex);
  assert.doesNotMatch(follower.warnings.join(), /are not in the leader's log/);
});
