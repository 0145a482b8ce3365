// Decides which messages the keys and the sharding keys of a selection name.

import { ownText } from '../../../common/index.ts';
import type { KeyUses } from '../../../protocol/index.ts';
import { keyBitsOf, keyName, selectableKeysOf, wholeShardingKeyOf } from '../../consume/popped/key-names.ts';

type Properties = ReadonlyMap<string, string>;

export class SelectedKeys {
  readonly #keys: ReadonlySet<string>;
  readonly #shardingKeys: ReadonlySet<string>;
  /** The bits of each key, and of each sharding key, in the Bloom filter of a message that has it. */
  readonly #bits: ReadonlyArray<readonly number[]>;
  readonly #matchedKeys = new Set<string>();
  readonly #matchedShardingKeys = new Set<string>();
  readonly #asShardingKey = new Set<string>();
  readonly #besideShardingKey = new Map<string, string>();

  constructor(keys: readonly string[], shardingKeys: readonly string[]) {
    this.#keys = new Set(keys);
    this.#shardingKeys = new Set(shardingKeys);
    this.#bits = [keys, shardingKeys]
      .filter((list) => list.length > 0)
      .map((list) => [...new Set(list.map((key) => keyBitsOf([key])))]);
  }

  get isEmpty(): boolean {
    return this.#bits.length === 0;
  }

  /** The keys and the sharding keys of the messages that `noteMatched` has been given. */
  get matched(): { keys: string[]; shardingKeys: string[] } {
    return { keys: [...this.#matchedKeys], shardingKeys: [...this.#matchedShardingKeys] };
  }

  get uses(): KeyUses {
    return { asShardingKey: [...this.#asShardingKey], besideShardingKey: [...this.#besideShardingKey] };
  }

  /** Returns false if a message with this Bloom filter of its keys can't match. That saves reading most messages. */
  mayName(keyBits: number): boolean {
    return this.#bits.every((list) => list.some((bits) => (keyBits & bits) === bits));
  }

  names(properties: Properties): boolean {
    if (this.#shardingKeys.size > 0 && !this.#shardingKeys.has(wholeShardingKeyOf(properties))) return false;
    return this.#keys.size === 0 || selectableKeysOf(properties).some((key) => this.#keys.has(key));
  }

  noteMatched(properties: Properties): void {
    const shardingKey = wholeShardingKeyOf(properties);
    if (this.#shardingKeys.has(shardingKey)) this.#matchedShardingKeys.add(ownText(shardingKey));
    for (const key of selectableKeysOf(properties).filter((one) => this.#keys.has(one))) {
      const kept = ownText(key);
      this.#matchedKeys.add(kept);
      if (key === shardingKey) this.#asShardingKey.add(kept);
      else if (shardingKey !== '' && !this.#keys.has(shardingKey)) {
        this.#besideShardingKey.set(kept, ownText(keyName(shardingKey)));
      }
    }
  }
}
