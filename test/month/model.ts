// Says which groups must get which messages. A message is owed to each group that has subscribed to its topic, or, if
// there is none, to the first group that comes. However long it has waited, it comes at the place and with the time
// that it got when it was sent, in the order of its queue, and again only after a failure. A group that
// returns gets as many messages from its queues as its lag has said.

import { newSet } from '../../src/common/index.ts';

export interface Place {
  /** The names of the broker and the topic, and the queue's id. */
  readonly queue: string;
  readonly queueOffset: number;
}

export interface Delivery extends Place {
  readonly storeTimestamp: number;
  /** Whether it comes from its own queue, and is no retry. */
  readonly isFirst: boolean;
  readonly isRetry: boolean;
}

export class Model {
  readonly #groupsOf = new Map<string, Set<string>>();
  readonly #unclaimed = new Map<string, Set<string>>();
  /** The names of the messages that each group has yet to handle. */
  readonly #owed = new Map<string, Set<string>>();
  /** For each group, the names that it has handled, each with the number of failures that there had been by then. */
  readonly #handled = new Map<string, Map<string, number>>();
  /** What the broker has said of the messages that it stores at once. */
  readonly #stored = new Map<string, Place & { readonly byMs: number }>();
  /** The last new offset that a group has got from a queue. */
  readonly #reached = new Map<string, number>();
  readonly #seen = new Set<string>();
  readonly #rolledBack = new Set<string>();
  /** For each group that has returned, its lag, where its queues ended then, and what it has got from before there. */
  readonly #returns = new Map<string, { lag: number; ends: ReadonlyMap<string, number>; got: Set<string> }>();
  #failures = 0;
  #isFailing = false;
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

  stored(name: string, place: Place, byMs: number): void {
    this.#stored.set(name, { ...place, byMs });
  }

  rolledBack(name: string): void {
    this.#rolledBack.add(name);
  }

  /** A broker stops or crashes. Until `recovered`, the groups may repeat anything. */
  failing(): void {
    this.#isFailing = true;
    this.#returns.clear();
  }

  returning(group: string, lag: number, ends: ReadonlyMap<string, number>): void {
    this.#returns.set(group, { lag, ends, got: new Set() });
  }

  /** A replayed dead letter can't be told from a message of the group's lag. */
  replaying(): void {
    this.#returns.clear();
  }

  /** Returns how much of its lag a group that has returned has yet to get. */
  lagLeft(group: string): number {
    const { got, lag = 0 } = this.#returns.get(group) ?? {};
    return lag - (got?.size ?? 0);
  }

  /** The groups are served again. They may still repeat what they have handled so far, once. */
  recovered(): void {
    this.#isFailing = false;
    this.#failures++;
  }

  /** Call this before the handler may fail. */
  received(
    group: string,
    name: string,
    { isFirst, isRetry, queue, queueOffset, storeTimestamp }: Delivery,
    isInOrder: boolean,
  ): void {
    const back = this.#returns.get(group);
    if (back !== undefined && !isRetry && queueOffset < (back.ends.get(queue) ?? 0)) {
      back.got.add(`${queue} ${queueOffset}`);
      if (back.got.size > back.lag) this.wrong.push(`${group} has got ${name} beyond its lag of ${back.lag}`);
    }
    const stored = this.#stored.get(name);
    if (stored === undefined || !isFirst || this.#seen.has(`${group} ${name}`)) return;
    this.#seen.add(`${group} ${name}`);
    if (queue !== stored.queue || queueOffset !== stored.queueOffset || storeTimestamp > stored.byMs) {
      this.wrong.push(
        `${group} has got ${name} at ${queue}/${queueOffset} of ${storeTimestamp}: ${JSON.stringify(stored)}`,
      );
    }
    const last = this.#reached.get(`${group} ${queue}`) ?? -1;
    if (isInOrder && queueOffset < last) this.wrong.push(`${group} has got ${name} at ${queueOffset}, after ${last}`);
    this.#reached.set(`${group} ${queue}`, queueOffset);
  }

  handled(group: string, name: string): void {
    if (this.#rolledBack.has(name)) this.wrong.push(`${group} has got ${name}, which was rolled back`);
    const handled = this.#handled.getOrInsertComputed(group, () => new Map());
    // A failure may also store a retry twice, and those come at any later time.
    const isRepeat = name.startsWith('plain') && this.#stored.has(name) && handled.get(name) === this.#failures;
    if (isRepeat && !this.#isFailing) this.wrong.push(`${group} has got ${name} again without a failure`);
    handled.set(name, this.#failures);
  }

  owedTo(group: string): string[] {
    const handled = this.#handled.get(group);
    return [...(this.#owed.get(group) ?? [])].filter((name) => !handled?.has(name));
  }
}
