// Changes a quota of a test broker by the administrator's request, so that it is saved and replicated like any other.

import type { Broker } from '../broker/index.ts';
import type { QuotaChange } from '../protocol/index.ts';
import { changedQuota, quotaResource } from '../protocol/quotas/index.ts';
import { BrokerError, hostBytes, LanguageCode, MQ_VERSION, RequestCode, ResponseCode } from '../remoting/index.ts';

/** Without `limits`, the quota is deleted. @throws GantryError */
export async function changeQuota(master: Broker, resource: string, limits?: QuotaChange): Promise<void> {
  const { kind } = quotaResource(resource);
  if (limits !== undefined) changedQuota(kind, {}, limits);
  const channel = master.connectLoopback({
    remoteAddress: '127.0.0.1:0',
    remoteHost: hostBytes('127.0.0.1', 0),
    localAddress: master.address,
    languageCode: LanguageCode.OTHER,
    version: MQ_VERSION,
    asked: () => undefined,
  });
  const code = limits === undefined ? RequestCode.GANTRY_DELETE_QUOTA : RequestCode.GANTRY_SET_QUOTA;
  const body = Buffer.from(JSON.stringify(limits ?? {}));
  const response = await channel.ask(code, { resource }, body).finally(() => channel.close());
  if (response.code !== ResponseCode.SUCCESS) {
    throw new BrokerError(`the quota of ${resource}`, master.address, response);
  }
}
