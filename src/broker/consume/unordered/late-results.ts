// A consumer may report on a lease without order after that has expired, as when its event loop was blocked. By then the
// message may have a copy in the retry topic. The report still counts unless somebody has popped that copy: after a
// success the copy is skipped, and for a message that never reached its handler it counts no attempt. This is not saved,
// so a restart in between only repeats the message.

import { setNewest } from '../../../common/index.ts';
import type { PopCheckPoint } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { deliveryKey, type Receipt } from '../popped/tracker.ts';

const MAX_LEASES = 10_000;

export type LateResult = 'done' | 'unseen';
type ExpiredLease = { result?: LateResult };

export class LateResults {
  readonly #byDelivery = new Map<string, ExpiredLease>();
  /** The key is the physical offset of the copy. */
  readonly #byRetry = new Map<number, ExpiredLease>();

  constructor(store: MessageStore) {
    store.watchLog({ cut: () => this.forget() });
  }

  report(receipt: Receipt, offset: number, result: LateResult): void {
    this.#leaseOf(deliveryKey(receipt, offset, receipt.handle.popTime)).result ??= result;
  }

  revived(ck: PopCheckPoint, offset: number, physicalOffset: number): void {
    setNewest(this.#byRetry, physicalOffset, this.#leaseOf(deliveryKey(ck, offset, ck.popTime)), MAX_LEASES);
  }

  ofRetry(physicalOffset: number): LateResult | undefined {
    return this.#byRetry.get(physicalOffset)?.result;
  }

  /** Other records may come to lie at these offsets. */
  forget(): void {
    this.#byRetry.clear();
  }

  #leaseOf(key: string): ExpiredLease {
    const lease = this.#byDelivery.get(key) ?? {};
    setNewest(this.#byDelivery, key, lease, MAX_LEASES);
    return lease;
  }
}
