import type { Overview, Session } from '../../api.ts';
import { Card, Heading, Progress, Statistic } from '../parts/basics.tsx';
import { ClusterMap } from '../parts/cluster-map.tsx';
import { HISTORY_MS, Plot, remember } from '../parts/plot.tsx';
import { isNote, Problems } from '../parts/problems.tsx';
import { SendButton } from '../parts/send.tsx';
import { StoreDrawing } from '../parts/store-drawing.tsx';
import { get, type Loaded } from '../requests.ts';
import { currentRoute, link } from '../route.ts';
import { bytes, count, duration, t } from '../text.ts';
import { GroupTable } from './groups.tsx';
import { TopicTable } from './topics.tsx';

/** Asks only for the samples that are new. */
export async function loadOverview(last: Overview | undefined, member: string | undefined): Promise<Overview> {
  const next = await get('overview', { since: last?.samples.at(-1)?.[0], member });
  const kept = last?.samples.filter(([time]) => time > next.now - HISTORY_MS && time <= next.now) ?? [];
  remember('lag', [next.now, next.lag]);
  // The lag is recorded here too, so that the plot of a group that is far behind is not empty when it is opened.
  for (const { name, lag } of next.groups) {
    if (currentRoute().query.name !== name) remember(`group ${name}`, [next.now, lag]);
  }
  return { ...next, samples: [...kept, ...next.samples] };
}

export function OverviewPage({
  loaded,
  broker,
}: {
  loaded: Loaded<Overview | undefined>;
  broker: NonNullable<Session['broker']>;
}) {
  const { data } = loaded;
  if (data === undefined) return <Progress of={loaded} />;
  const [, messagesIn, messagesOut, bytesIn] = data.samples.at(-1) ?? [];
  const { cluster, drawn } = data;
  const copies = cluster?.groups.flatMap((group) => group.copies) ?? [];
  const answering = copies.filter(({ error }) => error === undefined).length;
  const facts = [drawn.address, data.role, data.flush, t('up for {0}', duration(data.now - data.startedAt))];
  const note = cluster
    ? t('Brokers that answer: {0} of {1}', answering, copies.length)
    : [broker.cluster, ...facts].join(' · ');
  const isHealthy = data.problems.every(isNote) && answering === copies.length && !data.missing && !loaded.error;
  const diskUsed = cluster
    ? Math.max(data.diskUsed ?? -1, ...copies.map((copy) => copy.diskUsed ?? -1))
    : (data.diskUsed ?? -1);
  return (
    <>
      <Heading title={cluster ? broker.cluster : drawn.name} note={note}>
        {isHealthy && <span class="badge good">{t('Healthy')}</span>}
        <SendButton />
      </Heading>
      <Progress of={loaded} />
      <Problems problems={data.problems} />
      <div class="figures">
        <Statistic label={t('Messages in')}>
          {count(messagesIn)}
          <small>/s {bytesIn !== undefined && `· ${bytes(bytesIn)}/s`}</small>
        </Statistic>
        <Statistic label={t('Messages out')}>
          {count(messagesOut)}
          <small>/s</small>
        </Statistic>
        <Statistic label={t('Lag')}>{count(data.lag)}</Statistic>
        <Statistic label={t(cluster ? 'Fullest disk' : 'Disk used')}>
          {count(diskUsed < 0 ? undefined : diskUsed * 100)}
          <small>%</small>
        </Statistic>
      </div>
      {cluster && (
        <Card title={t('Brokers')} note={<a href={link('cluster')}>{t('Show the cluster')}</a>}>
          <ClusterMap groups={cluster.groups} drawn={drawn.address} />
        </Card>
      )}
      <StoreDrawing key={drawn.address} overview={data} whose={cluster && [drawn.name, ...facts].join(' · ')} />
      <div class="columns">
        <Card title={t('Messages per second')}>
          <Plot lines={[t('In'), t('Out')]} points={data.samples} />
        </Card>
        <Card title={t('Lag of all groups')}>
          <Plot lines={[t('Lag')]} points={remember('lag', [data.now, data.lag])} />
        </Card>
        <Card title={t('Busiest topics')} note={<a href={link('topics')}>{t('Show all')}</a>}>
          <TopicTable rows={data.topics} empty="No topics yet. Send a message to create one." />
        </Card>
        <Card title={t('Groups, the worst first')} note={<a href={link('groups')}>{t('Show all')}</a>}>
          <GroupTable rows={data.groups} empty="No consumer has connected yet." />
        </Card>
      </div>
    </>
  );
}
