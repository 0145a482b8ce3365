// Merges the equal findings of several brokers, so that a page shows each problem once.

import type { Problem } from '../api.ts';

/** These findings count a group's dead letters in this field. Each broker has its own, so the counts add up. */
const DEAD_LETTER_COUNTS: Record<string, string> = {
  'dead-letters-waiting': 'waiting',
  'dead-letters-growing': 'count',
};

/**
 * The first of some equal findings. `reports` has all of them, each from another server. If `isTotal` is set, the text
 * and `figures` are about all of those servers together.
 */
export type MergedProblem = Problem & { identity: string; reports: Problem[]; isTotal?: true };

/** Returns a finding's `figures`, with the topic and group that a subject of the form `topic@group` names. */
export function fieldsOf({ figures }: Problem): Problem['figures'] {
  const [, topic, group] = /^([^@ ]+)@([^@ ]+)$/.exec(`${figures.subject}`) ?? [];
  return { topic, group, ...figures };
}

/**
 * Each broker sees its own share of a group's trouble, so findings about one group and topic are equal even if their
 * numbers differ. All other findings are equal only if their texts are.
 */
export function merged(problems: Problem[]): MergedProblem[] {
  const result: MergedProblem[] = [];
  for (const problem of problems) {
    const { group, kind, topic } = fieldsOf(problem);
    const about = group === undefined ? problem.text : [group, topic, kind];
    const sameness = JSON.stringify([problem.id, problem.severity, about]);
    const equal = result.filter(({ identity }) => identity.startsWith(sameness));
    const first = equal.find(({ reports }) => reports.every(({ place }) => place !== problem.place));
    if (first !== undefined) first.reports.push(problem);
    else result.push({ ...problem, identity: sameness + equal.length, reports: [problem] });
  }
  return result.map(withTotal);
}

function withTotal(problem: MergedProblem): MergedProblem {
  const { figures, id, reports } = problem;
  const name = DEAD_LETTER_COUNTS[id];
  if (name === undefined || reports.length === 1 || figures[name] === undefined) return problem;
  const total = reports.reduce((sum, report) => sum + Number(report.figures[name]), 0);
  const text = problem.text.replace(/[\d,]+ dead letters?/, `${total.toLocaleString('en-US')} dead letters`);
  return { ...problem, text, figures: { ...figures, [name]: total }, isTotal: true };
}
