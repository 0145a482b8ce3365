// Runs a RaftNode with a file and a network, and turns its output into promises.

import {
  type Clock,
  errorText,
  type FailStop,
  GantryError,
  type Logger,
  promised,
  type Random,
  reportBroken,
} from '../../common/index.ts';
import {
  type Entry,
  type Envelope,
  type Members,
  type Message,
  RaftNode,
  type Saved,
  type Write,
} from '../raft/index.ts';
import type { ControllerCore } from './controller-core.ts';
import type { RaftFile } from './raft-file.ts';
import type { Change } from './replica-set.ts';
import type { ControllerEvents, ControllerStatistics } from './statistics.ts';

export interface GroupMemberOptions {
  readonly id: string;
  readonly saved: Saved;
  readonly file: RaftFile;
  /** The state machine of the Raft log. */
  readonly core: ControllerCore;
  readonly events: ControllerEvents | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly failStop: FailStop;
  send(envelope: Envelope): void;
}

export const ELECTION_TICKS = 10;
const ENTRIES_PER_APPEND = 64;
const ENTRIES_PER_SNAPSHOT = 1_000;

interface Waiter {
  readonly term: number;
  isDone(confirmedRead: number): boolean;
  resolve(done: boolean): void;
}

export class GroupMember {
  /** Says why this member takes no part any more, until a restart. */
  failure: string | undefined;
  /** Whether a member with an empty log may be elected. bootstrap.ts decides that. */
  mayFormGroup = false;
  readonly #node: RaftNode;
  readonly #options: GroupMemberOptions;
  readonly #waiters = new Set<Waiter>();
  #writing: Promise<void> | undefined;
  #announced = 0;
  #ended = false;
  /** The write for which the disk had no room. Until it succeeds, this member takes no part in its group. */
  #unsaved: Write | undefined;

  constructor(options: GroupMemberOptions) {
    const { id, random, saved } = options;
    this.#options = options;
    this.#node = new RaftNode(
      { id, random, electionTicks: ELECTION_TICKS, entriesPerAppend: ENTRIES_PER_APPEND },
      saved,
    );
    options.failStop.onFailure(() => this.#end());
    if (Object.keys(this.members).length === 1) this.#node.election.campaign(true);
    this.#drain();
  }

