// A topic's own retention time goes before a shorter fileReservedTime. That setting overrules what waits for a consumer,
// so this floor keeps the topic's messages instead, in the log or in kept files. The limits of size and space still apply.

import { HOUR_MS, sumBy } from '../../../common/index.ts';
import { keepOf, limitHours } from '../../../protocol/index.ts';
import type { MessageStore, QueueMove, Removal, RetentionFloor } from '../../../store/index.ts';
import type { TopicConfigManager } from './topic-config-manager.ts';

interface Dependencies {
  readonly config: { readonly gantryBucket: string };
  readonly store: MessageStore;
  readonly topics: TopicConfigManager;
}

export class LongerKeeps implements RetentionFloor {
  readonly name = 'topics that are kept for longer than fileReservedTime';
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  needed(removal: Removal): number {
    const { config, store } = this.#deps;
    const limitMs = limitHours(store) * HOUR_MS;
    // A bucket repacks such topics by itself.
    if (!Number.isFinite(limitMs) || config.gantryBucket !== '' || store.retention.isBeyondSize(removal)) return 0;
    return sumBy(removal.moves, (move) => this.#shownIn(move, limitMs));
  }

  /** What the topic's time has hidden lies before the queue's minimum. */
  #shownIn({ from, queueId, to, topic }: QueueMove, limitMs: number): number {
    const { store, topics } = this.#deps;
    const config = topics.select(topic);
    const own = config === undefined || config.isCompacted ? undefined : keepOf(config.attributes);
    if (!own?.appliesToLog || own.ms <= limitMs) return 0;
    return Math.max(0, to - Math.max(from, store.minOffsetInQueue(topic, queueId)));
  }
}
