// Holds the brokers that share one broker name: a master (id 0) and its slaves. An address has only one id.

import { MASTER_ID } from '../../remoting/index.ts';
import type { BrokerData } from './route-data.ts';

/** Holds the addresses by broker id, and what the last registration said of the group. */
export interface BrokerGroup {
  readonly cluster: string;
  readonly brokerName: string;
  readonly addrs: Map<number, string>;
  enableActingMaster: boolean;
  zoneName: string | undefined;
}

/** The smallest broker id of a group changed; `notify` are the addresses to tell with NOTIFY_MIN_BROKER_ID_CHANGE. */
export interface MinBrokerChange {
  minBrokerId: number;
  minBrokerAddr: string;
  offlineBrokerAddr: string | undefined;
  haBrokerAddr: string | undefined;
  notify: string[];
}

/** Returns the smallest id; the group must not be empty. */
export function minimumId(group: BrokerGroup): number {
  return Math.min(...group.addrs.keys());
}

/** Removes the other ids of an address: a slave that has become master gives up its old id. */
export function dropOtherIds(group: BrokerGroup, brokerAddr: string, brokerId: number): void {
  for (const [id, addr] of group.addrs) {
    if (addr === brokerAddr && id !== brokerId) group.addrs.delete(id);
  }
}

/**
 * Returns the group as routes and cluster information show it; with `acting`, its smallest id stands in for a missing
 * master.
 */
export function brokerData(group: BrokerGroup, acting: boolean): BrokerData {
  const data: BrokerData = {
    brokerAddrs: addresses(group, acting),
    brokerName: group.brokerName,
    cluster: group.cluster,
    enableActingMaster: group.enableActingMaster,
  };
  if (group.zoneName !== undefined) data.zoneName = group.zoneName;
  return data;
}

/** Returns the addresses, with their ids as text keys. */
export function addresses(group: BrokerGroup, acting: boolean): Record<string, string> {
  const promoted = acting && !group.addrs.has(MASTER_ID) ? minimumId(group) : undefined;
  const addrs: Record<string, string> = {};
  for (const [id, addr] of group.addrs) addrs[id === promoted ? MASTER_ID : id] = addr;
  return addrs;
}

/** Returns the notice for a group whose smallest id changed; `offline` is the address that left, if one did. */
export function minBrokerChange(
  group: BrokerGroup,
  offline: string | undefined,
  haBrokerAddr: string | undefined,
): MinBrokerChange {
  const minBrokerId = minimumId(group);
  const notify: string[] = [];
  for (const [id, addr] of group.addrs) {
    // When a member left, all others are told. When a new one has the smallest id, it need not be told itself.
    if (offline !== undefined || group.addrs.size === 1 || id !== minBrokerId) notify.push(addr);
  }
  return {
    minBrokerId,
    minBrokerAddr: group.addrs.get(minBrokerId)!,
    offlineBrokerAddr: offline,
    haBrokerAddr,
    notify,
  };
}
