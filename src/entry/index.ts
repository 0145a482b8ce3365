// `gantry` offers what most programs want: the client, and a broker for tests, which is loaded when it is started.

import type { StartBrokerOptions, TestBroker } from './testing.ts';

export * from './client.ts';
export type { StartBrokerOptions, TestBroker };

/** Loads `gantry/testing`, and calls its `startBroker`. */
export async function startBroker(options: StartBrokerOptions = {}): Promise<TestBroker> {
  const testing = await import('./testing.ts');
  return testing.startBroker(options);
}
