// Keeps the queues of topics in the whole cluster, as name servers know them. A topic is looked up when a client first
// asks for its share of the queues, and then every `loadBalancePollNameServerInterval` ms while clients keep asking.
// RocketMQ calls this TopicRouteInfoManager.

import { type BaseDependencies, errorText, getOrCreate, SeldomWarning, type Timer } from '../../common/index.ts';
import { isRetryTopic, type MessageQueue } from '../../protocol/index.ts';
import type { JsonObject } from '../../remoting/index.ts';
import { type NameServers, routeQueues, topicRoute } from '../name-servers.ts';
import { isReadable } from '../topic/topic-config.ts';

/** After this many rounds without a request, a topic is no longer looked up. */
const UNUSED_ROUNDS = 4;

export interface TopicRoutesDependencies extends BaseDependencies, NameServers {}

interface KnownTopic {
  queues: readonly MessageQueue[];
  unusedRounds: number;
}

export class TopicRoutes {
  readonly #deps: TopicRoutesDependencies;
  readonly #intervalMs: number;
  readonly #warnings: SeldomWarning;
  readonly #known = new Map<string, KnownTopic>();
  readonly #asking = new Map<string, Promise<readonly MessageQueue[] | undefined>>();
  #timer: Timer | undefined;
  #stopped = false;

  /** @param intervalMs loadBalancePollNameServerInterval */
  constructor(deps: TopicRoutesDependencies, intervalMs: number) {
    this.#deps = deps;
    this.#intervalMs = intervalMs;
    this.#warnings = new SeldomWarning(deps.clock, deps.logger);
  }

  /** Returns the readable queues of a topic, if they are already known. */
  find(topic: string): readonly MessageQueue[] | undefined {
    const known = this.#known.get(topic);
    if (known === undefined || known.queues.length === 0) return undefined;
    known.unusedRounds = 0;
    return known.queues;
  }

  /**
   * Does the same as `find`, but asks a name server if necessary. The result is undefined if there is no route. It
   * never rejects.
   */
  async queuesOf(topic: string): Promise<readonly MessageQueue[] | undefined> {
    return this.find(topic) ?? (await this.#ask(topic)) ?? this.#known.get(topic)?.queues;
  }

  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
  }

  #ask(topic: string): Promise<readonly MessageQueue[] | undefined> {
    return getOrCreate(this.#asking, topic, () => this.#fetch(topic).finally(() => this.#asking.delete(topic)));
  }

  async #fetch(topic: string): Promise<readonly MessageQueue[] | undefined> {
    try {
      const route = await topicRoute(this.#deps, topic);
      if (route === undefined) {
        // As in RocketMQ, the known queues of a retry topic are kept.
        if (!isRetryTopic(topic)) this.#known.delete(topic);
        return undefined;
      }
      const queues = readableQueues(topic, route);
      const known = this.#known.get(topic);
      if (known === undefined) this.#known.set(topic, { queues, unusedRounds: 0 });
      else known.queues = queues;
      this.#begin();
      return queues;
    } catch (error) {
      if (!this.#stopped) this.#warnings.warn('route', `the queues of ${topic} are not found: ${errorText(error)}`);
      return undefined;
    }
  }

  #begin(): void {
    if (this.#timer !== undefined || this.#stopped) return;
    this.#timer = this.#deps.clock.after(this.#intervalMs, () => void this.#round());
  }

  /** Looks up all topics in use again, one after the other. */
  async #round(): Promise<void> {
    for (const [topic, known] of [...this.#known]) {
      if (this.#stopped) return;
      if (++known.unusedRounds > UNUSED_ROUNDS) this.#known.delete(topic);
      else await this.#ask(topic);
    }
    this.#timer = undefined;
    if (this.#known.size > 0) this.#begin();
  }
}

/**
 * Returns the queues of a route that can be read, without regard to static topics.
 * @throws GantryError CONFIG_FILE if the route is invalid.
 */
function readableQueues(topic: string, route: JsonObject): MessageQueue[] {
  const queues: MessageQueue[] = [];
  for (const { brokerName, perm, readQueueNums } of routeQueues(route)) {
    if (!isReadable(perm)) continue;
    for (let queueId = 0; queueId < readQueueNums; queueId++) queues.push({ brokerName, queueId, topic });
  }
  return queues;
}
