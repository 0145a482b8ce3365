// Lists one page of jobs. A row opens in place, and then shows the job's body, its whole error and its actions.

import { useState } from 'preact/hooks';
import type { GroupDetail, ListedJob, ListedJobs, Place } from '../../api.ts';
import { get, usePolling } from '../requests.ts';
import { link, withQuery } from '../route.ts';
import { count, dateTime, indented, type Phrase, t, visible } from '../text.ts';
import { Facts, Failure, Progress } from './basics.tsx';
import { ActionButtons, type JobRequest } from './job-actions.tsx';
import { CursorPager } from './table.tsx';

interface ListContext {
  detail: GroupDetail;
  onRequest(request: JobRequest): void;
}

export function JobList({ list, after, ...context }: ListContext & { list: ListedJobs; after: string | undefined }) {
  return (
    <>
      {list.notes.map((note) => (
        <p key={note} class="notice">
          {visible(note)}.
        </p>
      ))}
      {list.jobs.length === 0 ? (
        <p class="empty">{t('No job found.')}</p>
      ) : (
        <div>
          <div class="job-line muted extra" aria-hidden="true">
            <span>{t('Key')}</span>
            <span>{t('State')}</span>
            <span>{t('Failed attempts')}</span>
            <span>{t('Next attempt')}</span>
            <span>{t('Last error')}</span>
          </div>
          {list.jobs.map((job) => (
            <JobRow key={JSON.stringify([job.brokerName, job.msgId, job.record ?? job.dueMs])} job={job} {...context} />
          ))}
        </div>
      )}
      {list.ready > 0 && (
        <p class="muted">
          {t('Retries that are due and go to the next consumer are not included: {0}.', count(list.ready))}
        </p>
      )}
      <CursorPager after={after} next={list.next} />
    </>
  );
}

function JobRow({ job, ...context }: ListContext & { job: ListedJob }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <details class="job" onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary class="job-line">
        <b class="line">{visible(job.key || job.msgId || '–')}</b>
        <span>{t(job.state)}</span>
        <span class="extra">{count(job.attempt && job.attempt - 1)}</span>
        <span class="extra">{job.state === 'waiting' ? dateTime(job.dueMs) : '–'}</span>
        <span class="line">{visible(job.lastError ?? '–')}</span>
      </summary>
      {isOpen && <OpenJob job={job} {...context} />}
    </details>
  );
}

function placeOf({ brokerName: broker, record }: ListedJob): Place | undefined {
  return record && { broker, topic: record.topic, queue: record.queueId, offset: record.queueOffset };
}

/** Returns how many later messages of its key a job holds back. A broker tells that only for its oldest blocked keys. */
function heldBackBy({ brokerName, record }: ListedJob, { rows }: GroupDetail): number | undefined {
  const queues = rows.filter(({ queue, topic }) => topic === record?.topic && queue === record.queueId);
  const own = queues.find(({ broker }) => broker === brokerName) ?? queues.find(({ broker }) => broker === undefined);
  return own?.blockedKeys?.find(({ offset }) => offset === record?.queueOffset)?.waiting;
}

function OpenJob({ detail, job, onRequest }: ListContext & { job: ListedJob }) {
  const { attempt, dueMs, lastError, msgId, state, topic } = job;
  const place = placeOf(job);
  // The body comes from the same request as on the page of a message, and so needs the same right.
  const loaded = usePolling(withQuery('', place ?? {}), async () => place && (await get('message', place)), 0);
  const { body, properties } = loaded.data ?? {};
  const property = (name: string) => properties?.find(([own]) => own === name)?.[1];
  const facts: Array<[Phrase, string | number | undefined]> = [
    ['Id', msgId],
    ['Topic', topic],
    ['Keys', properties ? property('KEYS') : job.key],
    ['Sharding key', property('__SHARDINGKEY')],
    ['Messages held back', heldBackBy(job, detail)],
    ['Failed attempts', attempt && attempt - 1],
    [state === 'waiting' ? 'Next attempt' : 'Invisible until', dateTime(dueMs)],
    ['Consumer', job.consumer],
    ['Last error', lastError],
  ];
  const selection = { topic, msgId: job.record?.exactId ?? msgId };
  return (
    <div class="open-job">
      <Facts rows={facts.flatMap(([label, value]) => (value === undefined ? [] : [[t(label), value]]))} />
      <section aria-label={t('Body')}>
        {place ? (
          <Progress of={loaded} />
        ) : (
          <p class="muted">{t('The body cannot be shown: the message is unreadable.')}</p>
        )}
        <Failure error={body?.fault} />
        {body?.text !== undefined && <pre>{visible(indented(body.text))}</pre>}
        {body && (body.cut || body.text === undefined) && (
          <p class="muted">{t('The body is long or is not text. Open the message to download all of it.')}</p>
        )}
      </section>
      {/* Without an id, the selection would be every job of the topic. */}
      {msgId !== undefined && (
        <div class="row">
          <ActionButtons onAction={(action) => onRequest({ action, selection, job: { ...job, place } })} />
          <a href={place ? link('message', place) : link('messages', { by: 'id', id: msgId, topic })}>
            {t('Open the message')}
          </a>
        </div>
      )}
    </div>
  );
}
