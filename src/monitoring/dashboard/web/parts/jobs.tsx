// Shows a group's jobs: a filter, the actions on what the filter selects, and one page of the list. The address holds the
// filter and the page.

import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { GroupDetail, JobPage } from '../../api.ts';
import { get, type Loaded, Shared, usePolling } from '../requests.ts';
import { type Query, refine } from '../route.ts';
import { count, type Phrase, t, visible } from '../text.ts';
import { Card, Progress } from './basics.tsx';
import { ActionButtons, ActionDialog, type JobRequest } from './job-actions.tsx';
import { JobList } from './job-list.tsx';
import { OldestJobs } from './oldest-jobs.tsx';

/** For each answer the brokers go through all jobs of the group, so the page asks seldom. */
export const JOBS_INTERVAL_MS = 5000;
const UNLISTED: Record<NonNullable<JobPage['unlisted']>, Phrase> = {
  pulls:
    'This group pulls, so the broker tracks only its offsets, and failed messages are retried as scheduled. To control individual jobs, consume with a Worker or another consumer that pops.',
  unsupported: 'A broker runs RocketMQ, which can neither search nor change single jobs.',
  uncounted: 'A broker is still counting its unfinished jobs. They appear here when it has finished.',
  'hidden-topics': 'The jobs of the topics that you may not see are left out.',
};
const NO_FILTER: Query = {
  topic: undefined,
  state: undefined,
  msgId: undefined,
  key: undefined,
  shardingKey: undefined,
  error: undefined,
  kind: undefined,
};
const TEXT_FIELDS = {
  msgId: 'Id',
  key: 'Key',
  shardingKey: 'Sharding key',
  error: 'Error contains',
  kind: 'Whole error',
} as const;

function selectionIn(values: Query): Query {
  return Object.fromEntries(Object.entries(values).filter(([name, value]) => Object.hasOwn(NO_FILTER, name) && value));
}

/** Replaces the whole filter, and goes to the first page. */
export function selectJobs(selection: Query): void {
  refine({ ...NO_FILTER, ...selection, after: undefined });
}

/** `all` is the first page without a filter, which the page of the group has loaded already. */
export function Jobs({ all, detail, query }: { all: Loaded<JobPage>; detail: GroupDetail; query: Query }) {
  const { asUser, paused } = useContext(Shared);
  const group = detail.group.name;
  const selection = selectionIn(query);
  const isFiltered = Object.keys(selection).length > 0;
  const wanted = isFiltered || query.after ? { name: group, ...selection, after: query.after } : undefined;
  const load = async () => wanted && (await get('jobs', wanted));
  const narrowed = usePolling(JSON.stringify([wanted]), load, wanted && !paused ? JOBS_INTERVAL_MS : 0);
  const loaded = wanted ? narrowed : all;
  const { list, unlisted } = loaded.data ?? {};

  // The form may differ from the address, until it is submitted.
  const [form, setForm] = useState(selection);
  useLayoutEffect(() => setForm(selection), [JSON.stringify(selection)]);
  // The dialog belongs to no row, so that it can show the result after the job has left the list.
  const [request, setRequest] = useState<JobRequest>();
  const ask = (asked: JobRequest) => asUser(() => setRequest(asked));
  const actOnForm = (action: JobRequest['action']) => {
    selectJobs(form);
    ask({ action, selection: selectionIn(form) });
  };
  const listBox = useRef<HTMLDivElement>(null);
  const closeDialog = (hasChanged: boolean) => {
    setRequest(undefined);
    // The browser would return the focus to the button of a row that is about to vanish.
    if (hasChanged && request?.job) setTimeout(() => listBox.current?.focus());
  };
  const selected = isFiltered && (
    <span class="row">
      {list && t('Selected: {0} running, {1} waiting', count(list.running), count(list.waiting))}
      <button type="button" class="link" onClick={() => selectJobs({})}>
        {t('Clear the filter')}
      </button>
    </span>
  );
  return (
    <>
      <Card title={t('Jobs')} note={selected}>
        {(list || isFiltered) && (
          <div class="job-tools">
            <JobFilter topics={detail.topics} form={form} onChange={setForm} />
            <div class="row">
              <ActionButtons onAction={actOnForm} />
            </div>
          </div>
        )}
        <Progress of={loaded} />
        {unlisted && <p class="muted">{t(UNLISTED[unlisted])}</p>}
        <div ref={listBox} tabIndex={-1} class="job-list">
          {list && <JobList list={list} detail={detail} after={query.after} onRequest={ask} />}
        </div>
      </Card>
      {request && <ActionDialog detail={detail} request={request} onClose={closeDialog} />}
      {unlisted === 'unsupported' && <OldestJobs detail={detail} />}
    </>
  );
}

function JobFilter({ topics, form, onChange }: { topics: string[]; form: Query; onChange(form: Query): void }) {
  const own = topics.filter((name) => !name.startsWith('%RETRY%'));
  const choices = new Set(form.topic ? [...own, form.topic] : own);
  const control = (name: string, label: Phrase) => ({
    name,
    'aria-label': t(label),
    value: form[name] ?? '',
    onInput: (event: { currentTarget: { value: string } }) => onChange({ ...form, [name]: event.currentTarget.value }),
  });
  const submit = (event: Event) => {
    event.preventDefault();
    selectJobs(form);
  };
  return (
    <search>
      <form onSubmit={submit}>
        <select {...control('topic', 'Topic')}>
          <option value="">{t('All topics')}</option>
          {Array.from(choices, (name) => (
            <option key={name} value={name}>
              {visible(name)}
            </option>
          ))}
        </select>
        <select {...control('state', 'State')}>
          <option value="">{t('All states')}</option>
          <option value="running">{t('running')}</option>
          <option value="waiting">{t('waiting')}</option>
        </select>
        {Object.entries(TEXT_FIELDS).map(([name, label]) => (
          <input key={name} placeholder={t(label)} {...control(name, label)} />
        ))}
        <button type="submit">{t('Filter')}</button>
      </form>
    </search>
  );
}
