// Narrows the filter of a read to the retries that the group is to get: its own, and none of a purged message. A mark
// hides only the purged retries with which a queue begins, so the others are passed over here.

import { PropertyBytes, PropertyTable } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { RecordFilter, RecordStamps, TagFilter } from '../../../store/index.ts';
import { originOfTarget, type PurgedMessages } from '../../../store/tables/index.ts';
import { type OwnRetriesDependencies, ownRetries } from '../../state/subscription/shared-retry-topics.ts';

interface Dependencies extends OwnRetriesDependencies {
  readonly purges: PurgedMessages;
}

const properties = new PropertyTable();

/** The filter of any other topic stays as it is. */
export function retryFilter(deps: Dependencies, topic: string, group: string, filter: TagFilter): TagFilter {
  const own = ownRetries(deps, topic, group, filter);
  return deps.purges.table.size > 0 && isRetryTopic(topic) ? new WithoutPurged(deps.purges, topic, own) : own;
}

class WithoutPurged implements TagFilter, RecordFilter {
  readonly all: boolean;
  readonly codes: ReadonlySet<number>;
  readonly record: RecordFilter = this;
  readonly #purges: PurgedMessages;
  readonly #topic: string;
  readonly #wanted: RecordFilter | undefined;

  constructor(purges: PurgedMessages, topic: string, { all, codes, record }: TagFilter) {
    this.all = all;
    this.codes = codes;
    this.#purges = purges;
    this.#topic = topic;
    this.#wanted = record;
  }

  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean {
    return this.#wanted?.mayMatch(storeTimestamp, bytes, at, length) ?? true;
  }

  matches(bytes: Uint8Array, start: number, end: number, stamps?: RecordStamps): boolean {
    if (stamps !== undefined) {
      properties.read(bytes, start, end);
      const group = properties.get(PropertyBytes.ORIGIN_GROUP);
      const origin = originOfTarget(this.#topic, group, properties.get(PropertyBytes.RETRY_TOPIC));
      if (this.#purges.dropsFor(origin, stamps)) return false;
    }
    return this.#wanted?.matches(bytes, start, end) ?? true;
  }
}
