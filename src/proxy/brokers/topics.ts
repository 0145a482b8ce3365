// Finds the queues of each topic in the whole cluster. They come from the topic's route, except for the queues of a
// master in this process. That master's table is read directly, so a change there takes effect immediately, and its
// queues are served even when no name server answers. RocketMQ calls this TopicRouteService.

import { type BaseDependencies, errorText, GantryError, RateLimitedWarning } from '../../common/index.ts';
import { Perm } from '../../protocol/index.ts';
import type { TopicRoute } from '../../remoting/index.ts';
import type { TopicInfo, TopicQueues } from './brokers.ts';
import type { Cluster } from './cluster.ts';
import type { ClusterTables, TopicSettings } from './cluster-tables.ts';
import type { OwnBroker, TopicConfig } from './own-broker.ts';
import { writable } from './queue-choice.ts';
import { RefreshingCache } from './refreshing-cache.ts';

export interface TopicsDependencies extends BaseDependencies {
  readonly own: OwnBroker | undefined;
  /** Undefined for a broker that has no name server. */
  readonly others: { readonly cluster: Cluster; readonly tables: ClusterTables } | undefined;
  /** The setting gantryCreateTopics. */
  readonly createsTopics: boolean;
  readonly refreshMs: number;
}

/** The cache entry of a topic that exists. */
interface Found {
  /**
   * The settings that another broker has reported, and when it did so. It is undefined if the broker of this process
   * has the topic.
   */
  remote?: { readonly settings: TopicSettings; readonly at: number };
  /** The last TopicInfo and the three inputs that it was built from. It is reused until one of them changes. */
  made?: {
    readonly route: TopicRoute | undefined;
    readonly own: TopicConfig | undefined;
    readonly ownPermission: number;
    readonly info: TopicInfo | undefined;
  };
}

/** Stands for the permission of a broker that is not a master. */
const NOT_MASTER = -1;

export class Topics {
  readonly #deps: TopicsDependencies;
  readonly #found: RefreshingCache<Found>;
  readonly #warnings: RateLimitedWarning;

  constructor(deps: TopicsDependencies) {
    this.#deps = deps;
    this.#found = new RefreshingCache(deps.clock, deps.refreshMs, (name, before) => this.#lookUp(name, before));
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
  }

  /** Returns the cached topic, or undefined if it has to be looked up. */
  known(name: string): TopicInfo | undefined {
    const found = this.#found.known(name);
    return found && this.#infoOf(name, found);
  }

  /** Looks a topic up. Returns undefined if no broker has it. @throws GantryError if that can't be determined now */
  async fresh(name: string): Promise<TopicInfo | undefined> {
    const found = await this.#found.fresh(name);
    return found && this.#infoOf(name, found);
  }

  /** Works like `fresh`, but answers from the cache if the topic is there. */
  async get(name: string): Promise<TopicInfo | undefined> {
    return this.known(name) ?? (await this.fresh(name));
  }

  async #lookUp(name: string, before: Found | undefined): Promise<Found | undefined> {
    const { clock, others, own, refreshMs } = this.#deps;
    if (others === undefined) return own?.topic(name) && (before ?? {});
    const { cluster, tables } = others;
    const isListed = await cluster.loadRoute(name).catch((error: unknown) => {
      if (own?.topic(name) === undefined) throw error;
      this.#warnings.warn('route', `the queues of ${name} on other brokers are not known: ${errorText(error)}`);
      return false;
    });
    if (own?.topic(name) !== undefined) return {};
    if (isListed && before?.remote !== undefined && clock.monotonic() - before.remote.at < refreshMs) return before;
    // A name server forgets a topic when its brokers are down, and when the name server itself restarts. So the brokers
    // of the last known route are asked, and the topic is treated as deleted only if they say that they don't have it.
    const route = cluster.client.routes.get(name);
    if (route === undefined) {
      if (own?.isMaster || (await tables.brokers()).length > 0) return undefined;
      throw new GantryError('NO_ROUTE', `no broker is registered, so it is not known whether ${name} exists`);
    }
    const settings = await tables.topic(name, route);
    if (settings !== undefined) return { remote: { settings, at: clock.monotonic() } };
    // A slave may not have copied a new topic yet.
    if (isListed) return before ?? {};
    cluster.client.routes.forget(name);
    return undefined;
  }

  #infoOf(name: string, found: Found): TopicInfo | undefined {
    const { others, own } = this.#deps;
    const route = others?.cluster.client.routes.get(name);
    const topic = own?.topic(name);
    const ownPermission = own?.isMaster ? own.permission : NOT_MASTER;
    const { made } = found;
    if (made !== undefined && made.route === route && made.own === topic && made.ownPermission === ownPermission) {
      return made.info;
    }
    const queues = queuesOf(route?.queueDatas ?? [], own, topic);
    const settings = topic
      ? { messageType: topic.attributes.get('message.type'), perm: topic.perm }
      : found.remote?.settings;
    const messageType = settings?.messageType ?? (this.#deps.createsTopics ? 'MIXED' : 'NORMAL');
    const isAllHere = queues.every(({ brokerName }) => own?.isMasterOf(brokerName));
    const awaitsMaster = !isAllHere && !queues.some(writable) && ((settings?.perm ?? 0) & Perm.WRITE) !== 0;
    const info = queues.length === 0 ? undefined : { queues, awaitsMaster, messageType };
    found.made = { route, own: topic, ownPermission, info };
    return info;
  }
}

function queuesOf(
  listed: readonly TopicQueues[],
  own: OwnBroker | undefined,
  topic: TopicConfig | undefined,
): TopicQueues[] {
  const queues = listed.filter(({ brokerName }) => own?.isMasterOf(brokerName) !== true);
  if (own !== undefined && topic !== undefined && !queues.some(({ brokerName }) => brokerName === own.name)) {
    // `mqadmin wipeWritePerm` moves sends to the other brokers. It changes only the route, not the broker's table, so
    // check the route too.
    const isWiped = queues.some(writable) && listed.some((data) => data.brokerName === own.name && !writable(data));
    const perm = topic.perm & own.permission & (isWiped ? ~Perm.WRITE : -1);
    const { readQueueNums, topicSysFlag, writeQueueNums } = topic;
    queues.push({ brokerName: own.name, perm, readQueueNums, topicSysFlag, writeQueueNums });
  }
  return queues.sort((a, b) => (a.brokerName < b.brokerName ? -1 : 1));
}
