// Keeps a broker's primary state in step with its group (docs/design/replication.md): it serves the change feed,
// copies from a master, and completes the state before this broker leads.

import type { TableSource } from '../../../../bucket/backup/index.ts';
import {
  errorText,
  GantryError,
  isSlaveRole,
  type RecordEvent,
  toJsonBytes,
  waitFor,
} from '../../../../common/index.ts';
import { type Invoke, MASTER_ID, type Request, RequestCode, type RequestHandler } from '../../../../remoting/index.ts';
import { isConfirmedByOthers } from '../../../../store/index.ts';
import type { ConfigManager } from '../../../base/config-manager.ts';
import type { HandlerRegistry } from '../../../base/requests/handler-registry.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import { type AdminChangeDependencies, asAdminChange, journalFirst } from './admin-changes.ts';
import { ChangeFeed } from './change-feed.ts';
import { Changes } from './changes.ts';
import { type Absent, Journal, type JournalDependencies } from './journal.ts';
import { LOSSES, type StateKind } from './kind.ts';
import { registerLogRequests } from './log-requests.ts';
import type { StateRegistry } from './registry.ts';
import { SlaveDisks } from './slave-disks.ts';
import { type Adopter, StateCopy, type StateCopyDependencies } from './state-copy.ts';
import { type Pass, StateReader } from './state-reader.ts';
import type { TopicRecovery } from './topic-recovery.ts';

export interface StateDependencies extends JournalDependencies, StateCopyDependencies {
  readonly recordEvent: RecordEvent;
  readonly config: StateCopyDependencies['config'] & { readonly brokerId: number };
  readonly reach: { readonly invoke: Invoke };
  readonly recovery: TopicRecovery;
  restoreSettings(): void;
  /** Whether the sender of a request may get the passwords of users. */
  maySeeSecrets(request: Request): boolean;
}

/** A pass of the change feed and its confirmation take two of a slave's rounds, which are 200 ms apart. */
const MAX_COPY_MS = 1500;
const COPY_POLL_MS = 10;
/** An elected master knows what its slaves can do only when they have connected, or have had this long for it. */
const CONNECT_MS = 30_000;

export class PrimaryState implements Adopter, AdminChangeDependencies {
  readonly registry: StateRegistry;
  readonly journal: Journal;
  readonly logger: StateDependencies['logger'];
  readonly recordEvent: RecordEvent;
  /** Whether the master that this copy follows is Java, which doesn't send its deletions. */
  hasForeignMaster = false;
  /** Returns how many slaves copy this master's log now. */
  countSlaves: () => number = () => 0;
  /** Returns how many slaves this master can't do without. */
  neededSlaves: () => number = () => 0;
  /** Tells whether this slave copies its master's log, which shows that both have one history. */
  isFollowing: () => boolean = () => false;
  readonly #deps: StateDependencies;
  readonly #feed: ChangeFeed;
  #copy: StateCopy | undefined;
  #leadsSinceMs = 0;

