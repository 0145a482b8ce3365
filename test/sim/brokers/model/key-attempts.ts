// What a consumer knows of its own attempts at the messages of a group that is ordered by key. It judges the warning
// `keys-blocked`. A pop without an answer may have delivered any message that was sent by its end.

import type { Finding } from '../../../../src/broker/index.ts';

/** The warning needs this many failures, or a message without a lease that is held for this long. */
const MIN_FAILURES = 3;
const MIN_HELD_MS = 60_000;

export interface KeyPop {
  readonly atMs: number;
  readonly isLease: boolean;
}

interface Message {
  readonly key: string;
  msgId: string | undefined;
  /** The pops that may have delivered it, and those among them that the broker may still count as attempts. */
  readonly allPops: KeyPop[];
  pops: KeyPop[];
}

export class KeyAttempts {
  readonly #byBody = new Map<string, Message>();

  sending(body: string, key: string): void {
    this.#byBody.set(body, { key, msgId: undefined, allPops: [], pops: [] });
  }

  delivered(body: string, msgId: string, pop: KeyPop): void {
    const message = this.#byBody.get(body)!;
    message.msgId = msgId;
    message.allPops.push(pop);
    message.pops.push(pop);
  }

  unanswered(pop: KeyPop): void {
    for (const { allPops, pops } of this.#byBody.values()) {
      allPops.push(pop);
      pops.push(pop);
    }
  }

  /** Notes an end that only a restore can undo. The broker ignores it if it has delivered the message again. */
  ended(body: string, pop: KeyPop, how: 'acknowledged' | 'given back'): void {
    const message = this.#byBody.get(body)!;
    if (message.pops.at(-1) === pop) message.pops = how === 'acknowledged' ? [] : message.pops.slice(0, -1);
  }

  undoEnds(): void {
    for (const message of this.#byBody.values()) message.pops = [...message.allPops];
  }

  confirms({ failures, key, msgId }: Finding['figures'], nowMs: number): boolean {
    const ofKey = [...this.#byBody.values()].filter((message) => message.key === key);
    const named = ofKey.filter((message) => msgId === undefined || message.msgId === msgId);
    const candidates = named.length > 0 ? named : ofKey.filter((message) => message.msgId === undefined);
    return candidates.some(({ pops }) =>
      failures === 0
        ? pops.some(({ atMs, isLease }) => !isLease && nowMs - atMs >= MIN_HELD_MS)
        : Number(failures) >= MIN_FAILURES && Number(failures) <= pops.length,
    );
  }
}
