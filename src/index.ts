// What most programs want of the package, from one door: the client, and a broker for tests, which is loaded when it is started.

import type { StartBrokerOptions, TestBroker } from './testing/index.ts';

export * from './client/index.ts';
export type { StartBrokerOptions, TestBroker };

/** As `startBroker` of `gantry/testing`. */
export async function startBroker(options: StartBrokerOptions = {}): Promise<TestBroker> {
  const testing = await import('./testing/index.ts');
  return testing.startBroker(options);
}
