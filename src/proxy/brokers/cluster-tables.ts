// Topics and groups of a cluster: routes from the name servers, all else from the brokers' own tables. RocketMQ: ClusterMetadataService,
// TopicRouteService.

import type { ClientInstance, TopicRoute } from '../../client/index.ts';
import { GantryError } from '../../common/index.ts';
import {
  type ExtFields,
  type JsonObject,
  type JsonValue,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../remoting/index.ts';
import { expectSuccess } from '../proxy-error.ts';
import type { GroupInfo, TopicInfo } from './brokers.ts';

/** Key of a master's address. */
const MASTER = '0';

export class ClusterTables {
  readonly #client: ClientInstance;
  readonly #clusterName: string;

  constructor(client: ClientInstance, clusterName: string) {
    this.#client = client;
    this.#clusterName = clusterName;
  }

  async topic(name: string): Promise<TopicInfo | undefined> {
    const route = await this.#client.nameServers.topicRoute(name);
    if (route === undefined) return undefined;
    // So that the client knows the brokers' addresses, too.
    await this.#client.routes.refresh(name);
    const masters = mastersOf(route);
    const queues = route.queueDatas.filter(({ brokerName }) => masters.has(brokerName));
    if (masters.size === 0) return undefined;
    const answer = await this.#askAny([...masters.values()], RequestCode.GET_TOPIC_CONFIG, { topic: name, lo: true });
    const attributes =
      answer.code === ResponseCode.SUCCESS ? textsIn(objectIn(answer)['attributes']) : new Map<string, string>();
    return { queues, messageType: attributes.get('message.type') ?? 'NORMAL' };
  }

  /** The broker creates the group if that is allowed. @throws GantryError or ProxyError if no broker is reachable */
  async group(name: string): Promise<GroupInfo | undefined> {
    const answer = await this.askAnyMaster(RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { group: name });
    if (answer.code === ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST) return undefined;
    return groupOf(objectIn(expectSuccess(answer)));
  }

  async askAnyMaster(code: number, ext: ExtFields): Promise<RemotingResponse> {
    const masters = await this.#masters();
    if (masters.length === 0) throw new GantryError('NO_ROUTE', `no broker of ${this.#clusterName} is registered`);
    return await this.#askAny(masters, code, ext);
  }

  async #masters(): Promise<string[]> {
    const answer = await this.#client.nameServers.invoke(RequestCode.GET_BROKER_CLUSTER_INFO, null, null);
    const info = objectIn(expectSuccess(answer));
    const brokers = asObject(info['brokerAddrTable']);
    const ofCluster = asObject(info['clusterAddrTable'])[this.#clusterName];
    const names = Array.isArray(ofCluster) ? ofCluster.map(String) : Object.keys(brokers);
    const addresses = names.sort().map((name) => asObject(asObject(brokers[name])['brokerAddrs'])[MASTER]);
    return addresses.filter((address) => typeof address === 'string');
  }

  /** Asks one broker after the other: name servers may list a dead one for two minutes. */
  async #askAny([first, ...others]: readonly string[], code: number, ext: ExtFields): Promise<RemotingResponse> {
    try {
      return await this.#client.invokeBroker(first!, code, ext);
    } catch (error) {
      if (others.length === 0) throw error;
      return await this.#askAny(others, code, ext);
    }
  }
}

function mastersOf({ brokerDatas }: TopicRoute): Map<string, string> {
  const masters = new Map<string, string>();
  for (const { brokerAddrs, brokerName } of brokerDatas) {
    const address = brokerAddrs[MASTER];
    if (address !== undefined) masters.set(brokerName, address);
  }
  return masters;
}

function groupOf(json: JsonObject): GroupInfo {
  const policy = asObject(json['groupRetryPolicy']);
  const exponential = asObject(policy['exponentialRetryPolicy']);
  const next = asObject(policy['customizedRetryPolicy'])['next'];
  return {
    consumeMessageOrderly: json['consumeMessageOrderly'] === true,
    retryMaxTimes: Number(json['retryMaxTimes'] ?? 16),
    groupRetryPolicy: {
      type: String(policy['type'] ?? 'CUSTOMIZED'),
      ...(exponential['initial'] === undefined
        ? {}
        : {
            exponential: {
              initial: Number(exponential['initial']),
              max: Number(exponential['max']),
              multiplier: Number(exponential['multiplier']),
            },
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
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Map);
  return isObject ? (value as JsonObject) : {};
}

function textsIn(value: JsonValue | undefined): Map<string, string> {
  return new Map(Object.entries(asObject(value)).map(([name, text]) => [name, String(text)]));
}
