// Lists and changes quotas: on one broker as a part (parts.ts), and on the masters of all groups for the API.

import { brokerQuotas } from '../../../broker/index.ts';
import { deleteQuota, saveQuota } from '../../../client/index.ts';
import { attempt } from '../../../common/index.ts';
import { type BrokerQuotas, QUOTA_LIMITS, type QuotaChange } from '../../../protocol/index.ts';
import { mergeQuotas, quotaResource } from '../../../protocol/quotas/index.ts';
import type { QuotaList } from '../api.ts';
import { named } from './brokers.ts';
import type { Call, SiteCall } from './call.ts';
import { logChange, ownRequests } from './changes.ts';
import { type Input, Refusal } from './input.ts';

/** A user sees the defaults, and the quotas of the topics and groups that it sees, and of its own user. */
export function quotasPart({ context, user }: Call): BrokerQuotas {
  const { brokerName, quotas, uses } = brokerQuotas(context);
  const isOperator = user.has({ type: 'Cluster', name: context.config.brokerClusterName, actions: ['Get'] });
  const isVisible = ({ resource }: { resource: string }): boolean => {
    if (isOperator) return true;
    const kind = resource.split(':', 1)[0];
    const name = resource.slice(resource.indexOf(':') + 1);
    return name === '*' || (kind === 'Topic' || kind === 'Group' ? user.sees(kind, name) : name === user.name);
  };
  return { brokerName, quotas: quotas.filter(isVisible), uses: uses.filter(isVisible) };
}

/** Replaces all limits of a quota. One that is left empty is removed, and so is a quota without any. */
export async function setQuotaPart(call: Call): Promise<object> {
  const { context, input, user } = call;
  user.requireChange('Update', 'Cluster', context.config.brokerClusterName);
  const resource = input.required('resource', 2048);
  const given = limitsIn(input);
  if (Object.keys(given).length === 0) await deleteQuota(ownRequests(call), context.brokerAddress, resource);
  else {
    const old = context.quotas.table.entry(attempt(() => quotaResource(resource).resource) ?? '') ?? {};
    const change = { ...Object.fromEntries(Object.keys(old).map((limit) => [limit, null])), ...given };
    await saveQuota(ownRequests(call), context.brokerAddress, resource, change);
  }
  logChange(context.logger, user, `changed the quota of ${JSON.stringify(resource)}`);
  return {};
}

function limitsIn(input: Input): QuotaChange {
  const given = QUOTA_LIMITS.filter((limit) => input.text(limit) !== undefined);
  return Object.fromEntries(
    given.map((limit) => [limit, input.text(limit) === 'unlimited' ? 'unlimited' : input.whole(limit)]),
  );
}

export async function quotas(call: SiteCall): Promise<QuotaList> {
  const { answers, missing } = await call.brokers.all(call, 'quotas');
  return { ...call.input.pageOf(mergeQuotas(answers.map(({ value }) => value))), missing: named(missing) };
}

export async function setQuota(call: SiteCall): Promise<object> {
  const { answers, missing } = await call.brokers.all(call, 'setQuota');
  if (missing.length === 0) return {};
  const left = missing.map(({ broker, reason }) => `${broker} (${reason})`);
  const done = answers.map(({ name }) => name);
  throw new Refusal(503, `The quota is changed on ${done.join(', ')}, but not on ${left.join(', ')}.`);
}
