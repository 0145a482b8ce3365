// Every message that was sent, and each time that a group got it. What can be judged at once is judged here.

import { createHash } from 'node:crypto';

export type Topic = 'plain' | 'single' | 'timed' | 'tx' | 'fifo';
export type Group = 'push' | 'orderly' | 'pop' | 'pop-fifo' | 'grpc' | 'grpc-fifo';
export type Protocol = 'remoting' | 'grpc';

export interface Spec {
  readonly topic: Topic;
  readonly by: Protocol;
  /** A timed message must not come before this time. With `level`, a delay level holds it back. */
  readonly dueMs?: number;
  readonly level?: number;
  /** A FIFO message: its message group, and its number in that. */
  readonly key?: string;
  readonly number?: number;
}

export interface Sent extends Spec {
  readonly id: string;
  readonly sentMs: number;
  ackedMs?: number;
  /** Whether a try has failed. It may have stored the message nevertheless. */
  hasFailed?: boolean;
  /** How the producer has ended its transaction. */
  verdict?: 'commit' | 'rollback';
}

const UNORDERED: readonly Topic[] = ['plain', 'single', 'timed', 'tx'];
/** The topics of each consumer group. */
export const READS: Readonly<Record<Group, readonly Topic[]>> = {
  push: UNORDERED,
  orderly: ['fifo'],
  pop: UNORDERED,
  'pop-fifo': ['fifo'],
  grpc: UNORDERED,
  'grpc-fifo': ['fifo'],
};
export const GROUPS = Object.keys(READS) as Group[];

export function bodyOf({ id }: Pick<Sent, 'id'>): string {
  return `${id} ${createHash('sha512').update(id).digest('hex')}`;
}

export class History {
  readonly sent: Map<string, Sent> = new Map();
  /** By group and id, the times at which a message was delivered and accepted. */
  readonly got: Map<Group, Map<string, number[]>> = new Map(GROUPS.map((group) => [group, new Map()]));
  /** Examples for each kind of wrong delivery. */
  readonly wrong: Map<string, string[]> = new Map();
  /** By group and key, the highest number of a FIFO message so far. */
  readonly #highest = new Map<string, number>();

  add(wish: Spec, sentMs: number): Sent {
    const entry = { ...wish, id: `${wish.topic}-${wish.by}-${this.sent.size}`, sentMs };
    this.sent.set(entry.id, entry);
    return entry;
  }

  find(body: Uint8Array): Sent | undefined {
    const text = Buffer.from(body).toString();
    const entry = this.sent.get(text.split(' ', 1)[0]!);
    return entry !== undefined && text === bodyOf(entry) ? entry : undefined;
  }

  received(group: Group, body: Uint8Array, nowMs: number): void {
    const entry = this.find(body);
    if (entry === undefined) {
      return this.#note(`${group} got what was never sent`, Buffer.from(body).toString().slice(0, 40));
    }
    const { id, dueMs = 0, key, number = 0, topic } = entry;
    if (!READS[group].includes(topic)) this.#note(`${group} got a message of another topic`, id);
    if (topic === 'tx' && entry.verdict !== 'commit') {
      this.#note(`${group} got a transaction that was not committed`, id);
    }
    if (dueMs > nowMs) this.#note(`${group} got a timed message early`, `${id} by ${dueMs - nowMs} ms`);
    if (key !== undefined) {
      const highest = this.#highest.get(`${group} ${key}`) ?? -1;
      if (number > highest + 1) {
        this.#note(`${group} got a FIFO message before an earlier one`, `${key} ${number} after ${highest}`);
      }
      this.#highest.set(`${group} ${key}`, Math.max(highest, number));
    }
    const got = this.got.get(group)!;
    got.set(id, [...(got.get(id) ?? []), nowMs]);
  }

  /** What was acknowledged, and committed if it is a transaction, but has not reached the group. */
  missing(group: Group): Sent[] {
    const topics = READS[group];
    const got = this.got.get(group)!;
    return [...this.sent.values()].filter(
      ({ id, ackedMs, topic, verdict }) =>
        ackedMs !== undefined && topics.includes(topic) && (topic !== 'tx' || verdict === 'commit') && !got.has(id),
    );
  }

  #note(kind: string, example: string): void {
    this.wrong.set(kind, [...(this.wrong.get(kind) ?? []), example]);
  }
}
