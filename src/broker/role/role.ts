// Holds a broker's role in its group, master or slave, and runs the services that go with that role. The settings, a
// controller or a DLedger election decide; every change goes through this class, one at a time.
//
//   refuse sends ─► stop the duties ─► the caller's step in the store ─► start the new duties ─► tell the name servers

import { errorText } from '../../common/index.ts';
import type { BrokerRole } from '../../store/index.ts';
import { Duties, type DutyDependencies, type DutySet, type MasterDuty } from './duties.ts';
import { SlaveSynchronize, type SynchronizeDependencies } from './slave-synchronize.ts';

export const MASTER_ID = 0;

export interface RoleChange {
  readonly brokerRole: BrokerRole;
  readonly brokerId: number;
  /** Tells a slave where its master serves clients, if that is known. */
  readonly masterAddr?: string | undefined;
  /** The number of the election. If two brokers claim to be master, name servers trust the higher epoch. */
  readonly epoch?: number;
}

export interface RoleDependencies extends DutyDependencies, SynchronizeDependencies {
  /** Registers the broker with the name servers under its present id. */
  announce(): Promise<void>;
  isFollowing(): boolean;
}

export class Role {
  /** Holds the group's other brokers by id. They are known only with enableSlaveActingMaster or lockInStrictMode. */
  members: ReadonlyMap<number, string> = new Map();

  readonly #deps: RoleDependencies;
  readonly #duties: Duties;
  readonly #beforeLeading: Array<() => Promise<void>> = [];
  #synchronize: SlaveSynchronize | undefined;
  /** The last SlaveSynchronize that has copied topics. It knows which topics its master never reported. */
  #lastCopy: SlaveSynchronize | undefined;
  #changes: Promise<unknown> = Promise.resolve();
  #isOnline = true;
  #isActing = false;
  #stopped = false;

