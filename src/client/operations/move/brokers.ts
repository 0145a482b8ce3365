// Reads what the brokers of a move have of its topic.

import { GantryError, sumBy } from '../../../common/index.ts';
import { Perm } from '../../../protocol/index.ts';
import { GROUP_PAGES } from '../../../remoting/index.ts';
import {
  ATTRIBUTE,
  type BrokerDefinitions,
  type Definition,
  type Master,
  readDefinitions,
} from '../../definitions/index.ts';
import type { MoveRecord, Placement } from '../../index.ts';
import { refusal } from '../../index.ts';
import type { MoveAccess } from './access.ts';

export const OPEN: number = Perm.READ | Perm.WRITE;
/** The fields of `rules` are these prefixes, each followed by a group. */
export const MODE = 'mode ';
export const FORBIDDEN = 'forbidden ';

export interface MoveBroker extends BrokerDefinitions {
  /** Its queue counts and its permission are 0 if the broker lacks the topic. */
  readonly shape: Placement[string];
  /** The sum of the end offsets of the topic's queues. */
  readonly end: number;
  /** Which groups pop the topic, and which must not read it. */
  readonly rules: Definition;
}

export function takesSends({ shape }: MoveBroker): boolean {
  return (shape.perm & Perm.WRITE) !== 0;
}

export async function endAt(cluster: MoveAccess, address: string, topic: string): Promise<number> {
  return sumBy(await cluster.queuesAt(address, topic), ({ maxOffset }) => maxOffset);
}

/** Returns undefined if the master does not answer. @throws GantryError if the topic can't be moved. */
export async function readBroker(
  cluster: MoveAccess,
  master: Master,
  topic: string,
  held: MoveRecord['held'],
): Promise<MoveBroker | undefined> {
  const broker = await readDefinitions(cluster, master).catch((error: unknown) => {
    if (!(error instanceof GantryError && error.code.startsWith('REMOTING_'))) throw error;
  });
  if (broker === undefined) return undefined;
  refuseSpecial(broker, topic);
  // A suspension by a move is no part of a group's definition.
  const groups = new Map(broker.groups);
  for (const { brokerName, group } of held) {
    if (brokerName === broker.brokerName && groups.has(group)) {
      groups.set(group, { ...groups.get(group), consume: true });
    }
  }
  const { perm = 0, readQueues = 0, writeQueues = 0 } = (broker.topics.get(topic) ?? {}) as Record<string, number>;
  const rules = broker.product === 'RocketMQ 4' ? {} : await rulesAt(cluster, broker.address, topic);
  const end = await endAt(cluster, broker.address, topic);
  return { ...broker, groups, rules, end, shape: { readQueues, writeQueues, perm } };
}

async function rulesAt(cluster: MoveAccess, address: string, topic: string): Promise<Definition> {
  type Modes = { messageRequestModeMap?: Record<string, object> };
  const modes = (await cluster.json<Modes>(address, 'GET_ALL_MESSAGE_REQUEST_MODE'))?.messageRequestModeMap;
  const { forbiddenTable = {} } = await cluster.table(address, GROUP_PAGES);
  const rules: Record<string, unknown> = {};
  for (const [group, mode] of Object.entries(modes?.[topic] ?? {})) rules[MODE + group] = mode;
  for (const [group, topics] of Object.entries(forbiddenTable as Record<string, Record<string, number>>)) {
    if ((topics[topic] ?? 0) & Perm.READ) rules[FORBIDDEN + group] = true;
  }
  return rules;
}

function refuseSpecial({ staticTopics, stored, topics }: BrokerDefinitions, topic: string): void {
  const definition = topics.get(topic);
  let why: string | undefined;
  if (staticTopics.has(topic)) {
    why = 'is a static topic; "gantry topics static" moves its queues';
  } else if (definition === undefined && stored.topics.has(topic)) {
    why = 'belongs to its broker';
  } else if (definition?.[`${ATTRIBUTE}cleanup.policy`] === 'COMPACTION') {
    why = 'is compacted, and the latest values of its keys would stay behind';
  } else if (definition?.[`${ATTRIBUTE}message.type`] === 'LITE') {
    why = 'has lite topics, which are bound to their brokers';
  }
  if (why !== undefined) throw refusal(`${topic} cannot be moved: it ${why}`);
}
