// Hides from a `Store` what a broker on its directory has hidden from consumers, such as the messages of a purge.

import type { RecordView } from '../../message/index.ts';
import { isInternalTopic, isRetryTopic } from '../../protocol/index.ts';
import type { MessageStore } from '../index.ts';
import { awaitedTopicOf, type markedEnds, type SavedPurges } from '../tables/index.ts';
import type { StoreMessage } from './store-message.ts';

export class HiddenMessages {
  readonly #ends: ReturnType<typeof markedEnds>;
  readonly #purges: SavedPurges;

  /** The store's queues begin at `ends` from now on. */
  constructor(store: MessageStore, ends: ReturnType<typeof markedEnds>, purges: SavedPurges) {
    this.#ends = ends;
    this.#purges = purges;
    for (const [topic, offsets] of ends) store.older.hideBefore(topic, offsets);
  }

  /** `record` has the fields of the message. */
  has({ offset, properties, queueId, topic }: StoreMessage, record: RecordView): boolean {
    if (offset < (this.#ends.get(topic)?.get(queueId) ?? 0)) return true;
    if (this.#purges.table.size === 0 || !(isRetryTopic(topic) || isInternalTopic(topic))) return false;
    const origin = awaitedTopicOf({ topic, properties: { get: (name) => properties[name] } });
    return origin !== undefined && this.#purges.dropsFor(origin, record);
  }
}
