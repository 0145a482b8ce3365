import type { TopicDetail, TopicRow } from '../../api.ts';
import { Amount, BrokerBadge, Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { Plot, type Point, remember } from '../parts/plot.tsx';
import { SendButton } from '../parts/send.tsx';
import { type Column, Filter, Pager, Table } from '../parts/table.tsx';
import { useRead } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { bytes, count, dateTime, type Phrase, t } from '../text.ts';

const SIZES_MS = 10_000;
const SIZE_COLUMN: Column<TopicRow> = {
  title: 'Size',
  sort: 'bytes',
  class: 'number',
  cell: (row) => (row.bytes === undefined ? '' : bytes(row.bytes)),
};

export function TopicsPage({ query }: { query: Query }) {
  const sort = query.sort ?? 'messages';
  const loaded = useRead('topics', { ...query, sort }, sort === 'bytes' ? SIZES_MS : undefined);
  // The first count of a large topic takes a while, and the list does not wait for it.
  const sized = useRead('topics', { ...query, sort, withBytes: 'true' }, SIZES_MS).data?.rows;
  const rows = loaded.data?.rows.map((row) => ({ bytes: sized?.find(({ name }) => name === row.name)?.bytes, ...row }));
  return (
    <>
      <Heading title={t('Topics')}>
        <Filter query={query} />
        <SendButton />
      </Heading>
      <Progress of={loaded} />
      {loaded.data && rows && (
        <Card>
          <TopicTable rows={rows} withBytes sortedBy={sort} empty="No topic found." />
          <Pager of={loaded.data} />
        </Card>
      )}
    </>
  );
}

export function TopicTable({
  withBytes,
  ...props
}: {
  rows: TopicRow[];
  withBytes?: boolean;
  sortedBy?: string;
  empty: Phrase;
}) {
  const sizes = props.rows.map((row) => row.messages);
  return (
    <Table
      {...props}
      id={(row) => row.name}
      columns={[
        {
          title: 'Topic',
          sort: 'name',
          cell: (row) => (
            <>
              <Name of="topic" name={row.name} /> {row.type !== 'NORMAL' && <span class="badge">{row.type}</span>}
            </>
          ),
        },
        { title: 'Queues', sort: 'queues', class: 'number', cell: (row) => count(row.queues) },
        { title: 'Per second', sort: 'rate', class: 'number', cell: (row) => count(row.rate) },
        {
          title: 'Messages',
          sort: 'messages',
          class: 'number',
          cell: (row) => <Amount value={row.messages} among={sizes} />,
        },
        ...(withBytes ? [SIZE_COLUMN] : []),
      ]}
    />
  );
}

export function TopicPage({ query }: { query: Query }) {
  const loaded = useRead('topic', query);
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const { name, type, messages } = data.topic;
  const lags = data.groups.map((row) => row.lag);
  return (
    <>
      <Heading title={name} note={`${t('Topic')} · ${type} · ${t('Messages')}: ${count(messages)}`}>
        <a class="button" href={link('messages', { topic: name })}>
          {t('Browse messages')}
        </a>
        <SendButton topic={name} />
      </Heading>
      <Progress of={loaded} />
      <div class="columns">
        <Card title={t('Messages per second')}>
          <Plot lines={[t('In')]} points={rates(remember(`topic ${name}`, [data.now, data.stored]))} />
        </Card>
        <Card title={t('Groups')}>
          <Table
            rows={data.groups}
            id={(row) => row.name}
            empty="No group reads this topic."
            columns={[
              { title: 'Group', cell: (row) => <Name of="group" name={row.name} /> },
              {
                title: 'Lag',
                class: 'number',
                cell: (row) => <Amount value={row.lag} among={lags} isEstimate={row.isEstimate} />,
              },
            ]}
          />
        </Card>
      </div>
      <Queues detail={data} />
    </>
  );
}

function Queues({ detail }: { detail: TopicDetail }) {
  const sizes = detail.rows.map((row) => row.max - row.min);
  return (
    <Card title={t('Queues')}>
      <Table
        rows={detail.rows}
        id={(row) => `${row.broker} ${row.queue}`}
        columns={[
          {
            title: 'Queue',
            cell: ({ broker, queue }) => (
              <>
                <a href={link('messages', { broker, topic: detail.topic.name, queue })}>
                  {t('Queue')} {queue}
                </a>{' '}
                <BrokerBadge name={broker} />
              </>
            ),
          },
          { title: 'Last message', cell: (row) => dateTime(row.lastAt) },
          { title: 'First offset', class: 'number', cell: (row) => count(row.min) },
          { title: 'End offset', class: 'number', cell: (row) => count(row.max) },
          { title: 'Messages', class: 'number', cell: (row) => <Amount value={row.max - row.min} among={sizes} /> },
        ]}
      />
      <Pager of={detail} />
    </Card>
  );
}

function rates(totals: Point[]): Point[] {
  return totals.slice(1).map(([time, total], i) => {
    const [timeBefore, totalBefore] = totals[i]!;
    return [time, (1000 * Math.max(0, total! - totalBefore!)) / (time - timeBefore)];
  });
}
