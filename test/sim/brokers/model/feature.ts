// The model is one broker that never fails. Each feature uses a part of the product as an application or an operator
// would, keeps what that broker would hold, and compares all that it can observe.
//
// A request that has failed may have taken effect or not. And the manual lets a failover repeat the last second of a
// consumer's progress, so progress is compared exactly only where it was made in a calm phase.

import type { ClientInstance, ClientOptions, MessageQueue, TransactionProducer } from '../../../../src/client/index.ts';
import type { Random } from '../../../../src/common/index.ts';
import { decodeMessages } from '../../../../src/message/index.ts';
import { TOOLS_GROUP } from '../../../../src/protocol/index.ts';
import type { ExtFields } from '../../../../src/remoting/index.ts';
import type { Trace } from '../machine.ts';
import type { Operator } from '../operator.ts';
import type { SetUp } from '../set-up.ts';
import { BROKER_NAME } from '../set-up.ts';
import type { Timeline } from '../timeline.ts';

export interface FeatureContext {
  readonly setUp: SetUp;
  readonly time: Timeline;
  readonly random: Random;
  readonly trace: Trace;
  readonly operator: Operator;
  readonly application: Application;
  /** Whether the group is healthy, and no fault will strike until what is done now has been saved and copied. */
  readonly isCalm: boolean;
  /** Whether the group has been restored from its bucket. */
  readonly wasRestored: boolean;
  /** The wall times of the episodes that had faults. */
  readonly faultTimes: Array<{ from: number; to: number }>;
  /** The wall times in which a slave has acted as master. */
  readonly actingTimes: Array<{ from: number; to: number }>;
  count(what: string): void;
}

/** The clients that all features share. A restore replaces them. */
export interface Application {
  readonly client: ClientInstance;
  /** Further clients of the application are made with these. */
  readonly options: ClientOptions;
  readonly producer: TransactionProducer;
}

export interface Feature {
  /** All that the feature expects, as plain data. A restore to a point in time puts an earlier copy back. */
  state: object;
  /** How many of its steps may be under way at once. The default is 1. */
  readonly senders?: number;
  /** Whether it knows what a fault may take under ASYNC_FLUSH or from late replicas. Otherwise it then rests. */
  readonly toleratesLoss?: boolean;
  /** No message of it waits for longer. Without this, its messages are expected only at the very end. */
  readonly longestWaitMs?: number;
  /** Creates topics and groups. */
  create(): Promise<void>;
  /** Starts the feature's own clients, and returns them. */
  connect?(): Promise<Array<{ close(): Promise<void> }>>;
  /** Does one thing. Faults may strike meanwhile. */
  step(): Promise<void>;
  /** Compares the master with the model. The group is calm, and no step is under way. */
  audit(): Promise<void>;
  /** Is called at the end of a calm phase. What was done `SETTLE_MS` earlier can't be taken back any more. */
  settled?(): void;
  /** Is called repeatedly at the end, when all waiting messages are due. Returns what has not arrived yet. */
  missing?(): Promise<string[]>;
}

export function pick<T>(random: Random, choices: readonly T[]): T {
  return choices[random.int(choices.length)]!;
}

/** A fault may repeat what was stored this long before it, since each calm phase ends with a skip of 10 s. */
const REPEAT_MS = 15_000;

/** Returns whether a fault may have made the timer store a message twice that was due at this wall time. */
export function isNearFault({ faultTimes }: FeatureContext, at: number): boolean {
  return faultTimes.some(({ from, to }) => at > from - REPEAT_MS && at < to);
}

export function queueOf(topic: string, queueId = 0): MessageQueue {
  return { topic, brokerName: BROKER_NAME, queueId };
}

export async function createTopic(
  { operator }: Pick<FeatureContext, 'operator'>,
  topic: string,
  queues: number,
  attributes = '',
): Promise<void> {
  await operator.ask('UPDATE_AND_CREATE_TOPIC', topicFields(topic, queues, attributes));
}

function topicFields(topic: string, queues: number, attributes: string): ExtFields {
  const settings = { readQueueNums: queues, writeQueueNums: queues, perm: 6, topicFilterType: 'SINGLE_TAG' };
  return { topic, defaultTopic: 'TBW102', ...settings, order: false, attributes };
}

