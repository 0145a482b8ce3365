import { useContext } from 'preact/hooks';
import type { JobCounts, Problem } from '../../api.ts';
import { fieldsOf, type MergedProblem, merged } from '../merge-problems.ts';
import { wordsOf } from '../problem-text.ts';
import { get, Shared, usePolling } from '../requests.ts';
import { currentRoute, link, type Values } from '../route.ts';
import { isChinese, type Phrase, t, visible } from '../text.ts';
import { type Children, Name } from './basics.tsx';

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
const TO_THE_LOG = /consumer's log|消费者日志/;
/** The page of a group has a button or a table for each of these commands. */
const TO_A_COMMAND = /gantry (dead-letters|jobs|lag|reset|trace)/;
const WITH_JOBS: Phrase = 'Open a job below to see its body and error. You can then retry, dead-letter or drop it.';
const WITH_DEAD_LETTERS: Phrase =
  'Click the number of dead letters to read them, and replay them once the cause is fixed.';
/** On the page of a group, these take the place of the advice to run such a command. */
const PAGE_ADVICE: Record<string, Phrase> = {
  'consumers-behind': 'The queues below show the lag, and “Reset offsets” skips messages.',
  'consumer-stuck': 'To let a queue go on without its next message, use “Move to dead letters” below.',
  'dead-letters-waiting': WITH_DEAD_LETTERS,
  'dead-letters-growing': WITH_DEAD_LETTERS,
};
const ERRORS_INTERVAL_MS = 10_000;
const TONES = { error: 'bad', warning: 'warn', note: '' };

export const isNote = (problem: Problem): boolean => problem.severity === 'note';

function withoutSentences(text: string, unwanted: RegExp): string {
  const sentences = text.split(/(?<=\. |。)/);
  return sentences.filter((sentence) => !unwanted.test(sentence)).join('');
}

/** Shows the worst problems, and folds the rest away. */
export function Problems({ problems }: { problems: Problem[] }) {
  const all = merged(problems);
  const worst = all.slice(0, OPEN_PROBLEMS).filter((problem) => !isNote(problem));
  const rest = all.slice(worst.length);
  return (
    <>
      {worst.map((problem) => (
        <OpenNotice key={JSON.stringify([problem.id, problem.place, failuresOf(problem)])} problem={problem} />
      ))}
      {rest.length > 0 && (
        <details>
          <summary>{t('More findings: {0}', rest.length)}</summary>
          {rest.map((problem) => (
            <Notice key={problem.identity} problem={problem} />
          ))}
        </details>
      )}
    </>
  );
}

/** While a group has jobs, its findings are folded to one line, so that the jobs begin on the first screen. */
export function GroupProblems({ counts, problems }: { counts: JobCounts | undefined; problems: Problem[] }) {
  const { home } = useContext(Shared);
  const hasJobs = counts !== undefined && counts.running + counts.waiting > 0;
  const showsErrors = counts?.errors.some(({ error }) => error) === true;
  const all = merged(problems);
  const worst = all.find((problem) => !isNote(problem)) ?? all[0];
  if (worst === undefined) return null;
  const notices = all.map((problem) => (
    <Notice key={problem.identity} problem={problem} advice={pageAdvice(problem, hasJobs, showsErrors)} />
  ));
  if (!hasJobs) return notices;
  return (
    <details class="findings">
      <summary class={`notice line ${TONES[worst.severity]}`}>
        <b>{t('Findings: {0}', all.length)}</b>{' '}
        <span>
          {wordsOf(worst).text} {worst.reports.length > 1 && !worst.isTotal && `(${visible(worst.place ?? home)})`}
        </span>
      </summary>
      {notices}
    </details>
  );
}

function pageAdvice(problem: Problem, hasJobs: boolean, showsErrors: boolean): string {
  const isAboutJobs = hasJobs && ABOUT_FAILURES.includes(problem.id);
  const whole = wordsOf(problem).advice;
  const advice = isAboutJobs && showsErrors ? withoutSentences(whole, TO_THE_LOG) : whole;
  const own = isAboutJobs ? WITH_JOBS : TO_A_COMMAND.test(problem.advice) && PAGE_ADVICE[problem.id];
  return own ? `${t(own)} ${withoutSentences(advice, TO_A_COMMAND)}` : advice;
}

/** Selects the jobs whose failures a finding is about, if it is such a finding. */
function failuresOf(problem: Problem): Values | undefined {
  if (!ABOUT_FAILURES.includes(problem.id)) return undefined;
  const { group: name, msgId, topic } = fieldsOf(problem);
  return problem.figures.group === undefined ? { name, topic } : { name, msgId };
}

/**
 * Adds the most frequent error, in place of the advice to look for it in the consumer's log. Only the open findings ask
 * for the errors, because each answer takes a scan of the group's jobs.
 */
function OpenNotice({ problem }: { problem: MergedProblem }) {
  const { paused } = useContext(Shared);
  const selection = failuresOf(problem);
  const load = async () => selection && (await get('jobs', selection)).list;
  const { data } = usePolling('', load, selection && !paused ? ERRORS_INTERVAL_MS : 0);
  const error = data?.errors.find((one) => one.error)?.error;
  if (error === undefined) return <Notice problem={problem} />;
  return (
    <Notice problem={problem} advice={withoutSentences(wordsOf(problem).advice, TO_THE_LOG)}>
      <p>
        {t('Most frequent error:')} <a href={link('group', selection)}>{visible(error)}</a>
      </p>
    </Notice>
  );
}

export function Notice({ problem, advice, children }: { problem: MergedProblem; advice?: string } & Children) {
  const { home } = useContext(Shared);
  const { reports } = problem;
  const words = wordsOf(problem);
  const placeOf = ({ place = home }: Problem) => visible(place);
  const same = reports.filter((report) => problem.isTotal || wordsOf(report).text === words.text);
  const others = reports.filter((report) => !same.includes(report));
  const linksToGroup = ABOUT_GROUPS.includes(problem.id) && currentRoute().page !== 'group';
  const places = same.map(placeOf).join(', ');
  const isOfEach = same.length > 1 && !problem.isTotal;
  const placed = isOfEach ? t('On each of {0}: {1}', places, words.text) : `${places}: ${words.text}`;
  const isOnlyHere = reports.length === 1 && problem.place === undefined;
  return (
    <div class={`notice ${TONES[problem.severity]}`}>
      <b>{isOnlyHere ? words.text : placed}</b>
      {children}
      <p>
        {advice ?? words.advice} {linksToGroup && <Name of="group" name={`${problem.figures.group}`} />}
      </p>
      {others.length > 0 && (
        <details>
          <summary>{t('Also on {0}, with other figures', others.map(placeOf).join(', '))}</summary>
          {others.map((report) => (
            <p key={report.place}>{`${placeOf(report)}: ${wordsOf(report).text}`}</p>
          ))}
        </details>
      )}
      {isChinese() && (
        <details>
          <summary>{t('Details in English')}</summary>
          {reports.map((report) => (
            <p key={report.place} lang="en">
              {visible(`${placeOf(report)}: ${report.text} ${report.advice}`)}
            </p>
          ))}
        </details>
      )}
      <p class="muted">
        <a href={problem.runbook.replace(/^[^#]*/, 'runbooks.html')} target="_blank" rel="noopener">
          {t('Runbook: {0}', problem.runbook)}
        </a>
      </p>
    </div>
  );
}
