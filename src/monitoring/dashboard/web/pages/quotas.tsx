import { useContext, useRef, useState } from 'preact/hooks';
import type { ClusterQuota, QuotaLimit } from '../../api.ts';
import { Card, Heading, Progress } from '../parts/basics.tsx';
import { checkThePage, Dialog, Form, InputField, SavedNotice } from '../parts/forms.tsx';
import { type Column, Pager, Table } from '../parts/table.tsx';
import { change, Shared, useRead } from '../requests.ts';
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
  const { asUser } = useContext(Shared);
  // The dialog belongs to no row, so that it can show the result after the quota is deleted.
  const [edit, setEdit] = useState<{ title: Phrase; quota: ClusterQuota | undefined }>();
  const loaded = useRead('quotas', { page: query.page });
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const opener = (title: Phrase, quota?: ClusterQuota) => (
    <button type="button" class={quota ? undefined : 'primary'} onClick={() => asUser(() => setEdit({ title, quota }))}>
      {t(title)}
    </button>
  );
  const columns: Column<ClusterQuota>[] = [
    { title: 'Resource', class: 'clipped', cell: (row) => row.resource },
    ...LIMITS.filter(([limit]) => data.rows.some((row) => row[limit] !== undefined)).map(([limit, title]) => ({
      title,
      class: 'number',
      cell: (row: ClusterQuota) => limitText(row, limit),
    })),
    { title: 'Brokers', class: 'clipped', cell: (row) => row.brokers.join(', ') },
    { title: 'Limited now', class: 'clipped', cell: (row) => row.limited.join(', ') || '–' },
    { title: 'Action', class: 'number actions', cell: (row) => opener('Change', row) },
  ];
  return (
    <>
      <Heading
        title={t('Quotas')}
        note={t('Each limit holds for each broker. The sum over the cluster is in brackets.')}
      >
        {opener('Set a quota')}
      </Heading>
      <Progress of={loaded} />
      <Card>
        <Table rows={data.rows} id={(row) => `${row.resource} ${row.brokers[0]}`} columns={columns} />
        <Pager of={data} />
      </Card>
      {edit && (
        <Dialog title={t(edit.title)} onClose={() => setEdit(undefined)}>
          <QuotaForm quota={edit.quota} />
        </Dialog>
      )}
    </>
  );
}

function limitText(row: ClusterQuota, limit: QuotaLimit): string {
  const text = (value: ClusterQuota[QuotaLimit]): string =>
    value === 'unlimited' ? t(value) : value !== undefined && limit.endsWith('Bytes') ? bytes(value) : count(value);
  return row.total[limit] === row[limit] ? text(row[limit]) : `${text(row[limit])} (${text(row.total[limit])})`;
}

/** Sends only the limits that the user has edited. */
function QuotaForm({ quota }: { quota: ClusterQuota | undefined }) {
  const before = useRef<Query>({
    resource: quota?.resource,
    ...Object.fromEntries(LIMITS.map(([limit]) => [limit, `${quota?.[limit] ?? ''}`])),
  });
  const save = async (values: Query) => {
    const shown = values.resource === before.current.resource ? before.current : {};
    const edited = LIMITS.filter(([limit]) => values[limit] !== (shown[limit] ?? ''));
    const limits = Object.fromEntries(edited.map(([limit]) => [limit, values[limit] || null]));
    const saved = await change('setQuota', { resource: values.resource, ...limits });
    before.current = values;
    return <SavedNotice saved={saved} />;
  };
  return (
    <Form action={t('Save')} onSubmit={save} howToCheck={checkThePage}>
      <p class="muted">
        {t('The name * is the default. Enter numbers or "unlimited".')}{' '}
        {t(
          quota
            ? 'Empty a limit to remove it, or all to delete the quota.'
            : 'A limit that you leave empty stays as it is.',
        )}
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
    </Form>
  );
}
