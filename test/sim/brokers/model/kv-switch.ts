// The operator turns the use of kvStore on and off while the brokers run. Pops of either kind are then open at once, and
// the members may differ for a while. No other feature knows of that.

import type { Feature, FeatureContext } from './feature.ts';

export class KvSwitch implements Feature {
  state: object = {};
  readonly toleratesLoss = true;
  readonly #world: FeatureContext;

  constructor(world: FeatureContext) {
    this.#world = world;
  }

  async create(): Promise<void> {}

  async step(): Promise<void> {
    const { operator, random, trace } = this.#world;
    if (random.int(3) > 0) return;
    const body = `popConsumerKVServiceEnable=${random.int(2) === 0}\n`;
    await operator.change('a change of the use of kvStore', (master) =>
      operator.requests.ask(master, 'UPDATE_BROKER_CONFIG', null, { body }),
    );
    trace?.(`the operator has set ${body.trim()}`);
    this.#world.count('live changes of popConsumerKVServiceEnable');
  }

  async audit(): Promise<void> {}
}
