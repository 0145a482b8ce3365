// Turns the sharding keys, keys and ids of messages into the names that the broker tracks them by and shows to operators.

import { javaStringHash, textHash } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';

const MAX_KEY_CHARS = 100;
/**
 * The maximum size of a sharding key name in UTF-8: three bytes for each character, plus the hash that is appended to a
 * shortened key.
 */
export const MAX_NAME_BYTES = 320;
/** The message property in which Go's remoting client puts the sharding key, instead of __SHARDINGKEY. */
export const GO_KEY_PROPERTY = 'SHARDING_KEY';

/**
 * Returns the name under which a sharding key is tracked. A long key is shortened and gets a hash. If two keys end up
 * with the same name, their messages are ordered as one key, which is safe.
 */
export function keyName(key: string): string {
  if (key.length <= MAX_KEY_CHARS) return key;
  // The detour through a Buffer creates an independent string, so the long key can be freed. It also replaces half of a
  // surrogate pair, as saving does, so the name is the same after a restart.
  return Buffer.from(`${key.slice(0, MAX_KEY_CHARS)}…${javaStringHash(key) >>> 0}`).toString();
}

export function wholeShardingKeyOf(properties: ReadonlyMap<string, string>): string {
  return properties.get(PropertyName.SHARDING_KEY) ?? properties.get(GO_KEY_PROPERTY) ?? '';
}

/** Returns the name of a message's sharding key, which is empty if it has none. */
export function shardingKeyOf(properties: ReadonlyMap<string, string>): string {
  return keyName(wholeShardingKeyOf(properties));
}

/**
 * Returns the key that tools show for a message: its sharding key, or else its KEYS property. A key of more than
 * `maxChars` characters is shortened by `keyName`.
 */
export function shownKeyOf(
  properties: ReadonlyMap<string, string>,
  maxChars: number = MAX_KEY_CHARS,
): string | undefined {
  const key = wholeShardingKeyOf(properties) || properties.get(PropertyName.KEYS) || undefined;
  return key !== undefined && key.length > maxChars ? keyName(key) : key;
}

/**
 * Returns the strings by which an operator can select a message: its full sharding key, and each key in its KEYS
 * property.
 */
export function selectableKeysOf(properties: ReadonlyMap<string, string>): string[] {
  const shardingKey = wholeShardingKeyOf(properties);
  const keys = properties.get(PropertyName.KEYS) ?? '';
  // RocketMQ separates keys by spaces. But a caller of Java's `setKeys("New York")` means a single key, so the unsplit
  // text is included too.
  return [shardingKey, keys, ...keys.split(' ')].filter((key) => key !== '');
}

/**
 * Returns a Bloom filter of a message's keys, in which each key sets three of 30 bits. The filter is a small integer,
 * so it can be held in memory for every unfinished message, however long the keys are. If the filter of a message lacks
 * any bit of a key, the message does not have that key and need not be read.
 */
export function keyBitsOf(keys: readonly string[]): number {
  let bits = 0;
  for (const key of keys) {
    // Similar keys have similar Java hashes. The multiplication spreads them over all bits.
    const hash = Math.imul(javaStringHash(key), 0x9e3779b1) >>> 2;
    for (const shift of [0, 10, 20]) bits |= 1 << (((hash >>> shift) & 1023) % 30);
  }
  return bits;
}

/**
 * Normalizes a message id for comparison. A generated id is hexadecimal, so its case is ignored. Spaces and line ends
 * around an id are ignored too, because ids often come from a file.
 */
export function comparableId(id: string): string {
  const trimmed = id.trim();
  return /^[\da-f]{32,}$/i.test(trimmed) ? trimmed.toUpperCase() : trimmed;
}

/** Returns the hash that a table of jobs keeps in place of a message id. */
export function idHashOf(id: string): number {
  return textHash(comparableId(id));
}
