/// <reference lib="esnext.disposable" preserve="true" />

// Represents a running test broker. It has its addresses, and helpers for messages, progress, time, faults and crashes.

import type { Broker, EmbeddedBroker } from '../broker/index.ts';
import type { NameServer } from '../cluster/namesrv/index.ts';
import {
  type Clock,
  checkArgument,
  GantryError,
  is,
  type Random,
  SeededRandom,
  systemClock,
  Waiter,
  type Warn,
  WorkQueue,
} from '../common/index.ts';
import type { MemoryDisk, MemoryFileSystem } from '../io/index.ts';
import { type GrpcProxy, localBrokers } from '../proxy/index.ts';
import { CRASH_KIND, type CrashKind, crashDisk } from './crash.ts';
import { FaultSwitches, type Faults } from './faults.ts';
import { committedOffset } from './progress.ts';
import { Publisher } from './publisher.ts';
import { makeTopicsReady } from './ready-topics.ts';
import { TestHelpers } from './test-helpers.ts';

export interface TestBrokerDependencies {
  readonly broker: Broker;
  readonly proxy: GrpcProxy;
  readonly nameServer: NameServer | undefined;
  readonly namesrvAddress: string;
  readonly disk: MemoryFileSystem | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly faults: Partial<Faults>;
  /** Warns the test of a harmless mistake in an argument. */
  readonly warn: Warn;
  /** Starts another broker on a port and a disk. */
  readonly start: (port: number, disk: MemoryFileSystem | undefined) => Promise<Broker>;
}

/** A running broker, and the name server that was started with it. */
export class TestBroker extends TestHelpers {
  /** The `host:port` of the broker. */
  readonly address: string;
  /** The `host:port` for clients that speak gRPC (RocketMQ 5). Give it to them as their endpoints. */
  readonly grpcAddress: string;
  /** The name server that was started with the broker. It is undefined if the broker joined an existing one. */
  readonly nameServer: NameServer | undefined;
  /** The injected faults. They can be changed at any time. */
  readonly faults: FaultSwitches;
  readonly #deps: TestBrokerDependencies;
  #broker: Broker;
  #disk: MemoryFileSystem | undefined;
  readonly #publisher: Publisher;
  #stopped: Promise<void> | undefined;
  /** Resolves when the last restart, crash or stop that was asked for is over. */
  readonly #turns = new WorkQueue();

  /** @internal */
  constructor(deps: TestBrokerDependencies) {
    const publisher = new Publisher(deps.namesrvAddress, deps.warn);
    const requests = new Waiter(systemClock);
    super({ ...deps, publisher, requests, masters: () => [this.#broker], elected: async () => {} });
    this.#deps = deps;
    this.#publisher = publisher;
    this.#broker = deps.broker;
    this.#disk = deps.disk;
    this.address = deps.broker.address;
    this.grpcAddress = `127.0.0.1:${deps.proxy.port}`;
    this.nameServer = deps.nameServer;
    this.faults = new FaultSwitches(deps.faults, () => requests.wakeAll(), deps.warn);
    this.faults.attach(deps.broker, deps.proxy);
    if (deps.nameServer !== undefined) makeTopicsReady(deps.nameServer, () => [this.#broker]);
  }

  /** The current broker. `restart` replaces it. */
  get broker(): EmbeddedBroker {
    return this.#broker;
  }

  /** The in-memory disk, or undefined if a folder is used. `restart` replaces it. */
  get disk(): MemoryDisk | undefined {
    return this.#disk;
  }

  /**
   * Returns the offset that a group has committed in a queue, which is the next one to consume, or -1 if there is none.
   */
  committedOffset(group: string, topic: string, queueId = 0): number {
    return committedOffset(this.#broker, { group, topic, queueId }, this.#deps.warn);
  }

  // --- Restarts, crashes and the stop

  /** Restarts the broker on the same addresses. Without `kind` it stops cleanly. A crash needs a disk in memory. */
  async restart(kind?: CrashKind): Promise<void> {
    if (this.#stopped !== undefined) throw new GantryError('CLIENT_STATE', 'the test broker is stopped');
    await this.#turns.run(() => this.#restart(kind));
  }

  async #restart(kind: CrashKind | undefined): Promise<void> {
    const before = this.#broker;
    if (kind !== undefined) this.#disk = await this.#end(kind, this.#deps.random);
    await this.#deps.proxy.suspend();
    if (kind === undefined) await before.stop();
    this.#broker = await this.#deps.start(before.port, this.#disk);
    this.faults.attach(this.#broker, this.#deps.proxy);
    this.#deps.proxy.resume(() => localBrokers(this.#broker, true));
  }

  /**
   * Simulates a kill or power failure of broker and name server; needs an in-memory disk. Returns a disk with the
   * surviving data, for `startBroker({ disk })`.
   */
  async crash(kind: CrashKind, seed?: number): Promise<MemoryDisk> {
    if (seed !== undefined) checkArgument('seed', seed, is.number());
    const survivor = await this.#turns.run(() =>
      this.#end(kind, seed === undefined ? this.#deps.random : new SeededRandom(seed)),
    );
    await this.stop().catch(() => {});
    return survivor;
  }

  async #end(kind: CrashKind, random: Random): Promise<MemoryFileSystem> {
    checkArgument('kind', kind, CRASH_KIND);
    const disk = this.#disk;
    if (disk === undefined) throw new TypeError('a crash needs a disk in memory: start without dir');
    const survivor = crashDisk(disk, kind, random);
    for (const channel of this.#broker.server.channels) channel.close(kind);
    this.#deps.proxy.disconnect();
    await this.#deps.proxy.suspend();
    await this.#broker.stop().catch(() => {});
    return survivor;
  }

  /**
   * Stops broker and name server as an operator would, so open requests are answered and everything is saved. It may be
   * called twice.
   */
  stop(): Promise<void> {
    this.#stopped ??= this.#turns.run(() => this.#stop());
    return this.#stopped;
  }

  /** Stops the broker at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    try {
      await this.#publisher.close();
      await this.#deps.proxy.close();
      await this.#broker.stop();
    } finally {
      await this.nameServer?.stop();
    }
  }
}
