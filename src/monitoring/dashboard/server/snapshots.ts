// Takes snapshots of one broker's topics and groups, which all users share. On a large broker they are costly, so
// they are taken less often there.

import {
  type Broker,
  type BrokerContext,
  type GroupSnapshot,
  groupSnapshots,
  type TopicSnapshot,
  topicSnapshots,
} from '../../../broker/index.ts';
import type { Clock } from '../../../common/index.ts';
import type { TopicRow } from '../api.ts';
import { Cached } from './cached.ts';

export class Snapshots {
  /** The busiest topic comes first. */
  readonly topics: Cached<TopicRow[]>;
  readonly groups: Cached<GroupSnapshot[]>;

  constructor(broker: Broker, clock: Clock) {
    const { internals: context } = broker;
    this.groups = new Cached(clock, () => groupSnapshots(context));
    this.topics = new Cached(clock, async () => {
      const rows = (await topicSnapshots(context)).map((topic) => topicRow(context, topic));
      return rows.sort((a, b) => b.rate - a.rate || b.messages - a.messages);
    });
  }

  forget(): void {
    this.topics.forget();
    this.groups.forget();
  }
}

export function topicRow({ topics }: Pick<BrokerContext, 'topics'>, snapshot: TopicSnapshot): TopicRow {
  const { topic: name, kind, queues, messages, rateIn: rate } = snapshot;
  const type = topics.select(name)?.attributes.get('message.type') ?? 'NORMAL';
  return { name, system: kind !== 'normal', type, queues: queues.length, messages, rate };
}
