// Knows the last message of each key that a condition has named, also while that message is not durable yet.

import { decodeOffsetMessageId } from '../../message/index.ts';
import type { NewMessage } from './new-message.ts';

/** A condition of a commit. It holds if `id` is the last message of the topic that has this key. */
export interface LastOfKey {
  /** The topic, in any of whose queues the key's messages may be. */
  readonly topic: string;
  /** One of the `keys` of the messages. */
  readonly key: string;
  /** With `null`, the key must have no message. Messages that have expired do not count. */
  readonly id: string | null;
}

/** Names and overhead of the keys that no commit is waiting for are kept up to about this many bytes. */
const MAX_BYTES = 32 * 1024 * 1024;
const HEAD_BYTES = 256;

export interface Head {
  /** It is undefined until the index has answered, or an append has used the key. */
  id: string | null | undefined;
  loading: Promise<void> | undefined;
  /** The number of commits that use this head. */
  users: number;
}

export class KeyHeads {
  /** Counts the calls of `forget`. A head from before the last one must not be trusted. */
  generation = 0;
  readonly #heads = new Map<string, Head>();
  readonly #load: (topic: string, key: string) => Promise<string | null>;
  #bytes = 0;

  /** `load` must also find the messages that were appended right before its call. */
  constructor(load: (topic: string, key: string) => Promise<string | null>) {
    this.#load = load;
  }

  /** Returns a head that follows the key's appends until its user is taken off again. */
  use({ topic, key }: LastOfKey): Head {
    const name = `${topic} ${key}`;
    const head = this.#heads.get(name) ?? this.#add(name);
    head.users++;
    if (head.id !== undefined) return head;
    head.loading ??= this.#load(topic, key)
      .then((id) => {
        head.id ??= id;
      })
      .finally(() => {
        head.loading = undefined;
      });
    return head;
  }

  appended({ topic, keys }: Pick<NewMessage, 'topic' | 'keys'>, id: string): void {
    if (keys === undefined || this.#heads.size === 0) return;
    for (const key of typeof keys === 'string' ? [keys] : keys) {
      const head = this.#heads.get(`${topic} ${key.toWellFormed()}`);
      if (head !== undefined) head.id = id;
    }
  }

  /** Call this when messages may be gone, as after a failed write. */
  forget(): void {
    this.generation++;
    this.#heads.clear();
    this.#bytes = 0;
  }

  #add(name: string): Head {
    if (this.#bytes > MAX_BYTES) this.#dropOldest();
    const head: Head = { id: undefined, loading: undefined, users: 0 };
    this.#heads.set(name, head);
    this.#bytes += HEAD_BYTES + 2 * name.length;
    return head;
  }

  #dropOldest(): void {
    const keep = this.#bytes - MAX_BYTES / 2;
    for (const [name, { users }] of this.#heads) {
      if (this.#bytes <= keep) return;
      if (users === 0 && this.#heads.delete(name)) this.#bytes -= HEAD_BYTES + 2 * name.length;
    }
  }
}

/** Returns the physical offset in an id. */
export function positionOf(id: string): number {
  return decodeOffsetMessageId(id).offset;
}
