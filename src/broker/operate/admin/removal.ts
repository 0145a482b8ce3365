// Deletes a topic or a consumer group together with everything that the broker keeps for it.
//
// A deletion that a failover has interrupted is repeated on a master that may have copied only half of it: the table no
// longer has the topics, but their queues are still there. So the queues count as well as the table.
//
// It may also be repeated on a master that has removed everything, but whose journal lacks that after a crash or a
// truncation. So a repetition removes again what the first attempt may have removed, which names it to the journal.
// What it can no longer name, the next master removes by itself (`removeRemains`).

import { errorText } from '../../../common/index.ts';
import { popRetryTopics } from '../../../message/index.ts';
import {
  dlqTopic,
  popRetryTopicV1,
  popRetryTopicV2,
  RETRY_GROUP_TOPIC_PREFIX,
  retryTopic,
} from '../../../protocol/index.ts';
import { RequestCode, ResponseCode, ServerRequests } from '../../../remoting/index.ts';
import { forEachInTurns } from '../../base/in-turns.ts';
import { otherBrokers, topicRoute } from '../../base/name-servers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Absent } from '../../cluster/replication/state/journal.ts';
import { forgetGroup } from '../../cluster/replication/state/remains.ts';
import { bindTopicOf, isLiteTopic } from '../../consume/lite/lite-metadata.ts';
import { mayBeRetryTopicOf } from '../../state/subscription/shared-retry-topics.ts';

export type TopicRemovalContext = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'limits'
  | 'consumers'
  | 'groups'
  | 'lite'
  | 'logger'
  | 'mappings'
  | 'offsets'
  | 'orders'
  | 'state'
  | 'store'
  | 'subscriptions'
  | 'timer'
  | 'topics'
>;

export type GroupRemovalContext = TopicRemovalContext &
  Pick<
    BrokerContext,
    | 'broadcasts'
    | 'coldData'
    | 'filters'
    | 'claims'
    | 'locks'
    | 'pop'
    | 'reach'
    | 'requestModes'
    | 'unordered'
    | 'unread'
  >;

const MAX_ASK_MS = 1000;
/** A retry topic that is deleted within this time after its group counts as part of the same deletion. */
const MAX_FOLLOW_MS = 60_000;

/** Call this before the first deletion of a request. It refuses the request while replicas are missing. */
export function journalRemoval(
  context: TopicRemovalContext,
  of: Absent['of'],
  names: readonly string[],
  cleanOffset = false,
): Promise<void> {
  return context.state.journalFirst({ of, names: names.filter((name) => !context[of].has(name)), cleanOffset });
}

/**
 * Deletes a topic, and resolves when the deletion is on disk. If the topic has to be kept, the result says why.
 * @throws GantryError IO or DISK_FULL.
 */
export async function removeTopic(context: TopicRemovalContext, topic: string): Promise<string | undefined> {
  const { clock, config, lite, logger, offsets, store, topics } = context;
  // `mqadmin deleteSubGroup` goes on to delete the group's retry topic, without knowing that another group may share
  // it.
  const owner = topic.slice(RETRY_GROUP_TOPIC_PREFIX.length);
  const followsGroup = topic === retryTopic(owner) && clock.now() - offsets.starts.deletedMs(owner) < MAX_FOLLOW_MS;
  if (followsGroup && topics.has(topic) && isUsedByOthers(context, topic, owner)) {
    const remark = `topic ${topic} is kept: group ${owner} is deleted, but the topic holds the retries of another group too`;
    logger.warn(remark);
    return remark;
  }
  // The retry topics of pops are deleted with their topic. A retry topic that another group shares is kept. The deleted
  // topic's group then just skips the messages in it.
  const unwanted = [topic];
  const readers = new Set([...offsets.groupsOf(topic), ...(topics.has(topic) ? [] : offsets.starts.groupsOf(topic))]);
  await forEachInTurns(clock, config.clearRetryTopicWhenDeleteTopic ? readers : [], (group) => {
    for (const retry of popRetryTopics(topic, group)) {
      const queues = topics.select(retry)?.readQueueNums ?? store.replication.queues.endsOf(retry).length;
      if (queues === 0 && !topics.has(retry) && store.deletedBelow(retry) === 0) continue;
      // The removal of offsets names only the entries that exist.
      offsets.of(group, retry);
      if (!isUsedByOthers(context, retry, group)) unwanted.push(retry);
      else {
        for (let queueId = 0; queueId < queues; queueId++) {
          offsets.assignReset(group, retry, queueId, store.maxOffsetInQueue(retry, queueId));
        }
      }
    }
  });
  const isParent = !topics.has(topic) || isLiteTopic(topics.select(topic));
  if (isParent) await lite.lifecycle.deleteAll(topic);
  await removeTopics(context, unwanted);
  // This deletes the lite topics that sends created while the parent was being deleted.
  if (isParent) await lite.lifecycle.deleteAll(topic);
  return undefined;
}

