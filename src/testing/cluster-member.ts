// Represents one broker of a test cluster across its kills, restarts, pauses and partitions.

import type { Broker, BrokerDependencies, EmbeddedBroker } from '../broker/index.ts';
import { type Clock, type Random, systemClock, type Warn } from '../common/index.ts';
import { type MemoryDisk, MemoryFileSystem } from '../io/index.ts';
import { type Request, RequestCode, splitAddress } from '../remoting/index.ts';
import { type CrashKind, crashDisk } from './crash.ts';
import { FaultSwitches } from './faults.ts';
import { Standstill } from './standstill.ts';

/** One broker of a test cluster. The cluster's methods take it, or its name. */
export interface TestMember {
  /** The name of its group and its number there, such as `broker-a-1`. */
  readonly name: string;
  /** The name of its group, such as `broker-a`. Clients know it by this name. */
  readonly brokerName: string;
  /** Its `host:port`, which stays the same after a restart. */
  readonly address: string;
  /** What the test has last done to it. */
  readonly state: 'running' | 'paused' | 'partitioned' | 'killed';
  /**
   * The role that the broker believes it has. A master that is paused or partitioned does not know that it has been
   * replaced.
   */
  readonly role: 'master' | 'slave' | 'none';
  /** The faults of this broker alone. */
  readonly faults: FaultSwitches;
  /** The current broker. A restart replaces it. */
  readonly broker: EmbeddedBroker;
  /** Its disk in memory. A kill replaces it. */
  readonly disk: MemoryDisk;
}

export interface MemberDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly warn: Warn;
  readonly onRequest: () => void;
  /** Is called when a pause, partition, kill or stop has changed which servers this member can reach. */
  readonly onChange: () => void;
  /** Starts a broker, and calls `attach` before that broker serves any client. */
  start(member: Member, port: number, deps: BrokerDependencies, attach: (broker: Broker) => void): Promise<Broker>;
}

/**
 * Controller and name server send these requests over connections that they open themselves, and those don't go through
 * the `Switchboard`. So a partitioned member must hold these requests back itself.
 */
const NOTICES: ReadonlySet<number> = new Set([
  RequestCode.NOTIFY_BROKER_ROLE_CHANGED,
  RequestCode.NOTIFY_MIN_BROKER_ID_CHANGE,
]);

export class Member implements TestMember {
  readonly name: string;
  readonly brokerName: string;
  readonly faults: FaultSwitches;
  disk: MemoryFileSystem;
  readonly #deps: MemberDependencies;
  readonly #standstill = new Standstill();
  #broker: Broker | undefined;
  #isUp = false;
  #side = 0;
  /** Each function releases one request that a pause or a partition has held back. */
  #held: Array<() => void> = [];

  constructor(brokerName: string, number: number, deps: MemberDependencies) {
    this.name = `${brokerName}-${number}`;
    this.brokerName = brokerName;
    this.faults = new FaultSwitches({}, deps.onRequest, deps.warn);
    this.disk = new MemoryFileSystem(deps);
    this.#deps = deps;
  }

  get broker(): Broker {
    return this.#broker!;
  }

  get address(): string {
    return this.broker.address;
  }

  get state(): TestMember['state'] {
    if (!this.#isUp) return 'killed';
    if (this.#standstill.isOn) return 'paused';
    return this.#side === 0 ? 'running' : 'partitioned';
  }

  get role(): TestMember['role'] {
    if (!this.#isUp || !this.broker.internals.role.isOnline) return 'none';
    return this.broker.internals.role.isSlave ? 'slave' : 'master';
  }

  /** Members reach each other if they are on the same side. Controller and name server are on side 0. */
  get side(): number {
    return this.#side;
  }

  listensOn(port: number): boolean {
    const haAddress = this.#broker?.haAddress;
    return this.#broker?.port === port || (haAddress !== undefined && splitAddress(haAddress).port === port);
  }

  async start(): Promise<void> {
    const { clock, start } = this.#deps;
    const deps = {
      fs: this.disk,
      clock: this.#standstill.clockOver(clock),
      // Heartbeats and elections use real time, so `advance` neither disconnects nor replaces anyone.
      peerClock: this.#standstill.clockOver(systemClock),
    };
    await start(this, this.#broker?.port ?? 0, deps, (broker) => {
      this.#broker = broker;
      this.#isUp = true;
      this.faults.attach(broker, undefined, (request) => this.#holds(request));
    }).catch((error: unknown) => {
      this.#isUp = false;
      throw error;
    });
  }

  /** Does nothing if the member is down already. */
  async kill(kind: CrashKind): Promise<void> {
    if (!this.#isUp) return;
    this.#isUp = false;
    this.#held = [];
    this.disk = crashDisk(this.disk, kind, this.#deps.random);
    for (const channel of this.broker.server.channels) channel.close(kind);
    this.setPaused(false);
    await this.broker.stop().catch(() => {});
  }

  /** Stops the broker as an operator would. */
  async stop(): Promise<void> {
    if (!this.#isUp) return;
    this.setPaused(false);
    try {
      await this.broker.stop();
    } finally {
      this.#isUp = false;
      this.#deps.onChange();
    }
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#standstill.begin();
    else this.#standstill.end();
    this.#changed();
  }

  moveTo(side: number): void {
    this.#side = side;
    this.#changed();
  }

  #changed(): void {
    this.#deps.onChange();
    // A request that must still wait is held again.
    for (const release of this.#held.splice(0)) release();
  }

  #holds(request: Request): boolean {
    const { channel } = request;
    if (!this.#isUp) {
      request.defer();
      channel.close('the broker was killed');
      return true;
    }
    if (!this.#standstill.isOn && (this.#side === 0 || !NOTICES.has(request.code))) return false;
    // The connection stops reading, so its later requests stay in the socket. At most one request per connection is
    // held here.
    const held = request.hold();
    channel.holdInput();
    this.#held.push(() => {
      channel.resumeInput();
      held.again();
    });
    return true;
  }
}
