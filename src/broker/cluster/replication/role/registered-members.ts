import type { JsonObject } from '../../../../common/index.ts';
import { MASTER_ID, RequestCode } from '../../../../remoting/index.ts';
import { readList, readObject, readStringMap } from '../../../base/json-fields.ts';
import { askNameServers, type NameServers } from '../../../base/name-servers.ts';

/** Returns the addresses of a group's registered brokers, by their ids. @throws GantryError as `askNameServers` */
export async function registeredMembers(
  servers: NameServers,
  { brokerName, brokerClusterName: clusterName }: { brokerName: string; brokerClusterName: string },
  timeoutMs: number,
): Promise<Map<number, string>> {
  const body = await askNameServers(
    servers,
    RequestCode.GET_BROKER_MEMBER_GROUP,
    // A group of that name in another cluster is no source of a log or of progress.
    { brokerName, clusterName, gantryOwnCluster: true },
    timeoutMs,
  );
  const addresses = readStringMap(readObject(body ?? {}, 'brokerMemberGroup') ?? {}, 'brokerAddrs');
  return new Map([...addresses].map(([id, address]) => [Number(id), address]));
}

/**
 * Returns the addresses of the slaves that a starting master can ask. A registered master is left out: it is mostly this
 * broker at an earlier address, where a request would wait in vain. @throws GantryError as `askNameServers`
 */
export async function registeredSlaves(
  servers: NameServers,
  { brokerAddress, config }: { brokerAddress: string; config: Parameters<typeof registeredMembers>[1] },
  timeoutMs: number,
): Promise<string[]> {
  const members = await registeredMembers(servers, config, timeoutMs);
  return [...members].flatMap(([id, address]) => (id === MASTER_ID || address === brokerAddress ? [] : address));
}

/**
 * Returns the addresses of a group's brokers that were lost or stopped within the last day. Only Gantry's name server
 * remembers them. @throws GantryError as `askNameServers`
 */
export async function formerMembers(
  servers: NameServers,
  brokerName: string,
  timeoutMs: number,
): Promise<Array<{ address: unknown; wasSlave: boolean }>> {
  const body = await askNameServers(servers, RequestCode.GET_BROKER_CLUSTER_INFO, { gantryLost: true }, timeoutMs);
  const gone = ['gantryLostBrokers', 'gantryStoppedBrokers'].flatMap((name) => readList(body ?? {}, name) ?? []);
  return (gone as Array<JsonObject | null>).flatMap((one) =>
    one?.['brokerName'] === brokerName ? [{ address: one['address'], wasSlave: one['wasSlave'] === true }] : [],
  );
}
