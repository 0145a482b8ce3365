// Gives operations one view of a cluster, merged from all its name servers. They don't copy from each other, so one
// that has just started knows nothing, and one that is cut off knows the past.

import { type Clock, GantryError, type JsonObject, parseJson, splitEntries, within } from '../../common/index.ts';
import { type ExtFields, type Invoke, parseTopicRoute, ResponseCode, type TopicRoute } from '../../remoting/index.ts';
import { AdminRequests, ANSWER_MS } from './admin-requests.ts';
import { NO_ROUTES, type RoutedBroker, type Routes, routesAt } from './masters.ts';
import { mergeRoutes, mergeTopicRoutes } from './merged-routes.ts';

export interface ViewDependencies {
  readonly requests: AdminRequests;
  readonly clock: Clock;
  /** The name servers that the user has given. */
  nameServers(): readonly string[] | Promise<readonly string[]>;
  /** Sends a request over a new connection, which a load balancer may give to another server. */
  readonly invokeAgain?: Invoke;
  /** These are added to each request for a topic's route. */
  readonly routeFields?: ExtFields;
}

/** Once a name server has given a useful answer, the others have this long. */
const OTHERS_MS = 500;
const DISCOVERY_PERIOD_MS = 60_000;
const MAX_RECONNECTS = 8;
const MAX_ASKED_BROKERS = 3;
const MAX_DISCOVERED = 64;

export class ClusterView {
  readonly #deps: ViewDependencies;
  /**
   * The name servers whose last query timed out. They are still asked, but until they reply again, no query waits for
   * them once it has a useful answer.
   */
  readonly #silent = new Set<string>();
  /** The queries under way, each with the monotonic time since which its name server has left a query unanswered. */
  readonly #pending = new Set<{ readonly address: string; readonly atMs: number }>();
  /** The name servers that only the brokers have named. */
  #discovered: readonly string[] = [];
  #clusters: readonly string[] = [];
  #discovery: { readonly atMs: number; readonly done: Promise<void> } | undefined;

  constructor(deps: ViewDependencies) {
    this.#deps = deps;
  }

  /**
   * Returns the given name servers, and the others with which the brokers register: one given address may stand for
   * several, as that of a load balancer does. From then on, the view includes them.
   */
  async allNameServers(): Promise<readonly string[]> {
    const atMs = this.#deps.clock.monotonic();
    // If no name server answers, the caller's next request says so.
    if (this.#discovery === undefined || atMs - this.#discovery.atMs > DISCOVERY_PERIOD_MS) {
      this.#discovery = { atMs, done: this.#discover().catch(() => {}) };
    }
    await this.#discovery.done;
    return this.#addresses();
  }

  /**
   * Returns the clusters to consider at a name server, or undefined for all. A name server that only the brokers have
   * named may also serve clusters that the user has not asked about.
   */
  clustersAt(nameServer: string): readonly string[] | undefined {
    return this.#discovered.includes(nameServer) ? this.#clusters : undefined;
  }

