// Sets and deletes quotas. Only Gantry's brokers have them.

import { parseJson } from '../../common/index.ts';
import type { BrokerQuotas, QuotaChange } from '../../protocol/index.ts';
import type { AdminRequests } from './admin-requests.ts';

export async function saveQuota(
  requests: AdminRequests,
  address: string,
  resource: string,
  change: QuotaChange,
): Promise<void> {
  const more = { body: JSON.stringify(change), what: `setting the quota of ${resource}` };
  await requests.ask(address, 'GANTRY_SET_QUOTA', { resource }, more);
}

/** Returns whether there was one. */
export async function deleteQuota(requests: AdminRequests, address: string, resource: string): Promise<boolean> {
  const { body } = await requests.ask(
    address,
    'GANTRY_DELETE_QUOTA',
    { resource },
    { what: `deleting the quota of ${resource}` },
  );
  return body.length > 0 && (parseJson(body) as { existed?: boolean }).existed === true;
}

/**
 * Reads a quota back after a change, to warn of a misspelt name, which would limit nobody. A broker that does not
 * answer is left out.
 */
export async function reviewQuota(
  requests: AdminRequests,
  addresses: readonly string[],
  resource: string,
): Promise<{ found: BrokerQuotas[]; risks: string[] }> {
  const ask = (address: string) =>
    requests.json<BrokerQuotas>(address, 'GANTRY_GET_QUOTAS', { resource }).catch(() => undefined);
  const found = (await Promise.all(addresses.map(ask))).filter((answer) => answer !== undefined);
  const own = found.flatMap(({ quotas }) => quotas.filter((quota) => quota.resource === resource));
  const isAbsent = own.length > 0 && own.every((quota) => quota.isAbsent);
  return { found, risks: isAbsent ? [`there is no ${resource} yet; the quota holds as soon as it is created`] : [] };
}
