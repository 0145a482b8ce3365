// Keeps brokers for several rows, because a JVM takes long to start and to warm up. A broker runs only while it is
// measured. Otherwise it is paused, since an idle broker goes on with the work that its last turn has left.

import { execFileSync } from 'node:child_process';
import { rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { newList } from '../../src/common/index.ts';
import type { BrokerOptions, RunningBroker, System, SystemKind } from '../../test/interop/system.ts';
import { startPair } from '../replicas/replication.ts';
import type { Target } from '../throughput/workloads.ts';

/**
 * Says how brokers are set up: with their defaults, both with one flush mode, with a synchronous slave, or with a proxy.
 */
export type Setup = 'default' | 'async' | 'sync' | 'replica' | 'grpc';

const FLUSH: Partial<Record<Setup, BrokerOptions['conf']>> = {
  async: { flushDiskType: 'ASYNC_FLUSH' },
  sync: { flushDiskType: 'SYNC_FLUSH' },
};

/** No measurement begins with less free space than this. */
const MIN_FREE_BYTES = 8e9;

export class SharedBroker implements Target {
  readonly kind: SystemKind;
  readonly addr: string;
  readonly brokerName: string;
  readonly pid: number;
  readonly master: RunningBroker;
  #all: readonly RunningBroker[];
  readonly #stop: () => Promise<void>;
  #isWarm = false;

  /** The first of `all` is the master. */
  constructor(all: readonly RunningBroker[], stop: () => Promise<void>) {
    this.master = all[0]!;
    this.kind = this.master.kind;
    this.addr = this.master.brokerAddr;
    this.brokerName = this.master.brokerName;
    this.pid = this.master.pid;
    this.#all = all;
    this.#stop = stop;
    this.#signal('SIGSTOP');
  }

  /**
   * Returns the least seconds of load that the broker needs before a row. A JVM needs the whole warm-up once, and `share` of
   * it for each further kind of work. V8 compiles within seconds.
   */
  warmSeconds(jvmWarmSeconds: number, share: number): number {
    const seconds = jvmWarmSeconds * (this.#isWarm ? share : 1);
    this.#isWarm = true;
    return Math.max(1, this.kind === 'java' ? seconds : seconds / 6);
  }

  /** Lets the broker run for `work`. Its files are then synced, so that their writing slows no other measurement. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    const { bavail, bsize } = statfsSync(this.master.storeDir);
    if (bavail * bsize < MIN_FREE_BYTES) throw new Error(`less than ${MIN_FREE_BYTES / 1e9} GB of the disk are free`);
    this.#signal('SIGCONT');
    try {
      return await work();
    } finally {
      this.#signal('SIGSTOP');
      execFileSync('sync', ['--file-system', this.master.storeDir]);
    }
  }

  remove(): Promise<void> {
    this.#all = [];
    return this.#stop();
  }

  #signal(signal: NodeJS.Signals): void {
    for (const { pid } of this.#all) process.kill(pid, signal);
  }
}

export class SharedBrokers {
  readonly #systems: readonly System[];
  readonly #base: string;
  readonly #running = new Map<Setup, SharedBroker[]>();

  constructor(systems: readonly System[], base: string) {
    this.#systems = systems;
    this.#base = base;
  }

  /** Returns a broker of each system, and starts them if they are not there. */
  async get(setup: Setup): Promise<SharedBroker[]> {
    const brokers = this.#running.getOrInsertComputed(setup, newList);
    for (const system of this.#systems.slice(brokers.length)) {
      brokers.push(await startShared(system, setup, join(this.#base, `store-${setup}-${system.kind}`)));
    }
    return brokers;
  }

  /** Removes the brokers of a setup with their stores. */
  async remove(setup: Setup): Promise<void> {
    for (const broker of this.#running.get(setup) ?? []) await broker.remove();
    this.#running.delete(setup);
  }
}

export async function startShared(
  system: System,
  setup: Setup,
  storeDir: string,
  more: BrokerOptions['conf'] = {},
): Promise<SharedBroker> {
  if (setup === 'replica') {
    const { master, slave, stop } = await startPair(system, storeDir, 'SYNC_MASTER');
    return new SharedBroker([master, slave], stop);
  }
  const conf = { ...FLUSH[setup], ...more };
  const broker = await system.startBroker({ storeDir, plain: true, conf, ...(setup === 'grpc' && { grpcPort: 0 }) });
  return new SharedBroker([broker], async () => {
    await broker.kill();
    rmSync(storeDir, { recursive: true, force: true });
  });
}
