// The messages of one queue that have a check point, and are neither acknowledged nor revived. This is derived from
// the stored check points, and account-rebuild.ts restores it when a broker begins to lead.

import { innerList } from '../../../common/index.ts';
import { type PopCheckPoint, reviveTimeOf } from '../../../message/index.ts';
import { MessageState, OpenMessage } from '../popped/open-message.ts';

/** With more unfinished messages than this in one queue, the account is unknown. Delivery does not depend on it. */
export const MAX_ACCOUNTED = 1_000_000;

/** One check point, which all its messages share. Their attempts are counted in their records. */
export class OpenPop extends OpenMessage {
  /** A change of the invisible time gives a message a new pop time, but keeps this. */
  receivedMs = 0;
  /** A truncation before this offset of the log removes the check point. */
  logEnd = 0;

  /** The state follows from the check point alone, so that it is the same after a restart. */
  static of(ck: PopCheckPoint): OpenPop {
    const pop = new OpenPop(ck.startOffset);
    if (ck.isFailed || ck.lastError !== undefined) pop.state = MessageState.FAILED;
    else if (!ck.suspend) pop.state = ck.isLease ? MessageState.LEASED : MessageState.DELIVERED;
    pop.attempts = ck.suspend ? 0 : 1;
    pop.popTime = ck.popTime;
    pop.receivedMs = ck.popTime;
    pop.dueMs = reviveTimeOf(ck);
    pop.lastError = ck.lastError || undefined;
    return pop;
  }

  override get sinceMs(): number {
    return this.receivedMs;
  }

  /** Describes one of its messages. */
  at(offset: number): OpenPop {
    if (offset === this.offset) return this;
    // A list has a copy for each unfinished message, and `Object.assign` is too slow for that.
    const copy = new OpenPop(offset);
    copy.count = this.count;
    copy.state = this.state;
    copy.attempts = this.attempts;
    copy.popTime = this.popTime;
    copy.dueMs = this.dueMs;
    copy.lastError = this.lastError;
    copy.holder = this.holder;
    copy.receivedMs = this.receivedMs;
    copy.logEnd = this.logEnd;
    return copy;
  }
}

export class OpenPops {
  /** When the consumer had received the newest of the messages that it has acknowledged. */
  newestDoneSinceMs = 0;
  lastDoneMs = 0;
  /** The newest check point of each message, by queue offset. */
  readonly #newest = new Map<number, OpenPop>();
  /** A message that is popped again after a crash or a reset has further ones. No list is empty. */
  readonly #older = new Map<number, OpenPop[]>();
  #list: OpenPop[] | undefined;

  get size(): number {
    return this.#newest.size;
  }

  /** Returns false if there is no room. A check point that is known already is ignored. */
  add(offset: number, pop: OpenPop): boolean {
    const other = this.#newest.get(offset);
    if (other === undefined && this.size >= MAX_ACCOUNTED) return false;
    if (other !== undefined && this.find(offset, pop.popTime) !== undefined) return true;
    const isNewest = other === undefined || other.popTime < pop.popTime;
    if (isNewest) this.#newest.set(offset, pop);
    if (other !== undefined) innerList(this.#older, offset).push(isNewest ? other : pop);
    this.#list = undefined;
    return true;
  }

  find(offset: number, popTime: number): OpenPop | undefined {
    const newest = this.#newest.get(offset);
    if (newest?.popTime === popTime) return newest;
    return this.#older.get(offset)?.find((pop) => pop.popTime === popTime);
  }

  offsets(): Iterable<number> {
    return this.#newest.keys();
  }

  /** Returns every open check point of a message. */
  all(offset: number): OpenPop[] {
    const newest = this.#newest.get(offset);
    return newest === undefined ? [] : [newest, ...(this.#older.get(offset) ?? [])];
  }

  /** Ends one delivery of a message, and returns its check point if that was open. */
  remove(offset: number, popTime: number): OpenPop | undefined {
    const pop = this.find(offset, popTime);
    if (pop === undefined) return undefined;
    const older = this.#older.get(offset);
    if (older === undefined) this.#newest.delete(offset);
    else if (older.includes(pop)) older.splice(older.indexOf(pop), 1);
    else this.#newest.set(offset, older.pop()!);
    if (older?.length === 0) this.#older.delete(offset);
    this.#list = undefined;
    return pop;
  }

  removeIf(isRemoved: (pop: OpenPop) => boolean): void {
    for (const [offset, pops] of this.#older) {
      for (const pop of pops.filter(isRemoved)) this.remove(offset, pop.popTime);
    }
    for (const [offset, pop] of this.#newest) if (isRemoved(pop)) this.remove(offset, pop.popTime);
  }

  postpone(offset: number, popTime: number, dueMs: number): void {
    const pop = this.find(offset, popTime);
    if (pop !== undefined) pop.dueMs = dueMs;
    this.#list = undefined;
  }

  /** Lists each message once. */
  list(): readonly OpenMessage[] {
    this.#list ??= Array.from(this.#newest, ([offset, pop]) => pop.at(offset));
    return this.#list;
  }
}
