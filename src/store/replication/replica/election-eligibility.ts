// Decides how far a group may rely on this replica. A replica that starts can't know whether its log still has all that
// it once acknowledged: the disk may have been replaced, or restored from a backup. If it decided an election together
// with a replica that lags, the one complete log would lose. So it is trusted only after it has compared itself with
// the others.
//
//   waiting ──► waited    it runs on its own store, and gantryElectionWaitMillis have passed
//      └──────────┴─────► current    it has caught up with a master, or no other member has more
//
// The state `waited` lets two of three members restart without the third. An empty store or a copy never reaches that
// state by waiting.

import { durationText, errorText, type Findings, GantryError } from '../../../common/index.ts';
import type { DiskDependencies } from '../../../io/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { type Origin, ReplicaIdentity } from './replica-identity.ts';

export type Trust = 'waiting' | 'waited' | 'current';

export interface EligibilityDependencies extends DiskDependencies {
  readonly findings: Findings;
  readonly config: MessageStoreConfig;
  readonly log: { readonly minimum: number; readonly wrote: number };
}

/** A replica warns that it is waiting only after this time. An ordinary start of a group is over by then. */
const QUIET_WAIT_MS = 5000;
/**
 * A disk fault is acted on once it has lasted this long. A failed write is tried again after a second, so one failure
 * causes no election. Nor does a pause of this process, after which a sync seems to hang for a moment.
 */
const LASTING_FAULT_MS = 1500;
/**
 * Replicas may share a disk. Each must know that it is full, and have told the controller in its next heartbeat, before
 * the master's fault has lasted. Otherwise the role would go to a replica that is no better off.
 */
const MEASURE_MS = 250;

export class ElectionEligibility {
  /** What the last run left. It is undefined if this store is empty, a copy, or new to Gantry's replication. */
  readonly origin: Origin | undefined;
  /** If this store is restored, or the copy of one that ran in a group, this tells it from all other such copies. */
  readonly copyId: string | undefined;
  /** Set from when the log begins again until the state that belongs to it has been copied. */
  awaitsSnapshot = false;
  /** If the only fault at the last look was a disk that hangs: for how long it had stored nothing. */
  stalledMs: number | undefined;
  readonly #deps: EligibilityDependencies;
  readonly #file: ReplicaIdentity;
  /** Measures the disk again. */
  readonly #diskFault: () => string | undefined;
  readonly #blockedMs: () => number | undefined;
  #startedAt: number;
  #isCurrent = false;
  #saidWaiting = false;
  #saidIncomplete = false;
  #saidAwaitsOldLog = false;
  #measuredAt = Number.NEGATIVE_INFINITY;
  #faultSince: number | undefined;
  #isUnfit = false;
  #stopped: string | undefined;

  /** @throws GantryError IO */
  constructor(
    deps: EligibilityDependencies,
    diskFault: () => string | undefined,
    blockedMs: () => number | undefined = () => undefined,
  ) {
    this.#blockedMs = blockedMs;
    this.#deps = deps;
    this.#diskFault = diskFault;
    this.#file = new ReplicaIdentity(deps.fs, deps.config.storePathRootDir);
    this.origin = this.#file.read();
    this.copyId = this.origin === undefined ? this.#file.identity : undefined;
    this.#startedAt = deps.clock.monotonic();
  }

  get isCopy(): boolean {
    return this.copyId !== undefined;
  }

  get trust(): Trust {
    if (this.#isCurrent) return 'current';
    const hasWaited = this.origin !== undefined && this.isWaitOver;
    return hasWaited || this.#deps.config.gantryUncleanElections ? 'waited' : 'waiting';
  }

  /**
   * Tells whether this replica has bytes of a log, but not the state that the log no longer tells
   * (docs/design/replication.md). It is not in sync then, however long its log is.
   */
  get lacksSnapshot(): boolean {
    return this.awaitsSnapshot && !this.#isLogEmpty;
  }

  get #isLogEmpty(): boolean {
    return this.#deps.log.wrote === this.#deps.log.minimum;
  }

