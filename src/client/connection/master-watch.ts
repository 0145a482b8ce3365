// Finds the new master after a failover. Unlike RocketMQ's clients, ours don't wait up to 30 s for the next poll of the
// routes.
//
// A master that is killed closes its connections, but one that is paused or cut off from its group says nothing, and a
// consumer that waits for messages can't tell that from a quiet topic. So the name server is asked:
//
//   every second         about a broker that is in use and has replicas, and about one that has dropped out of a route
//   every half second    about a broker whose requests fail, or whose replicas do not confirm its sends
//
// The name server may be cut off together with the old master. So while requests fail, the other name servers are asked
// every second whether they know another master.
//
// An idle client asks nothing, and neither does a client of a healthy broker without replicas.

import { type BaseDependencies, errorText, setNewest, type Timer, Waiter } from '../../common/index.ts';
import { MASTER_ID, type TopicRoute } from '../../remoting/index.ts';
import type { Connections } from './connections.ts';
import type { NameServers } from './name-servers.ts';
import type { RouteTable } from './route-table.ts';

const TICK_MS = 500;
/**
 * A broker counts as failing for this long after a failure. This is longer than a consumer's pause between two tries.
 */
const FAILING_MS = 2000;
/**
 * At most this many requests wait for a new master. Any more fail immediately, so that an outage can't fill the memory.
 */
const MAX_WAITING = 1000;
/**
 * For this long after a master was replaced, another name server that still names it is taken to be out of date. By
 * then an isolated master has withdrawn. A longer time would delay the client if that broker is elected again.
 */
const REPLACED_MS = 6000;
const MAX_REPLACED = 1000;

export interface MasterWatchDependencies extends BaseDependencies {
  readonly routes: RouteTable;
  readonly nameServers: NameServers;
  readonly connections: Connections;
  /** Whether the broker at this address answers promptly. It must not reject. */
  readonly answers: (address: string) => Promise<boolean>;
}

export class MasterWatch {
  readonly #deps: MasterWatchDependencies;
  readonly #timer: Timer;
  readonly #waiter: Waiter;
  /** The time of the last failure, by broker name. */
  readonly #failedAt = new Map<string, number>();
  /** The route requests that are under way, by topic. */
  readonly #asking = new Map<string, Promise<void>>();
  /** The time at which each former master was replaced, by its address. */
  readonly #replacedAt = new Map<string, number>();
  #ticks = 0;
  #stopped = false;

  constructor(deps: MasterWatchDependencies) {
    this.#deps = deps;
    this.#waiter = new Waiter(deps.clock);
    this.#timer = deps.clock.every(TICK_MS, () => this.#tick());
  }

  stop(): void {
    this.#stopped = true;
    this.#timer.cancel();
    this.#waiter.wakeAll();
  }

  /** Notes that a request to this broker has failed, or was refused as if the broker were no longer master. */
  failed(brokerName: string): void {
    const isFirst = !this.#failedAt.has(brokerName);
    this.#failedAt.set(brokerName, this.#deps.clock.monotonic());
    if (isFirst) this.#ask([brokerName]);
  }

  /** Ends the waits of `awaitMaster`, because some broker group has a new master in the place of `former`. */
  wake(former?: string): void {
    if (former !== undefined) setNewest(this.#replacedAt, former, this.#deps.clock.monotonic(), MAX_REPLACED);
    this.#waiter.wakeAll();
  }

  /**
   * Waits at most `ms` before the next try at a broker that has failed. If the broker has replicas, the wait lasts
   * until there is a new master. Otherwise the wait lasts only until the name server has said whether the broker has
   * another address.
   */
  async awaitMaster(brokerName: string, ms: number): Promise<void> {
    if (this.#stopped) return;
    this.failed(brokerName);
    const { routes } = this.#deps;
    if (ms <= 0 || this.#waiter.size >= MAX_WAITING) return;
    if (routes.hasReplicas(brokerName)) return this.#waiter.sleep(ms);
    const asking = routes.topicsCovering([brokerName]).flatMap((topic) => this.#asking.get(topic) ?? []);
    if (asking.length > 0) await this.#waiter.sleep(ms, Promise.all(asking));
  }

  #tick(): void {
    const { clock, connections, routes } = this.#deps;
    const now = clock.monotonic();
    for (const [name, at] of this.#failedAt) if (now - at > FAILING_MS) this.#failedAt.delete(name);
    const names = [...this.#failedAt.keys()];
    if (++this.#ticks % 2 === 0) {
      for (const name of names) void this.#askOthers(name);
      const used = connections.takeUsed().flatMap((address) => routes.brokerAt(address) ?? []);
      names.push(...used.filter((name) => routes.hasReplicas(name)), ...routes.missingBrokers());
    }
    this.#ask(names);
  }

  #ask(brokerNames: readonly string[]): void {
    if (this.#stopped) return;
    for (const topic of this.#deps.routes.topicsCovering(brokerNames)) {
      void this.#asking.getOrInsertComputed(topic, () => this.#check(topic).finally(() => this.#asking.delete(topic)));
    }
  }

  async #askOthers(brokerName: string): Promise<void> {
    const { clock, nameServers, routes } = this.#deps;
    const [topic] = routes.topicsCovering([brokerName]);
    if (topic === undefined || nameServers.addresses.length < 2) return;
    const namesSuccessor = (route: TopicRoute): boolean => {
      const master = route.brokerDatas.find((data) => data.brokerName === brokerName)?.brokerAddrs[MASTER_ID];
      if (master === undefined || master === routes.masterAddress({ topic, brokerName, queueId: 0 })) return false;
      const isFormer = clock.monotonic() - (this.#replacedAt.get(master) ?? Number.NEGATIVE_INFINITY) < REPLACED_MS;
      return !isFormer && routes.mastersLostBy(topic, route).length === 0;
    };
    const route = await nameServers.betterRoute(topic, namesSuccessor);
    if (route !== undefined && !this.#stopped) routes.put(topic, route);
  }

  async #check(topic: string): Promise<void> {
    const { answers, logger, nameServers, routes } = this.#deps;
    try {
      const route = await nameServers.topicRoute(topic);
      if (route === undefined) return routes.putLast(topic);
      // A name server that has just started knows only some of the brokers. So a master that is missing there is kept
      // as long as it answers. A master that is listed as a slave answers too, but has lost its role.
      const listed = new Set(route.brokerDatas.flatMap(({ brokerAddrs }) => Object.values(brokerAddrs)));
      const missing = routes.mastersLostBy(topic, route).filter((address) => !listed.has(address));
      const alive = await Promise.all(missing.map(answers));
      if (!alive.includes(true) && !this.#stopped) routes.put(topic, route);
    } catch (error) {
      logger.debug(`the route of ${topic} could not be asked for: ${errorText(error)}`);
    }
  }
}
