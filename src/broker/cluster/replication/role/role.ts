// Holds a broker's role in its group, master or slave. Whoever has a say in that role tells this class, the state machine
// in role-machine.ts decides, and this class carries out its actions. Nothing else sets the role or the broker's id.

import {
  type Assignment,
  type Authority,
  type DutySet,
  initialRoleState,
  nextRoleState,
  type RoleAction,
  type RoleEvent,
  type RoleState,
} from '../../../../cluster/replication/index.ts';
import {
  errorText,
  type FailStop,
  isSlaveRole,
  type Logger,
  type RecordEvent,
  reportBroken,
} from '../../../../common/index.ts';
import type { MessageStore } from '../../../../store/index.ts';

/** Work that only the real master does; an acting master does not. */
export interface MasterDuty {
  start(): void;
  stop(): void;
}

/** The services that write messages by themselves. Only one broker of a group may run them. */
export interface RoleDuties {
  readonly others: MasterDuty[];
  start(set: DutySet): void;
  stop(): Promise<void>;
  /** Drops what the stopped services hold in memory. Another broker continues their work, so it would be out of date. */
  reset(): Promise<void>;
  /** Saves the progress of the services, after the store has closed. */
  close(): Promise<void>;
  /** A master that comes back takes a slave's progress only if its version is newer than the master's own. */
  markProgressNewer(): void;
  /**
   * Moves all progress back to the new end of a truncated log. If the timer must be loaded again, it is paused, and the
   * returned function loads it.
   */
  logTruncated(logEnd: number): (() => Promise<void>) | undefined;
}

/** Gets the state that is not in the log from other brokers of the group. */
export interface StateFollower {
  follow(masterAddr: string, isFollowing: () => boolean): StateCopy;
  /** Is awaited on every promotion: after the log is final and dispatched, and before sends are taken. */
  prepareToLead(): Promise<void>;
  /** Adopts the operator's changes that the log has, and that the change feed has not brought yet. */
  replay(): Promise<unknown>;
  /**
   * Takes the progress of a slave that has stood in for this master, where it is further. Returns false if the slave
   * lacks a change by an operator, so that its offsets were left out.
   */
  takeProgress(slaveAddr: string): Promise<boolean>;
}

/** Copies from one master, until it is stopped. */
export interface StateCopy {
  /** Whether the master has answered in the last round. */
  readonly isReachable: boolean;
  /** Copies everything once more. It never rejects. */
  run(): Promise<void>;
  stop(): void;
  hasCopiedSince(atMs: number): boolean;
}

export interface RoleDependencies {
  readonly config: { readonly brokerName: string; readonly enableRemoteEscape: boolean; brokerId: number };
  readonly logger: Logger;
  readonly failStop: FailStop;
  readonly recordEvent: RecordEvent;
  readonly store: Pick<MessageStore, 'config' | 'watchLog'>;
  readonly duties: RoleDuties;
  readonly state: StateFollower;
  /** Registers the broker with the name servers under its present id, and with the epoch of its election. */
  announce(epoch: number | undefined): void;
  isFollowing(): boolean;
}

/** One call of `become`. */
interface Attempt {
  readonly prepareLog: (() => Promise<void>) | undefined;
  isCommitted: boolean;
  failure?: { readonly error: unknown };
}

export class Role {
  /** Whether the controller's last answer had this broker in the sync state set. */
  isInSyncSet = false;
  /** The addresses of the controllers or DLedger members. Name servers tell two groups with one name apart by them. */
  electors: readonly string[] = [];
  /** Holds the group's other brokers by id. They are known only with enableSlaveActingMaster or lockInStrictMode. */
  members: ReadonlyMap<number, string> = new Map();
  /** Whether the broker is about to stop. */
  isLeaving: () => boolean = () => false;
  /** Is called when this broker ceases to be the master. */
  onReplaced: (() => void) | undefined;
  /** Whether a promotion now would follow a graceful shutdown of this broker, or a handover. */
  isPlanned = false;

  readonly #deps: RoleDependencies;
  readonly #beforeLeading: Array<() => Promise<void>> = [];
  readonly #attempts = new WeakMap<Assignment, Attempt>();
  /** An action may cause another event. The actions of that event wait here for those of the first. */
  readonly #actions: RoleAction[] = [];
  readonly #whenIdle: Array<() => void> = [];
  #state: RoleState;
  #copy: StateCopy | undefined;
  #reloadTimer: (() => Promise<void>) | undefined;

