import { useState } from 'preact/hooks';
import type { GroupDetail } from '../../api.ts';
import { post } from '../requests.ts';
import type { Query } from '../route.ts';
import { t } from '../text.ts';
import { Change, Field, Form } from './forms.tsx';

const ORDERS = { none: 'No order', queue: 'Order by queue', key: 'Order by key' } as const;

/** The button shows the present order. */
export function OrderChange({ detail: { group, order = 'none' } }: { detail: GroupDetail }) {
  const [chosen, setChosen] = useState<string>();
  const [saved, setSaved] = useState<{ risks: string[] }>();
  const save = async (values: Query) => setSaved(await post('setOrder', { ...values, group: group.name }));
  return (
    <Change title={`${t(ORDERS[order])}…`} isPrimary={false}>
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
