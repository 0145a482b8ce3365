// One member of a DLedger group, without sockets. Raft's Election decides the role; Leader and Follower replicate the
// log.

import {
  assert,
  errorText,
  type FailStop,
  type Random,
  RateLimitedWarning,
  reportBroken,
  type Timer,
} from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import type { LogStart } from '../../../protocol/index.ts';
import type { ElectionEligibility, Ledger, MessageStore } from '../../../store/index.ts';
import { Election, type Members, type VoteRequest } from '../../raft/index.ts';
import { BallotFile } from './ballot-file.ts';
import { Follower } from './follower.ts';
import { Leader } from './leader.ts';
import { OldLog } from './old-log.ts';
import { Probation } from './probation.ts';
import {
  LedgerCode,
  LedgerRequest,
  type Packet,
  type Reply,
  type Send,
  TICK_MS,
  TICKS_PER_SECOND,
} from './protocol.ts';
import { castVote, mayHaveLostEnd, votePacket, voteReply } from './votes.ts';

export interface MemberOptions extends DiskDependencies {
  readonly failStop: FailStop;
  /** The store must be opened with enableDLegerCommitLog. */
  readonly store: MessageStore;
  readonly random: Random;
  /** With a bucket, a leader reads from there what its disk lacks. */
  readonly hasBucket?: boolean;
  /**
   * Returns where this member's log begins. If it is missing or returns undefined, this member never counts as lacking
   * old messages.
   */
  logStart?(): LogStart | undefined;
  /** `isMaster` or `leaderId` may have changed. */
  changed(): void;
}

/**
 * Without a leader, an election begins after this many seconds, and a random time of up to as many more. With one, that
 * is gantryDLedgerElectionTimeoutMillis.
 */
const Patience = { PRE_CANDIDATE: 0.5, CANDIDATE: 1.5, START: 3 } as const;
const MAX_SPREAD_SECONDS = 1.5;
/** A Java leader sends a heartbeat only this often. */
const JAVA_HEARTBEAT_SECONDS = 2;
const TAKE_OVER_TICKS = 2 * TICKS_PER_SECOND;

export class LedgerMember {
  readonly #options: MemberOptions;
  readonly #id: string;
  readonly #group: string;
  readonly #peers: Members;
  readonly #network: Send;
  readonly #ledger: Ledger;
  readonly #ballots: BallotFile;
  readonly #election: Election;
  readonly #follower: Follower;
  readonly #standing: ElectionEligibility;
  readonly #probation: Probation;
  readonly #oldLog: OldLog;
  readonly #warnings: RateLimitedWarning;
  #leader: Leader | undefined;
  #patience: number = Patience.START;
  #leaderConnection: number | undefined;
  #takeOver: { readonly term: number; readonly index: number; readonly reply: Reply; ticksLeft: number } | undefined;
  #timer: Timer | undefined;

