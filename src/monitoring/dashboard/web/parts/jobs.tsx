// Shows a group's jobs: the counts by error, a filter, and one page of the list. The address holds the filter and the page.

import { useRef, useState } from 'preact/hooks';
import type { GroupDetail, JobInfo, JobList, JobPage } from '../../api.ts';
import { useRead } from '../requests.ts';
import { link, type Query, refine } from '../route.ts';
import { count, dateTime, type Phrase, t, visible } from '../text.ts';
import { Amount, Card, Name, Progress } from './basics.tsx';
import { Field, Form, InputField } from './forms.tsx';
import { JobActions, SELECTORS } from './job-actions.tsx';
import { OldestJobs } from './oldest-jobs.tsx';
import { Table } from './table.tsx';

/** For each answer the brokers go through all jobs of the group, so the page asks seldom. */
const INTERVAL_MS = 5000;
const UNLISTED: Record<NonNullable<JobPage['unlisted']>, Phrase> = {
  pulls:
    'This group pulls, so the broker does not know its single jobs, and their retries come at their time. To control single jobs, consume with a Worker or another consumer that pops.',
  unsupported: 'A broker runs RocketMQ or an older Gantry, which can neither search nor change single jobs.',
  uncounted: 'A broker is still counting its unfinished jobs. They appear here when it has finished.',
  'hidden-topics': 'You may not see all topics of this group. Choose one.',
};
const NO_FILTER = Object.fromEntries(Object.keys(SELECTORS).map((name) => [name, undefined]));

function select(values: Query): void {
  refine({ ...values, after: undefined });
}

export function Jobs({ detail, query }: { detail: GroupDetail; query: Query }) {
  const group = detail.group.name;
  const selection = Object.fromEntries(Object.entries(query).filter(([name, value]) => name in NO_FILTER && value));
  const loaded = useRead('jobs', { name: group, ...selection, after: query.after }, INTERVAL_MS);
  const { list, unlisted } = loaded.data ?? {};
  const isFiltered = Object.keys(selection).length > 0;
  const totals = list && t('Running: {0}. Waiting: {1}.', count(list.running), count(list.waiting));
  return (
    <>
      {list && list.errors.length > 0 && <Errors list={list} />}
      <Card title={t('Jobs')} note={totals}>
        {(list || isFiltered || unlisted === 'hidden-topics') && (
          <JobFilter key={JSON.stringify(selection)} topics={detail.topics} selection={selection} />
        )}
        <Progress of={loaded} />
        {unlisted && <p class="muted">{t(UNLISTED[unlisted])}</p>}
        <div class="row">
          <JobActions group={group} selection={selection} isOffered={!!list && list.waiting + list.held > 0} />
          {isFiltered && (
            <button type="button" onClick={() => select(NO_FILTER)}>
              {t('Clear the filter')}
            </button>
          )}
        </div>
        {list && <JobTable list={list} after={query.after} />}
      </Card>
      {unlisted === 'unsupported' && <OldestJobs detail={detail} />}
    </>
  );
}

function Errors({ list: { errors, waiting } }: { list: JobList }) {
  const counts = errors.map((row) => row.count);
  const others = counts.reduce((rest, one) => rest - one, waiting);
  const errorLink = (error: string) => (
    <button type="button" class="link" onClick={() => select({ error })}>
      {visible(error)}
    </button>
  );
  return (
    <Card title={t('Errors of the waiting jobs')} note={others > 0 && t('With other errors: {0}', count(others))}>
      <Table
        rows={errors}
        id={({ error }) => JSON.stringify([error])}
        columns={[
          {
            title: 'Last error',
            class: 'name',
            cell: ({ error }) => (error ? errorLink(error) : t('No error was recorded')),
          },
          { title: 'Jobs', class: 'number', cell: (row) => <Amount value={row.count} among={counts} /> },
        ]}
      />
    </Card>
  );
}

function JobFilter({ topics, selection }: { topics: string[]; selection: Query }) {
  const [topic, setTopic] = useState(selection.topic ?? '');
  const [state, setState] = useState(selection.state ?? '');
  const own = topics.filter((name) => !name.startsWith('%RETRY%'));
  const choices = new Set(selection.topic === undefined ? own : [...own, selection.topic]);
  return (
    <search>
      <Form action={t('Filter')} onSubmit={select}>
        <Field label={t('Topic')}>
          <select name="topic" value={topic} onInput={(event) => setTopic(event.currentTarget.value)}>
            <option value="">{t('all')}</option>
            {Array.from(choices, (name) => (
              <option key={name} value={name}>
                {visible(name)}
              </option>
            ))}
          </select>
        </Field>
        <Field label={t('State')}>
          <select name="state" value={state} onInput={(event) => setState(event.currentTarget.value)}>
            <option value="">{t('all')}</option>
            <option value="running">{t('running')}</option>
            <option value="waiting">{t('waits for a retry')}</option>
          </select>
        </Field>
        {(['msgId', 'key', 'error'] as const).map((name) => (
          <InputField key={name} label={t(SELECTORS[name])} name={name} defaultValue={selection[name]} />
        ))}
      </Form>
    </search>
  );
}

function stateOf({ consumer, dueMs, state }: JobInfo): string {
  if (state === 'waiting') return t('is retried at {0}', dateTime(dueMs));
  return consumer === undefined ? t('running') : t('runs at {0}', consumer);
}

function JobTable({ list, after }: { list: JobList; after: string | undefined }) {
  const nameOf = ({ key, msgId: id, topic }: JobInfo) =>
    id === undefined ? key || '–' : <a href={link('messages', { by: 'id', id, topic })}>{visible(key || id)}</a>;
  return (
    <>
      {list.notes.map((note) => (
        <p key={note} class="notice">
          {visible(note)}.
        </p>
      ))}
      {list.ready > 0 && (
        <p class="muted">
          {t('Retries that are due and go to the next consumer are not included: {0}.', count(list.ready))}
        </p>
      )}
      <Table
        rows={list.jobs}
        id={(job) => list.jobs.indexOf(job)}
        empty="No job found."
        columns={[
          { title: 'Key', class: 'clipped', cell: nameOf },
          { title: 'Topic', class: 'clipped extra', cell: (job) => <Name of="topic" name={job.topic} /> },
          { title: 'Attempt', class: 'number extra', cell: (job) => count(job.attempt) },
          { title: 'State', cell: stateOf },
          { title: 'Last error', class: 'sentence', cell: (job) => job.lastError ?? '–' },
        ]}
      />
      <JobPager after={after} next={list.next} />
    </>
  );
}

/** The brokers can only go forward, so this remembers the way back. After a reload, that leads to the first page. */
function JobPager({ after, next }: Record<'after' | 'next', string | undefined>) {
  const before = useRef(new Map<string | undefined, string | undefined>()).current;
  if (after === undefined && next === undefined) return null;
  const forward = () => {
    before.set(next, after);
    refine({ after: next });
  };
  return (
    <div class="row end">
      <button type="button" disabled={after === undefined} onClick={() => refine({ after: before.get(after) })}>
        {t('Previous')}
      </button>
      <button type="button" disabled={next === undefined || next === after} onClick={forward}>
        {t('Next')}
      </button>
    </div>
  );
}
