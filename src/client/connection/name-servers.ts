// Asks one name server until it fails, then the next one. Every broker registers with all of them, so any name server
// will do, unless it is cut off from the brokers. The client then turns to a name server that has newer routes.

import {
  type Clock,
  errorText,
  GantryError,
  type Logger,
  type Random,
  type Timer,
  within,
} from '../../common/index.ts';
import { ZONE_MODE, ZONE_NAME, type Zone } from '../../protocol/index.ts';
import type { NameServerSource } from '../../remoting/discovery/index.ts';
import {
  type ExtFields,
  parseJson,
  parseTopicRoute,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  type TopicRoute,
} from '../../remoting/index.ts';
import { BrokerError, isNetworkError } from './client-errors.ts';
import type { Connections } from './connections.ts';

/**
 * The first server is chosen at random. While the number of servers is unknown, this constant is the upper bound for
 * the random number. 840 is a multiple of 1 to 8, so clients spread evenly over up to eight servers.
 */
const UNKNOWN_COUNT = 840;
/** After this much silence the next server is asked too. A send has only 3 s, which includes finding its route. */
const HEDGE_MS = 500;
/** When a server says that it is cut off, the others have this long to answer. */
const OTHERS_MS = 1000;
/** If the other name servers are cut off too, they are not asked again for this long. */
const ALL_CUT_OFF_MS = 3000;

export class NameServers {
  readonly #source: NameServerSource;
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #timeoutMs: number;
  readonly #zoneFields: ExtFields;
  /**
   * This number, modulo the number of servers, is the index of the server that is asked first. It grows with each
   * failure.
   */
  #turn: number;
  #allCutOffUntil = 0;

  constructor(
    source: NameServerSource,
    connections: Connections,
    options: Zone & { clock: Clock; random: Random; logger: Logger; timeoutMs: number },
  ) {
    this.#source = source;
    this.#connections = connections;
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#timeoutMs = options.timeoutMs;
    this.#zoneFields = { [ZONE_NAME]: options.zone, [ZONE_MODE]: options.zoneMode || undefined };
    this.#turn = options.random.int(source.addresses.length || UNKNOWN_COUNT);
  }

  /** The addresses that are known now. There may be none before the first look-up. */
  get addresses(): readonly string[] {
    return this.#source.addresses;
  }

  /** Returns at least one address, after a look-up if that is needed. @throws GantryError REMOTING_CONNECT */
  known(): Promise<readonly string[]> {
    return this.#source.known();
  }

  /** The address that is asked first. */
  get current(): string {
    return this.addresses[this.#turn % this.addresses.length] ?? '';
  }

  /**
   * Asks one name server, and the next one after a network error or a short silence. The first answer counts, so the
   * request must be harmless to repeat.
   * @throws GantryError REMOTING_... when all fail
   */
  async invoke(code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<RemotingResponse> {
    const addresses = this.addresses.length > 0 ? this.addresses : await this.known();
    const first = this.#turn;
    let asked = 0;
    let failed = 0;
    let hedge: Timer | undefined;
    try {
      const { response, turn } = await new Promise<{ response: RemotingResponse; turn: number }>((resolve, reject) => {
        const askNext = (): void => {
          hedge?.cancel();
          if (asked === addresses.length) return;
          const turn = first + asked++;
          const address = addresses[turn % addresses.length]!;
          if (asked < addresses.length) hedge = this.#clock.after(HEDGE_MS, askNext);
          this.invokeAt(address, code, ext, body).then(
            (response) => resolve({ response, turn }),
            (error: unknown) => {
              if (!isNetworkError(error)) return reject(error);
              this.#noteFailure(turn, address, error);
              if (++failed === addresses.length) reject(error);
              else askNext();
            },
          );
        };
        askNext();
      });
      if (turn !== first) this.#turn = turn;
      return response;
    } finally {
      // A server that fails after the answer must not lead to another request.
      asked = addresses.length;
      hedge?.cancel();
    }
  }

  #noteFailure(turn: number, address: string, error: unknown): void {
    // A concurrent call may have moved on to the next server already.
    if (this.#turn === turn) this.#turn++;
    this.#source.doubt();
    this.#logger.debug(`the name server ${address} failed: ${errorText(error)}`);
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
    let response = await this.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic, ...this.#zoneFields }, null);
    if (isCutOff(response) && started >= this.#allCutOffUntil) {
      const asked = this.#turnToOther(topic, (answer) => (isCutOff(answer) ? undefined : answer));
      const better = await within(this.#clock, OTHERS_MS, asked, undefined);
      if (better === undefined) this.#allCutOffUntil = this.#clock.monotonic() + ALL_CUT_OFF_MS;
      response = better ?? response;
    }
    this.#logger.debug(`route of ${topic}: code ${response.code} after ${this.#clock.monotonic() - started} ms`);
    if (response.code === ResponseCode.TOPIC_NOT_EXIST) return undefined;
    if (response.code !== ResponseCode.SUCCESS) throw new BrokerError(`the route of ${topic}`, this.current, response);
    if (response.body.length === 0) throw new GantryError('FRAME', `the route of ${topic} came without a body`);
    return parseTopicRoute(parseJson(response.body));
  }

  /**
   * Returns a route of another server for which `isBetter` holds, if there is one. That server is asked from then on.
   */
  betterRoute(topic: string, isBetter: (route: TopicRoute) => boolean): Promise<TopicRoute | undefined> {
    return this.#turnToOther(topic, ({ body, code }) => {
      const route = code === ResponseCode.SUCCESS ? parseTopicRoute(parseJson(body)) : undefined;
      return route !== undefined && isBetter(route) ? route : undefined;
    });
  }

  /** Asks all other servers at once, since any of them may hang, and turns to the first whose answer `take` accepts. */
  async #turnToOther<T>(topic: string, take: (answer: RemotingResponse) => T | undefined): Promise<T | undefined> {
    const { current } = this;
    const fields = { topic, ...this.#zoneFields };
    const ask = async (address: string): Promise<{ address: string; taken: T }> => {
      const taken = take(await this.invokeAt(address, RequestCode.GET_ROUTEINFO_BY_TOPIC, fields, null));
      return taken === undefined ? Promise.reject() : { address, taken };
    };
    const others = this.addresses.filter((address) => address !== current);
    const found = await Promise.any(others.map(ask)).catch(() => undefined);
    if (found === undefined) return undefined;
    if (this.current !== found.address) this.#logger.info(`the name server ${found.address} replaces ${current}`);
    this.#turn = Math.max(0, this.addresses.indexOf(found.address));
    return found.taken;
  }
}

function isCutOff({ ext }: RemotingResponse): boolean {
  return ext['gantryCutOff'] === 'true';
}
