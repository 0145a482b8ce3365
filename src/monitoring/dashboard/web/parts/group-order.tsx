import { useState } from 'preact/hooks';
import type { GroupDetail } from '../../api.ts';
import { change } from '../requests.ts';
import type { Query } from '../route.ts';
import { t } from '../text.ts';
import { Change, checkThePage, Field, Form, SavedNotice } from './forms.tsx';

const ORDERS = { none: 'No order', queue: 'Order by queue', key: 'Order by key' } as const;

/** The button shows the present order. */
export function OrderChange({ detail: { group, order = 'none' } }: { detail: GroupDetail }) {
  return (
    <Change title={`${t(ORDERS[order])}…`} isPrimary={false}>
      <OrderForm group={group.name} order={order} />
    </Change>
  );
}

function OrderForm({ group, order }: { group: string; order: string }) {
  const [chosen, setChosen] = useState(order);
  const save = async (values: Query) => <SavedNotice saved={await change('setOrder', { ...values, group })} />;
  return (
    <Form action={t('Save')} onSubmit={save} howToCheck={checkThePage}>
      <p class="muted">{t('This applies to consumers that pop. Restart them after a change.')}</p>
      <Field label={t('Order')}>
        <select name="order" value={chosen} onInput={(event) => setChosen(event.currentTarget.value)}>
          {Object.entries(ORDERS).map(([value, label]) => (
            <option key={value} value={value}>
              {t(label)}
            </option>
          ))}
        </select>
      </Field>
    </Form>
  );
}
