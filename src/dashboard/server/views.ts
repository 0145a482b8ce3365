// Cuts the broker's snapshot down to what one page shows and its visitor may see.

import { brokerSnapshot, diagnose, type GroupSnapshot, groupSnapshots, topicSnapshots } from '../../broker/index.ts';
import { deadLetterTopic } from '../../client/index.ts';
import { errorText } from '../../common/index.ts';
import { type BrokerGroups, mergeGroups } from '../../survey/index.ts';
import type {
  GroupDetail,
  GroupQueue,
  GroupRow,
  Listing,
  Overview,
  Problem,
  Session,
  TopicDetail,
  TopicRow,
} from '../api.ts';
import type { Call } from './call.ts';
import type { ClusterState } from './cluster-view.ts';
import { type Input, Refusal } from './input.ts';
import { topicRow } from './snapshots.ts';
import type { Visitor } from './visitor.ts';

const TOP_ROWS = 5;
const RANK = { error: 0, warning: 1, note: 2 };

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
  const cluster = await snapshots.cluster.get();
  const seen = (await visibleGroups(call, cluster)).filter(({ isSystem }) => !isSystem).sort((a, b) => b.lag - a.lag);
  const broker = await brokerSnapshot(context);
  const own = diagnose(broker, visibleOf(visitor, await snapshots.groups.get()));
  const problems: Problem[] = [...own, ...cluster.problems].sort((a, b) => RANK[a.severity] - RANK[b.severity]);
  return {
    now: broker.atMs,
    startedAt: broker.bootMs,
    role: broker.replication.role,
    flush: broker.log.flushDiskType,
    marks: broker.log.watermarks,
    fileBytes: broker.log.fileBytes,
    keptHours: broker.retention.hours,
    diskUsed: broker.disk?.used,
    problems: problems.filter((problem) => seesSubjects(visitor, problem)),
    samples: history.since(input.whole('since') ?? 0),
    lag: totalLag(seen),
    topics: busiest,
    groups: seen.slice(0, TOP_ROWS).map(groupRow),
  };
}

function seesSubjects(visitor: Visitor, { figures: { topic, group } }: Problem): boolean {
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

export async function group(call: Call): Promise<GroupDetail> {
  const { context, input, visitor } = call;
  const name = input.required('name');
  visitor.requireSight('Group', name);
  const brokers = (await groupByBroker(call, name)).map((broker) => ({
    ...broker,
    groups: visibleOf(visitor, broker.groups),
  }));
  const [snapshot] = mergeGroups(brokers);
  if (snapshot === undefined) throw new Refusal(404, 'There is no such group.');
  const topics = snapshot.topics.toSorted((a, b) => Number(a.isRetry) - Number(b.isRetry)).map((part) => part.topic);
  return {
    ...input.pageOf(topics.flatMap((topic) => brokers.flatMap((broker) => queueRows(call, broker, topic)))),
    now: context.clock.now(),
    group: groupRow(snapshot),
    topics,
    clients: snapshot.clients.map(({ clientId: id, address, language }) => ({ id, address, language })),
  };
}

async function groupByBroker({ context, snapshots }: Call, name: string): Promise<BrokerGroups[]> {
  const { brokers } = await snapshots.cluster.get();
  if (brokers.length === 0) {
    const groups = await groupSnapshots(context, name);
    return [{ brokerName: context.config.brokerName, address: context.brokerAddress, groups }];
  }
  return snapshots.cluster.group(brokers, name).catch((error) => {
    snapshots.cluster.forget();
    throw new Refusal(503, `A broker does not answer: ${errorText(error)}.`);
  });
}

function queueRows({ context }: Call, { brokerName, groups }: BrokerGroups, topic: string): GroupQueue[] {
  const broker = brokerName === context.config.brokerName ? undefined : brokerName;
  const queues = groups[0]?.topics.find((part) => part.topic === topic)?.queues ?? [];
  return queues.map(({ queueId: queue, consumerOffset, maxOffset: max, lag, inFlight, lagMs }) => {
    // The first offset on another broker is not known here. But if the group has no offset there, all messages of the
    // queue are lag, so the first offset follows from that.
    const offset =
      broker === undefined
        ? Math.max(consumerOffset ?? 0, context.store.minOffsetInQueue(topic, queue))
        : Math.max(consumerOffset ?? 0, max - lag);
    return { broker, topic, queue, offset, max, lag, inFlight, ageMs: offset < max ? lagMs : undefined };
  });
}

/** Returns the groups that the visitor may see, with their figures summed over all brokers. */
async function visibleGroups({ snapshots, visitor }: Call, known?: ClusterState): Promise<GroupSnapshot[]> {
  const cluster = known ?? (await snapshots.cluster.get());
  return visibleOf(visitor, cluster.brokers.length > 0 ? cluster.groups : await snapshots.groups.get());
}

function visibleOf(visitor: Visitor, groups: readonly GroupSnapshot[]): GroupSnapshot[] {
  return groups.filter((each) => visitor.sees('Group', each.group)).map((each) => visiblePart(visitor, each));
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
