import { useState } from 'preact/hooks';
import type { ClusterQuota, QuotaLimit } from '../../api.ts';
import { Card, Heading, Progress } from '../parts/basics.tsx';
import { Change, Form, InputField } from '../parts/forms.tsx';
import { type Column, Pager, Table } from '../parts/table.tsx';
import { post, useRead } from '../requests.ts';
import type { Query } from '../route.ts';
import { bytes, count, type Phrase, t } from '../text.ts';

const LIMITS: Array<[QuotaLimit, Phrase]> = [
  ['sendMessages', 'Messages sent / s'],
  ['sendBytes', 'Bytes sent / s'],
  ['deliverMessages', 'Messages delivered / s'],
  ['deliverBytes', 'Bytes delivered / s'],
  ['connections', 'Connections of a user'],
  ['burstMs', 'Burst in ms'],
];

export function QuotasPage({ query }: { query: Query }) {
  const loaded = useRead('quotas', { page: query.page });
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const columns: Column<ClusterQuota>[] = [
    { title: 'Resource', class: 'clipped', cell: (row) => row.resource },
    ...LIMITS.filter(([limit]) => data.rows.some((row) => row[limit] !== undefined)).map(([limit, title]) => ({
      title,
      class: 'number',
      cell: (row: ClusterQuota) => limitText(row, limit),
    })),
    { title: 'Brokers', class: 'clipped extra', cell: (row) => row.brokers.join(', ') },
    { title: 'Limited now', class: 'clipped', cell: (row) => row.limited.join(', ') || '–' },
    { title: 'Change', cell: (row) => <QuotaChange title="Change" quota={row} /> },
  ];
  return (
    <>
      <Heading
        title={t('Quotas')}
        note={t('Each limit holds for each broker. The sum over the cluster is in brackets.')}
      >
        <QuotaChange title="Set a quota" />
      </Heading>
      <Progress of={loaded} />
      <Card>
        <Table rows={data.rows} id={(row) => `${row.resource} ${row.brokers[0]}`} columns={columns} />
        <Pager of={data} />
      </Card>
    </>
  );
}

function limitText(row: ClusterQuota, limit: QuotaLimit): string {
  const text = (value: ClusterQuota[QuotaLimit]): string =>
    value === 'unlimited' ? t(value) : value !== undefined && limit.endsWith('Bytes') ? bytes(value) : count(value);
  return row.total[limit] === row[limit] ? text(row[limit]) : `${text(row[limit])} (${text(row.total[limit])})`;
}

function QuotaChange({ title, quota }: { title: Phrase; quota?: ClusterQuota }) {
  const [isSaved, setSaved] = useState(false);
  const save = async (values: Query) => {
    await post('setQuota', values);
    setSaved(true);
  };
  return (
    <Change title={t(title)}>
      <Form action={t('Save')} onSubmit={save} onInput={() => setSaved(false)}>
        <p class="muted">
          {t('The name * is the default. Enter numbers or "unlimited". Empty all limits to delete the quota.')}
        </p>
        <InputField
          label={t('Resource')}
          name="resource"
          placeholder="Topic:orders, Group:*, User:shop"
          defaultValue={quota?.resource}
          readOnly={quota !== undefined}
          required
        />
        {LIMITS.map(([limit, label]) => (
          <InputField key={limit} label={t(label)} name={limit} pattern="\d+|unlimited" defaultValue={quota?.[limit]} />
        ))}
        {isSaved && <p role="status">{t('Saved.')}</p>}
      </Form>
    </Change>
  );
}
