// One seeded history of a DLedger group under SYNC_FLUSH: sends and faults, then a calm in which all must agree.
// It tests the protocol alone. Roles and routes are left to the simulation of real brokers.

import assert from 'node:assert/strict';
import { LedgerRequest } from '../../../src/cluster/replication/dledger/protocol.ts';
import { viewOf } from '../../../src/common/index.ts';
import { readWhole } from '../../../src/io/index.ts';
import { decodeMessages, readEntryHead } from '../../../src/message/index.ts';
import { PutMessageStatus } from '../../../src/store/index.ts';
import { type Backup, backupOf, restore } from '../cluster/backup.ts';
import { Group, type Node, type Sent, TOPIC } from './group.ts';

const FAULTS = 16;

export async function runLedgerHistory(seed: number, trace?: (line: string) => void): Promise<Record<string, number>> {
  // Only members that wait without limit survive the rollback to a snapshot.
  const group = new Group(seed, seed % 4 === 0 ? 5 : 3, { gantryElectionWaitMillis: seed % 4 === 1 ? -1 : 1500 });
  const { nodes, random } = group;
  const sent: Sent[] = [];
  const watch = new Watch(group);
  group.trace = trace;
  await (await group.start()).inStep();
  group.afterStep = () => {
    watch.check();
    const node =
      random.int(16) === 0 ? nodes.find(({ member }) => member?.isMaster) : nodes[random.int(5 * nodes.length)];
    const body = (_: unknown, i: number) => `m${sent.length + i}`.padEnd(random.int(4) * 150, '.');
    if (node?.member !== undefined && !node.isFrozen) {
      sent.push(...node.put(...Array.from({ length: 1 + random.int(3) }, body)));
    }
  };
  const faults = Object.entries(faultsOf(group));
  for (let i = 0; i < FAULTS; i++) {
    await group.step(random.int(80));
    const leader = random.int(2) === 0 ? nodes.find(({ id, member }) => member?.leaderId === id) : undefined;
    const node = leader ?? nodes[random.int(nodes.length)]!;
    const [name, strike] = faults[random.int(faults.length)]!;
    trace?.(`${name}: ${node.id}`);
    await strike(node);
  }
  group.afterStep = () => watch.check();
  group.cutOff = [];
  // A transfer that is under way would add an entry during the comparison.
  await group.step(100);
  const [last] = (await group.inStep()).put('the last') as [Sent];
  await group.until('the last message is acknowledged', () => isAcknowledged(last));
  sent.push(last);
  await group.inStep();
  await assertSameEverywhere(group, sent);
  const cuts = nodes.flatMap(({ warnings }) => warnings.filter((text) => text.includes('they are kept in')));
  return { sent: sent.length, acknowledged: sent.filter(isAcknowledged).length, cuts: cuts.length, terms: watch.terms };
}

function faultsOf(group: Group): Record<string, (node: Node) => unknown> {
  const { nodes, random } = group;
  const anyone = () => nodes[random.int(nodes.length)]!;
  const restart = async (how: 'kill' | 'powerCut', ...struck: Node[]): Promise<void> => {
    for (const node of struck) node.crash(how);
    await group.step(random.int(40));
    await group.start();
  };
  const failing = (operation: 'write' | 'sync') => async (node: Node) => {
    const path = random.int(2) === 0 ? '/data/' : 'dledger-';
    const fault = node.fs.fail({ operation, path, keepBytes: random.int(100) });
    await group.step(random.int(80));
    fault.clear();
    await restart('powerCut', node);
  };
  const loseDisk = (isEmpty: boolean) => async (node: Node) => {
    // The promise is for one bad disk at a time, so the last one must have been made good.
    group.cutOff = [];
    await group.until('all are current', () =>
      nodes.every(({ store }) => store.replication.standing.trust === 'current'),
    );
    const backup: Backup = isEmpty ? new Map() : backupOf(node.fs);
    const late = anyone();
    group.cutOff = nodes.filter((other) => other !== node && other !== late).slice(0, nodes.length >> 1);
    await group.step(20 + random.int(120));
    const struck = random.int(2) === 0 ? nodes : [node, late];
    for (const one of struck) one.crash('powerCut');
    group.cutOff = [];
    restore(node.fs, backup, !isEmpty && node.config.gantryElectionWaitMillis === -1 ? 'snapshot' : 'copy');
    for (const one of struck) if (one !== late && one.member === undefined) await one.start();
    await group.step(random.int(300));
    await group.start();
  };
  return {
    'a disk is lost': loseDisk(true),
    'a backup is put back': loseDisk(false),
    frozen: async (node) => {
      node.isFrozen = true;
      await group.step(random.int(300));
      node.isFrozen = false;
    },
    calm: () => group.step(20),
    kill: (node) => restart('kill', node),
    'power cut': (node) => restart('powerCut', node),
    'orderly restart': (node) => node.stop().then(() => node.start()),
    'slow disks, then a power cut everywhere': async (node) => {
      node.stalls = anyone().stalls = true;
      await group.step(random.int(40));
      await restart('powerCut', ...nodes);
    },
    'a write tears': failing('write'),
    'a sync fails': failing('sync'),
    split: (node) => (group.cutOff = [node, anyone()]),
    isolation: (node) => (group.cutOff = [node]),
    healing: () => (group.cutOff = []),
    'lost connections': (node) => group.disconnect(node),
    'the clock jumps': (node) => node.clock.jump(random.int(20_000) - 10_000),
    transfer: ({ id, member }) => {
      const request = { group: 'g', remoteId: id, term: member!.term, transferId: id, transfereeId: anyone().id };
      member!.receive(LedgerRequest.LEADERSHIP_TRANSFER, request, 0, () => {});
    },
  };
}

