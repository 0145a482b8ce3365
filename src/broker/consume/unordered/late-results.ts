// Remembers results that consumers report after their lease on an unordered message (an invisible time that they keep
// renewing) has expired, for example because their event loop was blocked. By then the retry topic may already have a
// retry of the message. The late result still applies as long as nobody has popped that retry. After a success, the
// retry is skipped. If the message never reached its handler, the expired delivery does not count as an attempt. These
// results are not saved, so after a restart the retry is simply delivered.

import { setNewest } from '../../../common/index.ts';
import type { PopCheckPoint } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { deliveryKey, type Receipt } from '../popped/tracker.ts';

const MAX_LEASES = 10_000;

export type LateResult = 'done' | 'unseen';
type ExpiredLease = { result?: LateResult };

export class LateResults {
  readonly #byDelivery = new Map<string, ExpiredLease>();
  /**
   * The deliveries whose consumer failed to renew the invisible time, by the physical offset of the retry that was
   * stored for each.
   */
  readonly #byRetry = new Map<number, ExpiredLease>();

  constructor(store: MessageStore) {
    store.watchLog({ truncated: () => this.forget() });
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

  /**
   * Forgets the physical offsets of the retries. After a truncation or a change of role, other records may get the same
   * physical offsets.
   */
  forget(): void {
    this.#byRetry.clear();
  }

  #leaseOf(key: string): ExpiredLease {
    const lease = this.#byDelivery.get(key) ?? {};
    setNewest(this.#byDelivery, key, lease, MAX_LEASES);
    return lease;
  }
}