/** Creates a topic with one queue on every master. An acting master can then hand its messages over. */
export async function createOnAllMasters(world: Pick<FeatureContext, 'operator'>, topic: string): Promise<void> {
  await createTopic(world, topic, 1);
  await world.operator.askSecondMaster('UPDATE_AND_CREATE_TOPIC', topicFields(topic, 1, ''));
}

export async function createGroup(
  { operator }: Pick<FeatureContext, 'operator'>,
  groupName: string,
  config = {},
): Promise<void> {
  await operator.ask('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { groupName, ...config });
  await operator.askSecondMaster('UPDATE_AND_CREATE_SUBSCRIPTIONGROUP', null, { groupName, ...config });
}

export async function deleteGroup({ operator }: FeatureContext, group: string): Promise<void> {
  await operator.insist(`deleting ${group}`, (brokerAddr) =>
    operator.admin.deleteSubscriptionGroup(group, { brokerAddr, cleanOffset: true }),
  );
}

export async function deleteTopic(world: FeatureContext, topic: string): Promise<void> {
  const { operator } = world;
  await operator.insist(`deleting ${topic}`, (brokerAddr) => operator.admin.deleteTopic(topic, { brokerAddr }));
  world.count('deletions');
}

/** Whether a fault may take back what is acknowledged now. Only the flush mode and late replicas allow for that. */
export function isAtRisk({ isCalm, setUp }: FeatureContext): boolean {
  return setUp.mayLose && !isCalm;
}

/** Whether a slave has acted as master at some time from this wall time on. */
export function hasActedSince({ actingTimes }: FeatureContext, since: number): boolean {
  return actingTimes.some(({ to }) => to >= since);
}

/** Whether a send was acknowledged, and no fault may take it back. */
export function isKept(world: FeatureContext, result: { status: string } | undefined): boolean {
  return result?.status === 'SEND_OK' && !isAtRisk(world);
}

/** A body begins with the name of its message. The rest only fills the log. */
export function nameIn(body: Uint8Array): string {
  return Buffer.from(body).toString('latin1').split(' ', 1)[0]!;
}

/** Whether a message of this age may have expired. The margin covers the time between a send and its record. */
export function mayHaveExpired({ setUp, time }: FeatureContext, sentAt: number): boolean {
  return time.now - sentAt > setUp.keepMs - 60_000;
}

export interface QueueContent {
  /** The name of the message at each offset. */
  readonly names: Map<number, string>;
  readonly end: number;
}

/**
 * Reads a whole queue, as a consumer does that follows the broker's corrections of its offset. Without the address of a
 * slave, it reads from the master.
 */
export function readQueue(
  world: Pick<FeatureContext, 'operator' | 'setUp'>,
  topic: string,
  queueId: number,
  slave?: string,
): Promise<QueueContent> {
  const { operator, setUp } = world;
  // A quota puts pulls off with empty answers.
  const maxIdle = setUp.features.includes('quotas') ? 50 : 3;
  return operator.insist(`reading ${topic}`, async (master) => {
    const address = slave ?? master;
    const { ext } = await operator.requests.ask(address, 'GET_MAX_OFFSET', { topic, queueId });
    // Unlike a master, a slave does not correct an offset that has expired.
    const first = slave && (await operator.requests.ask(slave, 'GET_MIN_OFFSET', { topic, queueId })).ext['offset'];
    const content = { names: new Map<number, string>(), end: Number(ext['offset']) };
    for (let queueOffset = Number(first ?? 0), idle = 0; queueOffset < content.end && idle < maxIdle;) {
      const fields = { consumerGroup: TOOLS_GROUP, topic, queueId, queueOffset, maxMsgNums: 32 };
      const { records, next } = await operator.requests.pull(address, fields);
      const messages = decodeMessages(records);
      // The record of a light queue's message has the offset in its parent topic.
      const offsetOf = (at: number): number =>
        messages[at]!.topic === topic ? messages[at]!.queueOffset : next - messages.length + at;
      for (const [at, { body }] of messages.entries()) content.names.set(offsetOf(at), nameIn(body));
      idle = next > queueOffset ? 0 : idle + 1;
      queueOffset = Math.max(queueOffset, next);
    }
    return content;
  });
}
