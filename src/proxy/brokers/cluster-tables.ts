// Asks the brokers of a cluster for the settings of topics and groups. Masters are asked first, and slaves if no master
// answers. RocketMQ calls this ClusterMetadataService.

import { GantryError, isJsonObject } from '../../common/index.ts';
import {
  type BrokerData,
  type ExtFields,
  type JsonObject,
  type JsonValue,
  MASTER_ID,
  parseClusterInfo,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  type TopicRoute,
} from '../../remoting/index.ts';
import { expectSuccess } from '../protocol/proxy-error.ts';
import type { GroupInfo } from './brokers.ts';
import type { Cluster } from './cluster.ts';
import type { OwnBroker } from './own-broker.ts';

/** Holds the settings of a topic that its route does not show. */
export interface TopicSettings {
  /** Its attribute message.type, if it has one. */
  readonly messageType: string | undefined;
  /**
   * The topic's permission bits. While a slave acts as master, the route lacks the write permission, but these bits
   * still have it.
   */
  readonly perm: number;
}

export class ClusterTables {
  readonly #cluster: Cluster;
  readonly #own: OwnBroker | undefined;

  /** The broker `own` is never asked, because the proxy reads its tables directly. */
  constructor(cluster: Cluster, own: OwnBroker | undefined) {
    this.#cluster = cluster;
    this.#own = own;
  }

  /**
   * Returns the settings of a topic, or undefined if the brokers of the route say that they have no such topic.
   * @throws GantryError if none answers
   */
  async topic(name: string, { brokerDatas }: TopicRoute): Promise<TopicSettings | undefined> {
    const addresses = this.#addresses(brokerDatas);
    if (addresses.length === 0) return undefined;
    const answer = await this.#askAny(addresses, RequestCode.GET_TOPIC_CONFIG, { topic: name, lo: true });
    if (answer.code === ResponseCode.TOPIC_NOT_EXIST) return undefined;
    const json = answer.code === ResponseCode.SUCCESS ? objectIn(answer) : {};
    return { messageType: textsIn(json['attributes']).get('message.type'), perm: Number(json['perm'] ?? 0) };
  }

  /** The broker creates the group if that is allowed. @throws GantryError or ProxyError if no broker answers */
  async group(name: string): Promise<GroupInfo | undefined> {
    const addresses = this.#addresses(await this.brokers());
    if (addresses.length === 0 && this.#own?.isMaster) return undefined;
    const answer = await this.#askAny(addresses, RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { group: name });
    if (answer.code === ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST) return undefined;
    return groupOf(objectIn(expectSuccess(answer)));
  }

  async askAnyBroker(code: number, ext: ExtFields): Promise<RemotingResponse> {
    return await this.#askAny(this.#addresses(await this.brokers()), code, ext);
  }

  /** Returns the brokers of the proxy's cluster, or all brokers if the name servers know no cluster of that name. */
  async brokers(): Promise<BrokerData[]> {
    const answer = await this.#cluster.client.nameServers.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, null, null);
    const { brokers, clusters } = parseClusterInfo(objectIn(expectSuccess(answer)));
    return (clusters[this.#cluster.name] ?? Object.keys(brokers).sort()).flatMap((name) => brokers[name] ?? []);
  }

  /** Masters come first, then slaves, and finally any broker that has just failed. */
  #addresses(brokers: readonly BrokerData[]): string[] {
    return brokers
      .filter(({ brokerName }) => this.#own?.isMasterOf(brokerName) !== true)
      .flatMap(({ brokerAddrs }) => Object.entries(brokerAddrs))
      .filter(([, address]) => address !== this.#own?.broker.address)
      .map(([id, address]) => ({
        address,
        rank: this.#cluster.hasFailed(address) ? 2 : Number(id) === MASTER_ID ? 0 : 1,
      }))
      .sort((a, b) => a.rank - b.rank)
      .map(({ address }) => address);
  }

  /** Asks one broker after the other, because name servers may list a dead one for two minutes. */
  async #askAny(addresses: readonly string[], code: number, ext: ExtFields): Promise<RemotingResponse> {
    let failure: unknown = new GantryError('NO_ROUTE', `no broker of ${this.#cluster.name} is registered`);
    for (const address of addresses) {
      try {
        return await this.#cluster.client.invokeBroker(address, code, ext);
      } catch (error) {
        this.#cluster.noteFailure(address);
        failure = error;
      }
    }
    throw failure;
  }
}

function groupOf(json: JsonObject): GroupInfo {
  const policy = asObject(json['groupRetryPolicy']);
  const { initial, max, multiplier } = asObject(policy['exponentialRetryPolicy']);
  const next = asObject(policy['customizedRetryPolicy'])['next'];
  return {
    consumeMessageOrderly: json['consumeMessageOrderly'] === true,
    retryMaxTimes: Number(json['retryMaxTimes'] ?? 16),
    groupRetryPolicy: {
      type: String(policy['type'] ?? 'CUSTOMIZED'),
      ...(initial !== undefined && {
        exponential: { initial: Number(initial), max: Number(max), multiplier: Number(multiplier) },
      }),
      ...(Array.isArray(next) ? { customizedNext: next.map(Number) } : {}),
    },
    attributes: textsIn(json['attributes']),
  };
}

function objectIn({ body }: RemotingResponse): JsonObject {
  return body.length === 0 ? {} : asObject(parseJson(body));
}

function asObject(value: JsonValue | undefined): JsonObject {
  return isJsonObject(value) ? value : {};
}

function textsIn(value: JsonValue | undefined): Map<string, string> {
  return new Map(Object.entries(asObject(value)).map(([name, text]) => [name, String(text)]));
}
