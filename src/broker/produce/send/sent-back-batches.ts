// The members of a batch share one physical offset. The C++ client, and so the classic Python packages, name nothing else
// in a send-back, so the broker must copy every member. Those copies also stand for the other members that fail in the
// same delivery of the batch. Otherwise 100 failures in a batch of 100 would store 10,000 retries.
//
// Nothing is saved, because forgetting a batch costs only another set of copies.
//
// Unlike RocketMQ, if a consumer sends back one message of a `BatchCQ` batch, the broker retries that message. If the
// id in the request matches no message of the batch, the broker retries the whole batch. It does so once for all
// messages that fail in the same delivery of that batch, within ten minutes. The C++ client and the classic Python
// packages send no id, so their other messages of the batch run twice. RocketMQ refuses such a request.

import { type Clock, setNewest } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { GroupOffsets } from '../../state/offset/group-offsets.ts';

const MAX_BATCHES = 4096;
/** A consumer can go back without the master seeing it, if it pulls from a slave. So copies count only for this long. */
const MAX_AGE_MS = 600_000;

interface Dependencies extends Pick<ConsumptionTables, 'offsets' | 'topics'> {
  readonly clock: Clock;
  readonly store: MessageStore;
}

/** Send-backs that agree in these fields either all make retries or all make dead letters. */
interface SendBack {
  readonly group: string;
  readonly delayLevel: number;
  readonly maxReconsumeTimes: number;
}

interface Copies {
  readonly stored: Promise<void>;
  readonly sinceMs: number;
  /** These two tell one delivery of the batch from the next. A group that is created again has new `offsets`. */
  readonly offsets: GroupOffsets | undefined;
  readonly rewinds: number | undefined;
}

export class SentBackBatches {
  readonly #deps: Dependencies;
  readonly #copies = new Map<string, Copies>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    // Each of these can remove the copies, or have their batch delivered again.
    const forget = (): void => this.#copies.clear();
    deps.store.watchLog({ truncated: forget });
    deps.topics.whenDeleted(forget);
    deps.offsets.whenReset(forget);
  }

  /**
   * Calls `store` to copy all members of the batch that `member` belongs to, unless that was done for this delivery
   * already. Resolves when the copies are stored, and rejects if they are not.
   */
  async once(
    { delayLevel, group, maxReconsumeTimes }: SendBack,
    member: StoredMessage,
    store: () => Promise<void>,
  ): Promise<void> {
    const key = `${group} ${member.physicalOffset} ${delayLevel < 0} ${maxReconsumeTimes}`;
    const nowMs = this.#deps.clock.monotonic();
    const offsets = this.#deps.offsets.find(group, member.topic);
    const rewinds = offsets?.rewinds;
    let copies = this.#copies.get(key);
    if (!copies || copies.offsets !== offsets || copies.rewinds !== rewinds || nowMs - copies.sinceMs > MAX_AGE_MS) {
      copies = { stored: store(), sinceMs: nowMs, offsets, rewinds };
    }
    setNewest(this.#copies, key, copies, MAX_BATCHES);
    try {
      await copies.stored;
    } catch (error) {
      if (this.#copies.get(key) === copies) this.#copies.delete(key);
      throw error;
    }
  }
}
