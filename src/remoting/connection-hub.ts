// Holds what all connections of one server (or one client) share: the loop turn, the output buffers, the limits, and
// the sweep, which is a regular check for idle and stalled connections.
//
// Work is batched by loop turn. First sockets are read. Then the turn-end callbacks run (a broker writes its log
// there). Then each connection writes its output. Input beyond a connection's share waits for the next turn.
// A turn with very many or long reads also runs the callbacks and writes the output in between.
//
// The shares of a connection (docs/design/network.md):
//
// - In one turn, a connection gets one read of 64 KiB, and at most 256 of its requests are handled. While others send
//   too, the limit is 64.
// - After a frame of 4 KiB or more, a read may take 256 KiB, which saves calls, turns and copies. At most 64
//   connections read so, and none while the store is behind or memory is short.
// - A batch above 256 KiB is checked and encoded in shares of 128 KiB, a turn each, in a buffer of its own. It gets its
//   place in the log when all of it is ready, so nobody waits behind it, and it is stored whole or not at all. Later
//   requests of the same connection wait, so their order is kept.
// - While more than 2 MiB wait to be written, or 32 MiB to be dispatched, a connection that has used its share is not
//   read until the store has caught up.
//
// Ending a single sender's turn inside its read, without an immediate, makes no measurable gain. Nor does a smaller
// young generation of the heap.

import {
  type Clock,
  errorText,
  type FailStop,
  InTurns,
  type Logger,
  NO_FAIL_STOP,
  RateLimitedWarning,
  reportBroken,
  SlabPool,
  type Timer,
} from '../common/index.ts';
import { CallLimit } from './call-limit.ts';
import { HeaderLayouts } from './header-layouts.ts';
import { HeaderView } from './header-view.ts';
import { InputTurns } from './input-turns.ts';
import type { MemoryBudget } from './memory-budget.ts';

/** Limits of a connection; the defaults are RocketMQ's where it has them. */
export interface ConnectionLimits {
  /** A frame may have this many bytes, its length field included. The default is 16777216. */
  frameLimit: number;
  /** A longer answer is replaced by an error, since its receiver would close the connection. The default is 16777216. */
  answerLimit?: number;
  /** At most this many frames of one connection are handled in one turn. The default is 256. */
  turnMessages: number;
  /**
   * This lower limit replaces `turnMessages` while several connections are sending, because the others must wait while
   * one is served. The default is 64.
   */
  sharedTurnMessages: number;
  /** We stop reading from a peer that has left this many bytes unread. The default is 8 MiB. */
  unsentLimit: number;
  /** We read from that peer again once at most this many bytes are unread. The default is half of `unsentLimit`. */
  drainedLimit?: number;
  /** A connection is closed if its peer reads none of the pending output for this long. The default is 60,000 ms. */
  stallMs: number;
  /** A connection on which no byte has arrived for this long is closed. The default is 120,000 ms. */
  idleMs: number;
  /** This many of our own requests may await their answers, over all connections. By default there is no limit. */
  maxCalls?: number;
  /** Whether a connection is closed if one of our requests gets no answer in time. By default it stays open. */
  closesOnTimeout?: boolean;
}

/** A server or client uses these limits unless its options replace them. */
export const DEFAULT_LIMITS: ConnectionLimits = {
  frameLimit: 16_777_216,
  turnMessages: 256,
  sharedTurnMessages: 64,
  unsentLimit: 8 * 1024 * 1024,
  stallMs: 60_000,
  idleMs: 120_000,
};

/** The hub drives its connections through this interface. */
export interface HubMember {
  /** Resumes with the buffered input, or with reading the socket. */
  continueInput(): void;
  /** Writes out the turn's output. */
  flush(): void;
  /** Looks for idleness and stalled readers. */
  sweep(now: number): void;
}

/** An ordinary read of a socket takes at most this many bytes. After a full read, the connection waits a turn. */
export const CHUNK_BYTES = 65_536;
/**
 * After a frame of at least LONG_READ_FRAME_BYTES, a read may take LONG_CHUNK_BYTES: it is still no more frames than a
 * share of a turn, and saves calls, turns and copies. The number of such connections is limited, because each may have
 * to keep what it has read.
 */
export const LONG_CHUNK_BYTES: number = 4 * CHUNK_BYTES;
const LONG_READ_FRAME_BYTES = 4096;
const MAX_LONG_READERS = 64;

