// Accounts for every message of the ordinary day: which groups still have to get it, and how late it has reached them.

import { Histogram } from '../../src/common/index.ts';
import type { Message } from './traffic.ts';

/** Each topic has a group of each kind. The values are bits. */
export const Kind = { PULL: 1, FILTER: 2, POP: 4 } as const;
export type Kind = (typeof Kind)[keyof typeof Kind];

interface Entry {
  readonly message: Message;
  readonly plannedAt: number;
  /** The kinds of group that have not seen it yet, and those that have not consumed it. */
  unseen: number;
  unconsumed: number;
}

export class Ledger {
  /** From the planned time of a send to its first delivery in each group. Delayed messages don't count. */
  latency: Histogram = new Histogram(64);
  /** This many messages without a delay have not reached all their groups yet. */
  underWay = 0;
  /** Delivery is at-least-once, so these are counted and are no failure. */
  duplicates = 0;
  readonly #open = new Map<number, Entry>();

  /** The number of messages that some group has not consumed yet. */
  get unfinished(): number {
    return this.#open.size;
  }

  resetLatency(): void {
    this.latency = new Histogram(64);
  }

  sent(message: Message, plannedAt: number): void {
    const kinds = Kind.PULL | Kind.POP | (message.passesFilter ? Kind.FILTER : 0);
    this.#open.set(message.id, { message, plannedAt, unseen: kinds, unconsumed: kinds });
    if (!message.isDelayed) this.underWay++;
  }

  /** Returns whether the consumer succeeds. @throws if the group must not get this message. */
  delivered(id: number, bodyBytes: number, topic: string, kind: Kind, now: number): boolean {
    const entry = this.#open.get(id);
    if (entry !== undefined && !isFor(entry.message, bodyBytes, topic, kind)) {
      throw new Error(`a group of ${topic} got ${bodyBytes} bytes as ${JSON.stringify(entry.message)}`);
    }
    if (entry === undefined || (entry.unconsumed & kind) === 0) {
      this.duplicates++;
      return true;
    }
    if ((entry.unseen & kind) !== 0) {
      entry.unseen -= kind;
      if (!entry.message.isDelayed) {
        this.latency.add(now - entry.plannedAt);
        if (entry.unseen === 0) this.underWay--;
      }
      if (entry.message.failsOnce) return false;
    }
    entry.unconsumed -= kind;
    if (entry.unconsumed === 0) this.#open.delete(id);
    return true;
  }

  describeUnfinished(): string {
    return `${this.unfinished} messages have not reached all groups, such as ${JSON.stringify(this.#open.values().next().value)}`;
  }
}

function isFor(message: Message, bodyBytes: number, topic: string, kind: Kind): boolean {
  return message.topic === topic && message.bodyBytes === bodyBytes && (message.passesFilter || kind !== Kind.FILTER);
}
