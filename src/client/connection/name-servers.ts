// Asks one name server until it fails, then the next one. All of them know the same.

import { type Clock, errorText, GantryError, type Logger, type Random } from '../../common/index.ts';
import { type ExtFields, parseJson, type RemotingResponse, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { BrokerError, isNetworkError } from './client-errors.ts';
import type { Connections } from './connections.ts';
import { parseTopicRoute, type TopicRoute } from './route.ts';

export class NameServers {
  readonly #addresses: string[];
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #timeoutMs: number;
  #current: number;

  constructor(
    addresses: readonly string[],
    connections: Connections,
    options: { clock: Clock; random: Random; logger: Logger; timeoutMs: number },
  ) {
    this.#addresses = [...addresses];
    this.#connections = connections;
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#timeoutMs = options.timeoutMs;
    this.#current = options.random.int(addresses.length);
  }

  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** The address that is asked first. */
  get current(): string {
    return this.#addresses[this.#current]!;
  }

  /** Asks one name server, and after a network error the others. @throws GantryError REMOTING_... when all fail */
  async invoke(code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<RemotingResponse> {
    let failure: unknown;
    for (let i = 0; i < this.#addresses.length; i++) {
      const index = this.#current;
      const address = this.#addresses[index]!;
      try {
        return await this.#connections.invoke(address, code, ext, body, this.#timeoutMs);
      } catch (error) {
        if (!isNetworkError(error)) throw error;
        failure = error;
        // Another call may have done this already.
        if (this.#current === index) this.#current = (index + 1) % this.#addresses.length;
        this.#logger.debug(`the name server ${address} failed: ${errorText(error)}`);
      }
    }
    throw failure;
  }

  /** Works like `invoke`, but asks only this server. */
  invokeAt(address: string, code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<RemotingResponse> {
    return this.#connections.invoke(address, code, ext, body, this.#timeoutMs);
  }

  /**
   * Returns the route of a topic, or undefined if the name server knows none.
   * @throws BrokerError for other answers, GantryError REMOTING_...
   */
  async topicRoute(topic: string): Promise<TopicRoute | undefined> {
    const started = this.#clock.monotonic();
    const response = await this.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic }, null);
    this.#logger.debug(`route of ${topic}: code ${response.code} after ${this.#clock.monotonic() - started} ms`);
    if (response.code === ResponseCode.TOPIC_NOT_EXIST) return undefined;
    if (response.code !== ResponseCode.SUCCESS) throw new BrokerError(`the route of ${topic}`, this.current, response);
    if (response.body.length === 0) throw new GantryError('FRAME', `the route of ${topic} came without a body`);
    return parseTopicRoute(parseJson(response.body));
  }
}
