import { useContext, useEffect, useState } from 'preact/hooks';
import type { DeadLetterRow } from '../../api.ts';
import { Amount, Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { Dialog } from '../parts/forms.tsx';
import { LetterForm, type LetterRequest } from '../parts/letter-actions.tsx';
import { Pager, Table } from '../parts/table.tsx';
import { Shared, useRead } from '../requests.ts';
import { link, type Query, refine } from '../route.ts';
import { count, dateTime, t, visible } from '../text.ts';
import { BODY_COLUMN, messageLink } from './messages.tsx';

/** Each answer reads all dead letters of the group, so this page asks seldom, and even less often if they are many. */
const INTERVAL_MS = 10_000;
const LONG_INTERVAL_MS = 60_000;
const MANY_LETTERS = 10_000;

export function DeadLettersPage({ query }: { query: Query }) {
  const { asUser } = useContext(Shared);
  const [asked, setAsked] = useState<LetterRequest & { title: string }>();
  const [areMany, setAreMany] = useState(false);
  const loaded = useRead('deadLetters', query, areMany ? LONG_INTERVAL_MS : INTERVAL_MS);
  const { data } = loaded;
  useEffect(() => data && setAreMany(data.waiting > MANY_LETTERS), [data]);
  if (data === undefined) return <Progress of={loaded} />;
  const { name = '', kind, filter } = query;
  const title = kind || filter ? t('Replay those that match') : t('Replay all');
  const ask = (what: Omit<LetterRequest, 'brokers' | 'group'> & { title: string }) => () =>
    asUser(() => setAsked({ ...what, group: name, brokers: data.brokers }));
  const counts = data.kinds.map((row) => row.count);
  const search = (
    <search class="row">
      {kind && <a href={link('dead-letters', { name, filter })}>{t('Show all errors')}</a>}
      <input
        type="search"
        size={32}
        aria-label={t('Filter by error, key or body')}
        placeholder={t('Filter by error, key or body')}
        value={filter ?? ''}
        onInput={(event) => refine({ filter: event.currentTarget.value })}
      />
    </search>
  );
  return (
    <>
      <Heading
        title={t('Dead letters')}
        note={
          <>
            <Name of="group" name={name} /> · {t('Not replayed: {0}', count(data.waiting))}
          </>
        }
      >
        <a class="button" href={link('messages', { topic: `%DLQ%${name}` })}>
          {t('Include replayed ones')}
        </a>
        {data.total > 0 && (
          <button type="button" class="primary" onClick={ask({ title, action: 'retry', chosen: { kind, filter } })}>
            {title}
          </button>
        )}
      </Heading>
      <Progress of={loaded} />
      {data.read < data.waiting && (
        <p class="notice warn">{t('Errors and filters cover only the oldest {0}.', count(data.read))}</p>
      )}
      {data.read > 0 && (
        <Card title={t('Most frequent errors')}>
          <Table
            rows={data.kinds}
            id={(row) => row.kind}
            columns={[
              {
                title: 'Error',
                class: 'wide',
                cell: (row) => (
                  <a href={link('dead-letters', { name, filter, kind: row.kind })} title={visible(row.kind)}>
                    {row.kind === '–' ? t('No error was recorded') : visible(row.kind)}
                  </a>
                ),
              },
              { title: 'Last seen', cell: (row) => dateTime(row.lastAt) },
              { title: 'Messages', class: 'number', cell: (row) => <Amount value={row.count} among={counts} /> },
            ]}
          />
        </Card>
      )}
      <Card title={`${t('Messages')}: ${count(data.total)}`} note={search}>
        <Table<DeadLetterRow>
          rows={data.rows}
          id={messageLink}
          columns={[
            { title: 'Stored', cell: (row) => dateTime(row.storedAt) },
            // The filter searches these columns, so none of them is clipped.
            { title: 'Topic', class: 'whole', cell: (row) => <Name of="topic" name={row.origin} /> },
            { title: 'Tag', class: 'whole', cell: (row) => row.tag },
            { title: 'Keys', class: 'whole', cell: (row) => row.keys },
            { title: 'Error', class: 'sentence', cell: (row) => row.error },
            { ...BODY_COLUMN, class: 'sentence' },
            {
              title: 'Action',
              class: 'number actions',
              cell: (row) => (
                <span class="row">
                  <button type="button" onClick={ask({ title: t('Replay'), action: 'retry', letter: row })}>
                    {t('Replay')}
                  </button>
                  <button type="button" onClick={ask({ title: t('Drop'), action: 'drop', letter: row })}>
                    {t('Drop')}
                  </button>
                </span>
              ),
            },
          ]}
        />
        <Pager of={data} />
      </Card>
      {asked && (
        <Dialog title={asked.title} onClose={() => setAsked(undefined)}>
          <LetterForm {...asked} />
        </Dialog>
      )}
    </>
  );
}
