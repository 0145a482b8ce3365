// The operations on a single server, such as changing its settings or expiring its log. The server checks each request
// itself, so these operations need no plan.

import type { ExtFields, RemotingResponse } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';
import { refusal } from './cluster-access.ts';

const MAINTENANCE = {
  'expire-log': ['DELETE_EXPIRED_COMMITLOG', {}],
  'expire-queues': ['CLEAN_EXPIRED_CONSUMEQUEUE', {}],
  'check-queues': ['CHECK_ROCKSDB_CQ_WRITE_PROGRESS', { topic: '', checkStoreTime: 0 }],
  'export-tables': ['EXPORT_ROCKSDB_CONFIG_TO_JSON', { configType: 'topics;subscriptionGroups;consumerOffsets;' }],
  'export-pops': ['POP_ROLLBACK', {}],
  'file-timer': ['SWITCH_TIMER_ENGINE', { E_T: 'F' }],
  'rocksdb-timer': ['SWITCH_TIMER_ENGINE', { E_T: 'R' }],
} as const;

export type Maintenance = keyof typeof MAINTENANCE;

export async function runMaintenance(requests: AdminRequests, broker: string, task: Maintenance): Promise<void> {
  const [request, fields] = MAINTENANCE[task];
  await requests.ask(broker, request, fields);
}

/** @param properties lines of `key=value` */
export function saveSettings(
  requests: AdminRequests,
  { address, kind }: { address: string; kind: 'BROKER' | 'NAMESRV' | 'CONTROLLER' },
  properties: string,
  fields: ExtFields | null = null,
): Promise<RemotingResponse> {
  return requests.ask(address, `UPDATE_${kind}_CONFIG`, fields, { body: properties });
}

/**
 * Gives a broker's setting its default, which then counts as not written. A broker that does not know this request
 * takes it for an empty list of changes.
 */
export async function unsetSetting(
  requests: AdminRequests,
  broker: string,
  key: string,
  fields: ExtFields | null = null,
): Promise<RemotingResponse> {
  const answer = await saveSettings(requests, { address: broker, kind: 'BROKER' }, '', { ...fields, gantryUnset: key });
  if (answer.ext['gantryUnset'] === key) return answer;
  throw refusal(
    `${broker} cannot unset a setting, since it runs RocketMQ or too old a Gantry. It has changed nothing: remove ${key} from its configuration file and restart it`,
  );
}

/** Without a value, the key is deleted. */
export async function saveKeyValue(
  requests: AdminRequests,
  nameServer: string,
  entry: { namespace: string; key: string; value?: string },
): Promise<void> {
  await requests.ask(nameServer, entry.value === undefined ? 'DELETE_KV_CONFIG' : 'PUT_KV_CONFIG', entry);
}

export async function setRoutedWrites(
  requests: AdminRequests,
  nameServer: string,
  brokerName: string,
  isOn: boolean,
): Promise<void> {
  const request = isOn ? 'ADD_WRITE_PERM_OF_BROKER' : 'WIPE_WRITE_PERM_OF_BROKER';
  const { ext } = await requests.ask(nameServer, request, { brokerName });
  if (Number(ext[isOn ? 'addTopicCount' : 'wipeTopicCount']) > 0) return;
  throw refusal(`there is no route to a broker named ${brokerName}`);
}

/** The answer has the events that were acknowledged. */
export function acknowledgeLosses(
  requests: AdminRequests,
  broker: string,
  choice: ExtFields,
): Promise<RemotingResponse> {
  return requests.ask(broker, 'GANTRY_ACKNOWLEDGE_LOSSES', choice);
}
