import type { Problem } from '../../api.ts';
import { CHINESE_PROBLEMS } from '../chinese.ts';
import { CHINESE_FINDINGS } from '../chinese-events.ts';
import { bytes, count, duration, isChinese, t, visible } from '../text.ts';
import { Name } from './basics.tsx';

const OPEN_PROBLEMS = 2;
const ABOUT_GROUPS = [
  'consumers-behind',
  'queues-not-read',
  'queues-not-readable',
  'consumer-stuck',
  'keys-blocked',
  'too-many-open-keys',
  'message-keeps-failing',
  'dead-letters-waiting',
  'dead-letters-growing',
];
const TONES = { error: 'bad', warning: 'warn', note: '' };
const percent = (fraction: number) => `${count(100 * fraction)}%`;
const UNITS: Record<string, (value: number) => string> = {
  bytes,
  ms: (ms) => (ms < 1000 ? `${count(ms)} ms` : duration(ms)),
  used: percent,
  fullAt: percent,
};

export const isNote = (problem: Problem): boolean => problem.severity === 'note';

/** Returns what is wrong and what helps, in the visitor's language. */
export function wordsOf({ id, text, advice, figures, place }: Problem): string[] {
  const figure = (_: string, name: string) => {
    const value = figures[name];
    return typeof value === 'number' ? (UNITS[name] ?? count)(value) : (value ?? '');
  };
  const chinese = isChinese() && CHINESE_PROBLEMS[id]?.map((words) => words.replace(/\{(\w+)\}/g, figure));
  const title = isChinese() && CHINESE_FINDINGS[id];
  const [what = title ? `${title}：${text}` : text, remedy = advice] = chinese || [];
  return [place === undefined ? what : `${place}: ${what}`, remedy].map(visible);
}

/** Shows the worst problems, and folds the rest away. */
export function Problems({ problems }: { problems: Problem[] }) {
  const worst = problems.slice(0, OPEN_PROBLEMS).filter((problem) => !isNote(problem));
  const rest = problems.slice(worst.length);
  return (
    <>
      {worst.map(Notice)}
      {rest.length > 0 && (
        <details>
          <summary>{t('More findings: {0}', rest.length)}</summary>
          {rest.map(Notice)}
        </details>
      )}
    </>
  );
}

export function Notice(problem: Problem) {
  const [text, advice] = wordsOf(problem);
  return (
    <div class={`notice ${TONES[problem.severity]}`}>
      <b>{text}</b>
      <p>
        {advice} {ABOUT_GROUPS.includes(problem.id) && <Name of="group" name={`${problem.figures.group}`} />}
      </p>
      <p class="muted">
        <a href={problem.runbook.replace(/^[^#]*/, 'runbooks.html')} target="_blank" rel="noopener">
          {t('Runbook: {0}', problem.runbook)}
        </a>
      </p>
    </div>
  );
}
