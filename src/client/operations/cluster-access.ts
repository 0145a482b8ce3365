// Operations of several steps, such as a drain or a move of a topic, are shared by the commands and `AdminClient`. This
// is the interface through which they reach the cluster and report their progress, with the steps that all of them use.

import { type Clock, GantryError } from '../../common/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import type { ClusterView } from './cluster-view.ts';

export interface ClusterAccess extends AdminRequests {
  readonly view: ClusterView;
  readonly clock: Clock;
  warn(text: string): void;
  /** Says what the operation waits for. It is called at each poll. */
  showWait(stage: string, text: string): void;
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