/** A server serves at least this many connections in one turn, however long they take. */
const MIN_TURN_MEMBERS = 8;
/** At most this many connections are ended in one turn. Most of that work comes later in the turn. */
export const MAX_TURN_ENDINGS = 100;

/** Once a turn has given this many bytes to sockets, which the system copies at once, other output waits for the next. */
const MAX_TURN_BYTES = 16 * 1024 * 1024;

/** After input from two different connections, `sharedTurnMessages` applies for this long. */
const SHARED_MS = 100;
/**
 * After this many reads in one turn, their answers are written before the next read. Their requests and sockets are
 * then still in the processor's cache, and a larger batch would save little more on the write to the log.
 */
const MAX_UNANSWERED_READS = 64;
/** The same holds after this many bytes. A thread can then write them while the next ones are read. */
const MAX_UNANSWERED_BYTES = 3 * CHUNK_BYTES;
const SWEEP_MS = 5_000;
/** Back-pressure holds a connection's input for at most this long. */
const MAX_HOLD_MS = 1_000;
const SLAB_BYTES_KEPT = 16 * 1024 * 1024;
/**
 * These limit a client's pool of frame buffers: the size of one buffer, and the total. A server uses the pool of its
 * memory budget instead.
 */
const MAX_FRAME_SLAB = 8 * 1024 * 1024;
const FRAME_SLAB_BYTES_KEPT = 16 * 1024 * 1024;
/** At most this many complaints about peers are logged between two sweeps. The rest are only counted. */
const MAX_COMPLAINTS = 20;

export class ConnectionHub {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failStop: FailStop;
  readonly limits: ConnectionLimits;
  readonly callLimit: CallLimit | undefined;
  readonly slabs: SlabPool = new SlabPool(SLAB_BYTES_KEPT);
  /** The pool of buffers for long frames. */
  readonly frameSlabs: SlabPool;
  /** A client has no memory budget, because it reads only the answers that it has asked for. */
  readonly budget: MemoryBudget | undefined;
  /** The header of the frame that is being handled. One object is enough, because only one handler runs at a time. */
  readonly header: HeaderView = new HeaderView();
  readonly layouts: HeaderLayouts = new HeaderLayouts();
  /** All sockets read into this one buffer, most of them only into its start, `chunk`. */
  readonly #longChunk = Buffer.allocUnsafeSlow(LONG_CHUNK_BYTES);
  readonly chunk: Buffer = this.#longChunk.subarray(0, CHUNK_BYTES);
  readonly #longReaders = new Set<HubMember>();
  readonly members: Set<HubMember> = new Set();
  /**
   * The monotonic time at the start of the turn. It is used to detect idle and stalled connections, so that a change of
   * the wall clock doesn't close any.
   */
  now: number;
  /** The wall-clock time at which the current input was read. Requests, and so messages, get this time. */
  wallClock = 0;
  /** The number of the current turn. */
  turn = 0;
  /**
   * Called when a connection drains its output, has fewer requests in flight, or closes. It is set only during a
   * shutdown.
   */
  watcher: (() => void) | undefined;

  /**
   * Returns true while there is back-pressure, for instance because the broker's store can't keep up. Connections that
   * have used their share of a turn then wait for `ease`, and not just for the next turn.
   */
  pressed: () => boolean = () => false;
  /** Returns the ms after which held connections get one turn anyway. The hub caps this at one second. */
  holdLimitMs: () => number = () => MAX_HOLD_MS;
  /** How long, in ms, the current input was held, if the back-pressure still lasts. Otherwise it is 0. */
  heldMs = 0;
  /** The number of connections that were held during that time. */
  heldConnections = 0;

  readonly #warnings: RateLimitedWarning;
  readonly #turnEnds: Array<(isEarly: boolean) => void> = [];
  #unansweredReads = 0;
  #unansweredBytes = 0;
  #turnEndings = 0;
  #turnBytes = 0;
  #output: HubMember[] = [];
  readonly #input: InputTurns;
  readonly #mayEndMore = (): boolean => this.#turnEndings <= MAX_TURN_ENDINGS;
  #holdTimer: Timer | undefined;
  #holdOver = false;
  /** The monotonic time at which the hold began, or 0 if there is none. */
  #holdSince = 0;
  #lastSender: HubMember | undefined;
  #sharedUntil = 0;
  #scheduled = false;
  #ending = false;
  #sweeper: Timer | undefined;
  readonly #sweeping: InTurns;
  #complaints = 0;
  #nextId = 1;
  readonly #endTurnLater = (): void => this.#endTurn();

