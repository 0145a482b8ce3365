// DLedger groups in chosen situations, many of them from public fault reports about RocketMQ's, and a few seeds.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LedgerCode, LedgerRequest, type Packet } from '../../../src/cluster/replication/dledger/protocol.ts';
import { decodePacket } from '../../../src/cluster/replication/dledger/wire.ts';
import { readWhole, writeWhole } from '../../../src/io/index.ts';
import { PutMessageStatus } from '../../../src/store/index.ts';
import { Group, type Node, type Sent, TOPIC } from './group.ts';
import { assertSameEverywhere, isAcknowledged, runLedgerHistory } from './history.ts';
import { send, setUp } from './scenes.ts';

/** A request on a connection of its own. */
function ask(group: Group, from: Node, to: Node, code: number, fields: Packet): Promise<Packet> {
  const packet = { group: 'g', remoteId: to.id, leaderId: from.id, term: to.member!.term, ...fields };
  return group.finish(new Promise((reply) => to.member!.receive(code, packet, -1, reply)));
}

test('a leader without a majority acknowledges nothing, shows nothing, and later keeps its entries aside', async () => {
  const { group, leader } = await setUp();
  group.cutOff = [leader];
  const lonely = await send(group, leader, 30);
  assert.deepEqual(
    new Set(lonely.map(({ status }) => status)),
    new Set([PutMessageStatus.IN_SYNC_REPLICAS_NOT_ENOUGH]),
  );
  assert.equal(leader.store.maxOffsetInQueue(TOPIC, 0), 0);
  await group.until('it steps down', () => !leader.member!.isMaster);
  assert.equal(leader.put('late')[0]!.status, PutMessageStatus.SERVICE_NOT_AVAILABLE);
  const kept = await send(group, await group.master(), 5);
  assert.ok(kept.every(isAcknowledged));
  group.cutOff = [];
  await group.inStep();
  await assertSameEverywhere(group, kept);
  assert.equal(leader.fs.list('/store/gantry/cut').length, 1);
});

test('a member cuts committed entries only with unclean elections, and then lowers its committed index', async () => {
  const { group, leader, follower } = await setUp();
  await send(group, leader, 5);
  await group.inStep();
  group.cutOff = [follower];
  const entries = (await leader.ledger.read(2, 0)).bytes;
  const push = (type: 'COMPARE' | 'TRUNCATE') => ask(group, leader, follower, LedgerRequest.PUSH, { type, entries });
  await push('COMPARE');
  assert.equal((await push('TRUNCATE')).code, LedgerCode.DISK_ERROR);
  assert.match(follower.warnings.join(), /has stopped replicating, .* lacks the committed entries from 3 to 5/);
  assert.equal(follower.ledger.endIndex, 5);
  follower.store.config.gantryUncleanElections = true;
  await push('TRUNCATE');
  assert.deepEqual([follower.ledger.endIndex, follower.ledger.committedIndex], [2, 2]);
  assert.equal(follower.store.maxOffsetInQueue(TOPIC, 0), 2);
});

test('a new leader notes that queues may have lost their ends if, and only if, one of its voters has such a loss', async () => {
  for (const unlucky of [0, 1, undefined]) {
    const { group, leader } = await setUp();
    const others = group.nodes.filter((node) => node !== leader);
    if (unlucky !== undefined) others[unlucky]!.store.lostEnd.note('power-failure');
    group.cutOff = [leader];
    await group.until('another leads', () => others.some(({ member }) => member!.isMaster));
    const { store } = others.find(({ member }) => member!.isMaster)!;
    assert.equal(store.lostEnd.cause !== undefined, unlucky !== undefined);
  }
});

test('a member that was isolated returns without an election', async () => {
  const { group, leader, follower } = await setUp();
  const { term } = leader.member!;
  group.cutOff = [follower];
  await group.step(1_000);
  group.cutOff = [];
  assert.equal((await group.inStep()).member!.term, term);
});

test('a member with a higher term and a shorter log is neither elected nor left out', async () => {
  const { group, leader, follower, other } = await setUp();
  group.cutOff = [follower];
  const sent = await send(group, leader, 5);
  await ask(group, other, follower, LedgerRequest.VOTE, { term: 50 });
  group.cutOff = [];
  assert.notEqual(await group.inStep(), follower);
  await assertSameEverywhere(group, sent);
});

test('a vote outlives a power cut, and is not given if it cannot be saved', async () => {
  const { group, leader, follower, other } = await setUp({ gantryElectionWaitMillis: 0 });
  const vote = (from: Node, term: number) => ask(group, from, follower, LedgerRequest.VOTE, { term, ledgerEndTerm: 8 });
  group.cutOff = [follower];
  assert.equal((await vote(leader, 9)).voteResult, 'ACCEPT');
  follower.crash('powerCut');
  await follower.start();
  assert.equal((await vote(other, 9)).voteResult, 'REJECT_ALREADY_VOTED');
  follower.fs.fail({ operation: 'sync', path: 'currterm' });
  assert.equal((await vote(other, 10)).voteResult, undefined);
});

