// Holds the topics of one consumer. Each change gets a new version. A broker refuses a pull whose version is newer than
// the one that it knows from heartbeats. So pulls carry the last version that a heartbeat has announced.

import { type Clock, shown } from '../../common/index.ts';
import {
  looksLikeTagList,
  type MessageSelector,
  parseSubscription,
  type SubscriptionData,
} from '../message/subscription.ts';
import { checkTopic } from '../message/validators.ts';

export class Subscriptions {
  readonly #clock: Clock;
  readonly #warnOnce: (subject: string, text: string) => void;
  readonly #byTopic = new Map<string, SubscriptionData>();
  readonly #announced = new Map<string, number>();
  #version = 0;

  constructor(clock: Clock, warnOnce: (subject: string, text: string) => void) {
    this.#warnOnce = warnOnce;
    this.#clock = clock;
  }

  /** @throws GantryError CONFIG_VALUE, MESSAGE */
  set(topic: string, expression: string | MessageSelector): void {
    checkTopic(topic);
    const data = parseSubscription(topic, expression, this.#nextVersion());
    this.#byTopic.set(topic, data);
    const list = data.tagsSet.find(looksLikeTagList);
    if (list === undefined) return;
    const meant = list.split(/\s*[,;|]\s*/).join(' || ');
    this.#warnOnce(
      `tags ${topic}`,
      `the subscription to ${topic} takes ${shown(list)} as one tag, and skips all messages with other tags; write ${shown(meant)} for several`,
    );
  }

  delete(topic: string): boolean {
    this.#announced.delete(topic);
    return this.#byTopic.delete(topic);
  }

  /** Returns the subscription to a topic, with the announced version. */
  get(topic: string): SubscriptionData | undefined {
    const data = this.#byTopic.get(topic);
    return data === undefined ? undefined : { ...data, subVersion: this.#announced.get(topic) ?? 0 };
  }

  /** `tell` sends the heartbeats. When it is done, the current versions count as announced. */
  async announce(tell: () => Promise<void>): Promise<void> {
    const versions = this.list().map((data) => [data.topic, data.subVersion] as const);
    await tell();
    for (const [topic, version] of versions) if (this.#byTopic.has(topic)) this.#announced.set(topic, version);
  }

  /**
   * Gives a subscription a new version without changing its content. RocketMQ calls this
   * RebalancePushImpl#messageQueueChanged.
   */
  renew(topic: string): void {
    const data = this.#byTopic.get(topic);
    if (data !== undefined) this.#byTopic.set(topic, { ...data, subVersion: this.#nextVersion() });
  }

  topics(): string[] {
    return [...this.#byTopic.keys()];
  }

  list(): SubscriptionData[] {
    return [...this.#byTopic.values()];
  }

  #nextVersion(): number {
    this.#version = Math.max(this.#version + 1, this.#clock.now());
    return this.#version;
  }
}
