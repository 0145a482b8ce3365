// Lets a pulling consumer that is closing hand over its idle queues while it waits for long handlers. It leaves its
// group early, and keeps the others out of its busy queues: an ordered consumer by its locks, and a concurrent one by
// asking the broker to hold the queues, which only Gantry supports. Without either, it stays a member until its
// handlers have ended.

import { endsWithin } from '../../common/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import { queueText } from '../message/queues.ts';
import { QueueLocks } from './queue-locks.ts';
import type { Rebalancer } from './rebalancer.ts';

/** Most handlers end before the first round. */
const ROUND_MS = 1000;

export interface ClosingMember {
  readonly client: ClientInstance;
  readonly group: string;
  readonly rebalancer: Rebalancer;
  readonly inOrder: boolean;
  leave(): Promise<void>;
}

/** Resolves after `finished`, which is the end of the member's wait for its handlers. */
export async function handOverIdleQueues(member: ClosingMember, finished: Promise<void>): Promise<void> {
  const { client, rebalancer, inOrder } = member;
  const holding = new Set<ProcessQueue>();
  const giveUp = async (taken: ProcessQueue): Promise<void> => {
    await rebalancer.drop(taken);
    if (holding.delete(taken)) await hold(member, taken, false);
  };
  while (!(await endsWithin(client.clock, ROUND_MS, finished))) {
    const busy = rebalancer.held().filter((taken) => taken.busy);
    const idle = rebalancer.held().filter((taken) => !taken.busy);
    if (!inOrder) for (const taken of busy) holding.add(taken);
    const kept = Promise.all(busy.map((taken) => (inOrder ? renewLock(member, taken) : hold(member, taken, true))));
    await Promise.all(idle.map(giveUp));
    if ((await kept).every(Boolean)) await member.leave();
  }
  await Promise.all([...holding].map(giveUp));
}

async function renewLock({ client, group }: ClosingMember, taken: ProcessQueue): Promise<boolean> {
  const ours = taken.locked
    ? await new QueueLocks(client, group).lock([taken.queue]).catch(() => undefined)
    : undefined;
  if (ours?.size === 0) {
    taken.locked = false;
    taken.dropped = true;
    taken.abortCalls(`the lock of ${queueText(taken.queue)} was lost`);
  }
  return true;
}

/** Returns whether the broker holds the queue back. A hold that is not renewed expires. */
async function hold({ client, group }: ClosingMember, { queue }: ProcessQueue, gantryHolds: boolean): Promise<boolean> {
  const { topic, queueId, brokerName } = queue;
  const header = { consumerGroup: group, topic, queueId, bname: brokerName, gantryHolds };
  const answer = await client.invokeMaster(queue, RequestCode.QUERY_CONSUMER_OFFSET, header).catch(() => undefined);
  return answer?.response.ext['gantryHeld'] === 'true';
}
