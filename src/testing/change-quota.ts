// Changes a quota of a test broker by the administrator's request.

import type { Broker } from '../broker/index.ts';
import { deleteQuota, saveQuota } from '../client/index.ts';
import type { QuotaChange } from '../protocol/index.ts';
import { changedQuota, quotaResource } from '../protocol/quotas/index.ts';
import { requestsTo } from './loopback-requests.ts';

/** Without `limits`, the quota is deleted. @throws GantryError */
export async function changeQuota(master: Broker, resource: string, limits?: QuotaChange): Promise<void> {
  const { kind } = quotaResource(resource);
  if (limits === undefined) return void (await deleteQuota(requestsTo([master]), master.address, resource));
  changedQuota(kind, {}, limits);
  await saveQuota(requestsTo([master]), master.address, resource, limits);
}