  get #isOut(): boolean {
    return this.#ended || this.#unsaved !== undefined;
  }

  get members(): Members {
    return this.#node.members;
  }

  get leader(): string | undefined {
    return this.#isOut ? undefined : this.#node.election.leader;
  }

  get role(): ControllerStatistics['role'] {
    return this.#isOut ? 'ended' : this.#node.election.role;
  }

  get isLeader(): boolean {
    return this.leader === this.#options.id;
  }

  get term(): number {
    return this.#node.election.term;
  }

  /**
   * Whether the group is known to exist: this member has entries of the group's log, or waits to be added to the group.
   */
  get hasHistory(): boolean {
    return this.#node.log.last.index > 0 || !Object.hasOwn(this.members, this.#options.id);
  }

  /**
   * Saves the group's real members in the empty log. This controller is not among them, so Raft does not let it
   * campaign, even after a restart.
   */
  awaitAddition(members: Members): void {
    const { election, log } = this.#node;
    log.install({ ...log.snapshot, members });
    election.stepDown();
    this.#drain();
  }

  tick(): void {
    if (!this.#ended && this.#unsaved !== undefined) this.#writing = this.#write(this.#unsaved);
    if (this.#isOut || !(this.hasHistory || this.mayFormGroup)) return;
    this.#node.tick();
    this.#drain();
  }

  receive(from: string, message: Message): void {
    if (this.#isOut) return;
    const isAmongEmpty = 'lastIndex' in message && message.lastIndex === 0 && this.#node.log.last.index === 0;
    if (isAmongEmpty && !this.mayFormGroup) return;
    this.#node.receive(from, message);
    this.#drain();
  }

  suspect(id: string): void {
    this.#node.election.suspect(id);
  }

  /**
   * Resolves with true once the state holds all that was committed before this call, or with false if this member does
   * not lead.
   */
  async catchUp(): Promise<boolean> {
    const read = this.isLeader ? this.#node.startRead() : undefined;
    return read !== undefined && this.#until((confirmed) => confirmed >= read);
  }

  /**
   * Resolves with true once the change is applied. Even if the result is false, the next leader may still commit the
   * change.
   */
  async commit(change: Change): Promise<boolean> {
    const { clock, events } = this.#options;
    const began = clock.monotonic();
    const succeeded = await this.#untilCommitted(this.#node.propose(JSON.stringify(change)));
    events?.appended(succeeded, clock.monotonic() - began);
    return succeeded;
  }

  changeMembers(members: Members): Promise<boolean> {
    return this.#untilCommitted(this.#node.changeMembers(members));
  }

  async close(): Promise<void> {
    this.#end();
    await this.#writing;
    this.#options.file.close();
  }

  async #untilCommitted(entry: Entry | undefined): Promise<boolean> {
    return entry !== undefined && !this.#isOut && this.#until(() => this.#node.log.commit >= entry.index);
  }

  #until(isDone: Waiter['isDone']): Promise<boolean> {
    return new Promise((resolve) => {
      this.#waiters.add({ term: this.#node.election.term, isDone, resolve });
      this.#drain();
    });
  }

  #drain(): void {
    if (this.#isOut) return;
    const { core, send, logger } = this.#options;
    const { log, election } = this.#node;
    const { write, messages, restore, committed, confirmedRead } = this.#node.takeOutput();
    for (const envelope of messages) send(envelope);
    if (restore !== undefined) core.restore(JSON.parse(restore.state));
    for (const { command } of committed) if (command !== undefined) core.apply(JSON.parse(command));
    if (log.commit - log.snapshot.index >= ENTRIES_PER_SNAPSHOT) {
      this.#node.compact(JSON.stringify([...core.sets.values()]));
    }
    for (const waiter of this.#waiters) {
      const done = waiter.term === election.term && waiter.isDone(confirmedRead);
      if (!done && this.isLeader) continue;
      this.#waiters.delete(waiter);
      waiter.resolve(done);
    }
    if (election.leader !== undefined && this.#announced < election.term) {
      this.#announced = election.term;
      logger.info(`controller ${election.leader} leads in term ${election.term}`);
    }
    if (write !== undefined) this.#writing = this.#write(write);
  }

  async #write(write: Write): Promise<void> {
    const { file, logger, failStop } = this.#options;
    let isWritten = false;
    try {
      await promised((done) => {
        file.write(write, done);
        isWritten = true;
        if (this.#unsaved !== undefined) logger.info('the controller can save its log again');
        this.#unsaved = undefined;
      });
      this.#node.written();
      this.#drain();
    } catch (error) {
      if (reportBroken(failStop, error)) return;
      if (!isWritten && error instanceof GantryError && error.code === 'DISK_FULL') {
        return this.#awaitRoom(write, error);
      }
      // After a failed sync nobody knows what the file holds.
      this.failure = `the controller cannot save its log, and decides nothing until a restart: ${errorText(error)}`;
      logger.error(this.failure);
      this.#end();
    }
  }

  #awaitRoom(write: Write, { message }: GantryError): void {
    if (this.#unsaved !== undefined) return;
    this.#options.logger.error(
      `the controller cannot save its log, and decides nothing until there is room: ${message}`,
    );
    this.#unsaved = write;
    // The entry may still be committed. Only a leader of a later term is sure to know that before it decides again.
    this.#node.election.stepDown();
    this.#giveUpWaits();
  }

  #end(): void {
    this.#ended = true;
    this.#giveUpWaits();
  }

  #giveUpWaits(): void {
    for (const waiter of this.#waiters) waiter.resolve(false);
    this.#waiters.clear();
  }
}
