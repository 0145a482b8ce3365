// The clock and the network on which a test's `Group` runs. They are the real ones, unless the test was declared with
// `test` of test/sim/groups/simulated-host.ts.

import type { TestContext } from 'node:test';
import { type Clock, type Random, systemClock, systemRandom } from '../../../../common/index.ts';
import { until } from '../../../../common/until.test.support.ts';
import { type Network, systemNetwork } from '../../../../remoting/index.ts';

export interface Host {
  readonly deps: { readonly clock: Clock; readonly network: Network; readonly random: Random };
  until(condition: () => boolean | Promise<boolean>, options: { what(): string; limitMs: number }): Promise<unknown>;
}

const REAL: Host = {
  deps: { clock: systemClock, network: systemNetwork, random: systemRandom },
  until: (condition, options) => until(condition, { ...options, everyMs: 5 }),
};

export function hostOf(t: TestContext & { readonly host?: Host }): Host {
  return t.host ?? REAL;
}
