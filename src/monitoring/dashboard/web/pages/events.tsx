import type { EventRow } from '../../api.ts';
import { chineseEvent } from '../event-words.ts';
import { Card, Heading, Name, Progress } from '../parts/basics.tsx';
import { Pager, Table } from '../parts/table.tsx';
import { useRead } from '../requests.ts';
import { type Query, refine } from '../route.ts';
import { isChinese, localTime, type Phrase, t, visible } from '../text.ts';

const SPANS: Array<[minutes: string, label: Phrase]> = [
  ['', 'Any time'],
  ['60', 'Last hour'],
  ['720', 'Last 12 hours'],
  ['10080', 'Last 7 days'],
];
const KINDS: Record<string, Phrase> = {
  'expired-unread': 'expired unread',
  'deleted-for-space': 'deleted for space',
  'deleted-externally': 'deleted by another program',
  skipped: 'skipped',
  parked: 'transaction parked',
  discarded: 'discarded',
  'possibly-lost': 'possibly lost',
  reset: 'offsets reset',
  jumped: 'skipped by a client',
  subscribed: 'subscription',
  'dead-lettered': 'moved to dead letters',
  cancelled: 'cancelled',
  resumed: 'checked again',
  committed: 'committed',
  'rolled-back': 'rolled back',
  silenced: 'silenced',
  change: 'change',
  'finding-began': 'finding began',
  'finding-ended': 'finding ended',
  role: 'new role',
  crash: 'start after a crash',
};

export function EventsPage({ query }: { query: Query }) {
  const loaded = useRead('events', query);
  const field = (name: 'group' | 'topic', label: Phrase) => (
    <input
      type="search"
      aria-label={t(label)}
      placeholder={t(label)}
      value={query[name] ?? ''}
      onInput={(event) => refine({ [name]: event.currentTarget.value })}
    />
  );
  return (
    <>
      <Heading title={t('Events')} note={t('Losses, findings, failovers and changes, the newest first.')}>
        <search class="row">
          {field('topic', 'Topic')}
          {field('group', 'Group')}
          <select
            aria-label={t('Time')}
            value={query.minutes ?? ''}
            onChange={(event) => refine({ minutes: event.currentTarget.value })}
          >
            {SPANS.map(([minutes, label]) => (
              <option key={minutes} value={minutes}>
                {t(label)}
              </option>
            ))}
          </select>
          <label>
            <input
              type="checkbox"
              checked={query.open === 'true'}
              onChange={(event) => refine({ open: event.currentTarget.checked ? 'true' : '' })}
            />{' '}
            {t('Only unacknowledged losses')}
          </label>
        </search>
      </Heading>
      <Progress of={loaded} />
      {loaded.data && (
        <Card>
          <Table
            rows={loaded.data.rows}
            id={(row) => row.id}
            empty="No event found."
            columns={[
              { title: 'Time', cell: (row) => localTime(row.time) },
              { title: 'Event', cell: (row) => <Kind event={row} /> },
              {
                title: 'Topic',
                class: 'clipped',
                cell: ({ topic }) => topic && <Name of="topic" name={topic} />,
              },
              {
                title: 'Group',
                class: 'clipped',
                cell: ({ group }) => group && <Name of="group" name={group} />,
              },
              { title: 'Details', class: 'sentence', cell: (row) => <Details event={row} /> },
            ]}
          />
          <Pager of={loaded.data} />
        </Card>
      )}
    </>
  );
}

function Kind({ event: { kind, loss } }: { event: EventRow }) {
  const isWarning = loss !== undefined || kind === 'finding-began' || kind === 'crash';
  const tone = loss === 'open' ? 'bad' : isWarning ? 'warn' : kind === 'finding-ended' ? 'good' : '';
  return <span class={`badge ${tone}`}>{Object.hasOwn(KINDS, kind) ? t(KINDS[kind]!) : visible(kind)}</span>;
}

function Details({ event }: { event: EventRow }) {
  const { address, by, id, loss } = event;
  const { isWhole, text } = isChinese() ? chineseEvent(event) : { text: event.text, isWhole: true };
  const notes = [
    address,
    by && t('by {0}', by),
    loss === 'open' && t('To acknowledge it: {0}', `gantry events ack ${id}`),
    loss === 'acknowledged' && t('acknowledged'),
  ];
  return (
    <>
      {visible(text)}
      {!isWhole && (
        <details>
          <summary>{t('Details in English')}</summary>
          <span lang="en">{visible(event.text)}</span>
        </details>
      )}
      <div class="muted">{visible(notes.filter(Boolean).join(' · '))}</div>
    </>
  );
}
