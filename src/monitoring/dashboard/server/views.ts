// Sums topics and groups over all brokers, and cuts them down to what one page shows and its user may see.

import { type GroupSnapshot, groupSnapshots } from '../../../broker/index.ts';
import { ANSWER_MS } from '../../../client/index.ts';
import { errorText, GROUP_STATES, oldestMs, overlapping, sumBy, totalLag } from '../../../common/index.ts';
import { retryTopic } from '../../../protocol/index.ts';
import { type BrokerGroups, byKey, clusterLag, mergeGroups } from '../../survey/index.ts';
import type { GroupDetail, GroupQueue, GroupRow, Listing, Missing, Problem, TopicDetail, TopicRow } from '../api.ts';
import { answering, named, servingAddresses, silentGroups } from './brokers.ts';
import type { SiteCall } from './call.ts';
import type { ClusterState } from './cluster-view.ts';
import { type Input, Refusal } from './input.ts';
import { visibleOf, visibleProblems } from './visible.ts';

const TOPICS_AT_ONCE = 64;

export async function topics(call: SiteCall): Promise<Listing<TopicRow>> {
  const { input, user } = call;
  const sort = input.oneOf('sort', ['name', 'queues', 'rate', 'messages', 'bytes']);
  const { answers, missing } = await call.brokers.all(call, 'topics');
  const rows = sumTopics(answers.flatMap(({ value }) => value)).filter(({ name }) => user.sees('Topic', name));
  const page = listing(input, sort === 'bytes' ? await withBytes(call, rows) : rows, sort);
  if (sort !== 'bytes' && input.flag('withBytes')) page.rows = await withBytes(call, page.rows);
  return { ...page, missing: named(missing) };
}

/** A topic's size stays unknown if a broker that has the topic does not tell its part, as a Java broker does not. */
async function withBytes({ deployment, signal, topology }: SiteCall, rows: TopicRow[]): Promise<TopicRow[]> {
  const addresses = servingAddresses(topology);
  const sizes = new Map<string, number>();
  await overlapping(rows, TOPICS_AT_ONCE, async (row) => {
    if (signal.aborted) return;
    const asked = addresses.map((address) => deployment.requests.queuesAt(address, row.name, true));
    const queues = (await Promise.all(asked).catch(() => undefined))?.flat();
    if (queues?.every(({ bytes }) => bytes !== undefined))
      sizes.set(
        row.name,
        sumBy(queues, ({ bytes }) => bytes!),
      );
  });
  return rows.map((row) => ({ ...row, bytes: sizes.get(row.name) }));
}

export function sumTopics(rows: readonly TopicRow[]): TopicRow[] {
  return byKey(rows, ({ name }) => name).map((parts) => {
    const sum = (valueFor: 'queues' | 'messages' | 'rate'): number => sumBy(parts, (part) => part[valueFor]);
    return { ...parts[0]!, queues: sum('queues'), messages: sum('messages'), rate: sum('rate') };
  });
}

export async function groups(call: SiteCall): Promise<Listing<GroupRow>> {
  const { input } = call;
  const { all, missing } = await visibleGroups(call, await call.cluster.get());
  const sort = input.oneOf('sort', ['name', 'clients', 'deadLetters', 'deadLettersWaiting', 'lag', 'ageMs', 'state']);
  const rows = input.filtered(all.map(groupRow));
  const page = sort === 'state' ? input.pageOf(worstGroupFirst(rows)) : listing(input, rows, sort);
  return { ...page, missing: named(missing) };
}

/** Sorts names in ascending order, and numbers in descending order. */
function listing<Row extends TopicRow | GroupRow>(input: Input, rows: Row[], sort: keyof Row): Listing<Row> {
  const valueFor = (row: Row): number => (sort === 'name' ? 0 : Number(row[sort] ?? 0));
  return input.pageOf(rows.sort((a, b) => valueFor(b) - valueFor(a) || (a.name < b.name ? -1 : 1)));
}

export async function topic(call: SiteCall): Promise<TopicDetail> {
  const { input, deployment, user } = call;
  const name = input.required('name');
  user.requireVisible('Topic', name);
  const now = deployment.now();
  const [{ answers, missing }, state] = await Promise.all([call.brokers.all(call, 'topic'), call.cluster.get()]);
  const queues = answers.flatMap(({ label: broker, value }) => value.rows.map((row) => ({ broker, ...row })));
  const groups = await visibleGroups(call, state);
  const readers = groups.all.flatMap((reader) => {
    const parts = reader.topics.filter((each) => each.topic === name || each.retryOf === name);
    return parts.length === 0
      ? []
      : { name: reader.group, lag: sumBy(parts, ({ lag }) => lag), isEstimate: totalLag(parts).isEstimate };
  });
  return {
    ...input.pageOf(queues),
    now,
    topic: sumTopics(answers.map(({ value }) => value.topic))[0]!,
    stored: queues.reduce((sum, { max }) => sum + max, 0),
    groups: readers.sort((a, b) => b.lag - a.lag),
    missing: named(missing, groups.missing),
  };
}

