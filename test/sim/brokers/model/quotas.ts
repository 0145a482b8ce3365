// Quotas that are low enough to hold senders and consumers back. They only slow clients down, so no other feature knows
// of them. Each has the limits that were last set with success.

import assert from 'node:assert/strict';
import type { BrokerQuotas, QuotaLimits } from '../../../../src/protocol/index.ts';
import { ADMIN } from '../set-up.ts';
import { type Feature, type FeatureContext, pick } from './feature.ts';

/** The limit that is set for each resource, and its least value. The last needs access control. */
const CHOICES = [
  ['Topic:busy', 'sendMessages', 2],
  ['Topic:busy', 'sendBytes', 2000],
  ['Topic:news', 'sendMessages', 2],
  ['Topic:*', 'deliverBytes', 2000],
  ['Group:*', 'deliverMessages', 5],
  [`User:${ADMIN.accessKey}`, 'deliverMessages', 20],
] as const;

export class Quotas implements Feature {
  state: Map<string, QuotaLimits> = new Map();
  readonly #world: FeatureContext;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {
    for (let n = 0; n < 3; n++) await this.step();
  }

  async step(): Promise<void> {
    const { operator, random, setUp, trace } = this.#world;
    const [resource, limit, least] = pick(random, setUp.hasUsers ? CHOICES : CHOICES.slice(0, -1));
    const change = random.int(4) === 0 ? undefined : { [limit]: least * (1 + random.int(4)) };
    await operator.change(`changing the quota of ${resource}`, (brokerAddr) =>
      change === undefined
        ? operator.admin.deleteQuota(resource, { brokerAddr })
        : operator.admin.setQuota(resource, change, { brokerAddr }),
    );
    trace?.(`the quota of ${resource} is set to ${JSON.stringify(change)}`);
    if (change === undefined) this.state.delete(resource);
    else this.state.set(resource, { ...this.state.get(resource), ...change });
  }

  async audit(): Promise<void> {
    const { operator } = this.#world;
    const found = await operator.insist('listing quotas', (at) =>
      operator.requests.json<BrokerQuotas>(at, 'GANTRY_GET_QUOTAS'),
    );
    const quotas = new Map(found?.quotas.map(({ resource, isAbsent: _, ...limits }) => [resource, limits]));
    assert.deepEqual(
      quotas,
      this.state,
      `the quotas are ${JSON.stringify([...quotas])}, not ${JSON.stringify([...this.state])}`,
    );
    if (found?.uses.length) this.#world.count('audits after a quota has held clients back');
  }
}
