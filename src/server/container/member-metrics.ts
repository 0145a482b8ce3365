// Joins the metrics of all members, so that one port serves them, or one exporter pushes them.

import {
  Buckets,
  counter,
  type Family,
  gauge,
  type Labels,
  type MetricSource,
  merged,
} from '../../monitoring/metrics/index.ts';
import type { Supervisor } from './supervisor.ts';

export function metricsOfMembers(supervisor: Pick<Supervisor, 'members' | 'metricsOf'>, cluster: string): MetricSource {
  return {
    scope: 'broker-meter',
    labels: { cluster },
    async collect() {
      const { members } = supervisor;
      const all = await Promise.all(members.map(({ spec }) => supervisor.metricsOf(spec.name)));
      const families: Family[] = [];
      for (const [i, metrics] of all.entries()) {
        if (metrics === undefined) continue;
        const member = members[i]!.spec.name;
        // The replicas of a broker have the same node_id.
        const own: Labels = metrics.labels['node_id'] === member ? metrics.labels : { ...metrics.labels, member };
        for (const family of metrics.families) {
          const points = family.points.map(([labels, value]) => [{ ...own, ...labels }, revived(value)] as const);
          families.push({ ...family, points });
        }
      }
      return [
        ...merged(families),
        gauge(
          'gantry_member_up',
          'Whether a member has started, and its event loop answers',
          members.map(({ isUp, spec }) => [{ member: spec.name }, Number(isUp)]),
        ),
        counter(
          'gantry_member_restarts_total',
          'How often a member was started again',
          members.map(({ restarts, spec }) => [{ member: spec.name }, restarts]),
        ),
      ];
    },
  };
}

/** A histogram arrives from the other process as a plain object. This makes it an instance of `Buckets` again. */
function revived(value: number | Buckets | undefined): number | Buckets | undefined {
  return typeof value === 'object' ? Object.assign(new Buckets(value.bounds), value) : value;
}