/** What must hold after every step. */
class Watch {
  readonly #group: Group;
  readonly #leaders = new Map<number, string>();
  readonly #seen = new WeakMap<object, number>();
  #committed = { index: -1, term: -1 };

  constructor(group: Group) {
    this.#group = group;
  }

  get terms(): number {
    return this.#leaders.size;
  }

  check(): void {
    const { nodes } = this.#group;
    for (const { id, member, ledger, store } of nodes) {
      if (member === undefined) continue;
      const { term, leaderId } = member;
      assert.equal(store.replication.standing.stopped, undefined, `${id} has entries that its leader lacks`);
      const visible = store.maxOffsetInQueue(TOPIC, 0);
      assert.ok(visible >= (this.#seen.get(store) ?? 0), `${id} takes back messages that consumers could see`);
      this.#seen.set(store, visible);
      if (leaderId !== id) continue;
      assert.equal(this.#leaders.get(term) ?? id, id, `term ${term} has two leaders`);
      this.#leaders.set(term, id);
      if (term > this.#committed.term) {
        assert.ok(ledger.endIndex > this.#committed.index, `${id} leads with too short a log`);
      }
      if (member.isMaster && ledger.committedIndex > this.#committed.index) {
        this.#committed = { index: ledger.committedIndex, term };
      }
    }
  }
}

export function isAcknowledged({ status }: Sent): boolean {
  return status === PutMessageStatus.PUT_OK;
}

/** All logs are equal, all indexes lead to their entries, and each acknowledged message lies where its answer said. */
export async function assertSameEverywhere(group: Group, sent: readonly Sent[]): Promise<void> {
  const [first] = group.nodes as [Node];
  for (const node of group.nodes) {
    const { id, ledger, store } = node;
    assert.ok(filesOf(node).equals(filesOf(first)), `the logs of ${id} and ${first.id} differ`);
    assert.equal(store.maxOffsetInQueue(TOPIC, 0), first.store.maxOffsetInQueue(TOPIC, 0, false), `the queue of ${id}`);
    const indexes = Array.from({ length: ledger.endIndex - ledger.beginIndex + 1 }, (_, i) => ledger.beginIndex + i);
    const entries = await group.finish(Promise.all(indexes.map((index) => ledger.read(index, 0))));
    assert.deepEqual(
      entries.map(({ bytes }) => readEntryHead(viewOf(bytes), 0).index),
      indexes,
      `the index of ${id}`,
    );
  }
  const acknowledged = sent.filter(isAcknowledged);
  const records = await group.finish(Promise.all(acknowledged.map(({ offset }) => first.store.recordAt(offset))));
  for (const [i, { body, queueOffset }] of acknowledged.entries()) {
    const [message] = decodeMessages(records[i] ?? new Uint8Array());
    const isThere = message?.queueOffset === queueOffset && Buffer.from(message.body).toString() === body;
    assert.ok(isThere, `the acknowledged message ${body.replaceAll('.', '')} is lost`);
  }
  assert.equal(new Set(acknowledged.map(({ queueOffset }) => queueOffset)).size, acknowledged.length, 'shared offsets');
}

function filesOf({ fs, ledger, store }: Node): Buffer {
  const names = fs.list(`${ledger.folder}/data`).filter((name) => Number(name) < store.watermarks.wrote);
  return Buffer.concat(names.sort().map((name) => readWhole(fs, `${ledger.folder}/data/${name}`)!));
}
