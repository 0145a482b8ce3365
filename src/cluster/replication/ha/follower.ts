// Follows one master as its slave. RocketMQ calls this DefaultHAClient and AutoSwitchHAClient.
//
//   connect ─► is it our master? ─► with elections: truncate by epoch ─► ask for our last record ─► compare ─► append the rest
//
// By contrast, a RocketMQ slave asks only for what follows the end of its own log, and so appends to a log that may not
// be the master's. If the first record differs, the next connection asks for an earlier place. That works with a Java
// master, too.
//
// Rare cases, in most of which RocketMQ only exchanges heartbeats for ever:
//
// - the master's log is only shorter, without a controller ─► the slave warns, and treats it as differing bytes once
//   the master writes there.
// - the slave asks for a place outside the master's log ─► the master sends one heartbeat, closes, and logs why.
// - the master has removed what the slave needs next ─► the master sends it from its bucket. If no bucket has it, the
//   slave keeps its log, and says that its store must be emptied or copied.
// - that bucket cannot be read ─► the master closes without a heartbeat, and logs why. The slave connects again.
// - the master does not answer at its port for clients, so the connection is not proved (master-proof.ts) ─► a log with
//   records goes on if its last one matches, and is never truncated. An empty log waits.
// - an epoch has no messages ─► it and the next are both saved, with the same start. RocketMQ does not save the next.

import {
  BackOff,
  BackOffs,
  type BaseDependencies,
  GantryError,
  RateLimitedWarning,
  Waiter,
} from '../../../common/index.ts';
import { bornHostBytes, FIXED_BYTES, SYS_FLAG_AT, storeHostBytes } from '../../../message/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { commonEnd, type Epoch, follows, LogComparer, withEnds } from '../../../store/log/history/index.ts';
import type { EpochFile } from './epoch-file.ts';
import { MasterLink, type Piece } from './master-link.ts';
import { type Check, MasterProof, type Peer, type Witness } from './master-proof.ts';
import type { HANetwork } from './network.ts';
import { PASSING_TROUBLE_MS } from './passing-trouble.ts';

/** This many bytes of a record include the length of its body, also with two IPv6 addresses. */
const RECORD_HEAD_BYTES = FIXED_BYTES + 40;

export interface Objection {
  /** What the master lacks. */
  readonly lacks: string;
  readonly advice: string;
}

export interface FollowerOptions extends BaseDependencies {
  store: MessageStore;
  network: HANetwork;
  /**
   * Returns why the log must not be truncated at `offset` to follow this master, or undefined if the truncation is
   * allowed.
   * @throws GantryError
   */
  objectToCut(offset: number): Promise<Objection | undefined>;
  /** Asks a master with a fixed role where its log begins. Rejects with a GantryError if it doesn't answer. */
  masterMinimum?: (() => Promise<number | undefined>) | undefined;
  /** Returns another address of the master that advertises `address`, after checking that it leads to that master. */
  ownAddress?: ((address: string) => Promise<string | undefined>) | undefined;
  /** Returns the broker that must be at the other end of a connection to `address`, if that is known. */
  witness?: ((address: string) => Witness | undefined) | undefined;
  /** This exists only with elections. */
  election: { epochs: EpochFile; brokerId: number } | undefined;
}

/** What one connection tells the next about the search for the place where both logs agree. */
interface Search {
  /** Where to compare. The default is our last record. */
  from?: number | 'where the master likes';
  /** The lowest record that is known to differ. */
  differsAt?: number;
  /** Where an empty log is to begin. By default the master chooses. */
  beginAt?: number;
}

