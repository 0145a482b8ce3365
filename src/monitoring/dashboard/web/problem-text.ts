// Puts a finding into the user's language.

import type { Problem } from '../api.ts';
import { CHINESE_PROBLEMS } from './chinese.ts';
import { CHINESE_FINDINGS } from './chinese-events.ts';
import { fieldsOf } from './merge-problems.ts';
import { bytes, count, duration, isChinese, visible } from './text.ts';

const percent = (fraction: number) => `${count(100 * fraction)}%`;
const UNITS: Record<string, (value: number) => string> = {
  bytes,
  ms: (ms) => (ms < 1000 ? `${count(ms)} ms` : duration(ms)),
  fullInMs: duration,
  used: percent,
  fullAt: percent,
};

/** Returns what is wrong and what helps. A finding without a Chinese text gets its Chinese name, and no advice. */
export function wordsOf(problem: Problem): { text: string; advice: string } {
  const figures = fieldsOf(problem);
  const title = CHINESE_FINDINGS[problem.id];
  if (!isChinese() || title === undefined) return { text: visible(problem.text), advice: visible(problem.advice) };
  const shown = (_: string, name: string) => {
    // The English advice has the command, in which the server has quoted the name for a shell.
    if (name === 'replay') return /gantry dead-letters replay [^"]*/.exec(problem.advice)?.[0] ?? '';
    if (name === 'commands') return problem.advice.match(/(?<=")gantry [^"]*/g)?.join('；') ?? '';
    const value = figures[name] ?? (name === 'fullInMs' ? '未知' : undefined);
    return typeof value === 'number' ? (UNITS[name] ?? count)(value) : (value ?? '');
  };
  const names = [figures.group ?? figures.subject, figures.topic].filter(Boolean).join('，');
  const chinese = CHINESE_PROBLEMS[problem.id]?.map((words) => words.replace(/\{(\w+)\}/g, shown));
  const [text = names ? `${title}：${names}` : title, advice = ''] = chinese ?? [];
  return { text: visible(text), advice: visible(advice) };
}
