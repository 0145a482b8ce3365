import { useContext } from 'preact/hooks';
import type { Problem } from '../../api.ts';
import { CHINESE_PROBLEMS } from '../chinese.ts';
import { CHINESE_FINDINGS } from '../chinese-events.ts';
import { get, Shared, usePolling } from '../requests.ts';
import { link, type Values } from '../route.ts';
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
const ABOUT_FAILURES = ['messages-failing', 'messages-not-acknowledged', 'message-keeps-failing', 'keys-blocked'];
const TO_THE_LOG = /(Read|Look for [^.]* in) the consumer's log\.|请在消费者日志中[^。]*。/;
const ERRORS_INTERVAL_MS = 10_000;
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
      {worst.map((problem) => (
        <OpenNotice key={JSON.stringify([problem.id, problem.place, failuresOf(problem)])} problem={problem} />
      ))}
      {rest.length > 0 && (
        <details>
          <summary>{t('More findings: {0}', rest.length)}</summary>
          {rest.map(Notice)}
        </details>
      )}
    </>
  );
}

/** Selects the jobs whose failures a finding is about, if it is such a finding. */
function failuresOf({ figures, id }: Problem): Values | undefined {
  if (!ABOUT_FAILURES.includes(id)) return undefined;
  const [topic, name] = `${figures.subject}`.split('@');
  return figures.group === undefined ? { name, topic } : { name: figures.group, msgId: figures.msgId };
}

/** Only the open findings ask for the errors, because each answer takes a scan of the group's jobs. */
function OpenNotice({ problem }: { problem: Problem }) {
  const { paused } = useContext(Shared);
  const selection = failuresOf(problem);
  const load = async () => selection && (await get('jobs', selection)).list;
  const { data } = usePolling('', load, selection && !paused ? ERRORS_INTERVAL_MS : 0);
  const error = data?.errors.find((one) => one.error)?.error;
  if (error === undefined) return Notice(problem);
  return Notice({ ...problem, known: { error, href: link('group', selection) } });
}

/** A `known` error replaces the advice to look for it in the consumer's log. */
export function Notice({ known, ...problem }: Problem & { known?: { error: string; href: string } }) {
  const [text, whole] = wordsOf(problem);
  const advice = known === undefined ? whole : whole!.replace(TO_THE_LOG, '');
  return (
    <div class={`notice ${TONES[problem.severity]}`}>
      <b>{text}</b>
      {known && (
        <p>
          {t('Most frequent error:')} <a href={known.href}>{visible(known.error)}</a>
        </p>
      )}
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
