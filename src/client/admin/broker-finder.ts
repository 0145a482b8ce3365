// Finds the brokers that a call of AdminClient must ask or change, and warns of those that are left out.

import { checkArgument, GantryError, is, setNewest, type Warn, within } from '../../common/index.ts';
import { type ClusterInfo, MASTER_ID, servingAddress, type TopicRoute } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { AdminRequests } from '../operations/admin-requests.ts';
import type { ClusterView } from '../operations/cluster-view.ts';
import { brokersIn, downGroups, NO_ROUTES, type Routes, type Scope, scopeOf } from '../operations/masters.ts';
import type { Target } from './admin-options.ts';

const MAX_KEPT_ROUTES = 10_000;
/** A call waits this long to learn which broker groups are down. It needs that only for a warning. */
const MAX_DOWN_GROUPS_MS = 1000;

export class BrokerFinder {
  readonly #client: ClientInstance;
  readonly #requests: AdminRequests;
  readonly #view: ClusterView;
  readonly #clusterInfo: () => Promise<ClusterInfo>;
  readonly #lastRoutes = new Map<string, TopicRoute>();

  constructor(
    client: ClientInstance,
    requests: AdminRequests,
    view: ClusterView,
    clusterInfo: () => Promise<ClusterInfo>,
  ) {
    this.#client = client;
    this.#requests = requests;
    this.#view = view;
    this.#clusterInfo = clusterInfo;
  }

  async route(topic: string): Promise<TopicRoute> {
    checkArgument('topic', topic, is.text);
    // As for any client, the last known route serves while the name servers are away.
    const last = this.#lastRoutes.get(topic);
    const route = (await this.#view.topicRoute(topic).catch((error: unknown) => last ?? Promise.reject(error))) ?? last;
    if (route !== undefined) setNewest(this.#lastRoutes, topic, route, MAX_KEPT_ROUTES);
    if (route !== undefined) return route;
    throw new GantryError('NO_ROUTE', `the name server ${this.#client.nameServers.current} knows no topic ${topic}`);
  }

  /**
   * Returns the broker groups in a topic's route. A group that is down may have been retired, so it causes only a
   * warning. Queries may be polled, so by default the warning is not repeated within a minute.
   */
  async brokersOf(topic: string, warn: Warn = this.#client.warn): Promise<TopicRoute['brokerDatas']> {
    const { brokerDatas } = await this.route(topic);
    for (const name of downGroups(await this.#knownRoutes())) {
      if (!brokerDatas.some(({ brokerName }) => brokerName === name)) {
        warn(`${name} is not running and is left out; if it has the topic ${topic}, try again when it is back`);
      }
    }
    return brokerDatas;
  }

  #knownRoutes(): Promise<Routes> {
    const routes = this.#view.routes().catch(() => NO_ROUTES);
    return within(this.#client.clock, MAX_DOWN_GROUPS_MS, routes, NO_ROUTES);
  }

  /** Returns the master of each broker that has a topic, or else a slave. */
  async serving(topic: string): Promise<string[]> {
    return (await this.brokersOf(topic)).flatMap((broker) => servingAddress(broker) ?? []);
  }

  /** @throws GantryError NO_ROUTE if a broker has only slaves, because a reset without it would look complete. */
  async masters(topic: string): Promise<string[]> {
    await this.#view.allNameServers();
    const brokerDatas = await this.brokersOf(topic, (text) => this.#client.logger.warn(`resetOffset: ${text}`));
    return Promise.all(
      brokerDatas.map(
        ({ brokerAddrs, brokerName }) =>
          brokerAddrs[MASTER_ID] ?? this.#client.masterAddress({ topic, brokerName, queueId: 0 }),
      ),
    );
  }

  async targets(target: Target): Promise<string[]> {
    if (target.brokerAddr !== undefined) return [target.brokerAddr];
    return (await this.scope(target)).masters.map(({ address }) => address);
  }

  async scope({ brokerAddr: broker, cluster }: Target): Promise<Scope> {
    if (broker === undefined) await this.#view.allNameServers();
    const running = broker === undefined && { brokers: brokersIn(await this.#clusterInfo()) };
    const scope = scopeOf(this.#requests, { ...(await this.#knownRoutes()), ...running }, { broker, cluster });
    for (const name of scope.leftOut) {
      this.#client.logger.warn(`${name} has no master and is left out; repeat this change when it is back`);
    }
    if (scope.masters.length > 0) return scope;
    const which = cluster === undefined ? 'no cluster' : `no cluster ${cluster}`;
    throw new GantryError(
      'NO_ROUTE',
      `the name server ${this.#client.nameServers.current} knows ${which} with a master`,
    );
  }
}
