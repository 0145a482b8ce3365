// Counts all jobs of a group by state and by error, whatever the filter of the list selects.

import { useState } from 'preact/hooks';
import type { GroupDetail, JobCounts } from '../../api.ts';
import { link } from '../route.ts';
import { count, t, visible } from '../text.ts';
import { Amount, Card, Statistic } from './basics.tsx';
import { selectJobs } from './jobs.tsx';

const SHOWN_ERRORS = 5;

/** `counts` is undefined if the brokers cannot list the jobs, as for a group that pulls. */
export function JobSummary({ counts, detail }: { counts: JobCounts | undefined; detail: GroupDetail }) {
  const { group } = detail;
  const shown = (value: number) => (group.uncounted ? t('unknown') : count(value));
  const deadLetters = count(group.deadLettersWaiting);
  return (
    <div class="job-summary">
      <div class="figures">
        <Statistic label={t('Running')}>
          {shown(counts?.running ?? detail.running)}
          {detail.runningRetries > 0 && <small>{t('retries: {0}', shown(detail.runningRetries))}</small>}
        </Statistic>
        <Statistic label={t('Waiting')}>{shown(counts?.waiting ?? detail.retrying)}</Statistic>
        {counts && <Statistic label={t('Due')}>{count(counts.ready)}</Statistic>}
        <Statistic label={t('Dead letters')}>
          {group.deadLetters > 0 ? (
            <a href={link('dead-letters', { name: group.name })} aria-label={`${t('Dead letters')}: ${deadLetters}`}>
              {deadLetters}
            </a>
          ) : (
            deadLetters
          )}
        </Statistic>
      </div>
      {counts && counts.errors.length > 0 && <Errors counts={counts} />}
    </div>
  );
}

function Errors({ counts: { errors, waiting } }: { counts: JobCounts }) {
  const [showsAll, setShowsAll] = useState(false);
  const shown = showsAll ? errors : errors.slice(0, SHOWN_ERRORS);
  const amounts = shown.map((row) => row.count);
  const others = amounts.reduce((rest, amount) => rest - amount, waiting);
  const note = errors.length > SHOWN_ERRORS && (
    <button type="button" class="link" aria-expanded={showsAll} onClick={() => setShowsAll(!showsAll)}>
      {showsAll && others === 0 ? t('Show fewer') : t('Others: {0}', count(others))}
    </button>
  );
  return (
    <Card title={t('Most frequent errors')} note={note}>
      <ul class="errors">
        {shown.map(({ count: jobs, error }) => (
          <li key={JSON.stringify([error])}>
            {error ? (
              <button
                type="button"
                class="link line"
                title={visible(error)}
                onClick={() => selectJobs({ kind: error })}
              >
                {visible(error)}
              </button>
            ) : (
              <span class="line">{t('No error was recorded')}</span>
            )}
            <span>
              <Amount value={jobs} among={amounts} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}
