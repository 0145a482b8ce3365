import type { Overview, Session } from '../../api.ts';
import { Card, Figure, Heading, Progress } from '../parts/basics.tsx';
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
export async function loadOverview(last?: Overview): Promise<Overview> {
  const next = await get('overview', { since: last?.samples.at(-1)?.[0] });
  const kept = last?.samples.filter(([time]) => time > next.now - HISTORY_MS && time <= next.now) ?? [];
  remember('lag', [next.now, next.lag]);
  // The lag is recorded here too, so that the plot of a group that is far behind is not empty when it is opened.
  for (const { name, lag } of next.groups)
    if (currentRoute().query.name !== name) remember(`group ${name}`, [next.now, lag]);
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
  const facts = [
    broker.cluster,
    broker.address,
    data.role,
    data.flush,
    t('up for {0}', duration(data.now - data.startedAt)),
  ];
  return (
    <>
      <Heading title={broker.name} note={facts.join(' · ')}>
        {data.problems.every(isNote) && !loaded.error && <span class="badge good">{t('Healthy')}</span>}
        <SendButton />
      </Heading>
      <Progress of={loaded} />
      <Problems problems={data.problems} />
      <div class="figures">
        <Figure label={t('Messages in')}>
          {count(messagesIn)}
          <small>/s {bytesIn !== undefined && `· ${bytes(bytesIn)}/s`}</small>
        </Figure>
        <Figure label={t('Messages out')}>
          {count(messagesOut)}
          <small>/s</small>
        </Figure>
        <Figure label={t('Lag')}>{count(data.lag)}</Figure>
        <Figure label={t('Disk used')}>
          {count(data.diskUsed && data.diskUsed * 100)}
          <small>%</small>
        </Figure>
      </div>
      <StoreDrawing overview={data} />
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
        <Card title={t('Groups furthest behind')} note={<a href={link('groups')}>{t('Show all')}</a>}>
          <GroupTable rows={data.groups} empty="No consumer has connected yet." />
        </Card>
      </div>
    </>
  );
}