  /** Returns the name servers that have answered their latest query, or all if none has. */
  async responsiveNameServers(): Promise<readonly string[]> {
    const all = await this.allNameServers();
    const responsive = all.filter((address) => !this.#silent.has(address));
    return responsive.length > 0 ? responsive : all;
  }

  /** @throws GantryError if no name server answers, as the other queries do. */
  async routes(timeoutMs?: number): Promise<Routes> {
    const requests = timeoutMs === undefined ? this.#deps.requests : this.#deps.requests.within(timeoutMs);
    const ask = async (address: string): Promise<Routes> => {
      const { brokers, lost, stopped } = await routesAt(requests, address);
      const counts = this.#filterFor(address);
      return { brokers: brokers.filter(counts), lost: lost.filter(counts), stopped: stopped.filter(counts) };
    };
    return mergeRoutes(this.#deps, await this.#askAll(ask, ({ brokers }) => brokers.length > 0));
  }

  /** Works like `routes`, but first looks for further name servers, so that a change leaves out no broker. */
  async allRoutes(): Promise<Routes> {
    const routes = await this.routes();
    const before = this.#discovered.length;
    await this.allNameServers();
    return this.#discovered.length > before ? this.routes() : routes;
  }

  /** Returns undefined if no name server knows the topic. */
  async topicRoute(topic: string): Promise<TopicRoute | undefined> {
    const { requests, routeFields } = this.#deps;
    const ask = async (address: string): Promise<TopicRoute[]> => {
      const route = await topicRouteAt(requests, address, topic, routeFields);
      return route?.brokerDatas.every(this.#filterFor(address)) ? [route] : [];
    };
    return mergeTopicRoutes(this.#deps, (await this.#askAll(ask, ({ length }) => length > 0)).flat());
  }

  async topics(): Promise<string[]> {
    const ask = async (address: string): Promise<string[]> => {
      const { requests } = this.#deps;
      const asked = this.clustersAt(address)?.map((cluster) =>
        requests.json<JsonObject>(address, 'GET_TOPICS_BY_CLUSTER', { cluster }),
      );
      const answers = await Promise.all(
        asked ?? [requests.json<JsonObject>(address, 'GET_ALL_TOPIC_LIST_FROM_NAMESERVER')],
      );
      return answers.flatMap((answer) => answer?.['topicList'] ?? []).map(String);
    };
    return [...new Set((await this.#askAll(ask, ({ length }) => length > 0)).flat())];
  }

  async #addresses(): Promise<string[]> {
    return [...new Set([...(await this.#deps.nameServers()), ...this.#discovered])];
  }

  #filterFor(nameServer: string): (broker: { readonly cluster: string }) => boolean {
    return ({ cluster }) => this.clustersAt(nameServer)?.includes(cluster) ?? true;
  }

  /**
   * Asks all name servers, and returns the answers in the order of the list. The first answer limits the wait for the
   * others. An empty answer shortens that wait less than a useful answer does.
   */
  async #askAll<T>(ask: (address: string) => Promise<T>, isUseful: (answer: T) => boolean): Promise<T[]> {
    const { clock } = this.#deps;
    const addresses = await this.#addresses();
    const answers = new Map<string, T>();
    const open = new Set(addresses);
    const asked = addresses.map(async (address) => {
      const query = { address, atMs: this.#unansweredSince(address) };
      this.#pending.add(query);
      const answer = await ask(address).finally(() => {
        open.delete(address);
        this.#pending.delete(query);
      });
      this.#silent.delete(address);
      answers.set(address, answer);
      return answer;
    });
    await Promise.any(asked).catch((failure: AggregateError) => Promise.reject(failure.errors[0] ?? failure));
    if (open.size > 0) {
      const useful = Promise.any(asked.map(async (answer) => isUseful(await answer) || Promise.reject()));
      const settled = useful.catch(Boolean);
      const leftMs =
        Math.max(...Array.from(open, (address) => this.#unansweredSince(address))) + ANSWER_MS - clock.monotonic();
      if (leftMs > 0) await within(clock, leftMs, settled, false);
      const awaited = asked.filter((_, at) => !this.#silent.has(addresses[at]!));
      await within(clock, OTHERS_MS, Promise.allSettled(awaited), []);
    }
    for (const address of this.#silent) if (!addresses.includes(address)) this.#silent.delete(address);
    for (const address of open) this.#silent.add(address);
    return addresses.filter((address) => answers.has(address)).map((address) => answers.get(address)!);
  }

  /** A name server that still owes an earlier answer gets no new time for each query. */
  #unansweredSince(nameServer: string): number {
    const earlier = this.#silent.has(nameServer) ? [...this.#pending] : [];
    return earlier.findLast(({ address }) => address === nameServer)?.atMs ?? this.#deps.clock.monotonic();
  }

  async #discover(): Promise<void> {
    const { clock, requests } = this.#deps;
    const given = await this.#deps.nameServers();
    const brokers = await this.#someBrokers(given);
    const listOf = async ({ address }: RoutedBroker): Promise<string[]> => {
      const settings = await requests.settings(address, 'GET_BROKER_CONFIG', { gantryNameServers: true });
      const list = settings.get('namesrvAddr') ?? '';
      return splitEntries(list).filter((entry) => /^[^/]+:\d+$/.test(entry));
    };
    const listed = await within(clock, OTHERS_MS, Promise.any(brokers.slice(0, MAX_ASKED_BROKERS).map(listOf)), []);
    // The user's list and the brokers' list may spell the same server differently, so the brokers' list is used only if
    // it is longer.
    if (listed.length <= given.length) return;
    // An address from the brokers' network may mean nothing here, or the name server of another cluster.
    const ifOurs = async (address: string): Promise<string[]> => {
      const known = await within(clock, OTHERS_MS, routesAt(requests, address), NO_ROUTES).catch(() => NO_ROUTES);
      const isOurs = (one: RoutedBroker): boolean =>
        brokers.some((own) => own.address === one.address && own.brokerName === one.brokerName);
      return known.brokers.some(isOurs) ? [address] : [];
    };
    const further = listed.filter((address) => !given.includes(address)).slice(0, MAX_DISCOVERED);
    this.#discovered = (await Promise.all(further.map(ifOurs))).flat();
    this.#clusters = [...new Set(brokers.map(({ cluster }) => cluster))];
  }

  async #someBrokers(given: readonly string[]): Promise<readonly RoutedBroker[]> {
    const { invokeAgain } = this.#deps;
    let { brokers } = await this.routes();
    if (invokeAgain === undefined || given.length > 1) return brokers;
    for (let tries = 0; brokers.length === 0 && tries < MAX_RECONNECTS; tries++) {
      ({ brokers } = await routesAt(new AdminRequests(invokeAgain, ANSWER_MS), given[0]!));
    }
    return brokers;
  }
}

/** The default of `fields` keeps a test broker from creating the topic on demand, which would undo a deletion. */
export async function topicRouteAt(
  requests: AdminRequests,
  nameServer: string,
  topic: string,
  fields: ExtFields = { gantryExisting: true },
): Promise<TopicRoute | undefined> {
  const more = { what: `the route of ${topic}`, allowed: [ResponseCode.TOPIC_NOT_EXIST] };
  const { body, code } = await requests.ask(nameServer, 'GET_ROUTEINFO_BY_TOPIC', { topic, ...fields }, more);
  if (code !== ResponseCode.SUCCESS) return undefined;
  if (body.length === 0) throw new GantryError('FRAME', `the route of ${topic} came without a body`);
  return parseTopicRoute(parseJson(body));
}
