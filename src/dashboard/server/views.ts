// The broker's snapshot, cut down to what one page shows and its visitor may see.

import {
  brokerSnapshot,
  diagnose,
  type Finding,
  type GroupSnapshot,
  groupSnapshots,
  topicSnapshots,
} from '../../broker/index.ts';
import { deadLetterTopic } from '../../client/index.ts';
import type { GroupDetail, GroupQueue, GroupRow, Listing, Overview, Session, TopicDetail, TopicRow } from '../api.ts';
import type { Call } from './call.ts';
import { type Input, Refusal } from './input.ts';
import { topicRow } from './snapshots.ts';
import type { Visitor } from './visitor.ts';

const TOP_ROWS = 5;

export function session({ context: { config, brokerAddress }, visitor }: Call): Session {
  const broker = { name: config.brokerName, cluster: config.brokerClusterName, address: brokerAddress };
  return { acl: visitor.isUnderAcl, user: visitor.user, broker: visitor.mayRead ? broker : undefined };
}

export async function overview(call: Call): Promise<Overview> {
  const { context, history, input, snapshots, visitor } = call;
  visitor.requireSight('Cluster', context.config.brokerClusterName);
  const busiest: TopicRow[] = [];
  for (const row of await snapshots.topics.get()) {
    if (!row.system && visitor.sees('Topic', row.name) && busiest.push(row) === TOP_ROWS) break;
  }
  const seen = (await visibleGroups(call)).filter(({ isSystem }) => !isSystem).sort((a, b) => b.lag - a.lag);
  const broker = await brokerSnapshot(context);
  return {
    now: broker.atMs,
    startedAt: broker.bootMs,
    role: broker.replication.role,
    flush: broker.log.flushDiskType,
    marks: broker.log.watermarks,
    fileBytes: broker.log.fileBytes,
    keptHours: broker.retention.hours,
    diskUsed: broker.disk?.used,
    problems: diagnose(broker, seen).filter((finding) => seesSubjects(visitor, finding)),
    samples: history.since(input.whole('since') ?? 0),
    lag: totalLag(seen),
    topics: busiest,
    groups: seen.slice(0, TOP_ROWS).map(groupRow),
  };
}

function seesSubjects(visitor: Visitor, { figures: { topic, group } }: Finding): boolean {
  return (
    (topic === undefined || visitor.sees('Topic', `${topic}`)) &&
    (group === undefined || visitor.sees('Group', `${group}`))
  );
}

export async function topics({ input, snapshots, visitor }: Call): Promise<Listing<TopicRow>> {
  const rows = (await snapshots.topics.get()).filter(({ name }) => visitor.sees('Topic', name));
  return listing(input, rows, input.oneOf('sort', ['name', 'queues', 'rate', 'messages']));
}

export async function groups(call: Call): Promise<Listing<GroupRow>> {
  const rows = (await visibleGroups(call)).map(groupRow);
  return listing(call.input, rows, call.input.oneOf('sort', ['name', 'clients', 'deadLetters', 'lag']));
}

/** Sorts names upwards and numbers downwards. */
function listing<Row extends TopicRow | GroupRow>(input: Input, all: Row[], sort: keyof Row): Listing<Row> {
  const filter = input.text('filter')?.trim().toLowerCase() ?? '';
  const withSystem = input.flag('system');
  const rows = all.filter((row) => (withSystem || !row.system) && row.name.toLowerCase().includes(filter));
  const figure = (row: Row): number => (sort === 'name' ? 0 : Number(row[sort]));
  return input.pageOf(rows.sort((a, b) => figure(b) - figure(a) || (a.name < b.name ? -1 : 1)));
}

export async function topic(call: Call): Promise<TopicDetail> {
  const { context, input, visitor } = call;
  const name = input.required('name');
  visitor.requireSight('Topic', name);
  const now = context.clock.now();
  const [snapshot] = await topicSnapshots(context, name);
  if (snapshot === undefined) throw new Refusal(404, 'There is no such topic.');
  const page = input.pageOf(snapshot.queues);
  const rows = page.rows.map(async ({ queueId: queue, minOffset: min, maxOffset: max }) => {
    return { queue, min, max, lastAt: max > min ? await context.watch.storeTime(name, queue, max - 1) : undefined };
  });
  const readers = (await visibleGroups(call)).flatMap((reader) =>
    reader.topics.filter((each) => each.topic === name).map(({ lag }) => ({ name: reader.group, lag })),
  );
  return {
    ...page,
    rows: await Promise.all(rows),
    now,
    topic: topicRow(context, snapshot),
    stored: snapshot.queues.reduce((sum, queue) => sum + queue.maxOffset, 0),
    groups: readers.sort((a, b) => b.lag - a.lag),
  };
}

export async function group({ context, input, visitor }: Call): Promise<GroupDetail> {
  const name = input.required('name');
  visitor.requireSight('Group', name);
  const [whole] = await groupSnapshots(context, name);
  if (whole === undefined) throw new Refusal(404, 'There is no such group.');
  const snapshot = visiblePart(visitor, whole);
  const parts = snapshot.topics.toSorted((a, b) => Number(a.isRetry) - Number(b.isRetry));
  const rows = parts.flatMap(({ topic, queues }) =>
    queues.map(({ queueId: queue, consumerOffset = 0, maxOffset: max, lag, inFlight, lagMs }): GroupQueue => {
      const offset = Math.max(consumerOffset, context.store.minOffsetInQueue(topic, queue));
      return { topic, queue, offset, max, lag, inFlight, ageMs: offset < max ? lagMs : undefined };
    }),
  );
  return {
    ...input.pageOf(rows),
    now: context.clock.now(),
    group: groupRow(snapshot),
    topics: parts.map((part) => part.topic),
    clients: snapshot.clients.map(({ clientId: id, address, language }) => ({ id, address, language })),
  };
}

async function visibleGroups({ snapshots, visitor }: Call): Promise<GroupSnapshot[]> {
  return (await snapshots.groups.get())
    .filter((each) => visitor.sees('Group', each.group))
    .map((each) => visiblePart(visitor, each));
}

function visiblePart(visitor: Visitor, whole: GroupSnapshot): GroupSnapshot {
  if (!visitor.isUnderAcl) return whole;
  const parts = whole.topics.filter((part) => visitor.sees('Topic', part.retryOf ?? part.topic));
  const deadLetters =
    whole.deadLetters > 0 && visitor.sees('Topic', deadLetterTopic(whole.group)) ? whole.deadLetters : 0;
  return { ...whole, topics: parts, lag: totalLag(parts), deadLetters };
}

function totalLag(parts: ReadonlyArray<{ lag: number }>): number {
  return parts.reduce((sum, part) => sum + part.lag, 0);
}

function groupRow({ group: name, isSystem, clients, consumeEnable, lag, deadLetters }: GroupSnapshot): GroupRow {
  return { name, system: isSystem, clients: clients.length, disabled: !consumeEnable, lag, deadLetters };
}
