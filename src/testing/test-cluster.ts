/// <reference lib="esnext.disposable" preserve="true" />

// Represents a running test cluster. It has its addresses, the helpers of a test broker, and the faults of a cluster.

import type { Broker } from '../broker/index.ts';
import {
  checkArgument,
  checkFields,
  GantryError,
  is,
  pause,
  type Rules,
  shown,
  systemClock,
  WorkQueue,
} from '../common/index.ts';
import type { Member, TestMember } from './cluster-member.ts';
import { masterOf, statesOf, whyNotReady } from './cluster-state.ts';
import { CRASH_KIND, type CrashKind } from './crash.ts';
import { type Faults, faultsOfAll } from './faults.ts';
import { committedOffset, jobsCounted } from './progress.ts';
import { type TestHelperDependencies, TestHelpers } from './test-helpers.ts';

export interface TestClusterDependencies extends Omit<TestHelperDependencies, 'masters' | 'elected'> {
  /** Holds the members of each group, by the group's name. */
  readonly groups: ReadonlyMap<string, readonly Member[]>;
  readonly grpcAddress: string;
  readonly controllerAddress: string | undefined;
  /** Asks the name server for the address of each group's master. */
  routedMasters(): Promise<ReadonlyMap<string, string>>;
  /** Stops all servers. */
  close(): Promise<void>;
}

const READY_RULES: Rules<{ timeoutMs?: number }> = { timeoutMs: is.number() };
/**
 * An election takes 2 s if the master is silent, and far less if it is dead. The rest of this limit is a margin for a
 * busy machine.
 */
const READY_MS = 30_000;
const POLL_INTERVAL_MS = 5;

/**
 * A running cluster. Where a method takes a member, give a `TestMember`, its name (`broker-a-2`), or the name of a
 * group (`broker-a`), which stands for that group's present master.
 */
export class TestCluster extends TestHelpers {
  /** The `host:port` for clients that speak gRPC (RocketMQ 5). It stays up whatever happens to the brokers. */
  readonly grpcAddress: string;
  /** The `host:port` of the controller. It is undefined without replicas. */
  readonly controllerAddress: string | undefined;
  /** All brokers, group by group. */
  readonly members: readonly TestMember[];
  /** Sets the faults of all brokers together. Each member has switches of its own, too. */
  readonly faults: Faults & { clear(): void };
  readonly #deps: TestClusterDependencies;
  readonly #members: readonly Member[];
  /** Counts the partitions, so that each gets a side of its own. */
  #sides = 0;
  #stopped: Promise<void> | undefined;
  /** Resolves when the last kill, restart or stop that was asked for is over. */
  readonly #turns = new WorkQueue();

  /** @internal */
  constructor(deps: TestClusterDependencies) {
    super({ ...deps, masters: () => this.#masters(), elected: (limitMs) => this.#elected(limitMs) });
    this.#deps = deps;
    this.#members = [...deps.groups.values()].flat();
    this.members = [...this.#members];
    this.grpcAddress = deps.grpcAddress;
    this.controllerAddress = deps.controllerAddress;
    this.faults = faultsOfAll(this.#members.map(({ faults }) => faults));
  }

  // --- Members

  /** Returns a group's present master. @throws GantryError NO_ROUTE while the group has none. */
  master(brokerName = 'broker-a'): TestMember {
    return this.#master(brokerName);
  }

  /** Returns the offset that a group has committed in a queue of one broker name, or -1 if there is none. */
  committedOffset(group: string, topic: string, queueId = 0, brokerName = 'broker-a'): number {
    return committedOffset(this.#master(brokerName).broker, { group, topic, queueId }, this.#deps.warn);
  }

  /**
   * Resolves when every group that has a running broker accepts sends: the name server lists its master, and all its
   * running brokers are in sync.
   * @throws Error after `timeoutMs`, which is 30 s by default; it says what is missing.
   */
  async waitUntilReady(given: { timeoutMs?: number } = {}): Promise<void> {
    const check = { what: 'the options of waitUntilReady', warn: this.#deps.warn };
    const { timeoutMs = READY_MS } = checkFields(given, READY_RULES, check);
    await this.#turns.ended;
    const groups = [...this.#deps.groups.values()];
    await this.#ready(
      groups.filter((group) => group.some(({ state }) => state === 'running')),
      timeoutMs,
    );
  }

  // --- Faults

  /**
   * Ends a broker as `kill -9` would, or as a power failure, which loses what was not synced. It stays down until
   * `restart`. The others notice immediately.
   */
  async kill(member: TestMember | string, kind: CrashKind = 'kill'): Promise<TestMember> {
    const found = this.#find(member);
    checkArgument('kind', kind, CRASH_KIND);
    await this.#inTurn(() => found.kill(kind));
    return found;
  }

  /**
   * Starts a killed broker again, on its address and its disk. A broker that is still up is stopped first: cleanly, or
   * as `kind` says. It may still have to catch up when this resolves; `waitUntilReady` waits for that.
   */
  async restart(member: TestMember | string, kind?: CrashKind): Promise<TestMember> {
    const found = this.#find(member);
    if (kind !== undefined) checkArgument('kind', kind, CRASH_KIND);
    await this.#inTurn(async () => {
      await (kind === undefined ? found.stop() : found.kill(kind));
      await found.start();
      await jobsCounted(found.broker);
    });
    return found;
  }

  /**
   * Freezes a broker as SIGSTOP would, until `heal`. Its connections stay open, and nobody gets an answer. A master is
   * replaced after 2 s.
   */
  pause(member: TestMember | string): TestMember {
    const found = this.#find(member);
    if (found.state === 'killed') throw new GantryError('CLIENT_STATE', `${found.name} is killed, and can't be paused`);
    found.setPaused(true);
    return found;
  }

  /**
   * Isolates brokers from the other brokers, the controller and the name server, until `heal`. They still reach each
   * other, and clients still reach them. A master is replaced after 2 s, and goes on believing that it is the master.
   */
  partition(member: TestMember | string, ...more: Array<TestMember | string>): void {
    const found = [member, ...more].map((one) => this.#find(one));
    this.#sides++;
    for (const one of found) one.moveTo(this.#sides);
  }

  /** Ends all pauses and partitions. What was held up arrives now. Killed brokers stay down. */
  heal(): void {
    for (const member of this.#members) {
      member.moveTo(0);
      member.setPaused(false);
    }
  }

  /**
   * Kills a group's master, waits until another broker is elected, and starts the old master again as a slave. When it
   * resolves with the new master, the group is ready.
   * @throws GantryError CLIENT_STATE if no other broker of the group runs.
   */
  async failover(brokerName = 'broker-a'): Promise<TestMember> {
    const group = this.#group(brokerName);
    return await this.#inTurn(async () => {
      if (group.filter(({ state }) => state === 'running').length < 2) {
        const why = group.length === 1 ? 'start the cluster with replicas: 3' : statesOf(group);
        throw new GantryError('CLIENT_STATE', `a failover needs two running brokers in ${brokerName}: ${why}`);
      }
      await this.#ready([group], READY_MS);
      const old = this.#master(brokerName);
      await old.kill('kill');
      await this.#until(READY_MS, () => {
        const elected = masterOf(group.filter(({ state }) => state === 'running'));
        return elected === undefined ? `${brokerName} has no new master (${statesOf(group)})` : undefined;
      });
      await old.start();
      await this.#ready([group], READY_MS);
      return this.#master(brokerName);
    });
  }

  // --- The stop

  /** Stops everything, including paused and partitioned brokers, and leaves no handle open. It may be called twice. */
  stop(): Promise<void> {
    this.#stopped ??= this.#turns.ended.then(() => this.#deps.close());
    return this.#stopped;
  }

  /** Stops the cluster at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Kills, restarts, failovers and the stop follow one another, even if a test does not await them. */
  #inTurn<T>(step: () => Promise<T>): Promise<T> {
    this.#expectRunning();
    return this.#turns.run(step);
  }

  #expectRunning(): void {
    if (this.#stopped !== undefined) throw new GantryError('CLIENT_STATE', 'the test cluster is stopped');
  }

  #group(brokerName: string): readonly Member[] {
    const { groups } = this.#deps;
    return groups.get(checkArgument('brokerName', brokerName, is.oneOf(...groups.keys())))!;
  }