for (const kind of ['empty', 'outdated']) {
  test(`an ${kind} member catches up after the leader's oldest files have expired`, async () => {
    const { group, leader, follower, other } = await setUp({ fileReservedTime: 1 });
    await send(group, leader, 15);
    await follower.stop();
    if (kind === 'empty') follower.fs.removeTree('/store');
    await send(group, leader, 60);
    await group.step(200);
    for (const { clock, store } of [leader, other]) {
      clock.jump(86_400_000);
      store.retention.request();
      await group.until('files expire', () => store.watermarks.wrote - store.watermarks.minimum < 4096);
    }
    await follower.start();
    const sent = await send(group, leader, 15);
    await group.inStep();
    await follower.stop();
    await follower.start();
    await group.inStep();
    assert.ok(follower.ledger.beginIndex > 60);
    await assertSameEverywhere(group, sent);
  });
}

test('a follower whose disk lied about its syncs gets the lost entries again', async () => {
  const { group, leader, follower } = await setUp({ gantryDamagedRecord: 'cut' });
  follower.fs.fail({ operation: 'sync', path: '/data/', silent: true, times: Number.POSITIVE_INFINITY });
  const sent = await send(group, leader, 40);
  await group.inStep();
  follower.crash('powerCut');
  await follower.start();
  assert.ok(follower.ledger.endIndex < leader.ledger.endIndex);
  await group.inStep();
  await assertSameEverywhere(group, sent);
});

test('the preferred member gets the lead back, and no accepted send fails on the way', async () => {
  const { group } = await setUp({ preferredLeaderId: 'n2' });
  const preferred = group.nodes[2]!;
  await preferred.stop();
  const leader = await group.master();
  await preferred.start();
  const sent: Sent[] = [];
  await group.until('the transfer', () => sent.push(...leader.put('m')) && preferred.member!.isMaster);
  await group.inStep();
  assert.ok(sent.every((one) => isAcknowledged(one) || one.status === PutMessageStatus.SERVICE_NOT_AVAILABLE));
  assert.equal(preferred.store.maxOffsetInQueue(TOPIC, 0), sent.filter(isAcknowledged).length);
});

test('entries continue a plain log, which then refuses to open without them', async () => {
  const group = await new Group(1, 1, { enableDLegerCommitLog: false }).start();
  const [node] = group.nodes as [Node];
  const sent = await send(group, node, 15);
  await node.stop();
  node.config.enableDLegerCommitLog = true;
  for (let life = 0; life < 2; life++) {
    await node.start();
    sent.push(...(await send(group, await group.master(), 15)));
    await assertSameEverywhere(group, sent);
    node.crash('powerCut');
    for (const derived of ['consumequeue', 'dledger-n0/index']) node.fs.removeTree(`/store/${derived}`);
  }
  assert.equal(sent.filter(isAcknowledged).length, 45);
  node.config.enableDLegerCommitLog = false;
  await assert.rejects(node.start(), /holds a DLedger log: set enableDLegerCommitLog=true and dLegerSelfId=n0/);
});

test('a preferred member without the plain log neither gets the lead nor keeps it', async (t) => {
  const group = new Group(1, 3, { preferredLeaderId: 'n2' });
  const [complete, other, preferred] = group.nodes as [Node, Node, Node];
  complete.config.enableDLegerCommitLog = false;
  await complete.start();
  await send(group, complete, 15);
  await complete.stop();
  complete.config.enableDLegerCommitLog = true;
  await group.start();
  await group.until('the probation', () =>
    group.nodes.every(({ store }) => store.replication.standing.trust === 'current'),
  );
  // The others can vote but not campaign, since their clocks stand still.
  const stalls = [other, preferred].map(({ clock }) => t.mock.method(clock, 'advance', () => {}));
  await group.until('the votes', () => complete.member!.leaderId === complete.id);
  for (const { mock } of stalls) mock.restore();
  for (let round = 0; round < 2; round++) {
    await group.until('the complete leader', () => complete.member!.isMaster);
    const { term } = complete.member!;
    const since = complete.clock.now();
    await group.until('two offers', () => complete.clock.now() > since + 35_000);
    assert.equal(complete.member!.term, term);
    await complete.stop();
    await group.master();
    await complete.start();
  }
});

