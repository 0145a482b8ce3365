// Moves a group's offsets in two steps: a preview, and then exactly what the preview showed.

import { useContext, useRef, useState } from 'preact/hooks';
import type { GroupQueue, Reset } from '../../api.ts';
import { post, Shared } from '../requests.ts';
import type { Query } from '../route.ts';
import { count, localTime, t, timeLabel, visible } from '../text.ts';
import { BrokerField, Field, Form, InputField, QueueField } from './forms.tsx';
import { Table } from './table.tsx';

/** With `skip`, the form is filled in to step over the next message of that queue. */
export function ResetForm({ group, topics, skip }: { group: string; topics: string[]; skip?: GroupQueue }) {
  const [to, setTo] = useState(skip ? 'offset' : 'time');
  const [anHourAgo] = useState(localTime(Date.now() - 3_600_000));
  const [preview, setPreview] = useState<{ spec: object; reset: Reset }>();
  const [done, setDone] = useState<Reset>();
  const [isApplying, setApplying] = useState(false);
  const { brokers, home } = useContext(Shared);
  const edits = useRef(0);
  const edited = () => {
    edits.current++;
    setPreview(undefined);
  };
  const submit = async (values: Query) => {
    const time = to === 'time' ? Date.parse(values.time!) : to === 'start' ? 0 : undefined;
    const spec = { ...values, group, time };
    const editsBefore = edits.current;
    const reset = await post('reset', spec);
    if (edits.current === editsBefore) setPreview({ spec, reset });
  };
  const apply = async ({ dropRetries }: Query) => {
    setApplying(true);
    const applied = post('reset', { ...preview!.spec, time: preview!.reset.time, dropRetries, apply: true });
    setDone(await applied.finally(() => setApplying(false)));
  };
  if (done) {
    return (
      <>
        <p class="notice good" role="status">
          {t('The offsets are reset.')}
        </p>
        <Moves reset={done} />
        <Broadcasts reset={done} />
        <Retries reset={done} />
      </>
    );
  }
  return (
    <>
      <Form action={t('Preview')} onSubmit={submit} onInput={edited}>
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
      {preview && (
        <Form action={t('Apply')} onSubmit={apply}>
          <Preview reset={preview.reset} />
          {isApplying && <p role="status">{t('Working…')}</p>}
        </Form>
      )}
    </>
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
          {t('Also drop the retries: {0}. This cannot be undone.', count(retries))}
        </label>
      )}
      {!(mayDrop && drops) && <Retries reset={reset} />}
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