  #master(brokerName: string): Member {
    const group = this.#group(brokerName);
    const master = masterOf(group);
    if (master !== undefined) return master;
    this.#expectRunning();
    throw new GantryError('NO_ROUTE', `${brokerName} has no master at present (${statesOf(group)})`);
  }

  /** The name of a group without replicas stands for its only broker, even while that broker is killed. */
  #find(member: TestMember | string): Member {
    this.#expectRunning();
    const group = this.#deps.groups.get(member as string);
    if (group !== undefined) return group.length === 1 ? group[0]! : this.#master(member as string);
    const found = this.#members.find((one) => one === member || one.name === member);
    if (found !== undefined) return found;
    const names = [...this.#deps.groups.keys(), ...this.#members.map(({ name }) => name)].join(', ');
    throw new GantryError(
      'CONFIG_VALUE',
      `member is ${shown(member)}; it must be a member of this cluster, or one of ${names}`,
    );
  }

  /**
   * Returns the master of each group. It throws if a group has no master or a paused one, because a result would then
   * silently lack that group's messages.
   */
  #masters(): Broker[] {
    return Array.from(this.#deps.groups.keys(), (brokerName) => {
      const { broker, name, state } = this.#master(brokerName);
      if (state === 'paused') throw new GantryError('NO_ROUTE', `${name}, the master of ${brokerName}, is paused`);
      return broker;
    });
  }

  /** Waits until each group with a running broker has a master that has counted its unfinished jobs. */
  async #elected(limitMs: number): Promise<void> {
    const isDue = (group: readonly Member[]): boolean => {
      const master = masterOf(group);
      if (master?.state === 'running') return master.broker.internals.pop.rebuild.isFirstUnderway;
      return group.some(({ state }) => state === 'running');
    };
    // The caller reports a group that is still without a master.
    await this.#until(limitMs, () => ([...this.#deps.groups.values()].some(isDue) ? '' : undefined)).catch(() => {});
  }

  #ready(groups: ReadonlyArray<readonly Member[]>, limitMs: number): Promise<void> {
    return this.#until(limitMs, async () => {
      const routed = await this.#deps.routedMasters();
      const reasons = groups.flatMap((group) => whyNotReady(group, routed.get(group[0]!.brokerName)) ?? []);
      return reasons.length === 0 ? undefined : reasons.join('; ');
    });
  }

  /** Resolves when `whyNot` returns undefined. */
  async #until(limitMs: number, whyNot: () => string | undefined | Promise<string | undefined>): Promise<void> {
    const end = systemClock.monotonic() + limitMs;
    for (;;) {
      this.#expectRunning();
      const reason = await whyNot();
      if (reason === undefined) return;
      if (systemClock.monotonic() >= end) throw new Error(`the cluster is not ready after ${limitMs} ms: ${reason}`);
      await pause(systemClock, POLL_INTERVAL_MS);
    }
  }
}
