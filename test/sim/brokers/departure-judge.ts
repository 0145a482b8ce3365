// Judges a departure by the controller's sync state set. What the broker says of its group is the thing under test.

import assert from 'node:assert/strict';
import type { Broker } from '../../../src/broker/index.ts';
import { addressOf } from './cluster.ts';
import type { Machine } from './machine.ts';
import type { Scenario } from './scenario.ts';
import { BROKER_NAME } from './set-up.ts';

/** The simulated groups have this minInSyncReplicas. */
const NEEDED_REPLICAS = 2;

export async function syncStateSetOf({ cluster, operator }: Scenario): Promise<Machine[]> {
  const [controller] = cluster.controllerAddresses;
  const more = { body: JSON.stringify([BROKER_NAME]) };
  const { body } = await operator.requests.ask(controller!, 'CONTROLLER_GET_SYNC_STATE_DATA', null, more);
  const { replicasInfoTable } = JSON.parse(Buffer.from(body).toString());
  const inSync: Array<{ brokerAddress: string }> = replicasInfoTable[BROKER_NAME].inSyncReplicas;
  return cluster.brokers.filter((broker) => inSync.some(({ brokerAddress }) => brokerAddress === addressOf(broker)));
}

/** Does what SIGTERM does, and adds the broker to `stopped`. The scenario fails if it goes while its group needs it. */
export function terminateJudged(s: Scenario, broker: Machine, stopped: Machine[]): void {
  const depart = async (): Promise<void> => {
    await (broker.server as Broker).prepareToStop();
    const left = (await syncStateSetOf(s)).filter((other) => other !== broker && other.isRunning);
    assert.ok(left.length >= NEEDED_REPLICAS, `${broker.name} goes, and leaves only ${left.length} in sync`);
    await broker.stop();
    stopped.push(broker);
  };
  depart().catch((error: unknown) => s.time.fail(error));
}
