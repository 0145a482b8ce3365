// Runs a test of the public interface on simulated time and sockets. `startBroker`, `startCluster`, the clients and
// `until` need no option for that: the system's clock, network and randomness are replaced while the test runs. Such a
// test can't use Node's timers, real files, TLS or a stock client.

import type { TestContext } from 'node:test';
import { systemClock, systemRandom } from '../../../src/common/index.ts';
import { waiting } from '../../../src/common/until.test.support.ts';
import { systemNetwork } from '../../../src/remoting/index.ts';
import { simulatedTest } from '../groups/simulated-host.ts';

export function test(title: string, run: (t: TestContext) => unknown): void {
  simulatedTest(title, run, ({ clock, network, random }, time) => {
    const restores = [
      replace(systemClock, clock),
      replace(systemNetwork, network),
      replace(systemRandom, { int: (bound) => random.int(bound), fraction: () => random.fraction() }),
      replace(waiting, { now: () => time.elapsed, turn: () => time.sleep(1), delay: (ms) => time.sleep(ms) }),
    ];
    return () => {
      for (const restore of restores) restore();
    };
  });
}

function replace<T extends object>(target: T, members: NoInfer<T>): () => void {
  const original = { ...target };
  Object.assign(target, members);
  return () => void Object.assign(target, original);
}