  constructor(deps: StateDependencies) {
    this.#deps = deps;
    this.registry = deps.registry;
    this.logger = deps.logger;
    this.recordEvent = deps.recordEvent;
    this.journal = new Journal(deps);
    this.#feed = new ChangeFeed({
      ...deps,
      disks: new SlaveDisks({
        ...deps,
        countSlaves: () => this.countSlaves(),
        neededSlaves: () => this.neededSlaves(),
      }),
      journalEnd: () => this.journal.applied,
    });
    deps.store.watchLog({ truncated: () => this.#logTruncated() });
    deps.heldLog.replicas = {
      canFetch: () => this.#knowsSlaves && this.#feed.countKeeping() >= this.countSlaves(),
      haveKept: () => this.#knowsSlaves && this.#feed.countKeeping(deps.heldLog.keptId) >= this.countSlaves(),
    };
  }

  get lacksSnapshot(): boolean {
    return this.#deps.note.noted.lacksSnapshot;
  }

  /** See `Noted.awaitsSlaves`. A failure to save a change is logged. */
  get awaitsSlaves(): boolean {
    return this.#deps.note.noted.awaitsSlaves === true;
  }

  set awaitsSlaves(awaitsSlaves: boolean) {
    if (awaitsSlaves === this.awaitsSlaves) return;
    this.#deps.note.change({ awaitsSlaves: awaitsSlaves || undefined });
    this.#deps.note.persistIfChanged();
  }

  /** The tables of all kinds, and the note. */
  get tables(): ConfigManager[] {
    return [...this.registry.tables, this.#deps.note];
  }

  get kinds(): StateKind[] {
    return this.registry.copied;
  }

  /**
   * Reads the note of how complete the state is. Call this after the tables are loaded.
   * @param hasTables Whether the store came with a table of topics.
   * @throws GantryError CONFIG_FILE, IO, DISK_FULL
   */
  load(hasTables: boolean): void {
    const { note, store } = this.#deps;
    this.#deps.restoreSettings();
    // A store without the note has never copied from a master that keeps a journal.
    const hasNote = note.load() !== 'defaults';
    this.journal.begin(hasNote ? note.noted.journal : this.journal.end);
    if (this.#isMaster && !isConfirmedByOthers(store.config)) return;
    // A copy needs the note before it gets a record of the journal. After a crash it would otherwise skip that record.
    if (!hasNote) note.markUnsaved();
    // A DLedger member that was given only the plain log is a new copy too, unlike one that was given the whole store.
    const hasOnlyPlainLog = store.ledger?.endIndex === -1 && !hasTables;
    this.#setLacksSnapshot(this.lacksSnapshot || this.#isLogEmpty || hasOnlyPlainLog);
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.GANTRY_GET_STATE_CHANGES, (request) => this.#feed.answer(request));
    registerLogRequests(registry, this.#deps.store);
  }

  get slaveRole(): AdminChangeDependencies['slaveRole'] {
    if (this.#isMaster) return undefined;
    const { config, store } = this.#deps;
    // A slave with the master's id is a master that copies its log back.
    return isConfirmedByOthers(store.config) || config.brokerId === MASTER_ID ? 'elected' : 'fixed';
  }

  asAdminChange(handler: RequestHandler, request: Request): void {
    asAdminChange(this, handler, request);
  }

  journalFirst(absent?: Absent): Promise<void> {
    return journalFirst(this, absent);
  }

  hasReplicas(): boolean {
    const { config, replication } = this.#deps.store;
    return this.#isMaster && (isConfirmedByOthers(config) || replication.needed > 0 || this.#feed.hasReaders);
  }

  /**
   * Waits until every slave that copies the log has also adopted and saved the present state, through the change feed.
   * Returns false if one has not said so in time, as RocketMQ never does.
   */
  async copiedToSlaves(): Promise<boolean> {
    const { peerClock, store } = this.#deps;
    const wanted = (): number => Math.max(this.countSlaves(), store.replication.needed);
    if (wanted() === 0) return true;
    // A slave saves its tables when a pass has a new position in the journal, so an empty record marks this moment.
    // `writeAhead` appends that record at once, unless the log refuses it.
    const position = this.journal.end + 1;
    this.journal.writeAhead().catch(() => {});
    const isCancelled = (): boolean => !this.#isMaster || this.journal.end < position;
    const isCopied = (): boolean => !isCancelled() && this.#feed.countSaved(position) >= Math.max(1, wanted());
    return await waitFor(peerClock, isCopied, { limitMs: MAX_COPY_MS, everyMs: COPY_POLL_MS, isCancelled });
  }

  /**
   * Appends the entry of a loss to the journal. A new master calls this before it takes a message, so a replica that has
   * any of its messages knows of the loss, however far its copy of the state lags.
   */
  journalLoss(key: string): void {
    // Asynchronous slaves connect only after their master has started.
    if (this.hasReplicas() || this.journal.end > 0) this.#journalEntry(LOSSES, key);
  }

  /**
   * Appends a topic that this master has created by itself, ahead of its first message. A message that waits in the timer,
   * at a delay level or for its commit leaves no queue, from which a new master could recover the topic.
   * A master with a fixed role does not: after a crash, `takeProgress` would reject the offsets of a slave that lacks
   * the record.
   */
  journalTopic(topic: string): void {
    if (this.#isMaster && isConfirmedByOthers(this.#deps.store.config)) this.#journalEntry('topics', topic);
  }

  #journalEntry(kindName: string, key: string): void {
    const kind = this.kinds.find(({ name }) => name === kindName)!;
    const changes = new Changes([kind], 'changes');
    changes.note(kind, key, false);
    // Nobody waits for the replicas. A note that can't be saved is a finding of its own.
    this.journal.write(changes).catch(() => {});
  }

  /** Lists the files of a backup. The position in the journal comes first, so that the others have all that it covers. */
  *files(): Generator<TableSource> {
    const { note } = this.#deps;
    const { disputedUsers, usersId } = note.noted;
    const noted = toJsonBytes({ version: 1, journal: this.journal.applied, usersId, disputedUsers });
    if (this.journal.end > 0 || this.hasReplicas()) {
      yield { name: `gantry/${note.fileName}`, isProgress: true, read: () => noted };
    }
    yield* this.registry.files();
  }

  follow(masterAddr: string, isFollowing: () => boolean): StateCopy {
    this.#deps.heldLog.forgetMaster();
    this.isFollowing = isFollowing;
    this.#copy = new StateCopy(this.#deps, this, this.peer(masterAddr), isFollowing);
    if (!isConfirmedByOthers(this.#deps.store.config)) this.#setLacksSnapshot(this.lacksSnapshot);
    return this.#copy;
  }

  /** Completes the state from the log, which must be final. What can't be completed is reported. */
  prepareToLead(): Promise<void> {
    const { logger, recovery, store } = this.#deps;
    return this.registry.inTurn(async () => {
      this.#copy = undefined;
      this.#deps.heldLog.forgetMaster();
      this.#leadsSinceMs = this.#deps.peerClock.monotonic();
      if (this.lacksSnapshot && store.replication.standing.lacksSnapshot) {
        logger.warn('this broker leads before it has copied all state of its master: it may lack topics and offsets');
      }
      this.#setLacksSnapshot(false);
      const replayedFrom = await this.journal.replay(true);
      // A deletion has removed queues, and with them the offsets that were reserved for unconfirmed records.
      const { dispatched, wrote } = store.watermarks;
      if (replayedFrom !== undefined && dispatched < wrote) await store.replication.prepareToLead();
      await recovery.restoreTopics(replayedFrom);
    });
  }

  /** Resolves when nothing is being adopted any more. Call it after the role has stopped, before the store closes. */
  async idle(): Promise<void> {
    await this.registry.inTurn(async () => {});
  }

  peer(address: string): PeerBroker {
    return new PeerBroker(this.#deps.reach.invoke, address);
  }

  /** Reads the whole state of another broker, or only some kinds. @throws GantryError REMOTING_..., RESPONSE */
  async readFrom(peer: PeerBroker, kinds: readonly StateKind[] = this.kinds): Promise<Pass> {
    const pass = await new StateReader(peer, kinds, this.#deps.peerClock).read(true);
    for (const failure of pass.failures.values()) throw failure;
    return pass;
  }

  /**
   * Takes the progress of a slave where it is further. This log must have all of the slave's. Returns false if the
   * slave lacks a change by an operator. Only the kinds that the journal can't change are then taken, such as the timer.
   * @throws GantryError REMOTING_..., RESPONSE
   */
  async takeProgress(slave: string | PeerBroker): Promise<boolean> {
    const peer = typeof slave === 'string' ? this.peer(slave) : slave;
    const kinds = this.kinds.filter(({ advance }) => advance !== undefined);
    const { journal, parts } = await this.readFrom(peer, kinds);
    // Its offsets could undo a reset, or belong to a topic that was deleted since.
    const isCurrent = journal === undefined || journal >= this.journal.applied;
    const taken = kinds.filter((kind) => parts.has(kind) && (isCurrent || kind.entries === undefined));
    await this.registry.inTurn(async () => {
      for (const kind of taken) await kind.advance!(parts.get(kind)!);
    });
    return isCurrent;
  }

  replay(): Promise<boolean> {
    return this.registry.inTurn(async () => (await this.journal.replay()) !== undefined);
  }

  adoptDefinitions(pass: Pass, peer: PeerBroker, isWanted: () => boolean): Promise<Pass['failures']> {
    return this.#adopt(pass, peer, isWanted, false, (kinds) =>
      this.#deps.recovery.definitionsCopied(pass, this.registry.saved(kinds)),
    );
  }

  adoptProgress(pass: Pass, peer: PeerBroker, isWanted: () => boolean): Promise<Pass['failures']> {
    return this.#adopt(pass, peer, isWanted, true, async () => {
      this.hasForeignMaster = pass.journal === undefined;
      if (this.hasForeignMaster) await this.#deps.recovery.inferDeletions(peer);
      if (pass.failures.size > 0) return;
      // The master's state has replaced what failed requests had changed here.
      if (pass.isFirst) this.journal.forgetPostponed();
      // Progress is saved every few seconds, unless more than a repeat depends on it.
      await this.journal.covered(pass.journal ?? this.journal.applied);
      if (!pass.isFirst || !this.lacksSnapshot) return;
      await this.registry.saved();
      for (const kind of this.kinds) await kind.saveSnapshot?.();
      if (isWanted()) this.#setLacksSnapshot(false);
    });
  }

  /** Of the kinds that need the log, one that fails ends the adoption, because those after it may refer to it. */
  #adopt(
    pass: Pass,
    peer: PeerBroker,
    isWanted: () => boolean,
    needsLog: boolean,
    finish: (adopted: StateKind[]) => Promise<void>,
  ): Promise<Pass['failures']> {
    const kinds = this.kinds.filter((kind) => kind.needsLog === needsLog && pass.parts.has(kind));
    return this.registry.inTurn(async () => {
      const failures: Pass['failures'] = new Map();
      try {
        if (!isWanted()) return failures;
        // A master that was replaced may have older definitions than this copy. A replay then brings the newer ones back.
        if (!needsLog) this.journal.lowerTo(pass.journal ?? this.journal.applied);
        for (const kind of kinds) {
          const adopt = async (): Promise<void> => kind.adopt!(pass.parts.get(kind)!, peer);
          await (needsLog ? adopt() : adopt().catch((error: unknown) => failures.set(kind, error)));
        }
        await finish(kinds);
      } catch (error) {
        for (const kind of kinds) failures.set(kind, error);
      }
      return failures;
    });
  }

  /** Copies everything from the master again. */
  copyAgain(): void {
    this.#copy?.restart();
  }

  /** Notes that what is about to be adopted must be adopted completely before this copy may lead. */
  beginSnapshot(): void {
    this.#setLacksSnapshot(true);
  }

  get #isMaster(): boolean {
    return !isSlaveRole(this.#deps.store.config.brokerRole);
  }

  get #knowsSlaves(): boolean {
    const { peerClock, store } = this.#deps;
    const hasWaited = peerClock.monotonic() - this.#leadsSinceMs >= CONNECT_MS;
    return hasWaited || this.countSlaves() > 0 || !isConfirmedByOthers(store.config);
  }

  get #isLogEmpty(): boolean {
    const { minimum, wrote } = this.#deps.store.watermarks;
    return wrote === minimum;
  }

  #logTruncated(): void {
    this.copyAgain();
    const undone = this.journal.applied - this.journal.end;
    if (undone > 0 && !this.#isMaster && !this.#isLogEmpty) {
      this.logger.warn(
        `the master lacks the last ${undone} records of the journal, so their changes are undone; check the topics, groups, users, settings and resets that were changed last`,
      );
    }
    try {
      this.journal.lowerTo(this.journal.end);
      if (!this.#isMaster && this.#isLogEmpty) this.#setLacksSnapshot(true);
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      this.logger.error(`${this.#deps.note.path} is out of date until it can be saved: ${errorText(error)}`);
    }
  }

  /** @throws GantryError IO, DISK_FULL if the snapshot is lacking and that can't be saved. */
  #setLacksSnapshot(lacksSnapshot: boolean): void {
    const { note, store } = this.#deps;
    // A fixed slave that no name server tells of its master can't get a snapshot, and still counts as a copy of the log.
    const isAwaited = isConfirmedByOthers(store.config) || this.#copy !== undefined;
    if (isAwaited || note.noted.lacksSnapshot) store.replication.standing.awaitsSnapshot = lacksSnapshot && isAwaited;
    note.change({ lacksSnapshot });
    if (lacksSnapshot && note.changed) note.persist();
    else note.persistIfChanged();
  }
}
