// Tells a broker which new names it must refuse, because the store's disk forbids them or cannot tell them from
// existing names, as with `Orders` and `orders`.

import { foldName, type NameRules, nameFault } from '../../../io/index.ts';
import { isLightQueue, type QueueStores } from '../consume-queue/index.ts';

/** The table of light queues is rebuilt when it has twice its size at the last rebuild, plus this many entries. */
const MIN_GROWTH = 1000;

export class QueueNames {
  readonly rules: NameRules;
  readonly #queueStores: QueueStores;
  /** The light queues by their names as the disk compares them. Some may have been deleted since. */
  #light = new Map<string, string>();
  #rebuildAt = 0;

  constructor(rules: NameRules, queueStores: QueueStores) {
    this.rules = rules;
    this.#queueStores = queueStores;
  }

  /**
   * Returns why a message cannot go to the light queues with these names, or undefined if it can. A queue that is
   * in use is never refused.
   */
  lightFault(names: readonly string[]): string | undefined {
    for (const name of names) {
      if (!isLightQueue(name) || this.#isInUse(name)) continue;
      const known = this.#table().get(foldName(this.rules, name));
      const fault = nameFault(this.rules, name, known !== undefined && this.#isInUse(known) ? [known] : names);
      if (fault !== undefined) return `the light queue ${name} cannot be created: ${fault}`;
      this.#light.set(foldName(this.rules, name), name);
    }
    return undefined;
  }

  /** A queue is in use once it has had a message. An empty one may just have been created by a waiting pull. */
  #isInUse(name: string): boolean {
    return (this.#queueStores.find(name, 0)?.nextOffset ?? 0) > 0;
  }

  #table(): ReadonlyMap<string, string> {
    if (this.#light.size < this.#rebuildAt) return this.#light;
    this.#light = new Map();
    for (const { topic, nextOffset } of this.#queueStores.queues.all()) {
      if (nextOffset > 0 && isLightQueue(topic)) this.#light.set(foldName(this.rules, topic), topic);
    }
    this.#rebuildAt = 2 * this.#light.size + MIN_GROWTH;
    return this.#light;
  }
}
