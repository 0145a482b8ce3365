// Hashes the keys of a message for the index: `topic#key` for UNIQ_KEY and each of KEYS, and `topic#T#tags`. No string
// is built: the topic's hash is computed once and continued over the key's bytes.

import { javaHashUtf8, javaStringHash } from '../../../common/index.ts';

/**
 * The kind of key that a query asks for: K for a key, U for the unique key, T for the tag. The files don't tell K and U
 * apart. RocketMQ calls this MessageConst.INDEX_*_TYPE.
 */
export type IndexType = 'K' | 'U' | 'T';

/** The unfinished hashes of a topic, to be continued over key bytes. Keep one per topic. */
export interface TopicSeeds {
  /** The Java hash of `topic#`. */
  readonly key: number;
  /** The Java hash of `topic#T#`. */
  readonly tag: number;
}

export function topicSeeds(topic: string): TopicSeeds {
  return { key: javaStringHash(`${topic}#`), tag: javaStringHash(`${topic}#T#`) };
}

/** Returns the stored form of a Java hash: its absolute value, and 0 for -2147483648, which has none. */
export function storedHash(hash: number): number {
  if (hash >= 0) return hash;
  return hash === -2147483648 ? 0 : -hash;
}

/** Returns the stored hash of a key in `bytes[start, end)`, continued from a topic's seed. */
export function keyHash(seed: number, bytes: Uint8Array, start: number, end: number): number {
  return storedHash(javaHashUtf8(bytes, start, end, seed));
}

/** Returns the stored hash that a query looks for. */
export function queryHash(topic: string, key: string, type: IndexType): number {
  return storedHash(javaStringHash(type === 'T' ? `${topic}#T#${key}` : `${topic}#${key}`));
}
