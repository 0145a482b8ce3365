import type { GroupDetail } from '../../api.ts';
import { link } from '../route.ts';
import { count, dateTime, t } from '../text.ts';
import { Card, Name } from './basics.tsx';
import { Table } from './table.tsx';

export function Jobs({ detail }: { detail: GroupDetail }) {
  const rows = detail.rows.flatMap(({ broker, jobs = [], queue, topic }) =>
    jobs.map((job) => ({ ...job, place: { broker, topic, queue, offset: job.offset } })),
  );
  if (rows.length === 0) return null;
  return (
    <Card title={t('Running jobs and waiting retries (up to five of each in a queue)')}>
      <Table
        rows={rows.sort((a, b) => a.atMs - b.atMs)}
        id={({ atMs, place }) => [...Object.values(place), atMs].join(' ')}
        empty="No job is running."
        columns={[
          { title: 'Topic', class: 'name', cell: (row) => <Name of="topic" name={row.place.topic} /> },
          {
            title: 'Offset',
            class: 'number',
            cell: (row) => <a href={link('message', row.place)}>{`${row.place.queue}:${row.offset}`}</a>,
          },
          { title: 'Messages', class: 'number', cell: (row) => count(row.messages) },
          {
            title: 'State',
            cell: (row) =>
              t(row.isRunning ? 'runs since {0} at {1}' : 'is retried at {0}', dateTime(row.atMs), row.consumer ?? '?'),
          },
          { title: 'Last error', class: 'name', cell: (row) => row.lastError ?? '–' },
        ]}
      />
    </Card>
  );
}
