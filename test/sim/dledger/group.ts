// A DLedger group of real stores and members, on disks and a network in memory. One seed decides everything.

import assert from 'node:assert/strict';
import { setImmediate as turn } from 'node:timers/promises';
import { LedgerMember } from '../../../src/cluster/replication/dledger/ledger-member.ts';
import { LedgerCode, type Packet, type Reply } from '../../../src/cluster/replication/dledger/protocol.ts';
import { decodePacket, encodePacket } from '../../../src/cluster/replication/dledger/wire.ts';
import { FakeClock, type Logger, NO_FAIL_STOP, SeededRandom } from '../../../src/common/index.ts';
import { MemoryFileSystem } from '../../../src/io/index.ts';
import { encodeBatch } from '../../../src/message/index.ts';
import {
  type Ledger,
  MessageStore,
  type MessageStoreConfig,
  PutMessageStatus,
  PutRequest,
  PutResult,
} from '../../../src/store/index.ts';

export const TOPIC = 'T';
const STEP_MS = 25;
const ANSWER_STEPS = 100;
const SMALL: Partial<MessageStoreConfig> = {
  mappedFileSizeCommitLog: 4096,
  mappedFileSizeConsumeQueue: 2000,
  maxHashSlotNum: 16,
  maxIndexNum: 256,
  flushDiskType: 'SYNC_FLUSH',
};

export interface Sent {
  readonly body: string;
  readonly offset: number;
  readonly queueOffset: number;
  status?: PutMessageStatus;
}

export class Node {
  readonly id: string;
  readonly fs: MemoryFileSystem;
  readonly warnings: string[] = [];
  config: Partial<MessageStoreConfig>;
  store!: MessageStore;
  /** undefined while the node is down or starting. */
  member: LedgerMember | undefined;
  /** Its disk completes nothing while this is set. */
  stalls = false;
  /** As after SIGSTOP: its clock stands, and it takes nothing from the network. */
  isFrozen = false;
  clock: FakeClock = new FakeClock(undefined, { manual: true });
  readonly #group: Group;
  #tasks: Array<() => void> = [];

  constructor(id: string, group: Group, config: Partial<MessageStoreConfig>) {
    this.id = id;
    this.#group = group;
    this.config = {
      ...SMALL,
      enableDLegerCommitLog: true,
      dLegerGroup: 'g',
      dLegerSelfId: id,
      gantryDLedgerElectionTimeoutMillis: 1500,
      ...config,
    };
    const schedule = (task: () => void) => this.#tasks.push(task);
    this.fs = new MemoryFileSystem({ schedule, clock: this.clock, random: group.random, directories: ['/store'] });
  }

  get ledger(): Ledger {
    return this.store.ledger!;
  }

  async start(): Promise<void> {
    const group = this.#group;
    const info = (text: string) => group.trace?.(`  ${this.id}: ${text}`);
    const warn = (text: string) => this.warnings.push(text) && info(text);
    const logger: Logger = { debug() {}, info, warn, error: warn };
    const deps = { fs: this.fs, clock: this.clock, random: group.random, logger, failStop: NO_FAIL_STOP };
    // Checksums are kept only if a test asks for them. There is no source for repairs.
    const storeDeps = this.config.gantrySelfRepair ? { ...deps, repair: { sources: undefined } } : deps;
    this.store = await group.finish(MessageStore.open({ storePathRootDir: '/store', ...this.config }, storeDeps));
    if (this.store.ledger === undefined) return;
    const peers = Object.fromEntries(group.nodes.map(({ id }) => [id, id]));
    const member = new LedgerMember({ ...deps, store: this.store, changed() {} }, peers, group.send.bind(group, this));
    this.member = member;
    member.start();
  }

  async stop(): Promise<void> {
    await this.#group.finish(Promise.resolve(this.member?.stop()).then(() => this.store.close()));
    this.crash('kill');
  }