for (const where of ['the same disk', 'another disk']) {
  test(`a member that starts from scratch keeps its entries out of the folder of its plain log on ${where}`, async () => {
    const group = await new Group(1, 1, { enableDLegerCommitLog: false }).start();
    const [node] = group.nodes as [Node];
    await send(group, node, 15);
    await node.stop();
    node.config.enableDLegerCommitLog = true;
    await node.start();
    await send(group, await group.master(), 15);
    if (where === 'another disk') node.fs.fail({ operation: 'rename', path: /(commitlog|data)\/\d+$/ });
    const pos = 100 * node.store.config.mappedFileSizeCommitLog;
    await group.finish(node.ledger.restartAt({ index: 1000, pos } as Parameters<Node['ledger']['restartAt']>[0]));
    node.crash('powerCut');
    assert.deepEqual(node.fs.list('/store/commitlog'), []);
    await node.start();
    assert.equal(node.store.watermarks.minimum, pos);
  });
}

test('a member with another file size says so, and the others carry on', async () => {
  const group = new Group(1, 3);
  const odd = group.nodes[2]!;
  odd.config.mappedFileSizeCommitLog = 8192;
  group.cutOff = [odd];
  const leader = await (await group.start()).master();
  group.cutOff = [];
  assert.ok((await send(group, leader, 20)).every(isAcknowledged));
  await group.until('the warning', () => odd.warnings.some((text) => text.includes('same mappedFileSizeCommitLog')));
});

test('pushes that are out of order, malformed or from outside the group change nothing', async () => {
  const { group, leader, follower } = await setUp();
  group.cutOff = [follower];
  await send(group, leader, 1);
  const entries = (await leader.ledger.read(1, 0)).bytes;
  for (const [fields, code] of [
    [{ type: 'APPEND' }, LedgerCode.INCONSISTENT_STATE],
    [{ type: 'TRUNCATE' }, LedgerCode.ILLEGAL_MEMBER_STATE],
    [{ type: 'COMPARE', entries: entries.subarray(0, 60) }, LedgerCode.DISK_ERROR],
    [{ group: 'other' }, LedgerCode.UNKNOWN_GROUP],
    [{ leaderId: 'constructor' }, LedgerCode.UNKNOWN_MEMBER],
    [{ term: 0 }, LedgerCode.EXPIRED_TERM],
  ] as const) {
    assert.equal((await ask(group, leader, follower, LedgerRequest.PUSH, { entries, ...fields })).code, code);
  }
  assert.equal(follower.ledger.endIndex, 0);
  for (const text of ['null', '{"term":"7"}', '{"entry":{"body":1}}']) {
    assert.throws(() => decodePacket(Buffer.from(text)), /malformed/);
  }
});

test('an entry that a Java member could not store is refused', async () => {
  const leader = await (await new Group(1, 1, { mappedFileSizeCommitLog: 8 << 20 }).start()).master();
  assert.equal(leader.put('.'.repeat(4 << 20))[0]!.status, PutMessageStatus.MESSAGE_ILLEGAL);
});

test('seeded histories lose no acknowledged message', async () => {
  // In 40290 the sync of a cut fails, and then the power. In 41244 a restored member loses what it has just copied.
  for (const seed of [0, 1, 2, 40_290, 41_244]) assert.ok((await runLedgerHistory(seed))['acknowledged']! > 0);
});

/** Kills a member, and puts zeros where a power cut could have left them in bytes that were not synced. */
function tear(node: Node, offset: number, length: number): void {
  const path = `${node.ledger.folder}/data/${String(offset - (offset % 4096)).padStart(20, '0')}`;
  node.crash('kill');
  writeWhole(node.fs, path, readWhole(node.fs, path)!.fill(0, offset % 4096, (offset % 4096) + length));
}

test('a member that kept a filler but lost the entry behind it does not stall the group', async () => {
  const { group, leader } = await setUp();
  const sent = await send(group, leader, 3);
  await group.inStep();
  group.cutOff = [leader];
  leader.fs.hold('sync', '/data/00000000000000004096');
  leader.put('.'.repeat(3000));
  await group.until('it is written', () => leader.store.watermarks.committed > 4096);
  tear(leader, 4096, 4096);
  group.cutOff = [];
  sent.push(...(await send(group, await group.master(), 3)));
  await leader.start();
  await group.inStep();
  await assertSameEverywhere(group, sent);
});

test('a member copies a record again whose topic a power cut has torn, though sound records follow it', async () => {
  const { group, leader, follower } = await setUp();
  await send(group, leader, 1);
  // By then the follower has saved how far its log is durable.
  await group.step(200);
  follower.fs.hold('sync', '/data/');
  const sent = await send(group, leader, 3);
  await group.until('it is written', () => follower.ledger.writtenIndex === leader.ledger.endIndex);
  // The topic follows the 88 bytes of the record's head, the body and its own length.
  tear(follower, sent[0]!.offset + 88 + 300 + 1, 1);
  await follower.start();
  await group.inStep();
  await assertSameEverywhere(group, sent);
});