export async function group(call: SiteCall): Promise<GroupDetail> {
  const { input, deployment, user } = call;
  const missing = named(silentGroups(call.topology));
  const name = input.required('name');
  user.requireVisible('Group', name);
  const brokers = (await groupByBroker(call, name)).map((broker) => ({
    ...broker,
    groups: visibleOf(user, broker.groups),
  }));
  const [snapshot] = mergeGroups(brokers);
  const absent = missing?.map(({ broker, reason }) => ` There is no answer from ${broker}: ${reason}.`) ?? [];
  if (snapshot === undefined) throw new Refusal(404, `There is no such group.${absent.join('')}`);
  const topics = snapshot.topics.toSorted((a, b) => Number(a.isRetry) - Number(b.isRetry)).map((part) => part.topic);
  // A popped message that waits for its retry is still in flight, and a pulled one is not.
  const running = ({ inFlight, retrying = 0, topic }: GroupSnapshot['topics'][number]): number =>
    topic === retryTopic(name) ? inFlight : Math.max(0, inFlight - retrying);
  const subjects = [name, ...topics.map((topic) => `${topic}@${name}`)];
  const isAboutIt = (problem: Problem): boolean =>
    subjects.includes(`${problem.figures['group'] ?? problem.figures['subject']}`);
  return {
    ...input.pageOf(topics.flatMap((topic) => brokers.flatMap((broker) => queueRows(call, broker, topic)))),
    now: deployment.now(),
    missing,
    group: groupRow(snapshot),
    order: snapshot.order,
    topics,
    running: sumBy(snapshot.topics, running),
    runningRetries: sumBy(
      brokers.flatMap(({ groups }) => groups[0]?.topics ?? []),
      (part) => (part.isRetry ? running(part) : sumBy(part.queues, (queue) => queue.runningRetries ?? 0)),
    ),
    retrying: snapshot.retrying ?? 0,
    problems: visibleProblems(
      user,
      (await call.cluster.get()).problems.map(({ problem }) => problem).filter(isAboutIt),
    ),
    clients: snapshot.clients.map(({ clientId: id, address, language, library }) => ({
      id,
      address,
      language,
      library,
    })),
  };
}

export async function groupByBroker({ topology, deployment }: SiteCall, name: string): Promise<BrokerGroups[]> {
  const serving = topology.groups.flatMap((one) =>
    answering(one)
      .slice(0, 1)
      .map(({ address }) => ({ brokerName: one.name, address })),
  );
  if (deployment.broker !== undefined && serving.every(({ address }) => address === deployment.broker!.address)) {
    const { address, internals: context } = deployment.broker;
    return [{ brokerName: context.config.brokerName, address, groups: await groupSnapshots(context, name) }];
  }
  return clusterLag(deployment.requests.within(ANSWER_MS), serving, deployment.now(), name).catch((error) => {
    throw new Refusal(503, `A broker does not answer: ${errorText(error)}.`);
  });
}

function queueRows(
  { brokers, deployment }: SiteCall,
  { brokerName, groups }: BrokerGroups,
  topic: string,
): GroupQueue[] {
  const broker = brokers.labelOf(brokerName);
  const { queues = [], retryOf } = groups[0]?.topics.find((part) => part.topic === topic) ?? {};
  return queues.map(
    ({ queueId: queue, consumerOffset, maxOffset: max, lag, inFlight, lagMs, keys, jobs, isEstimate }) => {
      // A group without an offset is shown at the queue's first offset. For another broker, that offset is not known
      // here. But such a group's lag covers the whole queue, so the first offset is `max - lag`.
      const offset =
        broker === undefined
          ? Math.max(consumerOffset ?? 0, deployment.broker!.internals.store.minOffsetInQueue(topic, queue))
          : Math.max(consumerOffset ?? 0, keys ? 0 : max - lag);
      return {
        broker,
        topic,
        retryOf,
        queue,
        offset,
        max,
        lag,
        ...(isEstimate && { isEstimate }),
        inFlight,
        ageMs: offset < max ? lagMs : undefined,
        blockedKeys: keys?.named,
        jobs,
      };
    },
  );
}

/**
 * Returns the groups that the user may see, with their statistics summed over all brokers except the `missing` ones.
 */
export async function visibleGroups(
  { brokers, topology, snapshots, user }: SiteCall,
  state: ClusterState,
): Promise<{ all: GroupSnapshot[]; missing: Missing[] }> {
  const own = state.covered.length === 0 ? await snapshots?.groups.get() : undefined;
  const isCovered = (name: string): boolean =>
    own === undefined ? state.covered.includes(name) : brokers.labelOf(name) === undefined;
  const left = topology.groups
    .filter(({ name }) => !isCovered(name))
    .map(({ name }) => ({ broker: name, reason: state.gap }));
  return { all: visibleOf(user, own ?? state.groups), missing: [...silentGroups(topology), ...left] };
}

export function groupRow(group: GroupSnapshot): GroupRow {
  const {
    clients,
    consumeEnable,
    deadLetters,
    deadLettersWaiting = deadLetters,
    lag,
    lagByMinute,
    retrying = 0,
  } = group;
  return {
    name: group.group,
    system: group.isSystem,
    clients: clients.length,
    disabled: !consumeEnable,
    state: group.state ?? 'unknown',
    silenced: group.isSilenced ?? false,
    lag,
    isEstimate: group.isEstimate,
    uncounted: group.hasUncountedJobs,
    retrying,
    ageMs: lag + retrying > 0 ? oldestMs(group) : undefined,
    lagByMinute,
    deadLetters,
    deadLettersWaiting,
    manyNewDeadLetters: (deadLettersWaiting > 0 && group.hasManyNewDeadLetters) || undefined,
  };
}

/** An offline group counts as falling behind while messages wait for it, unless it is silenced. */
export function worstGroupFirst(rows: GroupRow[]): GroupRow[] {
  const rank = ({ lag, silenced, state }: GroupRow): number =>
    GROUP_STATES.indexOf(state === 'offline' && lag > 0 && !silenced ? 'falling-behind' : state);
  return rows.sort(
    (a, b) => rank(a) - rank(b) || (b.ageMs ?? 0) - (a.ageMs ?? 0) || b.lag - a.lag || (a.name < b.name ? -1 : 1),
  );
}
