// A member that only pops. It owns no queues and keeps no offsets: it asks every broker of its topics.

import { RETRY_MS } from '../../common/index.ts';
import { ANY_QUEUE } from '../../protocol/index.ts';
import { isLogicBroker } from '../../remoting/index.ts';
import type { PopSources } from '../fetch/pop-sources.ts';
import type { MessageQueue } from '../message/queues.ts';
import { Member } from './member.ts';

export abstract class PopMember extends Member {
  readonly messageModel = 'CLUSTERING';

  protected abstract get sources(): PopSources;

  async rebalance(): Promise<boolean> {
    if (!this.isRunning()) return true;
    await Promise.all(this.unroutedTopics().map((topic) => this.client.routes.refreshIfOlder(topic, RETRY_MS)));
    if (!this.isRunning()) return true;
    this.assignSources();
    return this.unroutedTopics().length === 0;
  }

  async persistOffsets(): Promise<void> {}

  async resetOffsets(): Promise<void> {}

  offsets(): [] {
    return [];
  }

  protected unroutedTopics(): string[] {
    return this.topics().filter((topic) => this.client.routes.subscribeQueues(topic).length === 0);
  }

  /** Follows the routes that are known now. A static topic does not hold up the others. */
  protected assignSources(): void {
    this.sources.retain(new Set(this.topics()));
    for (const topic of this.topics()) {
      const targets = this.popTargets(topic);
      if (typeof targets === 'string') this.client.warn(targets);
      else if (targets.length > 0) this.sources.assign(topic, targets);
    }
  }

  /** Returns one target for each known broker of a topic, or the reason why the topic can't be popped. */
  protected popTargets(topic: string): MessageQueue[] | string {
    const names = [...new Set(this.client.routes.subscribeQueues(topic).map((queue) => queue.brokerName))];
    if (names.some(isLogicBroker)) {
      return `${topic} is a static topic, which cannot be popped: read it with a PushConsumer or PullConsumer`;
    }
    return names.map((brokerName) => ({ topic, brokerName, queueId: ANY_QUEUE }));
  }
}
