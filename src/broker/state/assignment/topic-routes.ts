// Keeps the queues of topics in the whole cluster, as name servers know them. A topic is looked up when a client first
// asks for its share of the queues, and then every `loadBalancePollNameServerInterval` ms while clients keep asking.
// RocketMQ calls this TopicRouteInfoManager.

import { type BaseDependencies, errorText, RateLimitedWarning, Rounds } from '../../../common/index.ts';
import { isRetryTopic, type MessageQueue } from '../../../protocol/index.ts';
import { subscribeQueues } from '../../../remoting/index.ts';
import { type NameServers, topicRoute } from '../../base/name-servers.ts';

/** After this many rounds without a request, a topic is no longer looked up. */
const UNUSED_ROUNDS = 4;

export interface TopicRoutesDependencies extends BaseDependencies, NameServers {}

interface KnownTopic {
  queues: readonly MessageQueue[];
  unusedRounds: number;
}

export class TopicRoutes {
  readonly #deps: TopicRoutesDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #known = new Map<string, KnownTopic>();
  readonly #asking = new Map<string, Promise<readonly MessageQueue[] | undefined>>();
  readonly #rounds: Rounds;

  /** @param intervalMs loadBalancePollNameServerInterval */
  constructor(deps: TopicRoutesDependencies, intervalMs: number) {
    this.#deps = deps;
    const failure = 'cannot look up routes';
    this.#rounds = new Rounds({ ...deps, failure, work: () => this.#round(), pauseMs: () => intervalMs });
    this.#warnings = new RateLimitedWarning(deps.clock, deps.logger);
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
    this.#rounds.stop();
  }

  #ask(topic: string): Promise<readonly MessageQueue[] | undefined> {
    return this.#asking.getOrInsertComputed(topic, () => this.#fetch(topic).finally(() => this.#asking.delete(topic)));
  }

  async #fetch(topic: string): Promise<readonly MessageQueue[] | undefined> {
    try {
      const route = await topicRoute(this.#deps, topic);
      if (route === undefined) {
        // As in RocketMQ, the known queues of a retry topic are kept.
        if (!isRetryTopic(topic)) this.#known.delete(topic);
        return undefined;
      }
      // RocketMQ ignores the logic queues of a static topic here.
      const queues = subscribeQueues(topic, { ...route, logicQueues: [] });
      const known = this.#known.get(topic);
      if (known === undefined) this.#known.set(topic, { queues, unusedRounds: 0 });
      else known.queues = queues;
      this.#rounds.start();
      return queues;
    } catch (error) {
      if (!this.#rounds.stopped) {
        this.#warnings.warn('route', `the queues of ${topic} are not found: ${errorText(error)}`);
      }
      return undefined;
    }
  }

  /** Looks up all topics in use again, one after the other. */
  async #round(): Promise<void> {
    for (const [topic, known] of [...this.#known]) {
      if (this.#rounds.stopped) return;
      if (++known.unusedRounds > UNUSED_ROUNDS) this.#known.delete(topic);
      else await this.#ask(topic);
    }
  }
}
