// Follows how one group moves through one queue that it pulls, or pops in order: at which message it stands, since when,
// and who has that message. Only diagnosis reads this. It is not saved, and a broker knows only what it has served.
//
//   ... committed ... │ head ... deliveredTo │ ...
//                     └─ delivered, and not committed

import type { Channel } from '../../../remoting/index.ts';

export type Holder = Pick<Channel, 'isOpen' | 'remoteAddress'>;

export class QueueFlow {
  /** The first message that was delivered and is not committed. There is none if it equals `deliveredTo`. */
  head = 0;
  deliveredTo = 0;
  /** The number of delivered messages between the two. A filter makes it less than their distance. */
  held = 0;
  /** Since when the head has stood still. All times are monotonic. */
  sinceMs = 0;
  /** The connection that has got the head, and since when. A proxy may use one for several consumers. */
  holder: Holder | undefined;
  heldSinceMs = 0;
  /** How often the head was delivered, and to how many consumers in turn. */
  deliveries = 0;
  holders = 0;
  lastDeliveryMs = 0;
  /** The furthest offset that a pull was told to go on at. It is -1 while the queue is not pulled. */
  pulledTo = -1;
  /** Where the last pull began, and where it was told to go on. */
  lastFrom = -1;
  lastTo = -1;
  /** The group's history has no jump in this queue beyond this offset. */
  jumpsEnd = 0;
  /** The filter that came with the last pull, if it brought its own. */
  sentExpression: string | undefined;
  sentType: string | undefined;
  /** It is false if heartbeats have changed the group's filters since that pull. */
  isSentNoted = false;
  /** Where the last delivery began. */
  #lastFirst = 0;

  get isWaiting(): boolean {
    return this.head < this.deliveredTo;
  }

  /** Notes the delivery of the messages from `first` up to `end`. */
  delivered(first: number, end: number, holder: Holder, nowMs: number, count = 0): void {
    this.held = (this.isWaiting && first > this.head ? Math.min(this.held, first - this.head) : 0) + count;
    if (!this.isWaiting || first < this.head) {
      this.holder = holder;
      this.#standAt(first, nowMs);
    } else if (first === this.head) {
      this.deliveries++;
      if (holder !== this.holder) {
        this.holders++;
        this.holder = holder;
        this.heldSinceMs = nowMs;
      }
    }
    this.deliveredTo = end;
    this.#lastFirst = first;
    this.lastDeliveryMs = nowMs;
  }

  /** Returns how many delivered messages the commit has certainly finished. */
  committed(offset: number, nowMs: number): number {
    if (offset <= this.head) return 0;
    this.#standAt(offset, nowMs);
    const finished = Math.max(0, this.held - Math.max(0, this.deliveredTo - offset));
    this.held -= finished;
    return finished;
  }

  /** Notes that the filter rejects all before `offset`. A client that has pulled those from an earlier master holds none. */
  skipTo(offset: number): void {
    if (offset <= this.head) return;
    this.head = offset;
    if (this.held > 0 && offset >= this.#lastFirst) this.#standAt(offset, Math.max(this.sinceMs, this.lastDeliveryMs));
  }

  #standAt(offset: number, nowMs: number): void {
    this.head = offset;
    this.sinceMs = nowMs;
    this.heldSinceMs = nowMs;
    this.deliveries = 1;
    this.holders = 1;
  }
}
