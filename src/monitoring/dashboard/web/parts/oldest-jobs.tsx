import type { GroupDetail } from '../../api.ts';
import { link } from '../route.ts';
import { count, dateTime, t } from '../text.ts';
import { Card, Name } from './basics.tsx';
import { Table } from './table.tsx';

/** A broker that can't list all jobs still names the oldest of each queue. */
export function OldestJobs({ detail }: { detail: GroupDetail }) {
  const rows = detail.rows.flatMap(({ broker, jobs = [], queue, retryOf, topic }) =>
    jobs.map((job, at) => {
      const { msgId: id, offset } = job;
      const sentTo = retryOf ?? topic;
      const href =
        offset === undefined
          ? link('messages', { by: 'id', id, topic: sentTo })
          : link('message', { broker, topic, queue, offset });
      return { ...job, href, sentTo, rowId: `${broker} ${topic} ${queue} ${at}` };
    }),
  );
  if (rows.length === 0) return null;
  const total = detail.running + detail.retrying;
  return (
    <Card title={t('The oldest running and waiting jobs')}>
      <Table
        rows={rows.sort((a, b) => a.atMs - b.atMs)}
        id={({ rowId }) => rowId}
        empty="No job is running."
        columns={[
          { title: 'Key', class: 'name', cell: (row) => <a href={row.href}>{row.key || row.msgId || '–'}</a> },
          { title: 'Topic', cell: (row) => <Name of="topic" name={row.sentTo} /> },
          { title: 'Attempt', class: 'number', cell: ({ attempt }) => (attempt === undefined ? '–' : count(attempt)) },
          {
            title: 'State',
            cell: (row) =>
              t(row.isRunning ? 'runs since {0} at {1}' : 'is retried at {0}', dateTime(row.atMs), row.consumer ?? '?'),
          },
          { title: 'Last error', class: 'name', cell: (row) => row.lastError ?? '–' },
        ]}
      />
      {rows.length < total && <p class="muted">{t('These are {0} of {1}.', count(rows.length), count(total))}</p>}
    </Card>
  );
}
