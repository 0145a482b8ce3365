// Determines which broker of a cluster holds a lite topic: a consistent hash of its name selects one of the parent's
// write queues. Clients send subscriptions to all brokers; each keeps those for its own lite topics, and those for
// which it has messages. RocketMQ calls this LiteShardingImpl, and takes the hash from Guava.

import { type Clock, errorText, javaStringHash, type Logger, RateLimitedWarning } from '../../../common/index.ts';
import { consistentHash } from '../../../protocol/index.ts';
import { liteParts } from '../../state/topic/lite-names.ts';

/**
 * Asks a name server for the broker name of each write queue of a topic, in the order that Java clients use. The result
 * is undefined if the topic has no route.
 */
export type WriteQueues = (topic: string) => Promise<readonly string[] | undefined>;

/** A route is valid for this time. RocketMQ refreshes its routes at the same interval. */
const FRESH_MS = 30_000;
/** At most this many routes are kept, since clients can name any topic. */
const MAX_ROUTES = 4096;

interface Known {
  readonly at: number;
  readonly brokers: readonly string[] | undefined;
}

export class LiteSharding {
  readonly #writeQueues: WriteQueues;
  readonly #brokerName: string;
  readonly #clock: Clock;
  readonly #warnings: RateLimitedWarning;
  readonly #routes = new Map<string, Known>();
  readonly #asked = new Map<string, Promise<void>>();

  constructor(brokerName: string, clock: Clock, logger: Logger, writeQueues: WriteQueues) {
    this.#writeQueues = writeQueues;
    this.#brokerName = brokerName;
    this.#clock = clock;
    this.#warnings = new RateLimitedWarning(clock, logger);
  }

  /** Returns whether a lite topic belongs to this broker, as far as the route is known. */
  isOwn(parent: string, queue: string): boolean {
    const brokers = this.#routes.get(parent)?.brokers;
    const lite = liteParts(queue)?.lite;
    if (brokers === undefined || brokers.length === 0 || lite === undefined) return true;
    return brokers[consistentHash(javaStringHash(lite), brokers.length)] === this.#brokerName;
  }

  /** Returns whether the route of a topic is known, so that `know` need not be awaited. */
  isKnown(parent: string): boolean {
    const known = this.#routes.get(parent);
    return known !== undefined && this.#clock.now() - known.at < FRESH_MS;
  }

  /**
   * Loads the route of a topic if necessary, and never rejects. As in RocketMQ, a broker without name servers treats
   * all lite topics as its own.
   */
  async know(parent: string): Promise<void> {
    if (this.isKnown(parent)) return;
    await this.#asked.getOrInsertComputed(parent, () => this.#ask(parent).finally(() => this.#asked.delete(parent)));
  }

  async #ask(parent: string): Promise<void> {
    const at = this.#clock.now();
    let brokers: readonly string[] | undefined;
    try {
      brokers = await this.#writeQueues(parent);
    } catch (error) {
      // If the name servers can't be asked, the last known route stays in use.
      brokers = this.#routes.get(parent)?.brokers;
      this.#warnings.warn('route', `the route of ${parent} is not to be had: ${errorText(error)}`);
    }
    if (this.#routes.size >= MAX_ROUTES && !this.#routes.has(parent)) this.#routes.clear();
    this.#routes.set(parent, { at, brokers });
  }
}
