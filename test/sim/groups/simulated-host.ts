// Runs a test of a `Group` on simulated time and sockets. Unlike a scenario of ../brokers, such a test starts its own
// brokers and looks inside them. All its servers share one simulated process.

import assert from 'node:assert/strict';
import { test as nodeTest, type TestContext } from 'node:test';
import type { Host } from '../../../src/broker/cluster/replication/role/host.test.support.ts';
import { SeededRandom } from '../../../src/common/index.ts';
import { isolated } from '../brokers/isolation.ts';
import { forkRandom, Machine } from '../brokers/machine.ts';
import { SimulatedNetwork } from '../brokers/network.ts';
import { Timeline } from '../brokers/timeline.ts';

const MAX_TEST_MS = 600_000;
const LOOK_MS = 20;
const SOCKET_BYTES = 2 ** 22;

function hostOn(time: Timeline): Host {
  const seed = new SeededRandom(1);
  const wires = new SimulatedNetwork(time, forkRandom(seed), SOCKET_BYTES);
  const machine = new Machine('host', '127.0.0.1', { time, network: wires, random: seed, trace: undefined });
  const { clock, network, random } = machine.boot();
  return {
    deps: { clock, network, random },
    async until(condition, { limitMs, what }) {
      for (const end = time.elapsed + limitMs; !(await condition()); await time.sleep(LOOK_MS)) {
        if (time.elapsed > end) assert.fail(`waited in vain for ${what()}`);
      }
    },
  };
}

export function test(title: string, run: (t: TestContext) => unknown): void {
  simulatedTest(title, run);
}

/** `enter` is called before the test, and what it returns after it. */
export function simulatedTest(
  title: string,
  run: (t: TestContext) => unknown,
  enter?: (deps: Host['deps'], time: Timeline) => () => void,
): void {
  nodeTest(title, (t) =>
    isolated(() => {
      const time = new Timeline();
      // Servers can stop only while the simulated time runs, which is over when Node calls its own hooks.
      const hooks: Array<() => unknown> = [];
      const host = hostOn(time);
      const leave = enter?.(host.deps, time);
      Object.assign(t, { host, after: (hook: () => unknown) => hooks.push(hook) });
      const story = Promise.resolve(t)
        .then(run)
        .then(async () => {
          for (const hook of hooks) await hook();
        });
      return time.run(story, MAX_TEST_MS).finally(leave);
    }),
  );
}
