// Answers GANTRY_SET_QUOTA, GANTRY_DELETE_QUOTA and GANTRY_GET_QUOTAS.

import type { BrokerQuotas } from '../../../protocol/index.ts';
import { quotaResource } from '../../../protocol/quotas/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { answerJson, type HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { bodyObject } from '../client/request-bodies.ts';

type Context = Pick<BrokerContext, 'config' | 'groups' | 'logger' | 'quotas' | 'rights' | 'topics' | 'recordEvent'>;

export function registerQuotaAdmin(registry: HandlerRegistry, context: Context): void {
  const { logger, recordEvent, quotas } = context;
  const record = (request: Request, name: 'GANTRY_SET_QUOTA' | 'GANTRY_DELETE_QUOTA'): void => {
    const { kind, name: subject, resource } = quotaResource(request.header.required('resource'));
    recordEvent({
      kind: 'change',
      text: `${name} has changed quotas: ${resource}${quotas.table.entry(resource) === undefined ? ' (removed)' : ''}.`,
      by: senderOf(request),
      topic: kind === 'Topic' ? subject : undefined,
      group: kind === 'Group' ? subject : undefined,
    });
  };
  registry.register(RequestCode.GANTRY_SET_QUOTA, (request) => {
    const quota = quotas.set(request.header.required('resource'), bodyObject(request.bodyCopy()));
    logger.info(`a quota is set to ${JSON.stringify(quota)} by ${request.channel.remoteAddress}`);
    record(request, 'GANTRY_SET_QUOTA');
    request.respond(ResponseCode.SUCCESS);
  });
  registry.register(RequestCode.GANTRY_DELETE_QUOTA, (request) => {
    const resource = request.header.required('resource');
    const existed = quotas.delete(resource);
    if (existed) logger.info(`the quota of ${JSON.stringify(resource)} is deleted by ${request.channel.remoteAddress}`);
    if (existed) record(request, 'GANTRY_DELETE_QUOTA');
    answerJson(request, { existed });
  });
  registry.register(RequestCode.GANTRY_GET_QUOTAS, (request) =>
    answerJson(request, brokerQuotas(context, request.header.get('resource'))),
  );
}

/** If `only` names a resource, the other quotas are left out. */
export function brokerQuotas({ config, groups, quotas, rights, topics }: Context, only?: string): BrokerQuotas {
  const isAbsent = (resource: string): boolean => {
    const { kind, name } = quotaResource(resource);
    return name !== '*' && !(kind === 'User' ? rights.hasUser(name) : (kind === 'Topic' ? topics : groups).has(name));
  };
  return {
    brokerName: config.brokerName,
    quotas: quotas.table.list(only).map((quota) => (isAbsent(quota.resource) ? { ...quota, isAbsent: true } : quota)),
    uses: quotas.uses(),
  };
}
