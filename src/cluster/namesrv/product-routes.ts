// With clusterTest, a name server of a test environment asks the name servers of another environment for the routes
// that it lacks. RocketMQ calls this ClusterTestRequestProcessor.
//
// Unlike RocketMQ, the name server doesn't read `NAMESRV_ADDR` for this.

import { addressServerUrl, errorText, RateLimitedWarning, reportersOf, splitEntries } from '../../common/index.ts';
import { NameServerList } from '../../remoting/discovery/index.ts';
import { RemotingClient, type RemotingClientOptions, RequestCode, ResponseCode } from '../../remoting/index.ts';
import type { NamesrvConfig } from './namesrv-config.ts';

/** A request with this field is never passed on again, so that name servers that ask each other don't loop. */
export const PASSED_ON = 'gantryPassedOn';

/** RocketMQ's clients ask this address server unless they are told of another. */
const DEFAULT_ADDRESS_SERVER = 'jmenv.tbsite.net';
/** Clients wait 3 s for their answer. */
const TIMEOUT_MS = 1000;
/** Requests beyond this limit are answered as if the other environment had no such topic. */
const MAX_OPEN_REQUESTS = 1000;

/** Returns the entries of the list of the other environment's name servers. */
export function productEntries(config: Pick<NamesrvConfig, 'gantryProductNamesrvAddr' | 'productEnvName'>): string[] {
  const given = splitEntries(config.gantryProductNamesrvAddr);
  if (given.length > 0) return given;
  return [`${addressServerUrl(DEFAULT_ADDRESS_SERVER, '')}-${encodeURIComponent(config.productEnvName)}?nofix=1`];
}

export class ProductRoutes {
  readonly #nameServers: NameServerList;
  readonly #client: RemotingClient;
  readonly #warnings: RateLimitedWarning;
  #open = 0;

  constructor(config: NamesrvConfig, options: RemotingClientOptions) {
    const { clock } = options;
    const { logger, findings } = reportersOf(options);
    this.#nameServers = new NameServerList(productEntries(config), {
      clock,
      logger,
      findings,
      isQuietWhileEmpty: true,
    });
    this.#client = new RemotingClient({ connectTimeoutMs: TIMEOUT_MS, ...options });
    this.#warnings = new RateLimitedWarning(clock, logger);
  }

  /** Returns the route as the other name server encoded it, or undefined. It never rejects. */
  async find(topic: string): Promise<Uint8Array | undefined> {
    if (this.#open >= MAX_OPEN_REQUESTS) return undefined;
    this.#open++;
    try {
      return await this.#askAny(topic);
    } catch (error) {
      this.#warnings.warn('product', `clusterTest cannot get the route of ${topic}: ${errorText(error)}`);
      return undefined;
    } finally {
      this.#open--;
    }
  }

  async close(): Promise<void> {
    this.#nameServers.stop();
    await this.#client.close();
  }

  async #askAny(topic: string): Promise<Uint8Array | undefined> {
    const ext = { topic, acceptStandardJsonOnly: true, [PASSED_ON]: true };
    let failure: unknown;
    for (const address of await this.#nameServers.known()) {
      try {
        const { body, code } = await this.#client.invoke(
          address,
          RequestCode.GET_ROUTEINFO_BY_TOPIC,
          ext,
          null,
          TIMEOUT_MS,
        );
        return code === ResponseCode.SUCCESS ? body : undefined;
      } catch (error) {
        failure = error;
        this.#nameServers.doubt();
      }
    }
    throw failure;
  }
}
