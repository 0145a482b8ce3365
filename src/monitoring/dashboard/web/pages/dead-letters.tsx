import { useContext, useEffect, useRef, useState } from 'preact/hooks';
import type { DeadLetterList, DeadLetterRow } from '../../api.ts';
import { Amount, Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { Dialog, Form } from '../parts/forms.tsx';
import { ReplayChoice, ResendForm } from '../parts/send.tsx';
import { Pager, Table } from '../parts/table.tsx';
import { post, Shared, useRead } from '../requests.ts';
import { link, type Query, refine } from '../route.ts';
import { count, dateTime, t, visible } from '../text.ts';
import { BODY_COLUMN, messageLink } from './messages.tsx';

/** Each answer reads all dead letters of the group, so this page asks seldom, and even less often if they are many. */
const INTERVAL_MS = 10_000;
const LONG_INTERVAL_MS = 60_000;
const MANY_LETTERS = 10_000;

export function DeadLettersPage({ query }: { query: Query }) {
  const { asUser } = useContext(Shared);
  const [one, setOne] = useState<DeadLetterRow>();
  const [many, setMany] = useState<DeadLetterList>();
  const [dropped, setDropped] = useState<DeadLetterRow>();
  const [areMany, setAreMany] = useState(false);
  const loaded = useRead('deadLetters', query, areMany ? LONG_INTERVAL_MS : INTERVAL_MS);
  const { data } = loaded;
  useEffect(() => data && setAreMany(data.waiting > MANY_LETTERS), [data]);
  if (data === undefined) return <Progress of={loaded} />;
  const { name = '', kind, filter } = query;
  const title = kind || filter ? t('Replay those that match') : t('Replay all');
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
          <button type="button" class="primary" onClick={() => asUser(() => setMany(data))}>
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
              { title: 'Last seen', class: 'extra', cell: (row) => dateTime(row.lastAt) },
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
            { title: 'Stored', class: 'extra', cell: (row) => dateTime(row.storedAt) },
            { title: 'Topic', class: 'clipped extra', cell: (row) => <Name of="topic" name={row.origin} /> },
            { title: 'Error', class: 'error extra', cell: (row) => row.error },
            BODY_COLUMN,
            {
              title: 'Action',
              class: 'number',
              cell: (row) => (
                <span class="row">
                  <button type="button" onClick={() => asUser(() => setOne(row))}>
                    {t('Replay')}
                  </button>
                  <button type="button" onClick={() => asUser(() => setDropped(row))}>
                    {t('Drop')}
                  </button>
                </span>
              ),
            },
          ]}
        />
        <Pager of={data} />
      </Card>
      {one && (
        <Dialog title={t('Replay')} onClose={() => setOne(undefined)}>
          <ResendForm message={{ place: one.place, deadLetter: { group: name, topic: one.origin } }} />
        </Dialog>
      )}
      {dropped && (
        <Dialog title={t('Drop')} onClose={() => setDropped(undefined)}>
          <DropForm group={name} row={dropped} />
        </Dialog>
      )}
      {many && (
        <Dialog title={title} onClose={() => setMany(undefined)}>
          <ReplayForm query={query} list={many} />
        </Dialog>
      )}
    </>
  );
}

function DropForm({ group, row }: { group: string; row: DeadLetterRow }) {
  const [result, setResult] = useState<{ changed: number; notes: readonly string[] }>();
  const drop = async () => {
    const selection = { state: 'dead', msgId: row.offsetId };
    setResult(await post('changeJobs', { group, ...selection, action: 'drop', apply: true }));
  };
  if (result !== undefined) {
    return (
      <p class={`notice ${result.changed > 0 ? 'good' : 'warn'}`} role="status">
        {t('Dropped dead letters: {0}', count(result.changed))}
        {result.changed === 0 && result.notes.map((note) => ` (${note})`)}
      </p>
    );
  }
  return (
    <Form action={t('Drop')} isDestructive onSubmit={drop}>
      <p>{t('No replay will send this dead letter. It stays readable until it expires.')}</p>
    </Form>
  );
}

/** Asks each broker until it has no more to replay, or the dialog is closed. */
function ReplayForm({ query: { name = '', kind, filter }, list }: { query: Query; list: DeadLetterList }) {
  const [sent, setSent] = useState(0);
  const [isDone, setDone] = useState(false);
  const isOpen = useRef(true);
  useEffect(
    () => () => {
      isOpen.current = false;
    },
    [],
  );
  const replay = async ({ to }: Query) => {
    for (const broker of list.brokers) {
      while (isOpen.current) {
        const replayed = await post('replay', { ...broker, name, kind, filter, to });
        if (replayed.count === 0) break;
        setSent((before) => before + replayed.count);
      }
    }
    setDone(true);
  };
  const status = (
    <p class={`notice ${isDone ? 'good' : ''}`} role="status">
      {t('Replayed: {0}', count(sent))}
    </p>
  );
  if (isDone) return status;
  return (
    <Form action={t('Send')} onSubmit={replay}>
      <ReplayChoice group={name} toTopic={t('To their topics, for all groups')} />
      {sent > 0 && status}
    </Form>
  );
}
