// Changes the roles and members of a broker group. `leader` is the address of the leading controller.

import { type ExtFields, ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { refusal } from './cluster-access.ts';

interface GroupNames {
  readonly clusterName: string;
  readonly brokerName: string;
}

export async function electReplica(
  requests: AdminRequests,
  leader: string,
  group: GroupNames,
  brokerId: number,
): Promise<{ masterAddress: string | undefined; masterEpoch: number }> {
  const allowed = [ResponseCode.CONTROLLER_MASTER_STILL_EXIST];
  const { ext } = await requests.ask(
    leader,
    'CONTROLLER_ELECT_MASTER',
    { ...group, brokerId, designateElect: true },
    { allowed },
  );
  const elected = Number(ext['masterBrokerId']);
  if (elected !== brokerId) throw refusal(`the controller has kept replica ${elected} as master`);
  return { masterAddress: ext['masterAddress'], masterEpoch: Number(ext['masterEpoch']) };
}

export async function acknowledgeElection(requests: AdminRequests, leader: string, brokerName: string): Promise<void> {
  await requests.ask(leader, 'CONTROLLER_ALTER_SYNC_STATE_SET', { brokerName, gantryAcknowledge: true });
}

/** Without ids, the whole group is forgotten. */
export async function forgetReplicas(
  requests: AdminRequests,
  leader: string,
  { ids, living, ...group }: GroupNames & { ids: readonly number[]; living: boolean },
): Promise<void> {
  await requests.ask(leader, 'CLEAN_BROKER_DATA', {
    ...group,
    brokerControllerIdsToClean: ids.join(';'),
    isCleanLivingBroker: living,
  });
}

/** Begins a handover or asks how far it is, and returns the broker's state. */
export async function askHandover<State>(
  requests: AdminRequests,
  address: string,
  step: 'begin' | 'state',
  fields: ExtFields,
): Promise<State> {
  const allowed = [ResponseCode.REQUEST_CODE_NOT_SUPPORTED];
  const request = step === 'begin' ? 'GANTRY_HAND_OVER' : 'GANTRY_GET_HANDOVER';
  const { body, code } = await requests.ask(address, request, fields, { allowed });
  if (code === ResponseCode.SUCCESS) return JSON.parse(Buffer.from(body).toString());
  throw refusal(
    `${address} is RocketMQ's broker, which cannot hold and forward sends. A slave may simply be ` +
      'stopped. Stopping a master moves its role, but sends then fail until clients have a new route',
  );
}
