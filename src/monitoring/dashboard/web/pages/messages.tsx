import { useContext, useState } from 'preact/hooks';
import type { MessageRow } from '../../api.ts';
import { Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { StateBadge } from '../parts/fate.tsx';
import { BrokerField, Field, Form, InputField, QueueField, TopicField } from '../parts/forms.tsx';
import { SendButton } from '../parts/send.tsx';
import { type Column, Table } from '../parts/table.tsx';
import { TextResults } from '../parts/text-search.tsx';
import { Shared, useRead } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { bytes, dateTime, localTime, t, timeLabel, visible } from '../text.ts';

export const messageLink = (row: MessageRow) => link('message', row.place);

export const BODY_COLUMN: Column<MessageRow> = {
  title: 'Body',
  class: 'wide',
  cell: (row) => (
    <a class="mono" href={messageLink(row)}>
      {visible(row.preview?.trim() || t('(no preview)'))}
    </a>
  ),
};

export function MessagesPage({ query }: { query: Query }) {
  const [searches, setSearches] = useState(0);
  const search = (values: Query) => {
    location.hash = link('messages', { ...values, time: values.time && Date.parse(values.time) });
    setSearches(searches + 1);
  };
  const key = JSON.stringify(query);
  return (
    <>
      <Heading title={t('Messages')}>
        <SendButton topic={query.topic} />
      </Heading>
      <Search key={key} query={query} onSearch={search} />
      {!query.topic && !query.id && <TopicChoice />}
      {query.by === 'text' ? (
        <TextResults key={key + searches} query={query} table={(rows) => <MessageTable rows={rows} query={query} />} />
      ) : (
        <Results key={key + searches} query={query} />
      )}
    </>
  );
}

function Search({ query, onSearch }: { query: Query; onSearch(values: Query): void }) {
  const [by, setBy] = useState(query.by ?? 'newest');
  const [time] = useState(localTime(Number(query.time ?? Date.now() - 600_000)));
  return (
    <search class="card">
      <Form action={t('Search')} onSubmit={onSearch}>
        <TopicField topic={query.topic} required={by !== 'id' && by !== 'newest'} />
        <Field label={t('Find')}>
          <select name="by" value={by} onInput={(event) => setBy(event.currentTarget.value)}>
            <option value="newest">{t('the newest')}</option>
            <option value="key">{t('by key')}</option>
            <option value="id">{t('by id')}</option>
            <option value="text">{t('by text or tag')}</option>
            <option value="time">{t('from a time')}</option>
            <option value="offset">{t('from an offset')}</option>
          </select>
        </Field>
        {by === 'key' && <InputField label={t('Key')} name="key" required defaultValue={query.key} />}
        {by === 'id' && <InputField label={t('Id')} name="id" required defaultValue={query.id} />}
        {by === 'time' && (
          <InputField label={timeLabel()} name="time" type="datetime-local" step={1} required defaultValue={time} />
        )}
        {by === 'text' && (
          <>
            <InputField label={t('Text')} name="text" defaultValue={query.text} />
            <InputField label={t('Tag')} name="tag" defaultValue={query.tag} />
            <InputField
              label={timeLabel()}
              name="time"
              type="datetime-local"
              step={1}
              defaultValue={query.time && time}
            />
          </>
        )}
        {by !== 'text' && <BrokerField broker={query.broker} none={['*', 'all']} />}
        {!['key', 'id', 'text'].includes(by) && <QueueField required={by === 'offset'} defaultValue={query.queue} />}
        {by === 'offset' && (
          <InputField label={t('Offset')} name="offset" type="number" min={0} required defaultValue={query.offset} />
        )}
      </Form>
    </search>
  );
}

function TopicChoice() {
  const rows = useRead('topics', { sort: 'messages' }, 0).data?.rows.slice(0, 12);
  return (
    <div class="row">
      {rows?.map(({ name }) => (
        <a key={name} class="button name" href={link('messages', { topic: name })}>
          {visible(name)}
        </a>
      ))}
    </div>
  );
}

function Results({ query }: { query: Query }) {
  const [follow, setFollow] = useState(false);
  const loaded = useRead('messages', query, follow ? 2000 : 0);
  const { data } = loaded;
  const newest = (query.by ?? 'newest') === 'newest';
  const note = newest && !query.cursor && (
    <label>
      <input type="checkbox" checked={follow} onChange={() => setFollow(!follow)} /> {t('Follow')}
    </label>
  );
  const isOfAll = newest && !query.topic;
  return (
    <Card
      title={t(isOfAll ? 'The newest messages' : 'Results')}
      note={data?.cut ? t('There may be more messages than these {0}.', data.rows.length) : note}
    >
      <Progress of={loaded} />
      {data?.someTopics && <p class="muted">{t('These are from the busiest topics. Choose a topic to see others.')}</p>}
      {data && <MessageTable rows={data.rows} query={query} />}
      {data?.next && (
        <div class="row end">
          <a class="button" href={link('messages', { ...query, cursor: data.next })}>
            {t(newest ? 'Older' : 'Newer')}
          </a>
        </div>
      )}
    </Card>
  );
}

function MessageTable({ rows, query }: { rows: MessageRow[]; query: Query }) {
  const topic: Column<MessageRow> = {
    title: 'Topic',
    class: 'clipped',
    cell: (row) => <Name of="topic" name={row.fate?.topic ?? row.place.topic} />,
  };
  const state: Column<MessageRow> = {
    title: 'State',
    cell: (row) => <StateBadge state={row.fate?.state ?? 'visible'} />,
  };
  const hasFates = rows.some((row) => row.fate);
  const { brokers, home } = useContext(Shared);
  const broker: Column<MessageRow> = {
    title: 'Broker',
    class: 'clipped',
    cell: (row) => row.place.broker ?? home,
  };
  const hasBrokers = brokers.length > 1 || rows.some((row) => row.place.broker !== rows[0]!.place.broker);
  return (
    <Table
      rows={rows}
      id={messageLink}
      empty="No message found."
      columns={[
        { title: 'Stored', cell: (row) => dateTime(row.storedAt) },
        ...(hasFates || !query.topic ? [topic] : []),
        ...(hasFates ? [state] : []),
        ...(hasBrokers ? [broker] : []),
        { title: 'Queue', class: 'number', cell: (row) => (row.fate ? '' : row.place.queue) },
        { title: 'Offset', class: 'number', cell: (row) => (row.fate ? '' : row.place.offset) },
        { title: 'Tag', class: 'clipped', cell: (row) => row.tag },
        { title: 'Keys', class: 'clipped', cell: (row) => row.keys },
        BODY_COLUMN,
        { title: 'Size', class: 'number', cell: (row) => bytes(row.bytes) },
      ]}
    />
  );
}
