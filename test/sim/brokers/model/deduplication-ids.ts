// A producer repeats a few deduplication ids, whatever has become of its earlier sends. Within the window, an id is stored
// once, also across restarts and failovers.

import assert from 'node:assert/strict';
import { attempt } from '../operator.ts';
import { BROKER_NAME } from '../set-up.ts';
import { createTopic, type Feature, type FeatureContext, mayHaveExpired, pick, readQueue } from './feature.ts';

const TOPIC = 'payments';
/** An id is repeated for half of the default window, since the clocks of the machines differ. */
const REPEAT_MS = 300_000;

interface Use {
  readonly firstAt: number;
  /** The id of the message that a broker has acknowledged for it. */
  msgId?: string;
  /** Whether the clock has skipped during a send, which may so have come after the window. */
  isLate?: boolean;
}

export class DeduplicationIds implements Feature {
  state: Map<string, Use> = new Map();
  readonly #world: FeatureContext;
  #serial = 0;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    await createTopic(this.#world, TOPIC, 1, `+gantry.deduplication=${BROKER_NAME}`);
  }

  async step(): Promise<void> {
    const { application, random, time, trace } = this.#world;
    const recent = [...this.state].filter(([, { firstAt }]) => time.now - firstAt < REPEAT_MS).map(([id]) => id);
    const id = recent.length > 0 && random.int(3) > 0 ? pick(random, recent) : `d${this.#serial++}`;
    const isNew = !this.state.has(id);
    const use = this.state.get(id) ?? { firstAt: time.now };
    this.state.set(id, use);
    const result = await attempt(application.producer.send({ topic: TOPIC, body: id, deduplicationId: id }));
    trace?.(
      `send ${id} to ${TOPIC}: ${result?.status ?? 'failed'} ${result?.msgId ?? ''} ${result?.isDuplicate ?? ''}`,
    );
    use.isLate ||= time.now - use.firstAt > 1.5 * REPEAT_MS;
    if (result === undefined || use.isLate) return;
    assert.ok(!(isNew && result.isDuplicate), `${id} is called a duplicate, but was never sent before`);
    if (use.msgId !== undefined) {
      assert.deepEqual([result.isDuplicate, result.msgId], [true, use.msgId], `${id} is not recognised`);
      this.#world.count('repeated deduplication ids');
    }
    use.msgId = result.msgId;
  }

  async audit(): Promise<void> {
    const stored = Map.groupBy((await readQueue(this.#world, TOPIC, 0)).names.values(), (id) => id);
    for (const [id, { firstAt, isLate, msgId }] of this.state) {
      const count = stored.get(id)?.length ?? 0;
      assert.ok(count <= 1 || isLate, `${id} is stored ${count} times`);
      assert.ok(count > 0 || msgId === undefined || mayHaveExpired(this.#world, firstAt), `${id} is lost`);
    }
  }
}
