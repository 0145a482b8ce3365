// Prepares the target of a move. Every step may be repeated.

import { type BrokerDefinitions, makeChange } from '../../client/definitions/index.ts';
import { topicFields } from '../../client/index.ts';
import { parseJson } from '../../common/index.ts';
import { Perm, retryTopic } from '../../protocol/index.ts';
import { GROUP_PAGES } from '../../remoting/index.ts';
import type { Cluster } from '../cluster.ts';
import { type MovePlan, permAt } from './plan.ts';

export async function prepareTarget(cluster: Cluster, plan: MovePlan): Promise<void> {
  const { changes, readers, sources, stage, target, topic } = plan;
  for (const change of changes) await makeChange(cluster, change);
  // The offsets of a deleted group may have stayed behind.
  const existing = readers.filter(({ group, source }) => source.groups.has(group));
  for (const { group, isBroadcasting, source } of new Map(existing.map((one) => [one.group, one])).values()) {
    if (isBroadcasting) continue;
    await setStart(cluster, target, group, topic);
    const retries = retryTopic(group);
    const config = source.stored.topics.get(retries);
    if (config === undefined) continue;
    if (!target.stored.topics.has(retries))
      await cluster.ask(target.address, 'UPDATE_AND_CREATE_TOPIC', topicFields(retries, config));
    await setStart(cluster, target, group, retries);
  }
  if (stage === 'wait' || target.product === 'RocketMQ 4') return;
  for (const source of sources.toReversed())
    if (source.product !== 'RocketMQ 4') await copyReadingRules(cluster, source, plan);
}

/** Without an offset, a client would begin at the end of a new queue, and skip what was sent before it noticed. */
async function setStart(
  cluster: Cluster,
  target: BrokerDefinitions,
  consumerGroup: string,
  topic: string,
): Promise<void> {
  const queues = await cluster.queuesAt(target.address, topic);
  const offsets = [];
  for (const queue of queues) offsets.push(await cluster.storedOffset(consumerGroup, queue));
  // On the way back, the target still holds messages from before this group's time.
  const skipsOld = permAt(target, topic) === Perm.READ && offsets.every((offset) => offset === undefined);
  for (const [at, { maxOffset, minOffset, queueId }] of queues.entries()) {
    if (offsets[at] !== undefined && maxOffset > 0) continue;
    const commitOffset = Math.max(0, skipsOld ? maxOffset : minOffset);
    await cluster.ask(target.address, 'UPDATE_CONSUMER_OFFSET', {
      consumerGroup,
      topic,
      queueId,
      commitOffset,
      gantryOperator: true,
    });
  }
}

/** Copies which groups pop the topic, and which must not read it. */
async function copyReadingRules(
  cluster: Cluster,
  source: BrokerDefinitions,
  { readers, target, topic }: MovePlan,
): Promise<void> {
  const { body } = await cluster.ask(source.address, 'GET_ALL_MESSAGE_REQUEST_MODE', null);
  const modes = (parseJson(body) as { messageRequestModeMap?: Record<string, object> }).messageRequestModeMap;
  for (const [group, mode] of Object.entries(modes?.[topic] ?? {})) {
    if (source.groups.has(group) && readers.some((reader) => reader.group === group))
      await cluster.ask(target.address, 'SET_MESSAGE_REQUEST_MODE', null, { body: JSON.stringify(mode) });
  }
  const { forbiddenTable = {} } = await cluster.table(source.address, GROUP_PAGES);
  for (const [group, topics] of Object.entries(forbiddenTable as Record<string, Record<string, number>>)) {
    if ((topics[topic] ?? 0) & Perm.READ)
      await cluster.ask(target.address, 'UPDATE_AND_GET_GROUP_FORBIDDEN', { group, topic, readable: false });
  }
}
