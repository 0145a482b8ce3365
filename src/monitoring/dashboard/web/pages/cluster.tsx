import type { ClusterPage as Cluster } from '../../api.ts';
import { merged } from '../merge-problems.ts';
import { Card, Heading, Progress } from '../parts/basics.tsx';
import { ClusterMap } from '../parts/cluster-map.tsx';
import { isNote, Notice } from '../parts/problems.tsx';
import { Table } from '../parts/table.tsx';
import { useRead } from '../requests.ts';
import { duration, type Phrase, t, visible } from '../text.ts';

type Server = Cluster['nameServers'][number] & { leader?: boolean };

export function ClusterPage() {
  const loaded = useRead('cluster', {}, 1000);
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const { controllers, examinedAt, groups, nameServers, now, problems } = data;
  const copies = groups.flatMap((group) => group.copies);
  const answering = copies.filter(({ error }) => error === undefined).length;
  const isWhole = [...copies, ...controllers, ...nameServers].every(({ error }) => error === undefined);
  return (
    <>
      <Heading title={t('Cluster')} note={t('Brokers that answer: {0} of {1}', answering, copies.length)}>
        {examinedAt !== undefined && problems.every(isNote) && isWhole && !loaded.error && (
          <span class="badge good">{t('Healthy')}</span>
        )}
      </Heading>
      <Progress of={loaded} />
      <Card title={t('Brokers')}>
        <ClusterMap groups={groups} />
      </Card>
      <div class="columns">
        <Servers title="Controllers" rows={controllers} empty="No broker uses a controller." />
        <Servers title="Name servers" rows={nameServers} empty="No name server knows this broker." />
      </div>
      <Card
        title={t('Findings of gantry doctor')}
        note={examinedAt !== undefined && t('{0} ago', duration(now - examinedAt))}
      >
        {problems.length === 0 && <p class="empty">{t(examinedAt === undefined ? 'Loading…' : 'Nothing is wrong.')}</p>}
        {merged(problems).map((problem) => (
          <Notice key={problem.identity} problem={problem} />
        ))}
      </Card>
    </>
  );
}

function Servers({ title, rows, empty }: { title: Phrase; rows: Server[]; empty: Phrase }) {
  const state = ({ error, leader }: Server) =>
    error === undefined ? (
      <span class={`badge ${leader === false ? '' : 'good'}`}>
        {t(leader === undefined ? 'answers' : leader ? 'leader' : 'follower')}
      </span>
    ) : (
      <span class="name">
        <span class="badge bad">{t('no answer')}</span> {visible(error)}
      </span>
    );
  return (
    <Card title={t(title)}>
      <Table
        rows={rows}
        id={(row) => row.address}
        empty={empty}
        columns={[
          { title: 'Address', cell: (row) => row.address },
          { title: 'State', cell: state },
        ]}
      />
    </Card>
  );
}