  /** @throws GantryError STORE_DAMAGED, IO */
  constructor(options: MemberOptions, peers: Members, network: Send) {
    const { store, fs, clock, logger, random } = options;
    const ledger = store.ledger!;
    this.#options = options;
    this.#id = store.config.dLegerSelfId!;
    this.#group = store.config.dLegerGroup!;
    this.#peers = peers;
    this.#network = network;
    this.#ledger = ledger;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#ballots = new BallotFile(fs, ledger.folder, ledger.endTerm);
    this.#follower = new Follower(store, ledger, (text) => this.#warn('follow', text));
    this.#oldLog = new OldLog({
      fs,
      store,
      ownStart: () => options.logStart?.(),
      warn: (text) => this.#warn('old log', text),
    });
    this.#standing = store.replication.standing;
    this.#probation = new Probation({
      standing: this.#standing,
      ledger,
      others: this.#others,
      ask: (to, request, done) => this.#send(to, LedgerRequest.VOTE, request, done),
      observe: (term) => this.#election.observe(term),
      hasLeader: () => this.leaderId !== undefined,
    });
    this.#election = new Election(
      {
        id: this.#id,
        random,
        electionTicks: () => Math.ceil(this.#patience * TICKS_PER_SECOND),
        spreadTicks: () => Math.ceil(Math.min(this.#patience, MAX_SPREAD_SECONDS) * TICKS_PER_SECOND),
        voters: () => Object.keys(peers),
        lastEntry: () => ({ index: ledger.endIndex, term: ledger.endTerm }),
        mayLead: () => this.#isFit && this.#probation.isOver && this.#follower.work === undefined,
        askForVote: (to, request) => this.#askForVote(to, request),
        changed: () => this.#roleChanged(),
      },
      this.#ballots.saved,
    );
  }

  /** This member leads, and all entries of earlier terms are committed. */
  get isMaster(): boolean {
    return this.#leader?.isEstablished === true;
  }

  get isFollowing(): boolean {
    return this.#follower.isFollowing;
  }

  get leaderId(): string | undefined {
    return this.#election.leader;
  }

  get term(): number {
    return this.#election.term;
  }

  /** After a broken invariant a member neither votes nor leads, so that the others go on without it. */
  get #isStopped(): boolean {
    return this.#timer === undefined || this.#options.failStop.failure !== undefined;
  }

  get #timeoutSeconds(): number {
    return this.#options.store.config.gantryDLedgerElectionTimeoutMillis / 1000;
  }

  get #others(): string[] {
    return Object.keys(this.#peers).filter((id) => id !== this.#id);
  }

  /** A lone member leads even on a full disk, so that its consumers go on. */
  get #isFit(): boolean {
    const { isIncomplete, isUnfit } = this.#standing;
    return !this.#ledger.hasFailed && (!(isUnfit || isIncomplete) || this.#others.length === 0);
  }

  /** A member on probation could not take the lead, so it does not offer its plain log yet. */
  get #plainLog(): Packet['gantryPlainLog'] {
    return this.#options.hasBucket || !this.#probation.isOver ? undefined : this.#ledger.plainLog;
  }

  /** Tells monitors who follows this leader, and how many followers a majority needs. */
  get replication(): { replicas: Array<{ address: string; behindBytes: number; inSync: boolean }>; needed: number } {
    const { haMaxGapNotInSync } = this.#options.store.config;
    const replicas = (this.#leader?.followers ?? []).map(({ id, behindBytes }) => ({
      address: this.#peers[id]!,
      behindBytes,
      inSync: behindBytes < haMaxGapNotInSync,
    }));
    return { replicas, needed: Object.keys(this.#peers).length >> 1 };
  }

  /** Lists the other members, and says for each whether it follows this leader and could replace it. */
  get others(): Array<{ id: string; inSync: boolean }> {
    const following = this.#leader?.followers.filter(({ isFit }) => isFit).map(({ id }) => id) ?? [];
    return this.#others.map((id) => ({ id, inSync: following.includes(id) }));
  }

  /** Hands the lead to another member. `reply` gets the code of the outcome. */
  handOver(to: string, reply: Reply): void {
    if (this.#leader === undefined || this.#isStopped) reply({ code: LedgerCode.NOT_LEADER });
    else this.#leader.transfer(to, reply);
  }

  start(): void {
    const { store, clock } = this.#options;
    const written = () => (this.#leader ?? this.#follower).written();
    store.replication.onWritten = () => this.#guarded(written);
    store.watchLog({ truncated: () => this.#guarded(() => this.#lostEntries()) });
    this.#timer = clock.every(TICK_MS, () => this.#guarded(() => this.#tick()));
    if (Object.keys(this.#peers).length === 1) this.#election.campaign(true);
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#election.stepDown();
    await this.#follower.work;
  }

  /** `packet.entries` is not used after the call. */
  receive(code: number, packet: Packet, connection: number, respond: Reply): void {
    const reply: Reply = (answer) =>
      respond({ code: LedgerCode.SUCCESS, group: this.#group, term: this.term, leaderId: this.leaderId, ...answer });
    if (this.#isStopped) return reply({ code: LedgerCode.ILLEGAL_MEMBER_STATE });
    if (packet.group !== this.#group) return reply({ code: LedgerCode.UNKNOWN_GROUP });
    if (packet.remoteId !== this.#id) return reply({ code: LedgerCode.UNKNOWN_MEMBER });
    try {
      if (code === LedgerRequest.METADATA) reply({ peers: this.#peers });
      else if (code === LedgerRequest.LEADERSHIP_TRANSFER) this.#transfer(packet, reply);
      else this.#fromPeer(code, packet, connection, reply);
    } catch (error) {
      if (!reportBroken(this.#options.failStop, error)) {
        this.#warn('request', `request ${code} was refused: ${errorText(error)}`);
      }
      // This code makes a Java leader compare the logs and send again.
      reply({ code: packet.type === 'APPEND' ? LedgerCode.INCONSISTENT_STATE : LedgerCode.DISK_ERROR });
    }
  }

  /** Tells whether the leader's latest request came over this connection. */
  isLeaderOn(connection: number): boolean {
    return connection === this.#leaderConnection;
  }

  /** Called when the process at the other end of a connection has ended. */
  disconnected(connection: number): void {
    if (this.isLeaderOn(connection)) this.#guarded(() => this.#election.suspect(this.leaderId!));
  }

  #fromPeer(code: number, packet: Packet, connection: number, reply: Reply): void {
    const { leaderId: from = '', term = -1 } = packet;
    const election = this.#election;
    if (from === this.#id || !Object.hasOwn(this.#peers, from)) return reply({ code: LedgerCode.UNKNOWN_MEMBER });
    this.#probation.met(from);
    if (code === LedgerRequest.VOTE) return this.#vote(from, packet, reply);
    if (term < election.term) return reply({ code: LedgerCode.EXPIRED_TERM });
    this.#patience = this.#timeoutSeconds + (packet.gantry ? 0 : JAVA_HEARTBEAT_SECONDS);
    election.follow(from, term);
    this.#leaderConnection = connection;
    this.#ballots.save(election.ballot);
    if (!this.#probation.mayAcknowledge) return reply({ code: LedgerCode.TERM_NOT_READY });
    if (code !== LedgerRequest.PUSH) return reply(this.#answerHeartbeat(packet));
    assert(this.#leader === undefined, 'a DLedger leader never takes entries or truncations from another member');
    this.#follower.push(packet, connection, reply);
    const { commitIndex = -1 } = packet;
    if (this.#follower.isFollowing && commitIndex >= 0) this.#probation.followed(term, commitIndex);
  }

  #answerHeartbeat(packet: Packet): Packet {
    this.#oldLog.heard(packet);
    const gantryLacksOld = this.#oldLog.isMissing;
    if (!this.#isFit || this.#standing.hasDiskFault) return { gantryUnfit: true, gantryLacksOld };
    return {
      gantryLacksOld,
      gantryOnProbation: !this.#probation.isOver,
      gantryPlainLog: this.#plainLog,
      gantryDiskMs: this.#options.store.replication.disk.peakMs,
    };
  }

  #vote(candidate: string, packet: Packet, reply: Reply): void {
    const cast = (): void => {
      const voteResult = castVote(this.#election, candidate, packet);
      this.#ballots.save(this.#election.ballot);
      reply({ voteResult, gantryLostEnd: this.#options.store.lostEnd.cause !== undefined });
    };
    // The question of a member on probation is answered immediately, or two such members would ask each other for ever.
    const isQuestion = (packet.gantryPreVoteTerm ?? packet.term ?? -1) < 0;
    if (this.#probation.isOver || isQuestion) return cast();
    this.#probation.check(candidate, packet, (isFit) => {
      if (isFit) cast();
      else reply({ voteResult: 'REJECT_SMALL_LEDGER_END_INDEX' });
    });
  }

  /** The same request asks a leader to hand over, and its successor to take over. */
  #transfer({ term, transferId, transfereeId = '', takeLeadershipLedgerIndex = -1 }: Packet, reply: Reply): void {
    if (term !== this.term) reply({ code: LedgerCode.INCONSISTENT_TERM });
    else if (transferId !== this.leaderId || transferId === undefined) reply({ code: LedgerCode.NOT_LEADER });
    else if (this.#leader !== undefined) this.#leader.transfer(transfereeId, reply);
    else if (transfereeId !== this.#id || this.#takeOver !== undefined) reply({ code: LedgerCode.UNEXPECTED_ARGUMENT });
    else this.#takeOver = { term, index: takeLeadershipLedgerIndex, reply, ticksLeft: TAKE_OVER_TICKS };
  }

  #tick(): void {
    this.#standing.watchDisk();
    this.#probation.tick();
    this.#election.tick();
    this.#leader?.tick();
    this.#standing.sayAwaitsOldLog(this.#leader?.awaitsOldLog === true);
    if (this.#standing.isUnfit) this.#leader?.resign(this.#standing.stalledMs);
    const takeOver = this.#takeOver;
    if (takeOver === undefined) return;
    if (this.#leader !== undefined || --takeOver.ticksLeft <= 0) {
      this.#takeOver = undefined;
      takeOver.reply(this.#leader === undefined ? { code: LedgerCode.TAKE_LEADERSHIP_FAILED } : {});
    } else if (takeOver.term === this.term && this.#ledger.endIndex >= takeOver.index) this.#election.campaign(false);
  }

  #askForVote(to: string, request: VoteRequest): void {
    this.#send(to, LedgerRequest.VOTE, votePacket(request), (answer) => {
      if (answer.voteResult === undefined) return;
      // A voter that has lost committed entries, as under ASYNC_FLUSH, can help to elect a member that never had them.
      const { store } = this.#options;
      if (!request.pre && this.#election.role === 'candidate' && mayHaveLostEnd(answer)) {
        store.lostEnd.note('failover');
      }
      if (answer.voteResult !== 'REJECT_TERM_NOT_READY') return this.#election.voted(to, voteReply(request, answer));
      // A Java member moves to a new term in another thread, and wants to be asked again.
      this.#options.clock.after(TICK_MS, () => {
        const isOpen = this.#election.role === 'candidate' && this.term === request.term;
        if (isOpen) this.#guarded(() => this.#askForVote(to, request));
      });
    });
  }

  #send(to: string, code: number, fields: Packet, done: Reply): void {
    const { term } = this;
    const request = { group: this.#group, localId: this.#id, remoteId: to, leaderId: this.#id, term, ...fields };
    this.#network(to, code, request, (answer) =>
      this.#guarded(() => {
        if (answer.code === LedgerCode.EXPIRED_TERM) this.#election.observe(answer.term ?? -1);
        else if (answer.code === LedgerCode.SUCCESS && term === this.term) this.#election.answeredBy(to);
        else if (answer.code === LedgerCode.UNKNOWN_GROUP || answer.code === LedgerCode.UNKNOWN_MEMBER) {
          this.#warn(to, `${this.#peers[to]} has another dLegerGroup, dLegerPeers or dLegerSelfId than ${to} should`);
        }
        done(answer);
      }),
    );
  }

  #roleChanged(): void {
    const { role, leader, term, ballot } = this.#election;
    this.#leader?.stop();
    this.#leader = undefined;
    this.#leaderConnection = undefined;
    this.#follower.reset();
    if (role === 'pre-candidate') this.#patience = Patience.PRE_CANDIDATE;
    if (role === 'candidate') {
      this.#ballots.save(ballot);
      this.#patience = Patience.CANDIDATE;
    }
    if (role === 'leader') this.#lead();
    if (leader !== undefined) this.#options.logger.info(`${leader} leads the DLedger group in term ${term}`);
    this.#options.changed();
  }

  #lead(): void {
    assert(this.#follower.work === undefined, 'a DLedger member never leads while its log is being truncated');
    this.#patience = this.#timeoutSeconds;
    this.#follower.lostEntries();
    // A member that was handed the lead keeps it. Its predecessor had a reason to give the lead up, and might only hand
    // it over again if it got the lead back.
    const isChosen = this.#takeOver !== undefined;
    this.#leader = new Leader({
      selfId: this.#id,
      term: this.term,
      ledger: this.#ledger,
      logger: this.#options.logger,
      failStop: this.#options.failStop,
      followers: this.#others,
      isInterim: this.#plainLog === 'missing' && !isChosen,
      lacksOld: () => !isChosen && this.#oldLog.isMissing,
      acceptsLoss: () => this.#options.store.config.gantryUncleanElections,
      preferred: this.#options.store.config.preferredLeaderId?.split(';').map((id) => id.trim()) ?? [],
      send: (to, code, request, done) =>
        this.#send(
          to,
          code,
          code === LedgerRequest.HEART_BEAT ? { ...request, ...this.#oldLog.fields } : request,
          done,
        ),
      established: () => {
        if (this.#oldLog.isMissing) {
          this.#warn('unclean', 'this member leads although it lacks old messages of the last leader');
        }
        this.#oldLog.forget();
        this.#standing.becomeCurrent();
        this.#standing.resume();
        this.#options.changed();
      },
      stepDown: () => this.#election.stepDown(),
      warn: (about, text) => this.#warn(about, text),
    });
  }

  /**
   * Called when this member has lost entries. It steps down, because the others voted for it on the basis of a log that
   * it no longer has.
   */
  #lostEntries(): void {
    this.#follower.lostEntries();
    if (this.#election.role !== 'follower') this.#election.stepDown();
  }

  /** A member whose disk fails neither leads nor stands for election. */
  #guarded(work: () => void): void {
    if (this.#isStopped) return;
    try {
      work();
    } catch (error) {
      if (!reportBroken(this.#options.failStop, error)) this.#warn('disk', errorText(error));
      this.#election.stepDown();
    }
  }

  #warn(about: string, text: string): void {
    this.#warnings.warn(about, `DLedger: ${text}`);
  }
}
