// Reads all queues of its topics without a group of its own, for `gantry consume`. It uses the group of RocketMQ's
// tools, which every broker has already, and for which none keeps a message. It reads and saves no offset.

import { TOOLS_GROUP } from '../../protocol/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Events } from '../connection/events.ts';
import type { ConsumerData } from '../connection/heartbeat.ts';
import type { ProcessQueue } from '../fetch/process-queue.ts';
import type { MessageQueue } from '../message/queues.ts';
import { offsetByTime } from '../offsets/initial-offset.ts';
import { PullMember } from './pull-member.ts';

export class TopicReader extends PullMember {
  readonly #sinceMs: number | undefined;

  /** Without `sinceMs`, it begins at the first message. */
  constructor(client: ClientInstance, sinceMs: number | undefined) {
    super(client, { group: TOOLS_GROUP, autoCommit: false }, new Events(client.logger, ['rebalanced']));
    this.#sinceMs = sinceMs;
  }

  override fixedQueues(topic: string): readonly MessageQueue[] {
    return this.client.routes.subscribeQueues(topic);
  }

  /** Each pull carries its filter, so readers with different filters do not disturb each other. */
  override heartbeatData(): ConsumerData {
    return { ...super.heartbeatData(), subscriptionDataSet: [] };
  }

  override async initialOffset(queue: MessageQueue): Promise<number> {
    return this.#sinceMs === undefined ? 0 : offsetByTime(this.client, queue, this.#sinceMs, 'LOWER');
  }

  override async moved(taken: ProcessQueue, offset: number): Promise<void> {
    this.rebalancer.restart(taken, offset);
  }
}
