// What a tool gives to the operations that take several steps.

import { type Clock, GantryError } from '../../common/index.ts';
import { ZONE_MODE, ZONE_NAME } from '../../protocol/index.ts';
import { MASTER_ID, RemotingClient } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { AdminRequests } from './admin-requests.ts';
import { ClusterView } from './cluster-view.ts';

export interface ClusterAccess extends AdminRequests {
  readonly view: ClusterView;
  readonly clock: Clock;
  warn(text: string): void;
  /** Says what the operation waits for. It is called at each poll. */
  showWait(stage: string, text: string): void;
}

export function viewOf(client: ClientInstance, requests: AdminRequests): ClusterView {
  const { clock, settings } = client;
  return new ClusterView({
    requests,
    clock,
    nameServers: () => client.nameServers.known(),
    routeFields: { [ZONE_NAME]: settings.zone, [ZONE_MODE]: settings.zoneMode || undefined },
    invokeAgain(...request) {
      const remoting = new RemotingClient(settings);
      return remoting.invoke(...request).finally(() => remoting.close());
    },
  });
}

/** @param broker a name, or `host:port`, which is returned as it is */
export async function masterOf({ view }: Pick<ClusterAccess, 'view'>, broker: string): Promise<string> {
  if (broker.includes(':')) return broker;
  const { brokers } = await view.routes();
  const master = brokers.find(({ brokerId, brokerName }) => brokerName === broker && brokerId === MASTER_ID);
  if (master === undefined) throw new GantryError('NO_ROUTE', `the name server knows no master named ${broker}`);
  return master.address;
}

/** The error of an operation that the state of the cluster does not allow. */
export function refusal(text: string): GantryError {
  return new GantryError('RESPONSE', text);
}

/** Makes a change on every server, also after one has failed. @throws the first failure */
export async function onEvery(
  addresses: readonly string[],
  change: (address: string) => Promise<unknown>,
): Promise<void> {
  const failure = (await Promise.allSettled(addresses.map(change))).find((result) => result.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}
