import { useContext, useState } from 'preact/hooks';
import type { TimedList, WaitingList, WaitingMessage } from '../../api.ts';
import { Card, Heading, Name, Progress, Statistic } from '../parts/basics.tsx';
import { Dialog } from '../parts/forms.tsx';
import { CancelForm } from '../parts/message-actions.tsx';
import { type Column, CursorPager, Table } from '../parts/table.tsx';
import { Shared, useRead } from '../requests.ts';
import type { Query } from '../route.ts';
import { count, dateTime, duration, type Phrase, t } from '../text.ts';
import { BODY_COLUMN, messageLink } from './messages.tsx';

type Columns = Column<WaitingMessage>[];

export function WaitingPage({ query: { after } }: { query: Query }) {
  const { asUser } = useContext(Shared);
  const [chosen, setChosen] = useState<WaitingMessage>();
  const loaded = useRead('waiting', { withoutRetries: 'true', after });
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const topic: Columns[0] = { title: 'Topic', class: 'clipped', cell: (row) => <Name of="topic" name={row.target} /> };
  const delayed: Columns = [
    {
      title: 'Due',
      cell: ({ time }) => t(time < data.now ? '{0} ago' : 'in {0}', duration(Math.abs(time - data.now))),
    },
    { title: 'Time', cell: (row) => dateTime(row.time) },
  ];
  const half: Columns = [
    { title: 'Sent', cell: (row) => t('{0} ago', duration(data.now - row.time)) },
    { title: 'Producer group', class: 'clipped', cell: (row) => row.producerGroup },
    { title: 'Checks', class: 'number', cell: (row) => row.checks },
  ];
  const cancel: Columns[0] = {
    title: 'Action',
    class: 'number actions',
    cell: (row) =>
      !row.target.startsWith('%RETRY%') && (
        <button type="button" onClick={() => asUser(() => setChosen(row))}>
          {t('Cancel delivery')}
        </button>
      ),
  };
  const lists: Array<[Phrase, WaitingList, Columns, Phrase]> = [
    [
      'Delayed by level',
      data.delayed,
      delayed,
      'The next ones of each level. The retries of groups that pull are among them.',
    ],
    ['Timed', data.timed, delayed, 'By the time at which they are due.'],
    ['Half messages', data.half, half, 'The oldest open transactions. End one with: gantry transactions commit ID'],
    ['Given up', data.parked, half, 'Checked too often. Ask again with: gantry transactions recheck ID'],
  ];
  return (
    <>
      <Heading title={t('Waiting')} note={t('Messages that are stored, but that consumers cannot see yet.')} />
      <Progress of={loaded} />
      <div class="figures five">
        <Statistic label={t('Waiting jobs')}>
          {data.retries.uncounted ? t('unknown') : count(data.retries.count)}
        </Statistic>
        {lists.map(([title, list]) => (
          <Statistic key={title} label={t(title)}>
            {count(list.count)}
          </Statistic>
        ))}
      </div>
      {data.retries.count > 0 && (
        <Card title={t('Waiting jobs')} note={t('These messages have failed, and wait for their next attempt.')}>
          <Table
            rows={data.retries.groups}
            id={(row) => row.name}
            columns={[
              { title: 'Group', cell: (row) => <Name of="group" name={row.name} /> },
              { title: 'Waiting jobs', class: 'number', cell: (row) => count(row.retrying) },
            ]}
          />
        </Card>
      )}
      {lists.map(
        ([title, list, columns, note]) =>
          list.count + list.rows.length > 0 && (
            <Card key={title} title={t(title)} note={t(note)}>
              <Table
                rows={list.rows}
                id={messageLink}
                columns={[...columns, topic, BODY_COLUMN, ...(columns === delayed ? [cancel] : [])]}
              />
              {list === data.timed && <TimedPager list={list} after={after} />}
            </Card>
          ),
      )}
      {chosen && (
        <Dialog title={t('Cancel delivery')} onClose={() => setChosen(undefined)}>
          <CancelForm place={chosen.place} />
        </Dialog>
      )}
    </>
  );
}

function TimedPager({ list, after }: { list: TimedList; after: string | undefined }) {
  return (
    <>
      {!list.isWhole && (
        <p class="notice warn">
          {t('This list may lack some messages. The page Messages finds each by its key or id.')}
        </p>
      )}
      <CursorPager after={after} next={list.next} />
    </>
  );
}
