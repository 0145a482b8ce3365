// Says which groups must get which messages. A message is owed to each group that has subscribed to its topic, or, if
// there is none, to the first group that comes.

import { newSet } from '../../src/common/index.ts';

export class Model {
  readonly #groupsOf = new Map<string, Set<string>>();
  readonly #unclaimed = new Map<string, Set<string>>();
  /** The names of the messages that each group has yet to handle. */
  readonly #owed = new Map<string, Set<string>>();
  readonly #handled = new Map<string, Set<string>>();
  readonly #rolledBack = new Set<string>();
  /** What no group may have got. */
  readonly wrong: string[] = [];
  acknowledgedCount = 0;

  subscribed(group: string, topic: string): void {
    this.#groupsOf.getOrInsertComputed(topic, newSet).add(group);
    for (const name of this.#unclaimed.get(topic) ?? []) this.#owed.getOrInsertComputed(group, newSet).add(name);
    this.#unclaimed.delete(topic);
  }

  acknowledged(topic: string, name: string): void {
    this.acknowledgedCount++;
    const groups = this.#groupsOf.get(topic);
    if (groups === undefined) this.#unclaimed.getOrInsertComputed(topic, newSet).add(name);
    for (const group of groups ?? []) this.#owed.getOrInsertComputed(group, newSet).add(name);
  }

  rolledBack(name: string): void {
    this.#rolledBack.add(name);
  }

  handled(group: string, name: string): void {
    if (this.#rolledBack.has(name)) this.wrong.push(`${group} has got ${name}, which was rolled back`);
    this.#handled.getOrInsertComputed(group, newSet).add(name);
  }

  owedTo(group: string): string[] {
    const handled = this.#handled.get(group);
    return [...(this.#owed.get(group) ?? [])].filter((name) => !handled?.has(name));
  }
}