  constructor(deps: RoleDependencies) {
    this.#deps = deps;
    this.#state = initialRoleState(deps.store.config.brokerRole);
    deps.store.watchLog({ truncated: (offset) => this.#logTruncated(offset) });
  }

  get isSlave(): boolean {
    return isSlaveRole(this.#deps.store.config.brokerRole);
  }

  /** Returns false while the broker waits for its first role, or for the checks before it registers. */
  get isOnline(): boolean {
    return this.#state.awaited.length === 0;
  }

  /** Tells whether this slave stands in for a master that is away. */
  get isActing(): boolean {
    return this.#state.isActing;
  }

  /** Tells whether this broker does a master's work. RocketMQ calls this isSpecialServiceRunning. */
  get isActive(): boolean {
    return this.isOnline && (!this.isSlave || this.isActing);
  }

  get isStopped(): boolean {
    return this.#state.life === 'stopped';
  }

  /** The number of the controller's election that has given this broker its role, or 0. */
  get epoch(): number {
    return this.#state.epoch;
  }

  get masterAddr(): string | undefined {
    return this.#state.masterAddr;
  }

  /** The master by the latest election. On a disk that hangs, it is known long before this broker can follow it. */
  get electedAddr(): string | undefined {
    return this.#state.change === undefined ? this.masterAddr : this.#state.change.assignment.masterAddr;
  }

  /** Tells whether this slave has a master that consumers can be sent to. */
  get hasMaster(): boolean {
    return this.#copy?.isReachable === true && this.isFollowing();
  }

  /** Tells whether this slave's log is known to be a copy of its master's. */
  isFollowing(): boolean {
    return this.#deps.isFollowing();
  }

  /** Keeps the broker from registering and from a master's work until `authority` assigns a role. Call it before `start`. */
  awaitRoleFrom(authority: Authority): void {
    this.#handle({ type: 'await', authority });
  }

  /** Runs `prepare` whenever this slave is promoted: after its log is final, and before it accepts sends as master. */
  beforeLeading(prepare: () => Promise<void>): void {
    this.#beforeLeading.push(prepare);
  }

  /** Runs `duty` whenever this broker is the master. Call this before `start`. */
  addMasterDuty(duty: MasterDuty): void {
    this.#deps.duties.others.push(duty);
  }

  start(): void {
    this.#handle({ type: 'start' });
  }

  /**
   * Takes a role. Resolves with false if a newer assignment or a stop came first, or if the election is known already.
   * Unless a master stays master, the store refuses messages while `prepareLog` runs. If that throws, the broker does
   * not become master, and the promise rejects.
   */
  async become(role: Assignment, prepareLog?: () => Promise<void>): Promise<boolean> {
    // The machine tells assignments apart by their identity.
    const assignment = { ...role };
    const attempt: Attempt = { prepareLog, isCommitted: false };
    this.#attempts.set(assignment, attempt);
    await this.#settle({ type: 'assign', assignment });
    if (attempt.failure !== undefined) throw attempt.failure.error;
    return attempt.isCommitted;
  }

  /** Stops the duties of a master that hands over, until `resume` is called or it becomes a slave. */
  rest(): Promise<void> {
    return this.#settle({ type: 'rest' });
  }

  resume(): Promise<void> {
    return this.#settle({ type: 'resume' });
  }

  /** Makes a slave start or stop standing in for its master. */
  act(isActing: boolean): Promise<void> {
    const duties = this.#deps.config.enableRemoteEscape ? 'acting' : 'slave';
    return this.#settle(isActing ? { type: 'master-away', duties } : { type: 'master-back' });
  }

  /** Copies tables and progress from this master from now on. With undefined, copying stops. */
  follow(masterAddr: string | undefined): void {
    this.#handle({ type: 'follow', masterAddr });
  }

  /** Resolves when the tables have been copied from the master once more, or that has failed. */
  async synchronized(): Promise<void> {
    await this.#copy?.run();
  }

  /** Tells whether this slave has all tables of its master as they were at `atMs` (by the monotonic clock) or later. */
  hasCopiedSince(atMs: number): boolean {
    return this.#copy?.hasCopiedSince(atMs) === true;
  }

  stop(): Promise<void> {
    return this.#settle({ type: 'stop' });
  }

  /** Saves the progress of the duties. It is called after the store has closed. */
  close(): Promise<void> {
    return this.#deps.duties.close();
  }

  #logTruncated(logEnd: number): void {
    const reload = this.#deps.duties.logTruncated(logEnd);
    if (reload === undefined) return;
    this.#reloadTimer = reload;
    this.#handle({ type: 'timer-truncated' });
  }

  /** Resolves when the machine has no more work. */
  async #settle(event: RoleEvent): Promise<void> {
    this.#handle(event);
    if (this.#state.work !== undefined) await new Promise<void>((resolve) => this.#whenIdle.push(resolve));
  }

  /** All actions are carried out even if one throws, because the machine counts on them. */
  #handle(event: RoleEvent): void {
    const { state, actions } = nextRoleState(this.#state, event);
    const isNested = this.#actions.length > 0;
    this.#state = state;
    this.#actions.push(...actions);
    if (isNested) return;
    const errors: unknown[] = [];
    for (; this.#actions.length > 0; this.#actions.shift()) {
      try {
        this.#carryOut(this.#actions[0]!);
      } catch (error) {
        errors.push(error);
      }
    }
    if (this.#state.work === undefined) for (const resolve of this.#whenIdle.splice(0)) resolve();
    if (errors.length > 0) throw errors[0];
  }

  #carryOut(action: RoleAction): void {
    const { config, duties, logger, recordEvent, store } = this.#deps;
    switch (action.type) {
      case 'fence':
        store.config.brokerRole = 'SLAVE';
        if (this.isOnline) this.onReplaced?.();
        return;
      case 'commit':
        store.config.brokerRole = action.assignment.brokerRole;
        config.brokerId = action.assignment.brokerId;
        this.#attempts.get(action.assignment)!.isCommitted = true;
        return;
      case 'announce': {
        const { epoch } = action.assignment;
        const role = `${this.isSlave ? `slave ${config.brokerId}` : 'the master'} of ${config.brokerName}`;
        logger.info(`this broker is now ${role}`);
        recordEvent({
          kind: 'role',
          text: `The broker has become ${role}${epoch ? `, in epoch ${epoch}` : ''}.`,
        });
        return this.#deps.announce(epoch);
      }
      case 'acting':
        if (action.isActing) duties.markProgressNewer();
        return logger.info(`this slave ${action.isActing ? 'now acts' : 'no longer acts'} as master`);
      case 'copy-tables':
        return this.#copyFrom(action.masterAddr);
      case 'start-duties':
        return duties.start(action.duties);
      case 'stop-duties':
        return this.#work(() => duties.stop(), 'the services cannot be stopped');
      case 'reset-duties':
        return this.#work(() => duties.reset(), 'the services cannot be reset');
      case 'reload-timer':
        return this.#work(this.#reloadTimer!, 'the timer cannot follow the truncation of the log');
      case 'prepare-log':
      case 'take-over': {
        const attempt = this.#attempts.get(action.assignment)!;
        return this.#work(action.type === 'take-over' ? () => this.#takeOver() : attempt.prepareLog, attempt);
      }
    }
  }

  /** A failure goes to the caller of `become`, or else to the log, after the given text. */
  #work(work: (() => Promise<void>) | undefined, onFailure: Attempt | string): void {
    const { logger, failStop } = this.#deps;
    const report = (text: string, error: unknown): void => {
      if (!reportBroken(failStop, error)) logger.error(`${text} (${errorText(error)}); start this broker again`);
    };
    const failed = (error: unknown): void => {
      if (typeof onFailure === 'string') report(onFailure, error);
      else onFailure.failure = { error };
      this.#handle({ type: 'failed' });
    };
    Promise.resolve()
      .then(work)
      .then(() => this.#handle({ type: 'done' }), failed)
      .catch((error: unknown) => report('the role cannot be changed', error));
  }

  async #takeOver(): Promise<void> {
    await this.#deps.state.prepareToLead();
    for (const prepare of this.#beforeLeading) await prepare();
  }

  #copyFrom(masterAddr: string | undefined): void {
    if (masterAddr !== undefined) this.isPlanned = false;
    this.#copy?.stop();
    this.#copy = masterAddr === undefined ? undefined : this.#deps.state.follow(masterAddr, () => this.isFollowing());
    void this.#copy?.run();
  }
}