export class Follower {
  readonly address: string;
  link: MasterLink | undefined;
  /** Why this slave does not follow; undefined while it does. */
  problem: string | undefined;
  readonly #options: FollowerOptions;
  readonly #store: MessageStore;
  readonly #warnings: RateLimitedWarning;
  readonly #ended: Promise<void>;
  #isStopped = false;
  /** The time at which the present connection began to append. It is undefined before that. */
  #appendsSince: number | undefined;
  /**
   * When the current trouble began: at the end of the last connection that appended for a while or, if there was none,
   * at the first attempt to connect.
   */
  #troubleSince: number;
  /** Sends wait for this slave after an election, so its first attempts follow each other closely. */
  readonly #backOff = new BackOff({ ...BackOffs.QUICK, firstMs: 25 });
  readonly #pauses: Waiter;
  #masterEpochs: Epoch[] = [];
  /** Up to here both logs have the same epochs; -1 if that is not known. */
  #commonEnd = -1;
  /**
   * With elections, this is where the master's log ended at the handshake. It is reset once this log has reached that
   * offset.
   */
  #goal = Number.POSITIVE_INFINITY;
  /** The number of the master's epochs that are in our epoch file; -1 before the first save of a connection. */
  #savedEpochs = -1;
  /** Whether both logs were empty when the present connection began. Then nothing has expired that this log lacks. */
  #hasBegunTogether = false;
  /** The value of `asyncLearner` in the latest handshake. */
  #isLearner: boolean | undefined;
  /** The address that connections go to. It differs from the advertised `address` only after that has failed. */
  #dialed: string;
  /** The last connection that has appended. */
  #followedOver: MasterLink | undefined;
  readonly #proof: MasterProof;
  /** What is known of the peer of the present connection. It is undefined until the master has been asked. */
  #peer: Peer | undefined;

  /** Begins when `ready` resolves. */
  constructor(options: FollowerOptions, address: string, ready: Promise<void>) {
    this.#options = options;
    this.#store = options.store;
    this.#warnings = new RateLimitedWarning(options.clock, options.logger);
    this.#pauses = new Waiter(options.clock);
    this.#proof = new MasterProof(options.clock, this.#pauses);
    this.address = address;
    this.#dialed = address;
    this.#troubleSince = options.clock.monotonic();
    this.#ended = ready.then(() => this.#run());
  }

  get isAppending(): boolean {
    return this.#appendsSince !== undefined;
  }

  /** Resolves when this follower has stopped changing the store. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.link?.closed('this slave has stopped following');
    this.#pauses.wakeAll();
    return this.#ended;
  }

  tick(): void {
    // Only a handshake tells the master whether sends wait for this slave.
    const { asyncLearner } = this.#store.config;
    if (this.isAppending && asyncLearner !== (this.#isLearner ?? asyncLearner)) {
      this.link?.closed('asyncLearner has changed');
    } else {
      this.link?.tick();
    }
  }

  /** Reports to the master how far this log is safe, and stops reading from the master while the store lags. */
  progressed(): void {
    if (!this.isAppending) return;
    const { flushed, committed } = this.#store.watermarks;
    // Unlike in RocketMQ, a slave with SYNC_FLUSH reports only bytes that are synced.
    const safe = this.#store.config.flushDiskType === 'SYNC_FLUSH' ? flushed : committed;
    this.link?.pause(this.#store.pressed);
    if (!this.#mayAcknowledge) return;
    this.link?.acknowledge(safe);
    if (safe < this.#goal) return;
    this.#goal = Number.POSITIVE_INFINITY;
    this.#store.replication.standing.becomeCurrent();
  }

  /** An acknowledgement makes this slave count as in sync, and so as one that could lead. */
  get #mayAcknowledge(): boolean {
    return !this.#store.replication.standing.lacksSnapshot || this.#hasBegunTogether;
  }

  async #run(): Promise<void> {
    let search: Search = {};
    while (!this.#isStopped) {
      try {
        search = await this.#connect(search);
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        if (this.#isStopped) return;
        const hasNotFollowed = this.link === undefined || this.link !== this.#followedOver;
        this.#complain(error.code, `cannot follow the master ${this.#name}: ${error.message}`);
        search = {};
        this.#dialed = await this.#pause(hasNotFollowed && this.#dialed === this.address);
      }
    }
  }

  get #name(): string {
    return this.#dialed === this.address ? this.address : `${this.address} at its own address ${this.#dialed}`;
  }

  /**
   * Waits before the next connection, and returns its address. The master's own address is used in place of the
   * advertised address only if the master confirms it during this pause. So a master that is down delays nothing, and
   * an address that has changed hands is never used. But if the advertised address leads to another broker, the pause
   * lasts until the master has answered.
   */
  async #pause(seeksOwnAddress: boolean): Promise<string> {
    let own: string | undefined;
    const seeking = seeksOwnAddress ? this.#options.ownAddress?.(this.address) : undefined;
    void seeking?.then((found) => {
      own = found;
    });
    await this.#pauses.sleep(this.#backOff.failed());
    if (seeking !== undefined && this.#peer === 'foreign' && !this.#isStopped) {
      await this.#pauses.sleep(this.#store.config.haHousekeepingInterval, seeking);
    }
    return own ?? this.address;
  }