  /** Tells whether the lack of a snapshot keeps this replica from being elected. */
  get isIncomplete(): boolean {
    return this.lacksSnapshot && !this.#deps.config.gantryUncleanElections;
  }

  get isWaitOver(): boolean {
    const limit = this.#deps.config.gantryElectionWaitMillis;
    return limit >= 0 && this.#msSinceStart >= limit;
  }

  /** Whether the settings tell this replica not to wait for the others at all. */
  get skipsWait(): boolean {
    const { gantryElectionWaitMillis, gantryUncleanElections } = this.#deps.config;
    return gantryElectionWaitMillis === 0 || gantryUncleanElections;
  }

  get #msSinceStart(): number {
    return this.#deps.clock.monotonic() - this.#startedAt;
  }

  /**
   * Notes that this log is known to have all that the replica ever acknowledged. From now on the store no longer counts
   * as empty or as a copy.
   */
  becomeCurrent(origin: Origin = { isMaster: false, foundAt: 0, forks: [] }): void {
    if (this.#isCurrent) return;
    this.#isCurrent = true;
    // A member that founds a DLedger group with the others finds all state in the log, in the journal.
    if (this.#deps.config.enableDLegerCommitLog && this.#deps.log.wrote === 0) this.awaitsSnapshot = false;
    this.endWaiting();
    try {
      this.#file.write(origin);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.#deps.logger.warn(
        `${errorText(error)}; after its next start, the broker may treat this store as ` +
          'copied from elsewhere, and wait for the other replicas',
      );
    }
  }

  /** Makes this replica count as restarted, because another process has acknowledged messages under its id. */
  doubt(): void {
    this.#isCurrent = false;
    this.restartWait();
  }

  /** Call this when the replica can first take part in an election. Until then the others could not be heard either. */
  restartWait(): void {
    this.#startedAt = this.#deps.clock.monotonic();
  }

  /** Tells the operator, once, that this replica holds back in elections. `whom` names those that it waits for. */
  sayWaiting(whom: string): void {
    if (this.#saidWaiting || this.#msSinceStart < QUIET_WAIT_MS) return;
    this.#saidWaiting = true;
    const why = this.origin === undefined ? 'Its store is new or was copied from elsewhere' : 'It has restarted';
    const limit = this.#deps.config.gantryElectionWaitMillis;
    const end = this.origin === undefined || limit < 0 ? '' : ` The wait lasts ${durationText(limit)}.`;
    this.#deps.findings.raise({
      id: 'election-waits',
      severity: 'warning',
      text:
        `This replica waits for ${whom} before it can become master. ` +
        `${why}, so those brokers may have acknowledged messages that it lacks.`,
      advice:
        `Start the brokers that are down.${end} If their stores are lost for good, set ` +
        'gantryUncleanElections=true on this broker until there is a master. ' +
        'The messages that only those brokers had are then lost.',
    });
  }

  /**
   * Works like `sayWaiting` under a controller, which alone knows whom an election waits for, and gives the `reason`.
   */
  sayUnelected(reason: string): void {
    if (this.#msSinceStart < QUIET_WAIT_MS || (this.trust !== 'waiting' && !this.#saidWaiting)) return;
    this.#saidWaiting = true;
    this.#deps.findings.raise({
      id: 'election-waits',
      severity: 'warning',
      text: `This replica waits for an election. The controller says: ${reason}.`,
      advice:
        'Start the replicas that are down; "gantry replicas" lists their ids. ' +
        'A forced election loses the acknowledged messages that only those replicas have.',
    });
  }

  endWaiting(): void {
    if (this.#saidWaiting) this.#deps.findings.clear('election-waits');
    this.#saidWaiting = false;
  }

  /** Call this regularly. A replica gets its snapshot from a master, so without one it may hold up the election. */
  sayIncomplete(lacksMaster: boolean): void {
    const isStuck = lacksMaster && this.isIncomplete;
    if (isStuck === this.#saidIncomplete) return;
    this.#saidIncomplete = isStuck;
    if (!isStuck) return this.#deps.findings.clear('election-waits', 'snapshot');
    this.#deps.findings.raise({
      id: 'election-waits',
      subject: 'snapshot',
      severity: 'warning',
      text:
        'The broker group has no master. This replica does not stand for election, ' +
        "because it had not copied all of its master's state.",
      advice:
        'Start the last master. If it is lost for good, set ' +
        'gantryUncleanElections=true on this broker until there is a master.',
    });
  }

  /** Call this regularly on a DLedger member. */
  sayAwaitsOldLog(isWaiting: boolean): void {
    if (isWaiting === this.#saidAwaitsOldLog) return;
    this.#saidAwaitsOldLog = isWaiting;
    if (!isWaiting) return this.#deps.findings.clear('election-waits', 'old log');
    this.#deps.findings.raise({
      id: 'election-waits',
      subject: 'old log',
      severity: 'warning',
      text: 'The broker group has no master. This replica has won the election, but lacks old messages of the last master.',
      advice:
        'Start the last master. If it is lost for good, set gantryUncleanElections=true on this ' +
        'broker until there is a master. Those old messages are then lost.',
    });
  }

  /**
   * Tells whether `watchDisk` has found the disk full, failing or hanging for a while. Such a replica should not lead.
   */
  get isUnfit(): boolean {
    return this.#isUnfit;
  }

  /**
   * Tells whether the disk was full, failing or hanging at the last look. That is enough not to take over from a
   * master.
   */
  get hasDiskFault(): boolean {
    return this.#faultSince !== undefined;
  }

  /** Call this regularly. */
  watchDisk(): void {
    const { clock, findings } = this.#deps;
    if (clock.monotonic() - this.#measuredAt < MEASURE_MS) return;
    this.#measuredAt = clock.monotonic();
    const failure = this.#diskFault();
    this.stalledMs = failure === undefined ? this.#blockedMs() : undefined;
    const fault = this.stalledMs === undefined ? failure : 'a write or sync has not ended within gantryDiskStallMillis';
    this.#faultSince = fault === undefined ? undefined : (this.#faultSince ?? clock.monotonic());
    const isUnfit = this.#faultSince !== undefined && clock.monotonic() - this.#faultSince >= LASTING_FAULT_MS;
    if (isUnfit === this.#isUnfit) return;
    this.#isUnfit = isUnfit;
    if (!isUnfit) return findings.clear('disk-cannot-lead');
    findings.raise({
      id: 'disk-cannot-lead',
      severity: 'error',
      text: `This replica's disk is full or failing, so it leaves the master's role to an in-sync replica with a healthy one: ${fault!.replace(/\.$/, '')}.`,
      advice:
        failure === undefined
          ? 'Check the disk, or the storage server if it is a network volume ("iostat -x 1", ' +
            '"dmesg"). The replica recovers by itself when the disk responds again.'
          : 'Make room on the disk, or repair it and start this broker again.',
    });
  }

  /** Returns why this replica copies nothing from its master. It is undefined if it has not stopped. */
  get stopped(): string | undefined {
    return this.#stopped;
  }

  /** Reports that `master` lacks confirmed messages of this log, and returns the error that ends the copying. */
  stop(master: string, lacks: string, advice: string): GantryError {
    const text =
      'This replica has stopped replicating, because following the master would ' +
      `delete messages here: the master ${master} lacks ${lacks}.`;
    if (text !== this.#stopped) {
      const giveUp = 'To discard these messages instead, set gantryUncleanElections=true on this broker.';
      this.#deps.findings.raise({
        id: 'replica-stopped',
        severity: 'error',
        text,
        advice: `${advice} ${giveUp}`,
      });
    }
    this.#stopped = text;
    return new GantryError('STORE_DAMAGED', `it lacks ${lacks}`);
  }

  /** Call this when the log fits the master's again, or this replica has become the master. */
  resume(): void {
    if (this.#stopped !== undefined) this.#deps.findings.clear('replica-stopped');
    this.#stopped = undefined;
  }
}