  crash(how: 'kill' | 'powerCut'): void {
    this.member = undefined;
    this.stalls = false;
    this.#group.disconnect(this);
    this.fs[how](this.#group.random);
    this.#tasks = [];
    this.clock = new FakeClock(this.clock.now(), { manual: true });
  }

  /** Puts one message, or several as a batch. Their status appears when a sender would be answered. */
  put(...bodies: string[]): Sent[] {
    const request = new PutRequest();
    const result = new PutResult();
    request.topic = TOPIC;
    request.topicBytes = Buffer.from(TOPIC);
    request.bornHost = request.storeHost = Uint8Array.of(127, 0, 0, 1, 0, 0, 0, 1);
    request.batch = bodies.length > 1;
    const members = bodies.map((body) => ({ flag: 0, body: Buffer.from(body), properties: new Uint8Array() }));
    request.body = request.batch ? encodeBatch(members) : members[0]!.body;
    request.bodyEnd = request.body.length;
    this.store.put(request, result);
    const offsets = request.batch ? result.batchOffsets : [result.wroteOffset];
    const sent = bodies.map((body, i): Sent => ({ body, offset: offsets[i]!, queueOffset: result.queueOffset + i }));
    const settle = (status: PutMessageStatus): void => {
      for (const one of sent) one.status = status;
    };
    if (result.status !== PutMessageStatus.PUT_OK) settle(result.status);
    else this.store.whenDurable(result.wroteOffset + result.wroteBytes, true, settle);
    return sent;
  }

  step(): void {
    if (this.isFrozen) return;
    this.clock.advance(STEP_MS);
    for (let turns = 1 + this.#group.random.int(4); turns > 0; turns--) {
      if (!this.stalls) for (const task of this.#tasks.splice(0)) task();
      this.clock.runSoon();
    }
  }
}

/** Like TCP: what is sent arrives in order, or the connection ends. */
interface Connection {
  readonly id: number;
  readonly from: Node;
  readonly to: Node;
  readonly isRaw: boolean;
  readonly underWay: Array<() => void>;
  readonly calls: Set<{ readonly done: Reply; readonly deadline: number }>;
}

export class Group {
  readonly random: SeededRandom;
  readonly nodes: readonly Node[];
  /** These reach each other, but nobody else. */
  cutOff: readonly Node[] = [];
  trace: ((line: string) => void) | undefined;
  afterStep: (() => void) | undefined;
  readonly #connections = new Map<string, Connection>();
  #opened = 0;
  #steps = 0;

  constructor(seed: number, size: number, config: Partial<MessageStoreConfig> = {}) {
    this.random = new SeededRandom(seed);
    this.nodes = Array.from({ length: size }, (_, i) => new Node(`n${i}`, this, config));
  }

  get now(): number {
    return this.#steps * STEP_MS;
  }

  async start(): Promise<this> {
    for (const node of this.nodes) if (node.member === undefined) await node.start();
    return this;
  }

  send(from: Node, to: string, code: number, packet: Packet, done: Reply): void {
    const connection = this.#connections.get(from.id + to) ?? this.#connect(from, to);
    const call = { done, deadline: this.#steps + ANSWER_STEPS };
    const { ext, body } = encodePacket(packet, connection.isRaw);
    const respond = (answer: Packet) =>
      connection.underWay.push(() => connection.calls.delete(call) && done({ ...answer, gantry: true }));
    connection.calls.add(call);
    connection.underWay.push(() => {
      if (connection.to.member === undefined) this.#close(connection);
      else connection.to.member.receive(code, decodePacket(body, ext?.gantryPacket), connection.id, respond);
    });
  }

  disconnect(node: Node): void {
    for (const one of [...this.#connections.values()]) if (one.from === node || one.to === node) this.#close(one);
  }

  async step(count = 1): Promise<void> {
    for (const end = this.#steps + count; this.#steps < end; this.#steps++) {
      for (const node of this.nodes) node.step();
      for (const connection of [...this.#connections.values()]) {
        const { from, to, calls, underWay } = connection;
        if ([...calls].some(({ deadline }) => deadline < this.#steps)) this.#close(connection);
        if (this.cutOff.includes(from) !== this.cutOff.includes(to) || from.isFrozen || to.isFrozen) continue;
        for (let n = this.random.int(8); n > 0; n--) underWay.shift()?.();
      }
      await turn();
      this.afterStep?.();
    }
  }

  async until<T>(what: string, condition: () => T): Promise<NonNullable<T>> {
    for (let steps = 0; steps < 4_000; steps++) {
      const value = condition();
      if (value) return value;
      await this.step();
    }
    assert.fail(`never happens: ${what}`);
  }

  /** Lets the group run until the promise has settled. */
  async finish<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    await this.until('the end of a call', () => isSettled);
    return promise;
  }

  master(): Promise<Node> {
    return this.until('an election', () =>
      this.nodes.find((node) => node.member?.isMaster && !node.isFrozen && !this.cutOff.includes(node)),
    );
  }

  /** Waits until all nodes follow one master and have dispatched its whole log. */
  inStep(): Promise<Node> {
    const hasAllOf = (master: Node, node: Node) =>
      (node === master || (node.member?.isFollowing && node.member.term === master.member?.term)) &&
      node.store.watermarks.dispatched === master.store.watermarks.wrote;
    return this.until('all members have the whole log', () =>
      this.nodes.find((master) => master.member?.isMaster && this.nodes.every((node) => hasAllOf(master, node))),
    );
  }

  #connect(from: Node, id: string): Connection {
    const to = this.nodes.find((node) => node.id === id)!;
    const isRaw = this.random.int(2) === 0;
    const connection: Connection = { id: ++this.#opened, from, to, isRaw, underWay: [], calls: new Set() };
    this.#connections.set(from.id + id, connection);
    return connection;
  }

  #close({ id, from, to, calls, underWay }: Connection): void {
    this.#connections.delete(from.id + to.id);
    underWay.length = 0;
    to.member?.disconnected(id);
    for (const { done } of calls) from.clock.soon(() => done({ code: LedgerCode.NETWORK_ERROR }));
    calls.clear();
  }
}