/**
 * Deletes a group, and resolves when the deletion is on disk. If its offsets or dead letters are kept, the result says
 * so. Unlike RocketMQ, this also deletes the group's retry topics, request modes and locks.
 * @throws GantryError IO or DISK_FULL.
 */
export async function removeGroup(
  context: GroupRemovalContext,
  group: string,
  cleanOffset: boolean,
): Promise<string | undefined> {
  const { groups, logger, offsets, store, topics } = context;
  const forgetsOffsets = cleanOffset || bindTopicOf(groups.find(group)) !== undefined;
  const hasRead = offsets.topicsOf(group).length > 0;
  const prefix = retryTopic(group);
  const mayBeOwn = (name: string): boolean => name.startsWith(prefix);
  const names: string[] = [];
  for (const all of [topics.keys(), store.replication.queues.topics()]) {
    await forEachInTurns(context.clock, all, (name) => mayBeOwn(name) && names.push(name));
  }
  const isRepeated = !groups.has(group) && offsets.starts.deletedMs(group) >= 0;
  const gone = new Set(isRepeated ? store.replication.queues.deletedTopics() : []);
  for (const name of names) gone.delete(name);
  const retries = [...new Set([...names, ...gone])].filter((name) => isRetryOf(context, name, group, gone.has(name)));
  // The removal of offsets names only the entries that exist.
  for (const name of retries) offsets.of(group, name);
  if (isRepeated && forgetsOffsets) for (const { topicName } of topics.all()) offsets.of(group, topicName);
  const unread = retries.reduce((sum, retry) => sum + countMessages(context, retry, group), 0);
  context.claims.beforeLeaving(group);
  offsets.starts.beingDeleted.add(group);
  groups.delete(group);
  // A crash must not leave the group without its offsets.
  try {
    await groups.saved();
  } finally {
    offsets.starts.beingDeleted.delete(group);
  }
  context.unread.byGroup.delete(group);
  if (unread > 0) logger.warn(`up to ${unread} messages that group ${group} was to retry are dropped with it`);
  // The check points of the group's pops stay in the log. The time of the deletion is noted, so that a later group of
  // this name does not get their messages.
  if (hasRead || retries.length > 0) offsets.starts.groupDeleted(group);
  forgetGroup(context, group, forgetsOffsets);

  const deadLetters = countMessages(context, dlqTopic(group));
  const isDeadTopicIdle = topics.has(dlqTopic(group)) && offsets.groupsOf(dlqTopic(group)).length === 0;
  const unwanted = retries.filter((retry) => !isUsedByOthers(context, retry, group));
  if (deadLetters === 0 && isDeadTopicIdle) unwanted.push(dlqTopic(group));
  await removeTopics(context, unwanted);
  await context.requestModes.saved();
  await Promise.all(unwanted.map((topic) => unregister(context, topic)));

  const kept: string[] = [];
  if (offsets.topicsOf(group).length > 0) kept.push('its offsets are kept, because cleanOffset is not true');
  if (deadLetters > 0) kept.push(`its ${deadLetters} dead letters are kept until ${dlqTopic(group)} is deleted`);
  if (kept.length === 0) return undefined;
  const remark = `group ${group} is deleted, but ${kept.join(', and ')}`;
  logger.info(remark);
  return remark;
}

