// A compacted topic keeps the newest message of each key for ever.

import assert from 'node:assert/strict';
import { attempt } from '../operator.ts';
import { createTopic, type Feature, type FeatureContext, queueOf, readQueue } from './feature.ts';

const TOPIC = 'prices';
const KEYS = 6;

export class Compacted implements Feature {
  /** For each key, the newest acknowledged message, and those whose sends have failed. */
  state: Map<string, { acknowledged?: string; unsure: string[] }> = new Map();
  readonly #world: FeatureContext;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1, '+cleanup.policy=COMPACTION');
    await this.#send('once');
  }

  step(): Promise<void> {
    return this.#send(`k${this.#world.random.int(KEYS)}`);
  }

  async audit(): Promise<void> {
    const { names } = await readQueue(this.#world, TOPIC, 0);
    const newest = new Map([...names.values()].map((name) => [name.split('=')[0]!, name]));
    for (const key of new Set([...this.state.keys(), ...newest.keys()])) {
      const { acknowledged, unsure = [] } = this.state.get(key) ?? {};
      const found = newest.get(key);
      assert.ok([acknowledged, ...unsure].includes(found), `the compacted topic has ${found}, not ${acknowledged}`);
    }
  }

  async #send(key: string): Promise<void> {
    const entry = this.state.get(key) ?? { unsure: [] };
    this.state.set(key, entry);
    const body = `${key}=${this.#serial++}`;
    const sending = this.#world.application.producer.send({ topic: TOPIC, keys: key, body }, { queue: queueOf(TOPIC) });
    if ((await attempt(sending))?.status === 'SEND_OK') entry.acknowledged = body;
    else entry.unsure.push(body);
  }
}
