// Builds the answers for the pages Overview and Cluster.

import { sumBy } from '../../../common/index.ts';
import type { ClusterMap, ClusterPage, LogView, Overview, Problem, Sample, Session, TopicRow } from '../api.ts';
import { type Answer, answering, NoAnswer, named, silentGroups } from './brokers.ts';
import type { SiteCall } from './call.ts';
import type { ClusterState } from './cluster-view.ts';
import { Input, Refusal } from './input.ts';
import { groupRow, sumTopics, visibleGroups, worstGroupFirst } from './views.ts';
import { visibleProblems } from './visible.ts';

const TOP_ROWS = 5;
const RANK = { error: 0, warning: 1, note: 2 };
/**
 * Brokers take their samples at different moments. The sum for a given time leaves out samples that were already this
 * old at that time.
 */
const MAX_SAMPLE_AGE_MS = 5000;

export function session({ deployment, user }: Pick<SiteCall, 'deployment' | 'user'>): Session {
  const { broker, clusterName: cluster } = deployment;
  const place = {
    name: broker?.internals.config.brokerName ?? cluster,
    cluster,
    address: broker?.address ?? deployment.nameServers().join(';'),
  };
  return { acl: user.isUnderAcl, user: user.name, broker: user.mayRead ? place : undefined };
}

export async function overview(call: SiteCall): Promise<Overview> {
  const { brokers, input, deployment, user } = call;
  user.requireVisible('Cluster', deployment.clusterName);
  const since = input.whole('since') ?? 0;
  const earlier = input.with({ since: Math.max(0, since - MAX_SAMPLE_AGE_MS) });
  const [pulses, drawn, state] = await Promise.all([
    brokers.all({ ...call, input: earlier }, 'pulse'),
    drawnLog(call),
    call.cluster.get(),
  ]);
  const groups = await visibleGroups(call, state);
  const seen = groups.all.filter(({ isSystem }) => !isSystem);
  const cluster = visibleMap(call);
  const isAlone = cluster.groups.flatMap(({ copies }) => copies).length === 1 && cluster.controllers.length === 0;
  const place = drawn.address === deployment.broker?.address ? {} : { place: `${drawn.name} at ${drawn.address}` };
  return {
    ...drawn.log,
    drawn: { name: drawn.name, address: drawn.address },
    problems: worstFirst([
      ...drawn.log.problems.map((one) => ({ ...one, ...place })),
      ...problemsOf(call, state, drawn.address),
    ]),
    samples: sumSamples(
      pulses.answers.map(({ value }) => value.samples),
      since,
    ),
    lag: sumBy(seen, ({ lag }) => lag),
    topics: await busiestOf(call, pulses.answers),
    groups: worstGroupFirst(seen.map(groupRow)).slice(0, TOP_ROWS),
    cluster: isAlone ? undefined : cluster,
    missing: named(pulses.missing, groups.missing),
  };
}

/** This page needs no broker, so it also works while all of them are down. */
export async function cluster(call: SiteCall): Promise<ClusterPage> {
  call.user.requireVisible('Cluster', call.deployment.clusterName);
  const state = await call.cluster.get();
  return {
    ...visibleMap(call),
    now: call.deployment.now(),
    problems: worstFirst(problemsOf(call, state)),
    examinedAt: state.examinedAt,
    missing: named(silentGroups(call.topology)),
  };
}

function visibleMap({ topology, user }: SiteCall): ClusterMap {
  return { ...topology, groups: topology.groups.filter((group) => user.sees('Cluster', group.cluster)) };
}

/**
 * Returns what the last survey has found. Problems that the broker at `except` has reported about itself are left out.
 */
function problemsOf({ user }: SiteCall, { problems }: ClusterState, except?: string): Problem[] {
  const wanted = problems.filter(({ foundBy }) => except === undefined || foundBy !== except);
  return visibleProblems(
    user,
    wanted.map(({ problem }) => problem),
  );
}

function worstFirst(problems: Problem[]): Problem[] {
  return problems.sort((a, b) => RANK[a.severity] - RANK[b.severity]);
}

/**
 * Chooses the broker whose log the overview draws, and fetches that log. It prefers the broker at the address `member`,
 * then the one in this process, then the master of the first group. If the first choice does not answer, the second is
 * drawn.
 */
async function drawnLog({
  brokers,
  input,
  topology,
  deployment,
  user,
}: SiteCall): Promise<{ name: string; address: string; log: LogView }> {
  const spec = input.text('member');
  const rank = (address: string): number => (address === spec ? 0 : address === deployment.broker?.address ? 1 : 2);
  const candidates = topology.groups
    .flatMap((group) =>
      answering(group).flatMap(({ address, gantry }) => (gantry ? { name: group.name, address } : [])),
    )
    .sort((a, b) => rank(a.address) - rank(b.address));
  let failure: unknown = new Refusal(503, 'No broker answers. The page Cluster tells more.');
  for (const candidate of candidates.slice(0, 2)) {
    try {
      return { ...candidate, log: await brokers.at(candidate.address, 'log', new Input([]), user) };
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      failure =
        error instanceof NoAnswer
          ? new Refusal(503, `There is no answer from ${candidate.name}: ${error.message}.`)
          : error;
    }
  }
  throw failure;
}

/**
 * Sums the traffic of several brokers. The result has the times of the longest list. For each of these times, every
 * broker contributes its last sample at or before it.
 */
export function sumSamples(lists: ReadonlyArray<readonly Sample[]>, since: number): Sample[] {
  const longest = lists.reduce((best, list) => (list.length > best.length ? list : best), []);
  return longest
    .filter(([time]) => time > since)
    .map(([time]) => {
      const near = lists.flatMap((list) => {
        const sample = list.findLast(([at]) => at <= time);
        return sample !== undefined && time - sample[0] < MAX_SAMPLE_AGE_MS ? [sample] : [];
      });
      const sum = (index: 1 | 2 | 3): number => Math.round(10 * sumBy(near, (one) => one[index])) / 10;
      return [time, sum(1), sum(2), sum(3)];
    });
}

async function busiestOf(
  call: SiteCall,
  answers: ReadonlyArray<Answer<{ busiest: TopicRow[]; isCut: boolean }>>,
): Promise<TopicRow[]> {
  const top = (rows: TopicRow[]): TopicRow[] =>
    sumTopics(rows)
      .sort((a, b) => b.rate - a.rate || b.messages - a.messages)
      .slice(0, TOP_ROWS);
  const rows = top(answers.flatMap(({ value }) => value.busiest));
  if (answers.length === 1 || !answers.some(({ value }) => value.isCut)) return rows;
  // A broker's list was cut short and may lack one of these topics. So ask all brokers for them by name.
  const input = new Input([['names', rows.map(({ name }) => name).join('\n')]]);
  return top((await call.brokers.all({ ...call, input }, 'topics')).answers.flatMap(({ value }) => value));
}