async function removeTopics(context: TopicRemovalContext, unwanted: readonly string[]): Promise<void> {
  const { offsets, topics } = context;
  await context.store.deleteTopics(unwanted);
  const names = new Set(unwanted);
  await context.limits.topicsDeleted(names);
  await forEachInTurns(context.clock, names, (name) => {
    topics.delete(name);
    context.mappings.delete(name);
    // Timed messages outlast their topic, and a drain must wait for them. RocketMQ forgets their count.
    if (context.timer.metrics.count(name) <= 0) context.timer.metrics.remove(name);
  });
  context.orders.removeTopics(names);
  offsets.starts.forgetDeleted((topic) => topics.has(topic));
  await context.subscriptions.removeTopics(names);
  // The deletion must be on disk. Otherwise, after a crash, a group could get its old offsets back or be treated as
  // new. Either way it would skip messages that are sent to the topic from now on.
  for (const table of [context.mappings, topics, offsets.starts, offsets]) await table.saved();
}

/**
 * Tells whether a retry topic is the group's. A name such as `%RETRY%pay_order` is ambiguous. It counts as a retry
 * topic of the group `pay` only if that group has offsets in it, or in the topic `order`. One that `isGone` has
 * nothing left to lose, so its name is enough.
 */
function isRetryOf(context: TopicRemovalContext, topic: string, group: string, isGone: boolean): boolean {
  if (topic === retryTopic(group) || topic.startsWith(popRetryTopicV2('', group))) return true;
  if (!mayBeRetryTopicOf(topic, group)) return false;
  const read = context.offsets.topicsOf(group);
  return isGone || read.includes(topic) || read.some((origin) => popRetryTopicV1(origin, group) === topic);
}

/**
 * Tells whether a group other than `group` uses a retry topic. The name `%RETRY%a_b` can belong to the group `a_b`, or
 * to the pops of group `a` on topic `b`. Group `a_b` is taken to use the topic if that group exists. Group `a` is taken
 * to use it if that group exists and has offsets in the retry topic or in `b`.
 */
function isUsedByOthers({ groups, offsets }: TopicRemovalContext, retry: string, group: string): boolean {
  const name = retry.slice(RETRY_GROUP_TOPIC_PREFIX.length);
  for (let at = name.indexOf('_'); at >= 0; at = name.indexOf('_', at + 1)) {
    const other = name.slice(0, at);
    const read = other !== group && groups.has(other) ? offsets.topicsOf(other) : [];
    if (read.includes(retry) || read.includes(name.slice(at + 1))) return true;
  }
  return name !== group && groups.has(name);
}

/** Returns the number of messages in a topic, or of those that `reader` has not consumed. */
function countMessages({ offsets, store, topics }: TopicRemovalContext, topic: string, reader?: string): number {
  let count = 0;
  for (let queueId = 0; queueId < (topics.select(topic)?.readQueueNums ?? 0); queueId++) {
    const consumed = reader === undefined ? 0 : offsets.query(reader, topic, queueId);
    count += store.maxOffsetInQueue(topic, queueId, false) - Math.max(consumed, store.minOffsetInQueue(topic, queueId));
  }
  return count;
}

/**
 * Removes a deleted topic from the name servers, which would otherwise keep it. They can only delete a topic for a
 * whole cluster, so nothing is done while another broker still has the topic.
 */
export async function unregister(
  { config, logger, reach }: Pick<BrokerContext, 'config' | 'logger' | 'reach'>,
  topic: string,
): Promise<void> {
  const hasTopic = async (address: string): Promise<boolean> => {
    const { code } = await reach.invoke(address, RequestCode.GET_TOPIC_CONFIG, { topic }, null, MAX_ASK_MS);
    return code !== ResponseCode.TOPIC_NOT_EXIST;
  };
  if (reach.nameServers().length === 0) return;
  try {
    const others = otherBrokers(await topicRoute(reach, topic, MAX_ASK_MS), config.brokerName);
    if ((await Promise.all(others.map(hasTopic))).includes(true)) return;
    const header = { topic, clusterName: config.brokerClusterName };
    const requests = new ServerRequests(reach.invoke, MAX_ASK_MS);
    await Promise.all(reach.nameServers().map((address) => requests.ask(address, 'DELETE_TOPIC_IN_NAMESRV', header)));
  } catch (error) {
    logger.warn(`topic ${topic} is deleted here, but name servers may still list it: ${errorText(error)}`);
  }
}
