// Finds the broker groups of which no member is registered. No route names them, but Gantry's name server remembers them.

import { type JsonValue, parseClusterInfo } from '../../remoting/index.ts';
import { jsonField } from '../message/queue-json.ts';

/** @param info the answer to GET_BROKER_CLUSTER_INFO with the field `gantryLost` */
export function downGroups(info: JsonValue, cluster?: string): string[] {
  const { brokers } = parseClusterInfo(info);
  const names = ['gantryLostBrokers', 'gantryStoppedBrokers']
    .flatMap((field) => jsonField(info, field) ?? [])
    .filter((gone) => cluster === undefined || jsonField(gone, 'cluster') === cluster)
    .map((gone) => String(jsonField(gone, 'brokerName')));
  return [...new Set(names)].filter((name) => !Object.hasOwn(brokers, name));
}