  constructor(deps: RoleDependencies) {
    this.#deps = deps;
    this.#duties = new Duties(deps);
    deps.store.watchLog({ cut: (offset) => this.#logCut(offset) });
  }

  get isSlave(): boolean {
    return this.#deps.store.config.brokerRole === 'SLAVE';
  }

  /** Returns false while the broker waits for its first role, or for the checks before it registers. */
  get isOnline(): boolean {
    return this.#isOnline;
  }

  /** Tells whether this slave stands in for a master that is away. */
  get isActing(): boolean {
    return this.#isActing;
  }

  /** Tells whether this broker does a master's work. RocketMQ calls this isSpecialServiceRunning. */
  get isActive(): boolean {
    return this.#isOnline && (!this.isSlave || this.#isActing);
  }

  get isStopped(): boolean {
    return this.#stopped;
  }

  get masterAddr(): string | undefined {
    return this.#synchronize?.masterAddr;
  }

  /** Tells whether this slave has a master that consumers can be sent to. */
  get hasMaster(): boolean {
    return this.#synchronize?.isReachable === true && this.isFollowing();
  }

  /** Tells whether this slave's log is known to be a copy of its master's. */
  isFollowing(): boolean {
    return this.#deps.isFollowing();
  }

  /**
   * Keeps the broker from registering and from doing a master's work until `become` is called. Call it before `start`.
   */
  isolate(): void {
    this.#isOnline = false;
  }

  /** Runs `prepare` whenever this slave is promoted: after its log is final, and before it accepts sends as master. */
  beforeLeading(prepare: () => Promise<void>): void {
    this.#beforeLeading.push(prepare);
  }

  /** Runs `duty` whenever this broker is the master. Call this before `start`. */
  addMasterDuty(duty: MasterDuty): void {
    this.#duties.others.push(duty);
  }

  start(): void {
    this.#duties.start(this.#dutySet);
  }

  /**
   * Takes a role and goes online. `step` prepares the store, which refuses puts while it runs. If it throws, the broker
   * does not become master, and the promise rejects.
   */
  become(change: RoleChange, step?: () => Promise<void>): Promise<void> {
    return this.#inTurn(async () => {
      const { config, logger, store, topics } = this.#deps;
      const toSlave = change.brokerRole === 'SLAVE';
      if (toSlave) store.config.brokerRole = 'SLAVE';
      else this.follow(undefined);
      this.#isActing = false;
      await this.#duties.change(this.#dutySet);
      await step?.();
      if (!toSlave && this.isSlave) {
        for (const prepare of this.#beforeLeading) await prepare();
        this.#lastCopy?.restoreTopics();
        this.#lastCopy = undefined;
      }
      this.#isOnline = true;
      await this.#duties.change(toSlave ? 'slave' : 'master', () => {
        store.config.brokerRole = change.brokerRole;
        config.brokerId = change.brokerId;
      });
      this.follow(change.masterAddr);
      if (change.epoch !== undefined) topics.dataVersion.stateVersion = change.epoch;
      logger.info(`this broker is now ${toSlave ? `slave ${change.brokerId}` : 'the master'} of ${config.brokerName}`);
      void this.#deps.announce();
    });
  }

  /** Stops the duties of a master that hands over, until `resume` or `become` is called. */
  rest(): Promise<void> {
    return this.#inTurn(async () => (this.isSlave ? undefined : this.#duties.rest()));
  }

  resume(): Promise<void> {
    return this.#inTurn(() => this.#duties.change(this.#dutySet));
  }

  /** Makes a slave start or stop standing in for its master. */
  act(isActing: boolean): Promise<void> {
    return this.#inTurn(async () => {
      if (!this.isSlave || this.#isActing === isActing) return;
      if (isActing) this.follow(undefined);
      else this.#isActing = false;
      const escapes = isActing && this.#deps.config.enableRemoteEscape;
      await this.#duties.change(escapes ? 'acting' : 'slave', () => {
        this.#isActing = isActing;
      });
      if (isActing) this.#duties.markProgressNewer();
      this.#deps.logger.info(`this slave ${isActing ? 'now acts' : 'no longer acts'} as master`);
    });
  }

  /** Copies tables and progress from this master from now on. With undefined, copying stops. */
  follow(masterAddr: string | undefined): void {
    if (masterAddr === this.masterAddr) return;
    this.#synchronize?.stop();
    if (this.#synchronize?.hasTopics) this.#lastCopy = this.#synchronize;
    this.#synchronize = undefined;
    if (masterAddr === undefined || !this.isSlave || this.#isActing || this.#stopped) return;
    this.#synchronize = new SlaveSynchronize(this.#deps, masterAddr, () => this.isFollowing());
    void this.#synchronize.run();
  }

  /** Resolves when the tables have been copied from the master once more, or that has failed. */
  async synchronized(): Promise<void> {
    await this.#synchronize?.run();
  }

  /** Tells whether this slave has all tables of its master as they were at `atMs` (by the monotonic clock) or later. */
  hasCopiedSince(atMs: number): boolean {
    return this.#synchronize?.hasCopiedSince(atMs) === true;
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.follow(undefined);
    await this.#changes;
    await this.#duties.stop();
  }

  /** Saves the progress of the duties. It is called after the store has closed. */
  close(): Promise<void> {
    return this.#duties.close();
  }

  get #dutySet(): DutySet {
    return this.#isOnline && !this.isSlave ? 'master' : 'slave';
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#changes.then(() => (this.#stopped ? undefined : work()));
    this.#changes = done.catch(() => {});
    return done;
  }

  /** Moves the progress of consumers and services back, so that none of it is past the new end of the log. */
  #logCut(logEnd: number): void {
    const { logger } = this.#deps;
    const reloadTimer = this.#duties.logCut(logEnd);
    if (reloadTimer === undefined) return;
    this.#inTurn(reloadTimer).catch((error: unknown) =>
      logger.error(`the timer cannot follow the cut of the log (${errorText(error)}); start this broker again`),
    );
  }
}
