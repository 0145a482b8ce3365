// Moves a group's offsets in two steps: a preview, and then exactly what the preview showed.

import { useContext, useState } from 'preact/hooks';
import type { GroupQueue, Reset } from '../../api.ts';
import { change, post, Shared } from '../requests.ts';
import type { Query } from '../route.ts';
import { count, localTime, t, timeLabel, visible } from '../text.ts';
import { Confirm, Done } from './confirm.tsx';
import { BrokerField, Field, Form, InputField, QueueField } from './forms.tsx';
import { Table } from './table.tsx';

/** With `skip`, the form is filled in to step over the next message of that queue. */
export function ResetForm({ group, topics, skip }: { group: string; topics: string[]; skip?: GroupQueue }) {
  const [to, setTo] = useState(skip ? 'offset' : 'time');
  const [anHourAgo] = useState(localTime(Date.now() - 3_600_000));
  const [asked, setAsked] = useState<{ spec: object; turn: number }>();
  const [isDone, setDone] = useState(false);
  const { brokers, home } = useContext(Shared);
  const submit = (values: Query) => {
    const time = to === 'time' ? Date.parse(values.time!) : to === 'start' ? 0 : undefined;
    setAsked({ spec: { ...values, group, time }, turn: (asked?.turn ?? 0) + 1 });
  };
  return (
    <>
      <Form action={t('Preview')} isHidden={isDone} onSubmit={submit} onInput={() => setAsked(undefined)}>
        <div class="row">
          <Field label={t('Topic')}>
            <select name="topic">
              {topics.map((topic) => (
                <option key={topic}>{topic}</option>
              ))}
            </select>
          </Field>
          <BrokerField broker={skip && (skip.broker ?? (brokers.length > 1 ? home : undefined))} none={['', 'all']} />
          <QueueField required={to === 'offset'} defaultValue={skip?.queue} />
        </div>
        <div class="row">
          <Field label={t('Move to')}>
            <select value={to} onInput={(event) => setTo(event.currentTarget.value)}>
              <option value="time">{t('a time')}</option>
              <option value="start">{t('the oldest message')}</option>
              <option value="end">{t('the end')}</option>
              <option value="offset">{t('an offset')}</option>
            </select>
          </Field>
          {to === 'time' && (
            <InputField
              label={timeLabel()}
              name="time"
              type="datetime-local"
              step={1}
              required
              defaultValue={anHourAgo}
            />
          )}
          {to === 'offset' && (
            <InputField
              label={t('Offset')}
              name="offset"
              type="number"
              min={0}
              required
              defaultValue={skip && skip.offset + 1}
            />
          )}
        </div>
      </Form>
      {asked && <ConfirmReset key={asked.turn} spec={asked.spec} onDone={() => setDone(true)} />}
    </>
  );
}

function ConfirmReset({ spec, onDone }: { spec: object; onDone(): void }) {
  const apply = async ({ expected, time }: Reset, { dropRetries }: Query) => {
    const done = await change('reset', { ...spec, time, expected, dropRetries, apply: true });
    onDone();
    return (
      <>
        <Done>{t('The offsets are reset.')}</Done>
        <Moves reset={done} />
        <Broadcasts reset={done} />
        <Retries reset={done} />
      </>
    );
  };
  return (
    <Confirm subject={spec} load={() => post('reset', spec)} action={() => t('Apply')} apply={apply}>
      {(reset) => <Preview reset={reset} />}
    </Confirm>
  );
}

function Preview({ reset }: { reset: Reset }) {
  const [drops, setDrops] = useState(false);
  const { count: retries = 0, isDroppable } = reset.retries ?? {};
  const mayDrop = isDroppable && retries > 0;
  return (
    <>
      <Moves reset={reset} />
      <Broadcasts reset={reset} />
      {mayDrop && (
        <label>
          <input
            type="checkbox"
            name="dropRetries"
            value="true"
            checked={drops}
            onChange={(event) => setDrops(event.currentTarget.checked)}
          />{' '}
          {t(
            'Also drop the retries: {0}, and those of jobs that fail until the reset. This cannot be undone.',
            count(retries),
          )}
        </label>
      )}
      {mayDrop && drops ? (
        <p>
          {t(
            'Messages that the group reads beyond these offsets until the reset are delivered again, so that none is lost.',
          )}
        </p>
      ) : (
        <Retries reset={reset} />
      )}
      {reset.risks.length > 0 && <p class="notice warn">{reset.risks.join(' ')}</p>}
      {(reset.time ?? 0) > Date.now() + 60_000 && <p class="notice warn">{t('That time is in the future.')}</p>}
      <p class="notice warn" role="status">
        {t(
          'Messages to skip: {0}. To deliver again: {1}. Nothing has changed yet.',
          ...[reset.skipped, reset.repeated].map((value) => `${reset.isEstimate ? '~' : ''}${count(value)}`),
        )}
      </p>
    </>
  );
}

function Retries({ reset: { dropped, retries } }: { reset: Reset }) {
  if (dropped !== undefined) {
    return (
      <p class={`notice ${dropped.remarks.length > 0 ? 'warn' : 'good'}`}>
        {t('Retries dropped: {0}.', count(dropped.count))} {visible(dropped.remarks.join(' '))}
      </p>
    );
  }
  if (retries === undefined || (retries.count === 0 && retries.isKnown)) return null;
  const { isDroppable, isKnown, isPulled, perhapsTwice, twice } = retries;
  const ofTwice =
    perhapsTwice > 0
      ? 'Up to {0} of them run twice, because the reset delivers their messages again.'
      : 'Of those, {0} run twice, because the reset delivers their messages again.';
  return (
    <p class="notice warn">
      {t('Retries that stay and will still run: {0}.', count(retries.count))}{' '}
      {!isKnown && t('There may be more, because a broker has not counted them.')}{' '}
      {twice + perhapsTwice > 0 && t(ofTwice, count(twice + perhapsTwice))}{' '}
      {isPulled && t('The retries of a group that pulls cannot be dropped.')}
      {!isDroppable && !isPulled && isKnown && t('Only a reset of all queues can drop them.')}
    </p>
  );
}

function Broadcasts({ reset }: { reset: Reset }) {
  return (
    <>
      {reset.broadcasts?.map(({ broker, moved, unmoved }) => (
        <p key={broker} class="notice warn">
          {moved === 'connected' &&
            t('The group broadcasts, so only the members that are connected to {0} are moved.', broker)}
          {moved === 'first' &&
            t(
              'No member is connected to {0}. If the group still broadcasts, only the first member to pull is moved.',
              broker,
            )}
          {moved === 'none' &&
            t('The group broadcasts, so {0} cannot move its Java pull consumers. Call seek() in each.', broker)}{' '}
          {t('The figures are those of the slowest member, where it is known.')}{' '}
          {unmoved.length > 0 && t('The reset does not reach {0}.', unmoved.join(', '))}
        </p>
      ))}
    </>
  );
}

function Moves({ reset }: { reset: Reset }) {
  return (
    <Table
      rows={reset.moves}
      id={(row) => `${row.broker} ${row.queue}`}
      columns={[
        { title: 'Queue', cell: (row) => (row.broker === undefined ? row.queue : `${row.broker} / ${row.queue}`) },
        { title: 'Before', class: 'number', cell: (row) => count(row.from) },
        { title: 'After', class: 'number', cell: (row) => count(row.to) },
      ]}
    />
  );
}