  #complain(kind: string, text: string): void {
    this.problem = text;
    const { clock, logger } = this.#options;
    const mayPass = kind === 'REMOTING_CLOSED' && clock.monotonic() - this.#troubleSince < PASSING_TROUBLE_MS;
    if (mayPass) logger.debug(text);
    else this.#warnings.warn(kind, text);
  }

  /** Runs one connection. It either throws, or returns what the next connection should do. */
  async #connect(search: Search): Promise<Search> {
    const { network, clock, election } = this.#options;
    const { config, replication } = this.#store;
    this.#peer = undefined;
    await replication.settle();
    if (this.#isStopped) return {};
    const check = await this.#proof.prepare(this.#options.witness?.(this.address));
    if (this.#isStopped) return {};
    const link = new MasterLink({ network, clock, config, elected: election !== undefined }, this.#dialed);
    this.link = link;
    try {
      await this.#checkPeer(link, check);
      if (election !== undefined) await this.#truncateByEpoch(link, election.epochs, election.brokerId);
      const { minimum, wrote } = this.#store.watermarks;
      return await (wrote === minimum ? this.#beginEmpty(link, search) : this.#locate(link, search));
    } finally {
      const now = clock.monotonic();
      if (now - (this.#appendsSince ?? now) >= PASSING_TROUBLE_MS) this.#troubleSince = now;
      this.#appendsSince = undefined;
      this.#hasBegunTogether = false;
      link.closed('this slave connects again');
    }
  }

  async #checkPeer(link: MasterLink, check: Check): Promise<void> {
    this.#peer = await check(link);
    if (this.#peer === 'foreign') {
      this.#proof.failed();
      const advice = 'give each broker of a host its own haListenPort, or set brokerIP2';
      throw new GantryError('RESPONSE', `it has not seen this connection, which may lead to another broker; ${advice}`);
    }
    const { minimum, wrote } = this.#store.watermarks;
    if (wrote === minimum) this.#expectProof();
  }

  #expectProof(): void {
    if (typeof this.#peer !== 'object') return;
    const { unanswered } = this.#peer;
    this.#proof.failed();
    throw new GantryError('REMOTING_CLOSED', `it cannot be asked whether this connection leads to it: ${unanswered}`);
  }

  async #truncateByEpoch(link: MasterLink, own: EpochFile, brokerId: number): Promise<void> {
    const { syncFromLastFile, asyncLearner } = this.#store.config;
    this.#isLearner = asyncLearner;
    const master = await link.handshake({ brokerId, syncFromLastFile, asyncLearner });
    this.#masterEpochs = master.epochs;
    this.#goal = master.end;
    this.#savedEpochs = -1;
    const { minimum, wrote } = this.#store.watermarks;
    const masterEpoch = master.epochs.at(-1)!.epoch;
    const newest = own.epochs.findLast(({ startOffset }) => startOffset < wrote)?.epoch ?? -1;
    if (masterEpoch < newest) {
      throw new GantryError('RESPONSE', `it is in epoch ${masterEpoch}, and this log has messages of epoch ${newest}`);
    }
    const common = commonEnd(withEnds(own.epochs, wrote), withEnds(master.epochs, master.end));
    this.#commonEnd = common ?? -1;
    if (common === undefined) return;
    const offset = Math.max(minimum, common);
    if (offset < wrote && (await this.#store.replication.isBoundary(offset))) await this.#truncate(offset);
  }

  async #truncate(offset: number): Promise<Search> {
    this.#expectProof();
    const { minimum, wrote } = this.#store.watermarks;
    // If the epochs say that the master has all of this log, and a record differs all the same, then our record is
    // damaged.
    const isRepair = offset > minimum && this.#commonEnd >= wrote;
    const isAllowed = isRepair || this.#store.config.gantryUncleanElections;
    const objection = isAllowed ? undefined : await this.#options.objectToCut(offset);
    if (this.#isStopped) return {};
    if (objection !== undefined) {
      throw this.#store.replication.standing.stop(this.address, objection.lacks, objection.advice);
    }
    const path = await this.#store.replication.truncateAndKeep(offset);
    this.#options.logger.warn(
      `this log has diverged from the master ${this.address} at ${offset} and was truncated there; ` +
        `the ${wrote - offset} bytes behind are kept in ${path}`,
    );
    this.#options.election?.epochs.truncateTo(offset);
    return {};
  }

  async #beginEmpty(link: MasterLink, { beginAt }: Search): Promise<Search> {
    const piece = await (beginAt === undefined ? this.#askForAnyFile(link) : this.#askForFile(link, beginAt));
    // A master with a fixed role chooses its last file.
    const minimum = beginAt === undefined && piece.offset > 0 ? await this.#masterMinimum() : undefined;
    if (this.#isStopped) return {};
    if (minimum !== undefined && minimum < piece.offset) return { beginAt: minimum };
    this.#hasBegunTogether = piece.offset + piece.bytes.length === 0;
    // `beginAt` is needed even if the log stays at the same offset. It also empties the queues, which after a
    // truncation may still have the offsets of the old log.
    if (piece.offset > 0 || this.#store.watermarks.wrote > 0) await this.#store.replication.beginAt(piece.offset);
    if (piece.offset > 0 && beginAt === undefined && minimum === undefined) {
      this.#options.logger.warn(
        `the master ${this.address} sends its log from ${piece.offset} on: this slave gets no older part of it`,
      );
    }
    return await this.#append(link, piece);
  }

  /**
   * Returns where the master's log begins, or undefined if this slave should start with the file that the master has
   * chosen.
   */
  async #masterMinimum(): Promise<number | undefined> {
    const { clock, masterMinimum } = this.#options;
    if (this.#store.config.syncFromLastFile) return undefined;
    return await masterMinimum?.().catch((error: unknown) => {
      // If the master does not tell where its log begins, copying a part of the log is better than copying nothing. The
      // caller warns, and so does `doctor`.
      if (clock.monotonic() - this.#troubleSince < PASSING_TROUBLE_MS) throw error;
      return undefined;
    });
  }

  /**
   * A request for the offset 0 would let the master choose, so the first byte of a log can't be asked for. It is the
   * highest byte of the first record's size, and follows from the length of that record's body.
   */
  async #askForFile(link: MasterLink, base: number): Promise<Piece> {
    const asked = Math.max(1, base);
    link.ask(asked);
    let bytes = Buffer.alloc(asked - base);
    for (;;) {
      const piece = await link.next();
      if (piece.bytes.length === 0 || piece.offset !== base + bytes.length) {
        throw new GantryError('REMOVED', `it no longer has its log from ${base} on`);
      }
      bytes = Buffer.concat([bytes, piece.bytes]);
      if (bytes.length < RECORD_HEAD_BYTES) continue;
      if (base === 0) {
        const sysFlag = bytes.readInt32BE(SYS_FLAG_AT);
        const bodyLength = bytes.readInt32BE(FIXED_BYTES + bornHostBytes(sysFlag) + storeHostBytes(sysFlag) - 4);
        bytes[0] = Math.ceil((bodyLength - bytes.readInt32BE(0)) / 2 ** 24);
      }
      return { offset: base, bytes, header: piece.header };
    }
  }

  async #askForAnyFile(link: MasterLink): Promise<Piece> {
    link.ask(0);
    const piece = await link.next();
    if (piece.offset % this.#store.config.mappedFileSizeCommitLog === 0) return piece;
    const hint = 'both brokers need the same mappedFileSizeCommitLog';
    throw new GantryError('FRAME', `it begins at ${piece.offset}, where no file begins; ${hint}`);
  }

  /** Asks the master for bytes that this log already has, so that the two logs can be compared. */
  async #locate(link: MasterLink, { from, differsAt }: Search): Promise<Search> {
    const { minimum, wrote } = this.#store.watermarks;
    if (from === 'where the master likes') {
      const piece = await this.#askForAnyFile(link);
      if (piece.offset <= wrote) return await this.#compare(link, piece, Math.max(minimum, piece.offset));
      const advice = "stop this slave, empty its store or copy the master's, and start it again";
      throw new GantryError('REMOVED', `this log ends at ${wrote}, and the master has removed that part; ${advice}`);
    }
    const start = from !== undefined && from < wrote ? from : this.#store.replication.recentRecord;
    // 0 would mean that this log is empty.
    const asked = Math.max(1, start);
    link.ask(asked);
    const piece = await link.next();
    if (piece.bytes.length === 0) {
      // The master's log ends before that offset, or begins after it.
      return differsAt === undefined ? { from: 'where the master likes' } : await this.#truncate(minimum);
    }
    if (piece.offset !== asked) throw new GantryError('FRAME', `it sends from ${piece.offset} instead of ${asked}`);
    return await this.#compare(link, piece, start);
  }

  async #compare(link: MasterLink, first: Piece, from: number): Promise<Search> {
    const { wrote } = this.#store.watermarks;
    const comparer = new LogComparer(this.#store, from);
    for (let piece = first; ; piece = await link.next()) {
      const { offset, bytes, header } = piece;
      const known = bytes.subarray(0, wrote - offset);
      if (!(await comparer.matches(offset, known))) return await this.#differs(comparer);
      if (offset + known.length === wrote) {
        return await this.#append(link, { offset: wrote, bytes: bytes.subarray(known.length), header });
      }
      if (comparer.agreed > from && this.#mayAcknowledge) link.acknowledge(comparer.agreed);
      if (bytes.length > 0) continue;
      this.#complain(
        'ahead',
        `this log ends at ${wrote}, and the master ${this.address} has nothing behind ${offset}; ` +
          'if the master runs on an empty or restored store, stop it before it takes messages',
      );
    }
  }

  async #differs({ from, agreed }: LogComparer): Promise<Search> {
    if (agreed > from || from <= this.#store.watermarks.minimum) return await this.#truncate(agreed);
    const fileSize = this.#store.config.mappedFileSizeCommitLog;
    return { from: Math.floor((from - 1) / fileSize) * fileSize, differsAt: from };
  }

  #append(link: MasterLink, first: Piece): Promise<never> {
    this.#take(first);
    this.#appendsSince = this.#options.clock.monotonic();
    this.#followedOver = link;
    this.problem = undefined;
    this.#store.replication.standing.resume();
    this.#options.logger.info(`following the master ${this.#name} from offset ${first.offset}`);
    const endRead = (): void => {
      this.#store.replication.endRead();
      this.progressed();
    };
    return link.stream({ take: (piece) => this.#take(piece), endRead });
  }

  #take({ offset, bytes, header }: Piece): void {
    if (header.epoch !== undefined) this.#saveEpochs(header.epoch, offset + bytes.length);
    const refusal = this.#store.appendRaw(offset, bytes);
    if (refusal !== undefined) throw new GantryError('MESSAGE', refusal);
    const { wrote } = this.#store.watermarks;
    if (wrote > offset) this.#backOff.succeeded();
    this.#store.replication.confirm(Math.min(header.confirmOffset, wrote));
  }

  /**
   * Saves the master's epochs up to `end`. They are saved before their bytes are appended, so no byte is ever
   * attributed to the wrong epoch.
   */
  #saveEpochs(named: Epoch, end: number): void {
    const known = this.#masterEpochs;
    if (follows(named, known.at(-1))) known.push(named);
    const count = known.findLastIndex(({ startOffset }) => startOffset <= end) + 1;
    if (count === this.#savedEpochs) return;
    this.#options.election?.epochs.save(known.slice(0, count));
    this.#savedEpochs = count;
  }
}
