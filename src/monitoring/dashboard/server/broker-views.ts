// Cuts one broker's snapshot down to what a page shows and its user may see.

import { type BrokerSnapshot, brokerSnapshot, diagnoseInTurns, topicSnapshots } from '../../../broker/index.ts';
import { withRunbook } from '../../../common/index.ts';
import type { BucketView, LogView, Sample, TopicDetail, TopicRow } from '../api.ts';
import type { Call } from './call.ts';
import { PAGE_ROWS, Refusal } from './input.ts';
import { topicRow } from './snapshots.ts';
import { visibleOf, visibleProblems } from './visible.ts';

const MAX_BUSIEST = 50;
const MAX_NAMES_LENGTH = 4096;

export async function log({ context, snapshots, user }: Call): Promise<LogView> {
  user.requireVisible('Cluster', context.config.brokerClusterName);
  const broker = await brokerSnapshot(context);
  const problems = await diagnoseInTurns(context.clock, broker, visibleOf(user, await snapshots.groups.get()));
  return {
    now: broker.atMs,
    startedAt: broker.bootMs,
    role: broker.replication.role,
    flush: broker.log.flushDiskType,
    marks: broker.log.watermarks,
    fileBytes: broker.log.fileBytes,
    keptHours: broker.retention.hours,
    bucket: broker.bucket && bucketView(broker.bucket),
    diskUsed: broker.disk?.used,
    problems: visibleProblems(user, problems.map(withRunbook)),
  };
}

function bucketView(status: NonNullable<BrokerSnapshot['bucket']>): BucketView {
  const { url, state, problem, end, behindBytes, behindMs, counts } = status;
  const bytes = status.bytes + (status.coldBytes ?? 0);
  const requests = counts.gets + counts.puts + counts.lists + counts.deletes;
  return { url, state, problem, end, bytes, behindBytes, behindMs, requests, failures: counts.failures };
}

/** Returns the traffic after `since`, and the busiest topics. `isCut` says that there are more topics. */
export async function pulse({
  context,
  history,
  input,
  snapshots,
  user,
}: Call): Promise<{ samples: Sample[]; busiest: TopicRow[]; isCut: boolean }> {
  user.requireVisible('Cluster', context.config.brokerClusterName);
  const busiest: TopicRow[] = [];
  for (const row of await snapshots.topics.get()) {
    if (!row.system && user.sees('Topic', row.name) && busiest.push(row) === MAX_BUSIEST) break;
  }
  return { samples: history.since(input.whole('since') ?? 0), busiest, isCut: busiest.length === MAX_BUSIEST };
}

/** Returns the topics that pass the filter. `names` limits them further, and has one name on each line. */
export async function topics({ input, snapshots, user }: Call): Promise<TopicRow[]> {
  const names = input.text('names', MAX_NAMES_LENGTH)?.split('\n');
  const rows = input.filtered(await snapshots.topics.get());
  return rows.filter(({ name }) => (names?.includes(name) ?? true) && user.sees('Topic', name));
}

/**
 * Returns all queues of a topic. The time of the last message is looked up only for queues that could appear on the
 * requested `page`.
 */
export async function topic({ context, input, user }: Call): Promise<Pick<TopicDetail, 'rows' | 'topic'>> {
  const name = input.required('name');
  user.requireVisible('Topic', name);
  const [snapshot] = await topicSnapshots(context, name);
  if (snapshot === undefined) throw new Refusal(404, 'There is no such topic.');
  const timed = PAGE_ROWS * (input.whole('page') || 1);
  const rows = snapshot.queues.map(async ({ queueId: queue, minOffset: min, maxOffset: max }) => {
    const lastAt = max > min && queue < timed ? await context.watch.storeTime(name, queue, max - 1) : undefined;
    return { queue, min, max, lastAt };
  });
  return { rows: await Promise.all(rows), topic: topicRow(context, snapshot) };
}
