// Lists the quotas of one broker as a part (parts.ts), and lists and changes those of all masters for the API.

import { brokerQuotas } from '../../../broker/index.ts';
import { reviewQuota, saveQuota } from '../../../client/index.ts';
import { errorText } from '../../../common/index.ts';
import { type BrokerQuotas, QUOTA_LIMITS, type QuotaChange } from '../../../protocol/index.ts';
import { mergeQuotas, quotaResource } from '../../../protocol/quotas/index.ts';
import type { QuotaList, Saved } from '../api.ts';
import { mastersOf, named } from './brokers.ts';
import type { Call, SiteCall } from './call.ts';
import { logChange } from './changes.ts';
import { mayHaveArrived, refuse, sentence } from './failures.ts';
import { type Input, Refusal, UNKNOWN } from './input.ts';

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

/** Changes only the limits that the request names. `null` removes a limit, and a quota without any is removed too. */
export async function setQuota({ brokers, deployment, input, topology, user }: SiteCall): Promise<Saved> {
  user.requireChange('Update', 'Cluster', deployment.clusterName);
  const { resource } = await Promise.try(quotaResource, input.required('resource', 2048)).catch(refuse);
  const removed = QUOTA_LIMITS.filter((limit) => input.toJSON()[limit] === null).map((limit) => [limit, null]);
  const change: QuotaChange = { ...limitsIn(input), ...Object.fromEntries(removed) };
  if (Object.keys(change).length === 0) return { isChanged: false, risks: [] };
  const { masters: all, missing } = mastersOf(topology);
  const groupAt = (address: string) =>
    topology.groups.find(({ copies }) => copies.some((one) => one.address === address))!;
  const masters = all.filter((address) => groupAt(address).copies.some((one) => one.address === address && one.gantry));
  const left = [
    ...missing.map(({ broker, reason }) => `${broker} (${reason})`),
    ...all.flatMap((address) => (masters.includes(address) ? [] : `${groupAt(address).name} (it runs RocketMQ)`)),
  ];
  const requests = brokers.requestsOf(user);
  const before = await reviewQuota(requests, masters, resource);
  const done: string[] = [];
  const failures: unknown[] = [];
  for (const address of masters) {
    await saveQuota(requests, address, resource, change).then(
      () => done.push(groupAt(address).name),
      (error) => failures.push(error) && left.push(`${groupAt(address).name} (${errorText(error)})`),
    );
  }
  if (done.length === 0 && failures.length > 0) refuse(failures.find(mayHaveArrived) ?? failures[0]);
  if (done.length === 0) throw new Refusal(503, `No broker can take the quota: ${left.join(', ')}.`);
  logChange(deployment.logger, user, `changed the quota of ${JSON.stringify(resource)}`);
  if (left.length > 0) {
    const text = `The quota is changed on ${done.join(', ')}, but not on ${left.join(', ')}.`;
    throw new Refusal(failures.some(mayHaveArrived) ? UNKNOWN : 503, text);
  }
  const after = await reviewQuota(requests, masters, resource);
  // A user who may not read the quotas can't learn that nothing has changed.
  const isChanged = after.found.length < masters.length || limitsOf(after) !== limitsOf(before);
  return { isChanged, risks: after.risks.map(sentence) };
}

function limitsOf({ found }: { found: readonly BrokerQuotas[] }): string {
  return JSON.stringify(found.map(({ quotas }) => QUOTA_LIMITS.map((limit) => quotas[0]?.[limit])));
}
