// Raft members with the controller's real file on disks in memory. The caller decides what happens when.

import assert from 'node:assert/strict';
import { RaftFile, readRaftFile } from '../../../src/cluster/controller/raft-file.ts';
import {
  afterWrite,
  type Envelope,
  firstSaved,
  type Members,
  RaftNode,
  type Saved,
} from '../../../src/cluster/raft/index.ts';
import { type Random, silentLogger } from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { Safety, stateAfter } from './safety.ts';

export const ELECTION_TICKS = 5;
const FOLDER = '/raft';

export function membersOf(ids: readonly string[]): Members {
  return Object.fromEntries(ids.map((id) => [id, id]));
}

export class Member {
  readonly id: string;
  node!: RaftNode;
  saved: Saved;
  state = '';
  applied = 0;
  readonly #group: Group;
  readonly #syncs: Array<() => void> = [];
  readonly #fs = new MemoryFileSystem({ schedule: (task) => this.#syncs.push(task) });
  #file!: RaftFile;
  #reads: Array<{ number: number; term: number; mustSee: number }> = [];

  constructor(id: string, group: Group, saved: Saved) {
    this.id = id;
    this.#group = group;
    this.saved = saved;
    this.#start();
  }

  /** Gives the node an input, and carries out its output. */
  do<T>(input: (node: RaftNode) => T): T {
    const result = input(this.node);
    const { safety, network } = this.#group;
    const { write, messages, restore, committed, confirmedRead } = this.node.takeOutput();
    if (this.node.election.role === 'leader') safety.leads(this.id, this.node.election.term);
    for (const envelope of messages) safety.sends(envelope);
    network.push(...messages);
    if (restore !== undefined) this.#reach(restore.index, restore.state);
    for (const entry of committed) {
      if (entry.index > safety.committed) safety.survives(entry, this.#group.disks);
      this.#reach(entry.index, stateAfter(this.state, entry));
    }
    this.#answerReads(confirmedRead);
    if (write === undefined) return result;
    this.#file.write(write, () => {
      this.saved = afterWrite(this.saved, write);
      this.do((node) => node.written());
    });
    return result;
  }

  read(): void {
    this.do((node) => {
      const number = node.startRead();
      if (number !== undefined) {
        this.#reads.push({ number, term: node.election.term, mustSee: this.#group.safety.committed });
      }
    });
  }

  /** Completes the write under way; false if there is none. */
  sync(): boolean {
    const task = this.#syncs.shift();
    task?.();
    return task !== undefined;
  }

  /** Cuts the power and starts again. With `lies`, the disk also loses synced commands that all others have. */
  crash(lies = false): void {
    this.#fs.powerCut(this.#group.random, 64);
    this.#syncs.length = 0;
    const found = readRaftFile(this.#fs, FOLDER, silentLogger)!;
    const everywhere = Math.min(
      ...this.#group.members.map(({ saved, applied }) => Math.min(applied, saved.entries.at(-1)?.index ?? 0)),
    );
    const last = found.entries.at(-1);
    const isLost = lies && last?.command !== undefined && last.index <= everywhere;
    this.saved = isLost ? { ...found, entries: found.entries.slice(0, -1) } : found;
    if (isLost) this.#group.counts.lies++;
    this.#group.counts.crashes++;
    this.#start();
  }

  #start(): void {
    const { random, entriesPerAppend } = this.#group;
    this.#file = new RaftFile(this.#fs, FOLDER, this.saved);
    this.node = new RaftNode({ id: this.id, random, electionTicks: ELECTION_TICKS, entriesPerAppend }, this.saved);
    this.#reads = [];
    this.applied = 0;
    this.do(() => {});
  }

  #reach(index: number, state: string): void {
    assert.ok(index >= this.applied, `${this.id} goes back from entry ${this.applied} to ${index}`);
    this.applied = index;
    this.state = state;
    this.#group.safety.reaches(this.id, index, state);
  }

  #answerReads(confirmed: number): void {
    this.#reads = this.#reads.filter(({ term }) => term === this.node.election.term);
    while (this.#reads.length > 0 && this.#reads[0]!.number <= confirmed) {
      const { mustSee } = this.#reads.shift()!;
      assert.ok(this.applied >= mustSee, `a read on ${this.id} misses the committed entry ${mustSee}`);
      this.#group.counts.reads++;
    }
  }
}

export class Group {
  readonly safety: Safety = new Safety();
  readonly counts: Record<'crashes' | 'lies' | 'reads' | 'snapshots', number> = {
    crashes: 0,
    lies: 0,
    reads: 0,
    snapshots: 0,
  };
  readonly network: Envelope[] = [];
  /** These reach each other, but nobody else. */
  cutOff: ReadonlySet<string> = new Set();
  readonly members: readonly Member[];
  readonly random: Random;
  readonly entriesPerAppend: number;
  onDelivery: ((envelope: Envelope) => void) | undefined;

  constructor(voters: readonly string[], spares: readonly string[], random: Random, entriesPerAppend: number) {
    this.random = random;
    this.entriesPerAppend = entriesPerAppend;
    this.members = [...voters, ...spares].map((id) => new Member(id, this, firstSaved(membersOf(voters), '')));
  }

  get disks(): Map<string, Saved> {
    return new Map(this.members.map(({ id, saved }) => [id, saved]));
  }

  member(id: string): Member {
    return this.members.find((member) => member.id === id) ?? assert.fail(`no member ${id}`);
  }

  deliver(envelope: Envelope): void {
    const { from, to, message } = envelope;
    if (this.cutOff.has(from) !== this.cutOff.has(to)) return;
    if (message.type === 'snapshot') this.counts.snapshots++;
    this.onDelivery?.(envelope);
    const member = this.member(to);
    const isStale =
      (message.type === 'accepted' || message.type === 'rejected') && message.term < member.node.election.term;
    const before = this.network.length;
    member.do((node) => node.receive(from, message));
    assert.ok(!isStale || this.network.length === before, `${to} acts on a reply of an earlier term`);
  }

  /** Completes all writes, then delivers what is on the network; false if that was nothing. */
  step(): boolean {
    for (const member of this.members) while (member.sync());
    const envelopes = this.network.splice(0);
    for (const envelope of envelopes) this.deliver(envelope);
    return envelopes.length > 0;
  }

  settle(): void {
    for (let steps = 0; this.step(); steps++) assert.ok(steps < 1_000, 'the members never stop talking');
  }
}

export function describeEnvelope({ from, to, message }: Envelope): string {
  const fields = Object.entries(message).flatMap(([name, value]) => {
    if (name === 'type' || ((name === 'read' || name === 'pre') && !value)) return [];
    return `${name}=${typeof value === 'object' ? `[${[value].flat().map(describeEntry).join(' ')}]` : value}`;
  });
  return `${from}>${to} ${message.type} ${fields.join(' ')}`;
}

export function describeEntry({ index, term, command }: { index: number; term: number; command?: string }): string {
  return `${index}/${term}${command === undefined ? '' : `:${command}`}`;
}
