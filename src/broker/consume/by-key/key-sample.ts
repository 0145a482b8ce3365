// A sample of the sharding keys that a broker has recently stored in a topic. Every broker samples the keys with the
// lowest hashes. So if producers send the same keys to two brokers, which breaks their order, the two samples overlap
// and `doctor` can report it.

import { javaStringHash } from '../../../common/index.ts';
/** A sampled sharding key, with the store times of its first and its latest message. */
export interface SampledKey {
  readonly key: string;
  readonly firstMs: number;
  lastMs: number;
}

const MAX_KEYS = 8;
const SAMPLE_MS = 300_000;

export class KeySample {
  readonly #byHash = new Map<number, SampledKey>();
  #highest = Number.POSITIVE_INFINITY;
  #sweptMs = 0;

  add(key: string, storeMs: number): void {
    if (storeMs - this.#sweptMs > SAMPLE_MS) this.#sweep(storeMs);
    // Clients choose the queue by the same Java hash. The multiplication scrambles that hash, so that the sample
    // favours no queue.
    const hash = Math.imul(javaStringHash(key), 0x9e3779b1) >>> 2;
    if (hash > this.#highest) return;
    const sampled = this.#byHash.getOrInsertComputed(hash, () => ({ key, firstMs: storeMs, lastMs: storeMs }));
    sampled.lastMs = Math.max(sampled.lastMs, storeMs);
    if (this.#byHash.size <= MAX_KEYS) return;
    this.#byHash.delete(Math.max(...this.#byHash.keys()));
    this.#highest = Math.max(...this.#byHash.keys());
  }

  list(nowMs: number): SampledKey[] {
    return [...this.#byHash.values()].filter(({ lastMs }) => nowMs - lastMs < SAMPLE_MS);
  }

  #sweep(nowMs: number): void {
    for (const [hash, { lastMs }] of this.#byHash) if (nowMs - lastMs > SAMPLE_MS) this.#byHash.delete(hash);
    this.#highest = Number.POSITIVE_INFINITY;
    this.#sweptMs = nowMs;
  }
}
