// Does the work of a DLedger leader in one term: it commits what a majority has, and hands the lead over.

import { assert, type FailStop, isFarSlower, type Logger } from '../../../common/index.ts';
import type { Entries, Ledger } from '../../../store/index.ts';
import { majorityValue } from '../../raft/index.ts';
import { LedgerCode, LedgerRequest, type Reply, type Send, TICKS_PER_SECOND } from './protocol.ts';
import { Pusher } from './pusher.ts';

const PUSH_BYTES = 512 * 1024;
/** A successor must lack fewer entries than this when a transfer begins. */
const TRANSFER_LAG = 1000;
const TRANSFER_TICKS = 2 * TICKS_PER_SECOND;
/**
 * A preferred member must have followed for this long before it gets the lead, so that it has copied the consumers'
 * offsets.
 */
const PREFERRED_TICKS = 15 * TICKS_PER_SECOND;
/** An interim leader looks for a complete member for this long before it serves clients, who would skip messages. */
const SEARCH_TICKS = 2 * TICKS_PER_SECOND;

export interface LeaderOptions {
  readonly selfId: string;
  readonly term: number;
  readonly ledger: Ledger;
  readonly logger: Logger;
  readonly failStop: FailStop;
  readonly followers: readonly string[];
  readonly preferred: readonly string[];
  /** This member lacks the plain log, and leads only until a member that has it can. */
  readonly isInterim: boolean;
  /** Whether this member lacks old messages of the last leader. It then passes the lead to a member that has them. */
  lacksOld(): boolean;
  /** Whether this member may serve clients without the old messages, if it finds no member that has them. */
  acceptsLoss(): boolean;
  readonly send: Send;
  /** The first entry of the term is committed, and with it the whole log. Clients may be served. */
  established(): void;
  stepDown(): void;
  warn(about: string, text: string): void;
}

export class Leader {
  isEstablished = false;
  readonly #options: LeaderOptions;
  readonly #ledger: Ledger;
  readonly #pushers = new Map<string, Pusher>();
  readonly #firstIndex: number;
  /** Followers that keep up ask for the same entries, one after the other. */
  #lastRead: { readonly index: number; readonly entries: Entries } | undefined;
  #transfer: { readonly to: string; readonly reply: Reply; ticksLeft: number; isAsked: boolean } | undefined;
  #ticksToPreferred = 0;
  #searchTicks: number;
  #hasResigned = false;
  #stopped = false;

