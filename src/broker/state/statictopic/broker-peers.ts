// Sends requests to other brokers. A static topic needs this, because older parts of a logic queue may be stored on
// them. Addresses come from the name servers: they are asked for an unknown broker, and again after a broker didn't
// answer. Unlike Gantry, RocketMQ asks for the whole cluster every few seconds, even if nothing is forwarded.

import { type Clock, GantryError, RETRY_MS, SharedRun } from '../../../common/index.ts';
import {
  type ExtFields,
  MASTER_ID,
  parseClusterInfo,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  type TopicRoute,
} from '../../../remoting/index.ts';
import { askNameServers, type NameServers, topicRoute } from '../../base/name-servers.ts';
import { refuse } from '../../base/requests/handler-registry.ts';

export interface BrokerPeersDependencies extends NameServers {
  readonly clock: Clock;
}

export class BrokerPeers {
  readonly #deps: BrokerPeersDependencies;
  #addresses = new Map<string, string | undefined>();
  #askedAt = Number.NEGATIVE_INFINITY;
  readonly #asking = new SharedRun();

  constructor(deps: BrokerPeersDependencies) {
    this.#deps = deps;
  }

  /**
   * Sends a request to the master of a broker.
   * @throws GantryError REMOTING_... or RESPONSE (responseCode 1) if the broker is unknown, unreachable or doesn't
   * answer in time
   */
  async invoke(
    brokerName: string,
    code: number,
    ext: ExtFields,
    body: Uint8Array | null,
    timeoutMs: number,
  ): Promise<RemotingResponse> {
    const address = this.#addresses.get(brokerName) ?? (await this.#ask(brokerName, timeoutMs));
    try {
      return await this.#deps.invoke(address, code, ext, body, timeoutMs);
    } catch (error) {
      // The broker may have a new address.
      if (this.#addresses.get(brokerName) === address) this.#addresses.delete(brokerName);
      throw error;
    }
  }

  /**
   * Returns the route of a topic.
   * @throws GantryError if no name server has it.
   */
  async route(topic: string, timeoutMs: number): Promise<TopicRoute> {
    const route = await topicRoute(this.#deps, topic, timeoutMs);
    return route ?? refuse(ResponseCode.SYSTEM_ERROR, `no name server has a route of ${topic}`);
  }

  async #ask(brokerName: string, timeoutMs: number): Promise<string> {
    const now = this.#deps.clock.monotonic();
    if (this.#asking.current === undefined && now - this.#askedAt >= RETRY_MS) {
      this.#askedAt = now;
      void this.#asking.run(() => this.#learn(timeoutMs));
    }
    await this.#asking.current;
    const address = this.#addresses.get(brokerName);
    return address ?? refuse(ResponseCode.SYSTEM_ERROR, `cannot find addr for broker ${brokerName}`);
  }

  async #learn(timeoutMs: number): Promise<void> {
    const info = await askNameServers(this.#deps, RequestCode.GET_BROKER_CLUSTER_INFO, {}, timeoutMs);
    const brokers = Object.entries(parseClusterInfo(info ?? {}).brokers);
    this.#addresses = new Map(brokers.map(([name, { brokerAddrs }]) => [name, brokerAddrs[MASTER_ID]]));
  }
}

/** Returns the error for a response code that was not expected. */
export function unexpected(response: RemotingResponse): GantryError {
  const text = `unexpected remote response code ${response.code}${response.remark ? `, ${response.remark}` : ''}`;
  return new GantryError('RESPONSE', text, { responseCode: ResponseCode.SYSTEM_ERROR });
}
