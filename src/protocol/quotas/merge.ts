// Merges the quotas of several brokers into what they mean for the cluster.

import { sumBy } from '../../common/index.ts';
import {
  type BrokerQuotas,
  type ClusterQuota,
  QUOTA_LIMITS,
  type Quota,
  type QuotaLimit,
  type QuotaUse,
} from '../index.ts';

const LIMITS_OF: Readonly<Record<QuotaUse['action'], readonly QuotaLimit[]>> = {
  send: ['sendMessages', 'sendBytes'],
  deliver: ['deliverMessages', 'deliverBytes'],
  connect: ['connections'],
};

export function mergeQuotas(answers: readonly BrokerQuotas[]): ClusterQuota[] {
  const brokers = answers.map(({ brokerName, quotas, uses }) => {
    const table = new Map(quotas.map((quota) => [quota.resource, quota]));
    return { brokerName, table, limiting: limitingOf(table, uses) };
  });
  const rows = brokers.flatMap((broker) => Array.from(broker.table.values(), (quota) => ({ broker, quota })));
  const same = Map.groupBy(rows, ({ quota }) =>
    JSON.stringify([quota.resource, ...QUOTA_LIMITS.map((one) => quota[one])]),
  );
  return [...same.keys()].sort().map((key) => {
    const parts = same.get(key)!;
    const { isAbsent: _, ...quota } = parts[0]!.quota;
    const { resource } = quota;
    const having = brokers.filter(({ table }) => !(resource.startsWith('Topic:') && table.get(resource)?.isAbsent));
    const sumOf = (limit: QuotaLimit): number | 'unlimited' => {
      if (limit === 'burstMs') return quota.burstMs!;
      const sum = sumBy(having.length > 0 ? having : brokers, ({ table }) => {
        const value = deciding(table, resource, limit)?.[limit];
        return typeof value === 'number' ? value : Number.POSITIVE_INFINITY;
      });
      return Number.isFinite(sum) ? sum : 'unlimited';
    };
    return {
      ...quota,
      brokers: parts.map(({ broker }) => broker.brokerName).sort(),
      total: Object.fromEntries(QUOTA_LIMITS.filter((limit) => limit in quota).map((limit) => [limit, sumOf(limit)])),
      limited: [...new Set(parts.flatMap(({ broker }) => broker.limiting.get(resource) ?? []).map(({ who }) => who))],
    };
  });
}

/** Returns the resource's own quota if that has the limit, or else the default. */
function deciding(table: ReadonlyMap<string, Quota>, resource: string, limit: QuotaLimit): Quota | undefined {
  const own = table.get(resource);
  return own?.[limit] !== undefined ? own : table.get(`${resource.split(':', 1)[0]}:*`);
}

/** Groups those who are being limited by the quotas that do it. */
function limitingOf(table: ReadonlyMap<string, Quota>, uses: readonly QuotaUse[]) {
  const pairs = uses.flatMap(({ action, isLimited, resource: who }) =>
    (isLimited ? LIMITS_OF[action] : []).flatMap((limit) => {
      const quota = deciding(table, who, limit);
      return typeof quota?.[limit] === 'number' ? { by: quota.resource, who } : [];
    }),
  );
  return Map.groupBy(pairs, ({ by }) => by);
}
