// Suspends groups (consumeEnable=false) that lag too far behind the end of the log, if
// `disableConsumeIfConsumerReadSlowly` is on. An administrator has to resume them. RocketMQ calls this protectBroker.

import { type Clock, type Logger, newMap, type Timer } from '../../../common/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { SubscriptionGroupManager } from '../subscription/subscription-group-manager.ts';

/** Groups are checked this often. */
export const PROTECT_MS = 180_000;

export class SlowConsumers {
  readonly #config: BrokerConfig;
  readonly #groups: SubscriptionGroupManager;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The bytes between the last pulled message and the end of the log, by group and queue. */
  readonly #behind = new Map<string, Map<string, number>>();
  #timer: Timer | undefined;

  constructor(config: BrokerConfig, groups: SubscriptionGroupManager, clock: Clock, logger: Logger) {
    this.#config = config;
    this.#groups = groups;
    this.#clock = clock;
    this.#logger = logger;
  }

  start(): void {
    this.#timer = this.#clock.every(PROTECT_MS, () => this.#check());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Records a pull. Called only while the setting is on. */
  note(group: string, topic: string, queueId: number, bytes: number): void {
    this.#behind.getOrInsertComputed(group, newMap).set(`${topic}@${queueId}`, bytes);
  }

  #check(): void {
    const { disableConsumeIfConsumerReadSlowly, consumerFallbehindThreshold } = this.#config;
    for (const [group, queues] of this.#behind) {
      for (const [queue, bytes] of queues) {
        if (!disableConsumeIfConsumerReadSlowly || bytes <= consumerFallbehindThreshold) continue;
        if (!this.#groups.disableConsume(group)) break;
        this.#logger.warn(
          `group ${group} is suspended: on ${queue} it reads ${bytes} bytes behind the log's end, ` +
            `consumerFallbehindThreshold is ${consumerFallbehindThreshold} (disableConsumeIfConsumerReadSlowly)`,
        );
        break;
      }
    }
    // Unlike Gantry, RocketMQ keeps the last value of a group that stopped pulling, and so suspends it again each time
    // it is resumed.
    this.#behind.clear();
  }
}
