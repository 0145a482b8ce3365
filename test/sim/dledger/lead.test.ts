// When a member asks for the lead, and when it must not.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Broker } from '../../../src/broker/index.ts';
import { LedgerCode, LedgerRequest, type Packet } from '../../../src/cluster/replication/dledger/protocol.ts';
import { scenario } from '../brokers/scenario.ts';
import { setUp } from './scenes.ts';

test('a follower refuses to hand over', async () => {
  const { follower, other } = await setUp();
  const answer = await new Promise<Packet>((reply) => follower.member!.handOver(other.id, reply));
  assert.equal(answer.code, LedgerCode.NOT_LEADER);
});

test("the end of the leader's process causes an election before the timeout", async () => {
  const { group, leader } = await setUp({ gantryDLedgerElectionTimeoutMillis: 20_000 });
  leader.crash('kill');
  const killedAt = group.now;
  await group.master();
  assert.ok(group.now - killedAt < 10_000);
});

test('a successor that lacks entries does not disturb the leader', async () => {
  const { group, leader, follower } = await setUp();
  const { term } = leader.member!;
  const names = { group: 'g', remoteId: follower.id, transferId: leader.id, transfereeId: follower.id };
  const packet = { ...names, term, takeLeadershipLedgerIndex: leader.ledger.endIndex + 1 };
  const answer = await group.finish(
    new Promise<Packet>((reply) => follower.member!.receive(LedgerRequest.LEADERSHIP_TRANSFER, packet, -1, reply)),
  );
  assert.deepEqual([answer.code, leader.member!.term], [LedgerCode.TAKE_LEADERSHIP_FAILED, term]);
});

scenario('a follower catches up over a link on which one push outlasts the timeout', { mode: 'dledger' }, async (s) => {
  const [slow] = await s.slaves();
  s.network.slowDown(slow, { latencyMs: 10, bytesPerMs: 6, loss: 0 });
  await s.send(20, 3000);
  const endOf = ({ server }: typeof slow): number => (server as Broker).internals.store.watermarks.wrote;
  const end = endOf(await s.master());
  await s.until(() => endOf(slow) >= end);
});
