// Describes the state of a consumer, which mqadmin consumerStatus asks for. RocketMQ calls this ConsumerRunningInfo.

import { wallTimeOf } from '../../common/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ConsumerData } from '../connection/heartbeat.ts';
import type { PopSource } from '../fetch/pop-sources.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import { queueMap } from '../message/queue-json.ts';
import type { SubscriptionData } from '../message/subscription.ts';
import type { OffsetStore } from '../offsets/offset-store.ts';
import type { ConsumeCounts } from './listener-calls.ts';

/** What differs between the kinds of consumers. */
export interface RunningState {
  /** The default is 1. */
  concurrency?: number;
  orderly: boolean;
  isPaused?: boolean;
  queues?: readonly ProcessQueue[];
  popQueues?: readonly PopSource[];
  /** Holds the offsets of `queues`. */
  offsets?: OffsetStore;
  /** The numbers of consumed and failed messages for each topic. */
  consumed: ReadonlyMap<string, ConsumeCounts>;
}

export interface RunningInfoInput extends RunningState {
  client: ClientInstance;
  consumeType: ConsumerData['consumeType'];
  startedAt: number;
  subscriptions: SubscriptionData[];
}

/** The name of the version number in our requests. */
const CLIENT_VERSION = 'V5_5_0';
const MIB = 1024 * 1024;

function processQueueInfo(taken: ProcessQueue, input: RunningInfoInput): object {
  const { clock } = input.client;
  return {
    commitOffset: input.offsets?.peek(taken.queue) ?? -1,
    cachedMsgMinOffset: Math.max(0, taken.firstOffset),
    cachedMsgMaxOffset: taken.count === 0 ? 0 : taken.lastOffset,
    cachedMsgCount: taken.count,
    cachedMsgSizeInMiB: Math.floor(taken.bytes / MIB),
    transactionMsgMinOffset: 0,
    transactionMsgMaxOffset: 0,
    transactionMsgCount: 0,
    locked: taken.locked,
    tryUnlockTimes: taken.tryUnlockTimes,
    lastLockTimestamp: taken.lastLockAt === 0 ? 0 : wallTimeOf(clock, taken.lastLockAt),
    droped: taken.dropped,
    lastPullTimestamp: wallTimeOf(clock, taken.lastPullAt),
    lastConsumeTimestamp: taken.lastConsumeAt,
    ...(input.isPaused && !taken.busy && { gantryPaused: true }),
  };
}

function popQueueInfo(from: PopSource, input: RunningInfoInput): object {
  const lastPopTimestamp = wallTimeOf(input.client.clock, from.lastPopAt);
  return { droped: from.dropped, lastPopTimestamp, waitAckCount: from.waiting };
}

/** Rates are averages since the start. */
export function consumerRunningInfo(input: RunningInfoInput): object {
  const { concurrency = 1, queues = [], popQueues = [] } = input;
  const seconds = Math.max(1, (input.client.clock.now() - input.startedAt) / 1000);
  const statusTable: Record<string, object> = {};
  for (const { topic } of input.subscriptions) {
    const { ok, failed } = input.consumed.get(topic) ?? { ok: 0, failed: 0 };
    statusTable[topic] = {
      pullRT: 0,
      pullTPS: 0,
      consumeRT: 0,
      consumeOKTPS: ok / seconds,
      consumeFailedTPS: failed / seconds,
      consumeFailedMsgs: failed,
    };
  }
  return {
    properties: {
      PROP_NAMESERVER_ADDR: `${input.client.nameServers.addresses.join(';')};`,
      PROP_THREADPOOL_CORE_SIZE: String(concurrency),
      PROP_CONSUMEORDERLY: String(input.orderly),
      PROP_CONSUME_TYPE: input.consumeType,
      PROP_CLIENT_VERSION: CLIENT_VERSION,
      PROP_CONSUMER_START_TIMESTAMP: String(input.startedAt),
    },
    subscriptionSet: input.subscriptions,
    mqTable: queueMap(queues.map((taken) => [taken.queue, processQueueInfo(taken, input)] as const)),
    mqPopTable: queueMap(popQueues.map((from) => [from.queue, popQueueInfo(from, input)] as const)),
    statusTable,
    userConsumerInfo: {},
  };
}
