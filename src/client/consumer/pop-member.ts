// A member that only pops. It owns no queues and keeps no offsets: it asks every broker of its topics.

import { ANY_QUEUE } from '../../protocol/index.ts';
import { isLogicBroker } from '../../remoting/index.ts';
import type { MessageQueue } from '../message/queues.ts';
import { Member } from './member.ts';

export abstract class PopMember extends Member {
  readonly messageModel = 'CLUSTERING';

  async persistOffsets(): Promise<void> {}

  async resetOffsets(): Promise<void> {}

  offsets(): [] {
    return [];
  }

  /** Returns one target for each known broker of a topic, or the reason why the topic can't be popped. */
  protected popTargets(topic: string): MessageQueue[] | string {
    const names = [...new Set(this.client.routes.subscribeQueues(topic).map((queue) => queue.brokerName))];
    if (names.some(isLogicBroker))
      return `${topic} is a static topic, which cannot be popped: read it with a PushConsumer or PullConsumer`;
    return names.map((brokerName) => ({ topic, brokerName, queueId: ANY_QUEUE }));
  }
}
