// A key that has unfinished messages in a queue, and the heap that keeps such keys sorted.

import { javaStringHash } from '../../../../common/index.ts';
import type { Holder } from '../../../state/progress/queue-flow.ts';

/** The state of a key's first unfinished message. The numbers are saved. */
export const KeyState = {
  /** It has not been delivered, or was given back unseen. */
  WAITING: 0,
  /** Its offset is not known yet. It is at `offset` or later. */
  SEARCHING: 1,
  DELIVERED: 2,
  /** It is delivered to a consumer that renews it for as long as its handler runs. */
  LEASED: 3,
  FAILED: 4,
} as const;
export type KeyState = (typeof KeyState)[keyof typeof KeyState];

const MAX_KEY_CHARS = 100;

/** A long key is shortened. If two keys then have the same name, they are ordered together, which is safe. */
export function keyName(shardingKey = ''): string {
  if (shardingKey.length <= MAX_KEY_CHARS) return shardingKey;
  // The copy lets go of the long string, which a slice would keep in memory.
  return Buffer.from(`${shardingKey.slice(0, MAX_KEY_CHARS)}…${javaStringHash(shardingKey) >>> 0}`).toString();
}

export class OpenKey {
  readonly name: string;
  /** The offset of its first unfinished message, and of the last one that the scan has seen. */
  offset: number;
  last: number;
  /** The number of its messages from `offset` to `last`. It is an estimate once the filter has changed. */
  count = 1;
  state: KeyState = KeyState.WAITING;
  /** How often the first message was delivered. */
  attempts = 0;
  /** Identifies the last delivery. It is 0 before the first. */
  popTime = 0;
  /** The first message is hidden until this wall-clock time. */
  dueMs = 0;
  lastError: string | undefined = undefined;

  // The other fields are not saved.
  /** The offsets that follow `offset`. */
  later: number[] | undefined = undefined;
  /** From this offset on, `later` lacks the key's messages. It is -1 if none is lacking. */
  gapFrom = -1;
  /** Who has last got a message of this key from this broker. */
  consumer: Holder | undefined = undefined;
  /** Changes with each message and delivery for which the members with other filters were woken. */
  offeredAt = -1;
  /** Its places in the heap of all keys, and in that of the ready or the hidden ones. */
  openAt = -1;
  lineAt = -1;

  constructor(name: string, offset: number) {
    this.name = name;
    this.offset = offset;
    this.last = offset;
  }

  get isOut(): boolean {
    return this.state === KeyState.DELIVERED || this.state === KeyState.LEASED;
  }
}

/** A binary heap from which any key can be removed. Hidden keys are sorted by due time, and the others by offset. */
export class KeyHeap {
  readonly #keys: OpenKey[] = [];
  readonly #kind: 'open' | 'ready' | 'hidden';

  constructor(kind: 'open' | 'ready' | 'hidden') {
    this.#kind = kind;
  }

  get size(): number {
    return this.#keys.length;
  }

  get first(): OpenKey | undefined {
    return this.#keys[0];
  }

  add(key: OpenKey): void {
    this.#settle(key, this.#keys.push(key) - 1);
  }

  /** Does nothing if the key is not in this heap. */
  remove(key: OpenKey): void {
    const at = this.#kind === 'open' ? key.openAt : key.lineAt;
    if (at < 0 || at >= this.#keys.length || this.#keys[at] !== key) return;
    const last = this.#keys.pop()!;
    if (last !== key) this.#settle(last, at);
  }

  #rankOf(key: OpenKey): number {
    return this.#kind === 'hidden' ? key.dueMs : key.offset;
  }

  #settle(key: OpenKey, from: number): void {
    const keys = this.#keys;
    const rank = this.#rankOf(key);
    let at = from;
    while (at > 0 && this.#rankOf(keys[(at - 1) >> 1]!) > rank) {
      this.#place(keys[(at - 1) >> 1]!, at);
      at = (at - 1) >> 1;
    }
    for (let child = 2 * at + 1; child < keys.length; child = 2 * at + 1) {
      if (child + 1 < keys.length && this.#rankOf(keys[child + 1]!) < this.#rankOf(keys[child]!)) child++;
      if (this.#rankOf(keys[child]!) >= rank) break;
      this.#place(keys[child]!, at);
      at = child;
    }
    this.#place(key, at);
  }

  #place(key: OpenKey, at: number): void {
    this.#keys[at] = key;
    if (this.#kind === 'open') key.openAt = at;
    else key.lineAt = at;
  }
}
