import { useContext, useState } from 'preact/hooks';
import type { GroupDetail, Place } from '../../api.ts';
import { post, Shared } from '../requests.ts';
import { link, type Query } from '../route.ts';
import { count, t } from '../text.ts';
import { Card, Name } from './basics.tsx';
import { Change, Dialog, Field, Form } from './forms.tsx';
import { MoveForm } from './move-form.tsx';
import { Table } from './table.tsx';

const ORDERS = { none: 'No order', queue: 'Order by queue', key: 'Order by key' } as const;

/** The button shows the present order. */
export function OrderChange({ detail: { group, order = 'none' } }: { detail: GroupDetail }) {
  const [chosen, setChosen] = useState<string>();
  const [saved, setSaved] = useState<{ risks: string[] }>();
  const save = async (values: Query) => setSaved(await post('setOrder', { ...values, group: group.name }));
  return (
    <Change title={`${t(ORDERS[order])}…`}>
      <Form action={t('Save')} onSubmit={save} onInput={() => setSaved(undefined)}>
        <p class="muted">{t('This applies to consumers that pop. Restart them after a change.')}</p>
        <Field label={t('Order')}>
          <select name="order" value={chosen ?? order} onInput={(event) => setChosen(event.currentTarget.value)}>
            {Object.entries(ORDERS).map(([value, label]) => (
              <option key={value} value={value}>
                {t(label)}
              </option>
            ))}
          </select>
        </Field>
        {saved && <p role="status">{[t('Saved.'), ...saved.risks].join(' ')}</p>}
      </Form>
    </Change>
  );
}

export function BlockedKeys({ detail }: { detail: GroupDetail }) {
  const { asUser } = useContext(Shared);
  const [move, setMove] = useState<Place>();
  if (detail.order !== 'key') return null;
  const rows = detail.rows.flatMap(({ blockedKeys = [], broker, queue, topic }) =>
    blockedKeys.map((one) => ({ ...one, place: { broker, topic, queue, offset: one.offset } })),
  );
  return (
    <Card title={t('Oldest blocked keys')}>
      <Table
        rows={rows}
        id={({ place }) => Object.values(place).join(' ')}
        empty="No key is blocked."
        columns={[
          { title: 'Key', class: 'name', cell: (row) => <a href={link('message', row.place)}>{row.key || '–'}</a> },
          { title: 'Topic', class: 'extra', cell: (row) => <Name of="topic" name={row.place.topic} /> },
          { title: 'Failed attempts', class: 'number', cell: (row) => count(row.failures) },
          { title: 'Waiting', class: 'number', cell: (row) => count(row.waiting) },
          { title: 'Last error', class: 'name', cell: (row) => row.lastError ?? '–' },
          {
            title: 'Blocking message',
            class: 'number',
            cell: (row) => (
              <button type="button" onClick={() => asUser(() => setMove(row.place))}>
                {t('Move to dead letters')}
              </button>
            ),
          },
        ]}
      />
      {move && (
        <Dialog title={t('Move to dead letters')} onClose={() => setMove(undefined)}>
          <MoveForm group={detail.group.name} isByKey place={move} />
        </Dialog>
      )}
    </Card>
  );
}
