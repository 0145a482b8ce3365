// Merges the equal findings of several brokers, and puts a finding into the user's language.

import type { Problem } from '../api.ts';
import { CHINESE_PROBLEMS } from './chinese.ts';
import { CHINESE_FINDINGS } from './chinese-events.ts';
import { bytes, count, duration, isChinese, visible } from './text.ts';

const percent = (fraction: number) => `${count(100 * fraction)}%`;
const UNITS: Record<string, (value: number) => string> = {
  bytes,
  ms: (ms) => (ms < 1000 ? `${count(ms)} ms` : duration(ms)),
  used: percent,
  fullAt: percent,
};

/** These findings count a group's dead letters in this field. Each broker has its own, so the counts add up. */
const DEAD_LETTER_COUNTS: Record<string, string> = {
  'dead-letters-waiting': 'waiting',
  'dead-letters-growing': 'count',
};

/**
 * The first of some equal findings. `reports` has all of them, each from another server. If `isTotal` is set, the text
 * and the statistics are about all of those servers together.
 */
export type MergedProblem = Problem & { identity: string; reports: Problem[]; isTotal?: true };

/** Returns a finding's statistics, with the topic and group that a subject of the form `topic@group` names. */
export function figuresOf({ figures }: Problem): Problem['figures'] {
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
    const { group, kind, topic } = figuresOf(problem);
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

/** Returns what is wrong and what helps. A finding without a Chinese text gets its Chinese name, and no advice. */
export function wordsOf(problem: Problem): { text: string; advice: string } {
  const figures = figuresOf(problem);
  const title = CHINESE_FINDINGS[problem.id];
  if (!isChinese() || title === undefined) return { text: visible(problem.text), advice: visible(problem.advice) };
  const shown = (_: string, name: string) => {
    // The English advice has the command, in which the server has quoted the name for a shell.
    if (name === 'replay') return /gantry dead-letters replay [^"]*/.exec(problem.advice)?.[0] ?? '';
    const value = figures[name];
    return typeof value === 'number' ? (UNITS[name] ?? count)(value) : (value ?? '');
  };
  const names = [figures.group ?? figures.subject, figures.topic].filter(Boolean).join('，');
  const chinese = CHINESE_PROBLEMS[problem.id]?.map((words) => words.replace(/\{(\w+)\}/g, shown));
  const [text = names ? `${title}：${names}` : title, advice = ''] = chinese ?? [];
  return { text: visible(text), advice: visible(advice) };
}