  constructor(
    clock: Clock,
    logger: Logger,
    failStop: FailStop,
    limits: Partial<ConnectionLimits>,
    budget?: MemoryBudget,
  ) {
    this.budget = budget;
    this.frameSlabs = budget?.slabs ?? new SlabPool(FRAME_SLAB_BYTES_KEPT, MAX_FRAME_SLAB);
    this.clock = clock;
    this.logger = logger;
    this.failStop = failStop;
    this.#input = new InputTurns(clock, {
      minReaders: MIN_TURN_MEMBERS,
      keepsOrder: false,
      wake: () => this.wake(),
      // A client reads only the answers that it has asked for. What back-pressure has held for its full time is not put
      // off again.
      isTimed: () => budget !== undefined && this.heldMs === 0,
    });
    this.#sweeping = new InTurns(clock);
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.limits = { ...DEFAULT_LIMITS, ...limits };
    this.callLimit = limits.maxCalls === undefined ? undefined : new CallLimit(clock, limits.maxCalls);
    this.now = clock.monotonic();
  }

  /** `RemotingServer.onTurnEnd` describes this. */
  onTurnEnd(fn: (isEarly: boolean) => void): void {
    this.#turnEnds.push(fn);
  }

  add(member: HubMember): number {
    this.members.add(member);
    this.#sweeper ??= this.clock.every(SWEEP_MS, () => this.#sweep());
    return this.nextId();
  }

  nextId(): number {
    return this.#nextId++;
  }

  remove(member: HubMember): void {
    this.members.delete(member);
    this.#longReaders.delete(member);
    if (this.#lastSender === member) this.#lastSender = undefined;
    this.watcher?.();
    // The sweep goes on while there are complaints to count.
    if (this.members.size === 0 && this.#complaints === 0) this.#stopSweeping();
  }

  /** Returns the buffer for a member's next read. `frameBytes` is the length of its last frame. */
  bufferFor(member: HubMember, frameBytes: number): Buffer {
    const readers = this.#longReaders;
    if (readers.size > 0) readers.delete(member);
    if (frameBytes < LONG_READ_FRAME_BYTES || readers.size >= MAX_LONG_READERS) return this.chunk;
    if (this.budget?.waiting || this.pressed()) return this.chunk;
    readers.add(member);
    return this.#longChunk;
  }

  /** Schedules the end of this turn, unless it is already scheduled. */
  wake(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    if (this.#ending) return;
    this.now = this.clock.monotonic();
    this.clock.soon(this.#endTurnLater);
  }

  /** Called before the bytes of a read are handled. It may write the output of all members. */
  beginRead(bytes = 0): void {
    const isEnough = this.#unansweredReads >= MAX_UNANSWERED_READS || this.#unansweredBytes >= MAX_UNANSWERED_BYTES;
    if (isEnough && !this.#ending) this.#answer(true);
    this.#unansweredBytes += bytes;
    this.#unansweredReads++;
  }

  /** Whether more than one connection has sent recently. */
  get isShared(): boolean {
    return this.clock.monotonic() < this.#sharedUntil;
  }

  /** Notes that a member has input in this turn. Returns how many of its frames may be handled. */
  beginTurn(member: HubMember): number {
    if (!this.#input.admits(member)) return 0;
    if (member !== this.#lastSender) {
      if (this.#lastSender !== undefined) this.#sharedUntil = this.now + SHARED_MS;
      this.#lastSender = member;
    }
    const { turnMessages, sharedTurnMessages } = this.limits;
    return this.now < this.#sharedUntil ? Math.min(turnMessages, sharedTurnMessages) : turnMessages;
  }

  /** Whether a server should put off input. */
  get isTurnLong(): boolean {
    return this.#input.isUsedUp;
  }

  /** Returns whether a member whose peer has left may end in this turn. */
  mayEnd(): boolean {
    return ++this.#turnEndings <= MAX_TURN_ENDINGS;
  }

  /** Runs the work for a connection that has closed: now, or in a later turn if many have closed. */
  cleanUp(work: () => void): void {
    if (this.budget === undefined) work();
    else this.#input.spread(work);
  }

  /** Counts bytes that a member has given to its socket's stream. */
  wrote(bytes: number): void {
    this.#turnBytes += bytes;
  }

  /** Queues a member that has output. It is flushed at the end of the turn. */
  queueOutput(member: HubMember): void {
    this.#output.push(member);
    if (!this.#ending) this.wake();
  }

  /**
   * Queues a member that has handled as much input as one turn allows. It continues in the next turn, in queue order.
   */
  queueInput(member: HubMember): void {
    this.#input.wait(member);
  }

  /** Wakes held connections, because the hub's owner may be able to keep up again. */
  ease(): void {
    if (this.#input.waiting > 0) this.wake();
  }

  /**
   * Returns whether back-pressure keeps the queued connections waiting. The wait has a time limit. So a broker whose
   * store has stalled still gets the requests, and can tell their senders of the trouble.
   */
  #holds(): boolean {
    const pressed = this.pressed();
    if (!pressed || this.#holdOver) {
      if (pressed) this.#noteHold();
      this.#holdSince = 0;
      this.#holdTimer?.cancel();
      this.#holdTimer = undefined;
      this.#holdOver = false;
      return false;
    }
    if (this.#holdSince === 0) this.#holdSince = this.clock.monotonic();
    this.#holdTimer ??= this.clock.after(Math.min(MAX_HOLD_MS, this.holdLimitMs()), () => {
      this.#holdTimer = undefined;
      this.#holdOver = true;
      this.wake();
    });
    return true;
  }

  /** Records for this turn's handlers that their input was held, and that the back-pressure still lasts. */
  #noteHold(): void {
    this.heldMs = Math.max(1, Math.round(this.clock.monotonic() - this.#holdSince));
    this.heldConnections = this.#input.waiting;
  }

  /** Logs invalid input from a peer. Complaints beyond MAX_COMPLAINTS are only counted. */
  complain(peer: string, reason: string): void {
    if (++this.#complaints <= MAX_COMPLAINTS) this.logger.warn(`closed the connection of ${peer}: ${reason}`, { peer });
  }

  #endTurn(): void {
    this.#scheduled = false;
    this.#ending = true;
    try {
      this.#input.doSpreadWork();
      this.#answer(false);
      this.turn++;
      this.#turnEndings = 0;
      this.#turnBytes = 0;
      if (!this.#input.beginNext()) return;
      if (this.#input.waiting > 0 && this.#holds()) return;
      this.#input.callLine(this.#mayEndMore);
    } finally {
      this.heldMs = 0;
      this.#ending = false;
      if (this.#scheduled || this.#output.length > 0) {
        this.#scheduled = true;
        this.now = this.clock.monotonic();
        this.clock.soon(this.#endTurnLater);
      }
    }
  }

  /** Runs the turn-end callbacks, and writes the output. */
  #answer(isEarly: boolean): void {
    this.#unansweredReads = 0;
    this.#unansweredBytes = 0;
    for (const fn of this.#turnEnds) this.#call(fn, isEarly);
    const output = this.#output;
    this.#output = [];
    let flushed = 0;
    while (flushed < output.length && this.#turnBytes < MAX_TURN_BYTES) output[flushed++]!.flush();
    if (flushed < output.length) this.#output = output.slice(flushed).concat(this.#output);
  }

  /**
   * Calls a turn-end callback, and catches what it throws. An uncaught error would leave the turn's output queued, so
   * that the turn would be scheduled again and again, each time with the same error.
   */
  #call(fn: (isEarly: boolean) => void, isEarly: boolean): void {
    try {
      fn(isEarly);
    } catch (error) {
      const hasOwner = this.failStop !== NO_FAIL_STOP;
      if (hasOwner && reportBroken(this.failStop, error)) return;
      this.#warnings.warn('turn', `the work at the end of a turn failed: ${errorText(error)}`);
    }
  }

  /** Logs the complaints that were only counted so far, and schedules nothing more. */
  stop(): void {
    this.#tellUncounted();
    this.#stopSweeping();
    this.#holdTimer?.cancel();
  }

  #stopSweeping(): void {
    this.#sweeper?.cancel();
    this.#sweeper = undefined;
  }

  #tellUncounted(): void {
    const uncounted = this.#complaints - MAX_COMPLAINTS;
    this.#complaints = 0;
    if (uncounted > 0) this.logger.warn(`closed ${uncounted} more connections for bad input`);
  }

  #sweep(): void {
    this.now = this.clock.monotonic();
    this.#tellUncounted();
    if (!this.#sweeping.isBusy) this.#sweeping.run(this.#sweepMembers());
  }

  *#sweepMembers(): Generator<void, void> {
    for (const member of this.members) yield member.sweep(this.now);
    if (this.members.size === 0) this.#stopSweeping();
  }
}
