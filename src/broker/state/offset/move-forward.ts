// Moves a group past messages that an operator has taken out of its way, and sees to it that its consumers let go of them.

import { type Clock, pause } from '../../../common/index.ts';
import { RequestCode, toJsonBytes } from '../../../remoting/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import { messageQueue } from '../client/message-queues.ts';
import type { ConsumerOffsetManager } from './consumer-offset-manager.ts';
import { noteReset } from './group-positions.ts';

export interface MoveDependencies {
  readonly config: BrokerConfig;
  readonly consumers: ConsumerManager;
  readonly offsets: ConsumerOffsetManager;
  readonly peerClock: Clock;
  readonly pop: { wakeIfAny(topic: string, group: string, queueId: number): void };
}

/** A consumer that pulls or pops learns of a reset within this time. */
const TAKEN_MS = 2000;
const POLL_INTERVAL_MS = 50;

/**
 * Resets the queues of `targets` before its first wait. Resolves to whether consumers have fetched all of those resets.
 */
export async function moveForward(
  deps: MoveDependencies,
  group: string,
  topic: string,
  targets: ReadonlyMap<number, number>,
): Promise<boolean> {
  const { config, consumers, offsets, peerClock, pop } = deps;
  const holders = new Map(offsets.find(group, topic)?.pullers);
  noteReset(deps, group, topic, targets);
  for (const [queueId, offset] of targets) {
    offsets.assignReset(group, topic, queueId, offset);
    pop.wakeIfAny(topic, group, queueId);
  }
  const isPending = ([queueId]: [number, number]): boolean => offsets.hasReset(group, topic, queueId);
  const waits = config.useServerSideResetOffset && consumers.find(group) !== undefined;
  for (let leftMs = waits ? TAKEN_MS : 0; leftMs > 0 && [...targets].some(isPending); leftMs -= POLL_INTERVAL_MS) {
    await pause(peerClock, POLL_INTERVAL_MS);
  }
  // A consumer whose cache is full no longer pulls, so it would never learn of the reset.
  const untold = config.useServerSideResetOffset ? [...targets].filter(isPending) : [...targets];
  const fields = { topic, group, timestamp: -1, isForce: false, queueId: -1 };
  for (const { channel, language } of consumers.find(group)?.channels.values() ?? []) {
    const held = untold.filter(([queueId]) => holders.get(queueId) === channel.remoteAddress);
    if (held.length === 0 || language === 'CPP') continue;
    const offsetTable = new Map(held.map(([queueId, to]) => [messageQueue(topic, config.brokerName, queueId), to]));
    channel.sendOneway(RequestCode.RESET_CONSUMER_CLIENT_OFFSET, fields, toJsonBytes({ offsetTable }));
  }
  return untold.length === 0;
}
