// Handles the pushes that a DLedger follower gets from its leader.
//
//   COMPARE until an entry is equal ─► TRUNCATE what comes after it ─► APPEND and COMMIT
//
// Unlike in Raft, an APPEND does not name the entry before it. So an APPEND is accepted only if a comparison on the
// same connection and in the same term has shown this log to be a prefix of the leader's.

import { errorText, GantryError, viewOf } from '../../../common/index.ts';
import { type EntryHead, RecordView, readEntryHead } from '../../../message/index.ts';
import { checkEntry, type Ledger, type MessageStore } from '../../../store/index.ts';
import { hasBytes } from '../../../store/log/history/index.ts';
import { LedgerCode, type Packet, type Reply } from './protocol.ts';

const { SUCCESS, INCONSISTENT_STATE } = LedgerCode;

interface Session {
  readonly leaderId: string;
  readonly connection: number;
  hasCompared: boolean;
  isPrefix: boolean;
}

export class Follower {
  /** The comparison or truncation that is under way. It never rejects. */
  work: Promise<void> | undefined;
  readonly #store: MessageStore;
  readonly #ledger: Ledger;
  readonly #warn: (text: string) => void;
  readonly #record = new RecordView();
  #session: Session | undefined;
  /** Appends that are not safe on this disk yet, in log order. */
  readonly #waiting: Array<{ readonly last: number; answer(code: number): void }> = [];

  constructor(store: MessageStore, ledger: Ledger, warn: (text: string) => void) {
    this.#store = store;
    this.#ledger = ledger;
    this.#warn = warn;
  }

  get isFollowing(): boolean {
    return this.#session?.isPrefix === true;
  }

  /** The leader or the term has changed. */
  reset(): void {
    this.#session = undefined;
  }

  /** Handles a push from the current leader. */
  push({ type, term = -1, leaderId = '', entries, commitIndex = -1 }: Packet, connection: number, reply: Reply): void {
    const ledger = this.#ledger;
    if (this.#session?.connection !== connection) {
      this.#session = { leaderId, connection, hasCompared: false, isPrefix: false };
    }
    const session = this.#session;
    const answer = (code: number, index = -1, count = 1): void =>
      reply({ code, term, index, count, beginIndex: ledger.beginIndex, endIndex: ledger.endIndex });
    if (type === 'COMMIT') {
      if (session.isPrefix) this.#commit(commitIndex);
      return answer(session.isPrefix ? SUCCESS : INCONSISTENT_STATE);
    }
    const head = this.#firstOf(entries);
    if (type === 'APPEND') {
      if (!session.isPrefix || head.index > ledger.endIndex + 1) return answer(INCONSISTENT_STATE, head.index);
      const last = ledger.append(entries!);
      this.#commit(commitIndex);
      this.#waiting.push({ last, answer: (code) => answer(code, head.index, last - head.index + 1) });
      if (last < ledger.endIndex || this.#waiting.length === 1) this.written();
      return;
    }
    // The answer is not INCONSISTENT_STATE, because the leader would read that code as "the entry differs".
    const isInOrder = type === 'COMPARE' || (type === 'TRUNCATE' && session.hasCompared);
    if (this.work !== undefined || !isInOrder) return answer(LedgerCode.ILLEGAL_MEMBER_STATE);
    const entry = Buffer.from(entries!.subarray(0, head.size));
    session.isPrefix = false;
    const isEqual = type === 'COMPARE' ? this.#has(entry, head) : this.#truncate(entry, head, session);
    this.work = this.#finish(isEqual, head, session, answer);
  }

  /** Answers the appends that have become safe. */
  written(): void {
    if (this.#waiting.length === 0) return;
    const { safeIndex } = this.#ledger;
    while (this.#waiting.length > 0 && this.#waiting[0]!.last <= safeIndex) this.#waiting.shift()!.answer(SUCCESS);
  }

  /** A write or sync has failed, or the log was truncated. */
  lostEntries(): void {
    for (const { answer } of this.#waiting.splice(0)) answer(INCONSISTENT_STATE);
  }

  #commit(index: number): void {
    this.#ledger.commit(Math.min(index, this.#ledger.endIndex));
  }

  #firstOf(entries: Uint8Array | undefined): EntryHead {
    if (entries === undefined) throw new GantryError('BODY', 'the push has no entry');
    const view = viewOf(entries);
    checkEntry(entries, view, 0, this.#record);
    return readEntryHead(view, 0);
  }

  async #finish(
    compared: Promise<boolean>,
    { index }: EntryHead,
    session: Session,
    answer: (code: number, index: number) => void,
  ): Promise<void> {
    try {
      const isEqual = await compared;
      session.hasCompared = true;
      const isPrefix = isEqual && index === this.#ledger.endIndex;
      if (isPrefix) await this.#ledger.truncateLastFiller();
      session.isPrefix = isPrefix;
      if (isPrefix) this.#store.replication.standing.resume();
      answer(isEqual ? SUCCESS : INCONSISTENT_STATE, index);
    } catch (error) {
      this.#warn(`cannot follow the leader: ${errorText(error)}`);
      answer(LedgerCode.DISK_ERROR, index);
    }
    this.work = undefined;
  }

  /**
   * Returns whether this log has the entry. Equal index and term are not enough: a Java leader can lose entries and
   * lead again in the same term.
   */
  async #has(entry: Buffer, head: EntryHead): Promise<boolean> {
    const { index } = head;
    await this.#store.replication.settle();
    if (index < this.#ledger.beginIndex || index > this.#ledger.endIndex) return false;
    try {
      return entry.equals((await this.#ledger.read(index, 0)).bytes);
    } catch (error) {
      if (!(error instanceof GantryError) || error.code !== 'STORE_DAMAGED') throw error;
      // The entry's block is damaged and can't be repaired. The damage may be in another entry of the block.
      if (await hasBytes(this.#store, head.pos, entry, { takesDamage: () => true })) return true;
      // The damage may be the only difference. The answer "differs" could then make the leader cut a committed entry.
      // A truncation would also drop the block's checksum, and so hide the damage in the entries that stay.
      throw error;
    }
  }

  /** Raft never takes a committed entry back. A leader that asks for it was elected by members that lost data. */
  #protectCommitted(lastKept: number, { leaderId }: Session): void {
    const { config, replication } = this.#store;
    const { committedIndex } = this.#ledger;
    if (committedIndex <= lastKept || config.gantryUncleanElections) return;
    throw replication.standing.stop(
      leaderId,
      `the committed entries from ${lastKept + 1} to ${committedIndex}`,
      'To keep those entries, stop the broker group, and start the other members with empty stores. ' +
        'Any newer messages that only those members have are then lost.',
    );
  }

  /**
   * Truncates the log so that `entry` is its last one. This log can lack `entry` only if it is the leader's oldest
   * entry.
   */
  async #truncate(entry: Buffer, head: EntryHead, session: Session): Promise<boolean> {
    const ledger = this.#ledger;
    const isHere = await this.#has(entry, head);
    if (session !== this.#session) return false;
    this.#protectCommitted(isHere ? head.index : head.index - 1, session);
    if (isHere) await ledger.truncateAfter(head.index);
    else {
      const continues =
        head.index > ledger.beginIndex && ledger.beginIndex >= 0 && head.index - 1 <= ledger.committedIndex;
      await (continues ? ledger.truncateAfter(head.index - 1) : ledger.restartAt(head));
      if (session !== this.#session) return false;
      ledger.append(entry);
      await this.#store.replication.settle();
    }
    return ledger.endIndex === head.index;
  }
}
