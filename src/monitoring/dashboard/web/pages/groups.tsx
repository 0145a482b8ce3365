import { useContext, useState } from 'preact/hooks';
import type { GroupDetail, GroupQueue, GroupRow } from '../../api.ts';
import { Amount, BrokerBadge, Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { Change, Dialog } from '../parts/forms.tsx';
import { OrderChange } from '../parts/group-order.tsx';
import { GroupState, LagTrend, reasonOf } from '../parts/group-state.tsx';
import { JobSummary } from '../parts/job-summary.tsx';
import { JOBS_INTERVAL_MS, Jobs } from '../parts/jobs.tsx';
import { MoveForm } from '../parts/message-actions.tsx';
import { Plot, remember } from '../parts/plot.tsx';
import { GroupProblems } from '../parts/problems.tsx';
import { ResetForm } from '../parts/reset.tsx';
import { type Column, Filter, Pager, Table } from '../parts/table.tsx';
import { Shared, useRead } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { count, duration, type Phrase, t, visible } from '../text.ts';

const deadLettersOf = (group: GroupRow) => link('dead-letters', { name: group.name });

export function GroupsPage({ query }: { query: Query }) {
  const sort = query.sort ?? 'state';
  const loaded = useRead('groups', { ...query, sort });
  return (
    <>
      <Heading title={t('Groups')}>
        <Filter query={query} />
      </Heading>
      <Progress of={loaded} />
      {loaded.data && (
        <Card>
          <GroupTable rows={loaded.data.rows} sortedBy={sort} empty="No group found." />
          <Pager of={loaded.data} />
        </Card>
      )}
    </>
  );
}

/** The overview has no room for these columns. */
const details: Column<GroupRow>[] = [
  { title: 'Clients', sort: 'clients', class: 'number', cell: (row) => count(row.clients) },
  {
    title: 'Dead letters',
    sort: 'deadLettersWaiting',
    class: 'number',
    cell: (row) => (row.deadLetters > 0 ? <a href={deadLettersOf(row)}>{count(row.deadLettersWaiting)}</a> : 0),
  },
];
const trend: Column<GroupRow> = { title: 'Last 15 minutes', cell: (row) => <LagTrend group={row} /> };

export function GroupTable(props: { rows: GroupRow[]; sortedBy?: string; empty: Phrase }) {
  const lags = props.rows.map((row) => row.lag);
  return (
    <Table
      {...props}
      id={(row) => row.name}
      columns={[
        { title: 'Group', sort: 'name', cell: (row) => <Name of="group" name={row.name} /> },
        { title: 'State', sort: 'state', cell: (row) => <GroupState group={row} /> },
        ...(props.sortedBy === undefined ? [] : details),
        {
          title: 'Oldest message',
          sort: 'ageMs',
          class: 'number',
          cell: ({ ageMs }) => (ageMs === undefined ? '–' : duration(ageMs)),
        },
        {
          title: 'Lag',
          sort: 'lag',
          class: 'number',
          cell: (row) => (row.uncounted ? '–' : <Amount value={row.lag} among={lags} isEstimate={row.isEstimate} />),
        },
        ...(props.sortedBy === undefined ? [] : [trend]),
      ]}
    />
  );
}

function Presence({ group }: { group: GroupRow }) {
  if (group.disabled) return <span class="badge bad">consumeEnable=false</span>;
  if (group.clients > 0) return <span class="badge good">{t('{0} online', group.clients)}</span>;
  return <span class={`badge ${group.lag > 0 ? 'warn' : ''}`}>{t('none online')}</span>;
}

export function GroupPage({ query }: { query: Query }) {
  const loaded = useRead('group', { name: query.name, page: query.page });
  const jobs = useRead('jobs', { name: query.name }, JOBS_INTERVAL_MS);
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const { group, topics } = data;
  const counts = jobs.data?.list;
  const shown = (value: number) => (group.uncounted ? t('unknown') : count(value));
  return (
    <>
      <Heading
        title={group.name}
        note={
          <>
            {t('Group')} · {t('Lag')}: {group.isEstimate && '~'}
            {shown(group.lag)} · <Presence group={group} /> <GroupState group={group} />{' '}
            <span class="extra">{reasonOf(group)}</span>
          </>
        }
      >
        <a class="button" href={link('events', { group: group.name })}>
          {t('Events')}
        </a>
        {!group.system && <OrderChange detail={data} />}
        {topics.length > 0 && (
          <Change title={t('Reset offsets')} isPrimary={false}>
            <ResetForm group={group.name} topics={topics} />
          </Change>
        )}
      </Heading>
      <Progress of={loaded} />
      <GroupProblems problems={data.problems} counts={counts} />
      {jobs.data?.unlisted === 'hidden-topics' && (
        <p class="notice">
          {t('The figures on this page leave out the topics that you may not see.')} {visible(jobs.data.refusal ?? '')}
        </p>
      )}
      <JobSummary counts={counts} detail={data} />
      {(topics.length > 0 || jobs.data?.unlisted !== 'hidden-topics') && (
        <Jobs all={jobs} detail={data} query={query} />
      )}
      <Queues detail={data} />
      <div class="columns">
        <Card title={t('Lag')}>
          <Plot lines={[t('Lag')]} points={remember(`group ${group.name}`, [data.now, group.lag])} />
        </Card>
        <Card title={t('Clients')}>
          <Table
            rows={data.clients}
            id={(row) => row.address}
            empty="No client is connected."
            columns={[
              { title: 'Id', cell: (row) => row.id, class: 'name' },
              { title: 'Address', cell: (row) => row.address },
              { title: 'Library', class: 'name', cell: (row) => row.library ?? row.language },
            ]}
          />
        </Card>
      </div>
    </>
  );
}

function Queues({ detail }: { detail: GroupDetail }) {
  const { asUser } = useContext(Shared);
  const [skip, setSkip] = useState<GroupQueue>();
  const [move, setMove] = useState<GroupQueue>();
  // Skipping is a reset, which would repeat the finished messages of other keys.
  const isByKey = detail.order === 'key';
  const lags = detail.rows.map((row) => row.lag);
  const next = (row: GroupQueue) =>
    row.ageMs !== undefined && (
      <span class="row">
        <a href={link('message', { broker: row.broker, topic: row.topic, queue: row.queue, offset: row.offset })}>
          {t('{0} old', duration(row.ageMs))}
        </a>
        <button type="button" onClick={() => asUser(() => setMove(row))}>
          {t('Move to dead letters')}
        </button>
        {!isByKey && (
          <button type="button" onClick={() => asUser(() => setSkip(row))}>
            {t('Skip')}
          </button>
        )}
      </span>
    );
  return (
    <Card title={t('Queues')}>
      <Table
        rows={detail.rows}
        id={(row) => `${row.broker} ${row.topic} ${row.queue}`}
        empty="No queue to show."
        columns={[
          {
            title: 'Queue',
            cell: (row) => (
              <>
                <Name of="topic" name={row.topic} /> / {row.queue} <BrokerBadge name={row.broker} />
              </>
            ),
          },
          { title: 'Offset', class: 'number', cell: (row) => count(row.offset) },
          { title: 'End offset', class: 'number', cell: (row) => count(row.max) },
          { title: 'Running or waiting', class: 'number', cell: (row) => count(row.inFlight) },
          {
            title: 'Lag',
            class: 'number',
            cell: (row) => <Amount value={row.lag} among={lags} isEstimate={row.isEstimate} />,
          },
          { title: 'Next message', class: 'number actions', cell: next },
        ]}
      />
      <Pager of={detail} />
      {move && (
        <Dialog title={t('Move to dead letters')} onClose={() => setMove(undefined)}>
          <MoveForm group={detail.group.name} isByKey={isByKey} place={move} />
        </Dialog>
      )}
      {skip && (
        <Dialog title={t('Reset offsets')} onClose={() => setSkip(undefined)}>
          <ResetForm group={detail.group.name} topics={[skip.topic]} skip={skip} />
        </Dialog>
      )}
    </Card>
  );
}
