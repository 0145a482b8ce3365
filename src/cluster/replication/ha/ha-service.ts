// The parts that are common to replication with and without elections: the port for slaves, the connection to a master,
// and the timer.

import {
  type BaseDependencies,
  type FailStop,
  RateLimitedWarning,
  type Timer,
  wallTimeOf,
} from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { EpochFile } from './epoch-file.ts';
import { Follower, type FollowerOptions, type Objection } from './follower.ts';
import { type HAListener, type HANetwork, type HASocket, tcpNetwork } from './network.ts';
import type { HARuntimeInfo } from './runtime-info.ts';
import { type ReadOlder, SlaveFeed } from './slave-feed.ts';

const TICK_MS = 100;
/** A tick that comes this long after the last one shows that this process was paused. */
const PAUSED_MS = 1000;
const MAX_CONNECTIONS = 64;

export interface HAOptions extends BaseDependencies {
  readonly failStop: FailStop;
  /** The settings are read from its config. */
  store: MessageStore;
  /** The default is TCP. */
  network?: HANetwork | undefined;
  /** Reads from the bucket. Without this, a slave gets only what the master has on disk. */
  readOlder?: ReadOlder | undefined;
  /**
   * Asks the master where its log begins. Without this, an empty slave gets only the last file of a master with a fixed
   * role.
   */
  masterMinimum?: FollowerOptions['masterMinimum'];
  /** Finds another address of the master. Without this, a slave tries only the advertised address. */
  ownAddress?: FollowerOptions['ownAddress'];
  /** Reaches the master by another way. Without this, a slave follows whoever answers at the address. */
  witness?: FollowerOptions['witness'];
}

export abstract class HAService {
  protected readonly store: MessageStore;
  /** The connections over which the log is being sent. */
  protected slaves: readonly SlaveFeed[] = [];
  readonly #options: HAOptions & { network: HANetwork };
  readonly #epochs: EpochFile | undefined;
  readonly #warnings: RateLimitedWarning;
  readonly #connections = new Set<SlaveFeed>();
  readonly #timer: Timer;
  readonly #unwatch: () => void;
  #listener: HAListener | undefined;
  #follower: Follower | undefined;
  #followersEnded: Promise<void> = Promise.resolve();
  #refusal: string | undefined;
  #tickedAt: number;
  #hasSkippedTick = false;
  #isClosed = false;

  protected constructor(options: HAOptions, epochs?: EpochFile) {
    const {
      store,
      clock,
      logger,
      failStop,
      network = tcpNetwork,
      readOlder,
      masterMinimum,
      ownAddress,
      witness,
    } = options;
    this.store = store;
    this.#options = { store, clock, logger, failStop, network, readOlder, masterMinimum, ownAddress, witness };
    this.#epochs = epochs;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#tickedAt = clock.monotonic();
    this.#timer = clock.every(TICK_MS, () => this.tick());
    const progressed = (): void => {
      for (const slave of this.slaves) slave.send();
      this.#follower?.progressed();
    };
    store.replication.onWritten = progressed;
    this.#unwatch = store.onProgress(progressed);
  }

  protected abstract get isMaster(): boolean;
  protected abstract isInSync(slave: SlaveFeed): boolean;
  /** Updates the store's replication state from the current state of the slaves. */
  protected abstract update(): void;

  protected abstract objectToCut(offset: number): Promise<Objection | undefined>;

  protected get servesLog(): boolean {
    return this.isMaster;
  }

  /** Sets the replication address of the master to follow. A master ignores it. */
  abstract setMaster(address: string | undefined): void;

  /** Tells whether this slave is connected, and its whole log is known to be the master's. */
  get isFollowing(): boolean {
    return this.#follower?.isAppending ?? false;
  }

  /** Opens the port for slaves, and returns its number. @throws GantryError PORT_TAKEN, ADDRESS. */
  async listen(host: string | undefined, port: number): Promise<number> {
    this.#listener = await this.#options.network.listen(host, port, (socket) => this.#accept(socket));
    return this.#listener.port;
  }