  constructor(options: LeaderOptions) {
    const { ledger, term, send, warn } = options;
    this.#options = options;
    this.#ledger = ledger;
    this.#searchTicks = options.isInterim || options.lacksOld() ? SEARCH_TICKS : 0;
    ledger.beginTerm(term);
    this.#firstIndex = ledger.endIndex;
    for (const id of options.followers) {
      const pusher = new Pusher({
        ledger,
        send: (code, request, done) => send(id, code, request, (answer) => this.#stopped || done(answer)),
        read: (index) => this.#read(index),
        advanced: () => this.#advance(),
        warn: (text) => warn(id, `${id} does not follow: ${text}`),
      });
      this.#pushers.set(id, pusher);
      pusher.tick();
    }
  }

  /** Returns the members that follow now, each with the bytes that it lacks. */
  get followers(): Array<{ id: string; behindBytes: number; isFit: boolean }> {
    const steady = [...this.#pushers].filter(([, pusher]) => pusher.steadyTicks > 0);
    return steady.map(([id, { matched, isFit }]) => ({ id, isFit, behindBytes: this.#ledger.bytesAfter(matched) }));
  }

  /**
   * Whether this leader serves no clients because an absent member has old messages that this leader lacks, and that
   * consumers would skip.
   */
  get awaitsOldLog(): boolean {
    if (this.isEstablished || this.#searchTicks > 0 || !this.#options.lacksOld()) return false;
    return !this.#options.acceptsLoss() && [...this.#pushers.values()].some(({ lacksOld }) => !lacksOld);
  }

  /** Called when more of the log has been written or synced. */
  written(): void {
    for (const pusher of this.#pushers.values()) pusher.pump();
    this.#lastRead = undefined;
    this.#advance();
  }

  tick(): void {
    for (const pusher of this.#pushers.values()) pusher.tick();
    if (this.#transfer === undefined && !this.isEstablished) {
      this.#searchTicks = Math.max(0, this.#searchTicks - 1);
      this.#advance();
    }
    if (this.#transfer === undefined) this.#offerToPreferred();
    else if (--this.#transfer.ticksLeft <= 0) this.#endTransfer(LedgerCode.TAKE_LEADERSHIP_FAILED);
  }

  /**
   * Hands the lead over, as in §3.10 of the Raft thesis. The leader takes no more messages, waits until `to` has all
   * entries, and tells it to begin an election.
   */
  transfer(to: string, reply: Reply): void {
    const pusher = this.#pushers.get(to);
    if (pusher === undefined) return reply({ code: LedgerCode.UNKNOWN_MEMBER });
    if (this.#transfer !== undefined || this.#ledger.committedIndex < this.#firstIndex) {
      return reply({ code: LedgerCode.LEADER_TRANSFERRING });
    }
    if (!pusher.isFit) return reply({ code: LedgerCode.TAKE_LEADERSHIP_FAILED });
    if (pusher.steadyTicks === 0 || this.#ledger.committedIndex - pusher.matched >= TRANSFER_LAG) {
      return reply({ code: LedgerCode.FALL_BEHIND_TOO_MUCH });
    }
    this.#ledger.refusal = `this broker hands the lead of its DLedger group to ${to}`;
    this.#transfer = { to, reply, ticksLeft: TRANSFER_TICKS, isAsked: false };
    this.#ticksToPreferred = PREFERRED_TICKS;
    this.#handOver();
  }

  /**
   * Gives up the lead because this member's disk is full, has failed, or has hung for `stalledMs`, but only if the
   * others are a majority that can go on. Otherwise this member keeps the lead, so that consumers are still served.
   */
  resign(stalledMs: number = Number.POSITIVE_INFINITY): void {
    const fit = [...this.#pushers].filter(([, { diskMs, isFit }]) => isFit && isFarSlower(stalledMs, diskMs));
    if (this.#transfer !== undefined || 2 * fit.length <= this.#pushers.size + 1) return;
    if (fit.every(([, { lacksOld }]) => lacksOld)) return;
    // A transfer is quicker than an election after a silence. But it needs all entries committed, and so may fail.
    const { endIndex, committedIndex } = this.#ledger;
    const successor = fit.find(([id, pusher]) => pusher.matched === endIndex && this.#isComplete(id))?.[0];
    if (this.#hasResigned || successor === undefined || committedIndex < endIndex) return this.#options.stepDown();
    this.#hasResigned = true;
    this.transfer(successor, () => {});
  }

  stop(): void {
    const reason = 'this broker no longer leads its DLedger group';
    this.#stopped = true;
    for (const pusher of this.#pushers.values()) pusher.stop();
    if (this.#transfer?.isAsked === false) this.#endTransfer(LedgerCode.NOT_LEADER);
    this.#ledger.refusal = reason;
    this.#ledger.abandon(reason);
  }

  #advance(): void {
    const ledger = this.#ledger;
    const reached = [ledger.safeIndex];
    for (const pusher of this.#pushers.values()) reached.push(pusher.matched);
    const index = majorityValue(reached);
    // A majority of copies commits only an entry of the leader's own term (§5.4.2). This is unlike RocketMQ, which
    // commits entries of earlier terms in the same way, although a later leader can still replace them.
    if (index < this.#firstIndex) return;
    assert(
      index <= ledger.endIndex,
      'the DLedger commit index never passes the end of the log',
      this.#options.failStop,
    );
    ledger.commit(index);
    this.#handOver();
    if (this.isEstablished || ledger.committedIndex < this.#firstIndex || this.#searchTicks > 0) return;
    if (this.awaitsOldLog || this.#transfer !== undefined) return;
    this.isEstablished = true;
    ledger.refusal = undefined;
    this.#options.established();
  }

  #read(index: number): Entries | Promise<Entries> {
    if (this.#lastRead?.index === index) return this.#lastRead.entries;
    const entries = this.#ledger.read(index, PUSH_BYTES);
    if (!(entries instanceof Promise)) this.#lastRead = { index, entries };
    return entries;
  }

  #offerToPreferred(): void {
    const { followers, preferred, selfId } = this.#options;
    if (--this.#ticksToPreferred > 0) return;
    const holders = followers.filter((id) => this.#hasMore(this.#pushers.get(id)!));
    const wanted = preferred.includes(selfId) ? [] : preferred.filter((id) => this.#isComplete(id));
    // Before this leader has served clients, it has no offsets of its own that a successor must copy.
    const ticks = !this.isEstablished && holders.length > 0 ? 1 : PREFERRED_TICKS;
    const to = (holders.length > 0 ? holders : wanted).find((id) => (this.#pushers.get(id)?.steadyTicks ?? 0) >= ticks);
    if (to !== undefined) this.transfer(to, () => {});
  }

  /** Tells whether a follower has old messages that this member lacks, and could take the lead. */
  #hasMore({ isFit, isOnProbation, lacksOld, plainLog }: Pusher): boolean {
    if (this.#options.isInterim && plainLog === 'present') return true;
    return this.#options.lacksOld() && isFit && !isOnProbation && !lacksOld;
  }

  /** Returns false if the follower lacks old messages that this member has, or is waiting for. */
  #isComplete(id: string): boolean {
    if (this.#pushers.get(id)?.lacksOld) return false;
    const isNeeded = this.#options.isInterim || this.#ledger.plainLog === 'present';
    return !isNeeded || this.#pushers.get(id)?.plainLog !== 'missing';
  }

  #handOver(): void {
    const transfer = this.#transfer;
    const { endIndex, committedIndex } = this.#ledger;
    if (transfer === undefined || transfer.isAsked) return;
    if (Math.min(committedIndex, this.#pushers.get(transfer.to)!.matched) < endIndex) return;
    transfer.isAsked = true;
    const request = {
      transferId: this.#options.selfId,
      transfereeId: transfer.to,
      takeLeadershipLedgerIndex: endIndex,
    };
    this.#options.send(transfer.to, LedgerRequest.LEADERSHIP_TRANSFER, request, ({ code }) => {
      if (transfer === this.#transfer) this.#endTransfer(code ?? LedgerCode.TAKE_LEADERSHIP_FAILED);
    });
  }

  #endTransfer(code: number): void {
    this.#transfer?.reply({ code });
    this.#transfer = undefined;
    if (!this.#stopped && this.isEstablished) this.#ledger.refusal = undefined;
  }
}