  /** Tells whether a new connection has brought this token. It is true only once. */
  takeToken(token: Uint8Array): boolean {
    return [...this.#connections].some((connection) => connection.takeToken(token));
  }

  /** Call this before the store is closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer.cancel();
    this.#unwatch();
    this.store.replication.onWritten = undefined;
    this.#listener?.close();
    this.dropSlaves('this broker stops');
    await this.follow(undefined);
  }

  runtimeInfo(): HARuntimeInfo {
    const { wrote } = this.store.watermarks;
    const master = this.isMaster;
    const link = this.#follower?.link;
    const problem = master ? this.#refusal : this.#follower?.problem;
    const wallTime = (at: number | undefined): number => (at === undefined ? 0 : wallTimeOf(this.#options.clock, at));
    return {
      master,
      masterCommitLogMaxOffset: master ? wrote : 0,
      inSyncSlaveNums: this.slaves.filter((slave) => this.isInSync(slave)).length,
      haConnectionInfo: this.slaves.map((slave) => ({
        addr: slave.address,
        slaveAckOffset: slave.reported,
        diff: wrote - slave.reported,
        inSync: this.isInSync(slave),
        ...(slave.hello?.asyncLearner && { gantryLearner: true }),
        transferredByteInSecond: slave.flow.lastSecond,
        transferFromWhere: slave.next,
      })),
      haClientRuntimeInfo: {
        ...(this.#follower === undefined ? {} : { masterAddr: this.#follower.address }),
        transferredByteInSecond: link?.flow.lastSecond ?? 0,
        maxOffset: master ? 0 : wrote,
        lastReadTimestamp: wallTime(link?.readAt),
        lastWriteTimestamp: wallTime(link?.wroteAt),
        masterFlushOffset: 0,
      },
      ...(problem === undefined ? {} : { gantryProblem: problem }),
    };
  }

  protected tick(): void {
    const now = this.#options.clock.monotonic();
    // After a pause the peers only seem to be silent, since their bytes have yet to be read. One tick is enough for
    // that.
    this.#hasSkippedTick = !this.#hasSkippedTick && now - this.#tickedAt >= PAUSED_MS;
    this.#tickedAt = now;
    if (this.#hasSkippedTick) return;
    for (const connection of this.#connections) connection.tick();
    this.#follower?.tick();
    // The snapshot may have arrived, which the store does not report as progress.
    this.#follower?.progressed();
    this.update();
  }

  /**
   * Lets consumers see the log up to `offset`. If they already see more, they keep seeing that, but nothing further.
   * Infinity shows all.
   */
  protected confirm(offset: number): void {
    const { replication } = this.store;
    if (offset < replication.limit && !Number.isFinite(replication.limit)) replication.hold();
    replication.confirm(offset);
  }

  /**
   * Lets consumers see the messages that at least `needed` slaves have. If there are fewer slaves, no send that waits
   * for them can succeed, and consumers see the whole log.
   */
  protected confirmOn(needed: number, slaves: readonly SlaveFeed[]): void {
    if (needed <= 0) return this.confirm(Number.POSITIVE_INFINITY);
    const ends = slaves.filter(({ isStalled }) => !isStalled).map(({ acked }) => acked);
    this.confirm(ends.sort((a, b) => b - a)[needed - 1] ?? Number.POSITIVE_INFINITY);
  }

  /** Follows another master, or none. Resolves when the previous follower has stopped changing the store. */
  protected follow(address: string | undefined, election?: FollowerOptions['election']): Promise<void> {
    if (address === this.#follower?.address) return this.#followersEnded;
    this.#followersEnded = this.#follower?.stop() ?? this.#followersEnded;
    this.#follower = undefined;
    if (address !== undefined && !this.#isClosed) {
      const objectToCut = (offset: number) => this.objectToCut(offset);
      this.#follower = new Follower({ ...this.#options, objectToCut, election }, address, this.#followersEnded);
    }
    return this.#followersEnded;
  }

  protected dropSlaves(reason: string): void {
    for (const connection of this.#connections) connection.closed(reason);
    this.store.replication.abandonWaits(reason);
  }

  #accept(socket: HASocket): SlaveFeed | undefined {
    if (!this.servesLog || this.#isClosed) return undefined;
    if (this.#connections.size >= MAX_CONNECTIONS) {
      this.#warnings.warn('many', `${socket.address} is refused: haListenPort takes ${MAX_CONNECTIONS} connections`);
      return undefined;
    }
    const feed = new SlaveFeed(
      {
        ...this.#options,
        // A slave that lends its log to its master has no backup of its own to read from.
        readOlder: this.isMaster ? this.#options.readOlder : undefined,
        epochs: this.#epochs,
        onReport: (slave, isFirst) => (isFirst ? this.#add(slave) : this.update()),
        onClosed: (slave, reason, isRefused) => this.#remove(slave, reason, isRefused),
      },
      socket,
    );
    this.#connections.add(feed);
    return feed;
  }

  #add(slave: SlaveFeed): void {
    const id = slave.hello?.brokerId;
    const earlier = this.slaves.find((other) => id !== undefined && other.hello?.brokerId === id);
    this.slaves = [...this.slaves, slave];
    this.#refusal = undefined;
    earlier?.closed('it has connected again');
    const { minimum } = this.store.watermarks;
    const source = slave.next < minimum ? `, and up to ${minimum} from the bucket` : '';
    this.#options.logger.info(`the slave ${slave.address} gets the log from offset ${slave.next}${source}`);
    this.update();
  }

  #remove(slave: SlaveFeed, reason: string, isRefused: boolean): void {
    if (isRefused) {
      this.#refusal = `the slave ${slave.address} is refused: ${reason}`;
      this.#warnings.warn('refused', this.#refusal);
    } else if (this.slaves.includes(slave)) this.#options.logger.info(`the slave ${slave.address} is gone: ${reason}`);
    this.#connections.delete(slave);
    this.slaves = this.slaves.filter((other) => other !== slave);
    this.update();
  }
}
