// Bounds the memory of all answers of a server, whatever their protocol: those that are being read from the store, and
// those that peers have not taken yet.
//
// An answer with messages asks for room before they are read. If there is none, its request waits in line:
//
// - A long answer gets room if it leaves as much free as it takes.
// - A short one gets room up to twice the limit, so that consumers of long messages don't hold up the others.
// - While requests wait, a connection whose peer takes nothing is closed, since it would keep its share for minutes.
//
// Further rules keep the answers within that bound:
//
// - Pulls that want the same message above 256 KiB share one copy of it. TLS, pops and gRPC need a copy for each
//   consumer, so those take turns. One turn of the event loop begins at most 6 MiB of long answers, or a single one.
// - Long output goes to a TLS socket in pieces of 64 KiB, since the socket keeps a buffer as large as its longest
//   write.
// - Room covers the stored bytes. If compressed bodies inflate to more than 1 MiB, a gRPC answer takes room again, and
//   gives back the messages beyond 4 MiB.
// - Above the limit, a connection with more than 256 KiB of unread answers has its input paused, and gets no more
//   messages from pulls or gRPC receives. Otherwise that allowance is 8 MiB, or 16 MiB for receives.
// - The beginnings of gRPC messages are added up too. Above the limit, a connection with more than 256 KiB of them has
//   further calls of that kind refused with `RESOURCE_EXHAUSTED`.

import type { SlabPool } from '../common/index.ts';
import { type Clock, type Logger, type Timer, TimeSlice } from '../common/index.ts';
import { SharedSum } from './shared-sum.ts';

/** An answer above this is long. With default settings, a pull gets such an answer only for a single long message. */
export const LONG_ANSWER_BYTES: number = 256 * 1024;
/**
 * An answer takes no further message beyond this size. RocketMQ's clients close the connection on a frame above 16 MiB,
 * and the other half is left for headers and for what a broker adds to a message.
 */
export const MAX_ANSWER_BYTES: number = 8 * 1024 * 1024;

/**
 * With the first field, a pull or pop of a proxy names the bytes of messages that the proxy has room for. If the next
 * message is longer, the answer has no messages, and has the size of that one in the second field.
 */
export const ROOM_BYTES = 'gantryRoomBytes';
export const LACKED_BYTES = 'gantryLackedBytes';

/**
 * One turn begins long answers of at most this size together, or a single one. Over gRPC, each MB costs milliseconds.
 */
const MAX_TURN_BYTES = 6 * 1024 * 1024;

/** A request waits at most this long. That is less than the 3 s after which clients give up by default. */
const MAX_WAIT_MS = 2_000;
const CHECK_MS = 100;
/** A peer's time is counted in checks, so that none is dropped merely because our own event loop was blocked. */
const CHECKS_PER_EVICTION = 10;
/** The default of gantryConnectionStallMillis. */
export const DEFAULT_STALL_MS = 5000;

/** A request that waits for room. Exactly one of its methods is called, in a later turn. */
export interface AnswerWaiter {
  /** Runs the request again. Until it returns, there is room for it. */
  resume(): void;
  /** Answers the request without messages, so that the client asks again. */
  giveUp(): void;
}

/** A connection that holds answers for its peer. */
export interface AnswerHolder {
  readonly unsentBytes: number;
  /** This number changes whenever the peer takes bytes. */
  readonly outputMark: number;
  evict(reason: string): void;
}

/** The body of a long answer. It counts once, however many connections send it, and its buffer is used again. */
export class AnswerBody {
  bytes: Buffer;
  /** Called when the last user has released the body. */
  onFree: (() => void) | undefined;
  readonly #memory: AnswerMemory;
  readonly #slab: Buffer;
  readonly #counted: number;
  #users = 1;

  /** Takes over `slab`, which is from `memory.slabs`. The caller is the first user. */
  constructor(memory: AnswerMemory, slab: Buffer, length: number) {
    this.bytes = slab.subarray(0, length);
    this.#memory = memory;
    this.#slab = slab;
    this.#counted = length;
    memory.add(length);
  }

  retain(): void {
    this.#users++;
  }

  release(): void {
    if (--this.#users > 0) return;
    this.onFree?.();
    this.#memory.slabs.give(this.#slab);
    this.#memory.add(-this.#counted);
  }
}

interface Wait {
  readonly waiter: AnswerWaiter;
  readonly bytes: number;
  readonly untilMs: number;
}

export class AnswerMemory extends SharedSum {
  readonly slabs: SlabPool;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #maxStalledRounds: number;
  readonly #short = new Set<Wait>();
  readonly #long = new Set<Wait>();
  readonly #holders = new Set<Iterable<AnswerHolder>>();
  #stalled = new WeakMap<AnswerHolder, { readonly mark: number; rounds: number }>();
  #checker: Timer | undefined;
  #checks = 0;
  /** The `#checks` of the last moment at which a request waited. */
  #wantedAt = 0;
  #hasWarned = false;
  #isResuming = false;
  #isQueued = false;
  #endingBytes = 0;
  #turnBytes = 0;

  constructor(clock: Clock, logger: Logger, limit: number, slabs: SlabPool, stallMs: number = DEFAULT_STALL_MS) {
    super(limit);
    this.#maxStalledRounds = Math.ceil(stallMs / (CHECKS_PER_EVICTION * CHECK_MS));
    this.slabs = slabs;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The number of requests that wait for room. */
  get waiting(): number {
    return this.#short.size + this.#long.size;
  }

  /**
   * Whether the answers take far more memory than the limit. That can happen in a proxy, since the answers of Java
   * brokers arrive without having reserved memory first.
   */
  get isExhausted(): boolean {
    return this.bytes > 3 * this.limit;
  }

  /** Names the live collection of a server's connections. */
  watch(holders: Iterable<AnswerHolder>): void {
    this.#holders.add(holders);
  }

  /** Counts bytes, or with a negative number ceases to. */
  add(bytes: number): void {
    this.bytes += bytes;
    if (bytes < 0 && this.waiting > 0) this.#resumeSoon();
  }

  /** Ceases to count bytes in the next turn. By then a proxy in this process has counted its copy of them. */
  releaseSoon(bytes: number): void {
    this.#endingBytes += bytes;
    this.#resumeSoon();
  }

  /** Returns whether an answer of this size may be read now. The caller must then count it before it returns. */
  hasRoom(bytes: number): boolean {
    if (!this.#fits(bytes) || (!this.#isResuming && this.#lineOf(bytes).size > 0)) return false;
    if (bytes > LONG_ANSWER_BYTES) {
      this.#turnBytes += bytes;
      this.#resumeSoon();
    }
    return true;
  }

  /** Counts bytes as soon as there is room for them. Resolves to false if none has become free in time. */
  take(bytes: number): Promise<boolean> {
    return new Promise((resolve) => {
      const resume = (): void => {
        if (!this.hasRoom(bytes)) return this.wait({ resume, giveUp: () => resolve(false) }, bytes);
        this.add(bytes);
        resolve(true);
      };
      resume();
    });
  }

  /** Lets a request wait for room, for at most `maxMs`. */
  wait(waiter: AnswerWaiter, bytes: number, maxMs: number = MAX_WAIT_MS): void {
    this.#lineOf(bytes).add({ waiter, bytes, untilMs: this.#clock.monotonic() + Math.min(maxMs, MAX_WAIT_MS) });
    this.#wantedAt = this.#checks;
    this.#checker ??= this.#clock.every(CHECK_MS, () => this.#check());
  }

  #lineOf(bytes: number): Set<Wait> {
    return bytes > LONG_ANSWER_BYTES ? this.#long : this.#short;
  }

  #fits(bytes: number): boolean {
    if (bytes <= LONG_ANSWER_BYTES) return this.bytes <= 2 * this.limit;
    if (this.#turnBytes > 0 && this.#turnBytes + bytes > MAX_TURN_BYTES) return false;
    // An answer that is longer than the limit gets its turn too.
    return this.bytes + Math.min(2 * bytes, (3 * this.limit) / 4) <= this.limit;
  }

  #resumeSoon(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    this.#clock.soon(() => {
      this.#isQueued = false;
      this.bytes -= this.#endingBytes;
      this.#endingBytes = 0;
      this.#turnBytes = 0;
      if (this.waiting > 0) this.#resume();
    });
  }

  #resume(): void {
    const slice = new TimeSlice(this.#clock);
    for (const line of [this.#short, this.#long]) {
      for (const wait of line) {
        if (!this.#fits(wait.bytes)) break;
        line.delete(wait);
        this.#isResuming = true;
        try {
          wait.waiter.resume();
        } finally {
          this.#isResuming = false;
        }
        if (slice.step()) return this.#resumeSoon();
      }
    }
  }

  #check(): void {
    this.#checks++;
    if (this.waiting > 0) this.#wantedAt = this.#checks;
    this.#giveUpOverdue();
    this.#resumeSoon();
    if (this.#checks % CHECKS_PER_EVICTION === 0) this.#evictStalled();
    // A client that was sent away asks again in a moment, so the watch of stalled peers goes on for a while.
    if (this.#checks - this.#wantedAt < CHECKS_PER_EVICTION) return;
    this.#checker?.cancel();
    this.#checker = undefined;
    this.#stalled = new WeakMap();
    this.#hasWarned = false;
  }

  #giveUpOverdue(): void {
    const nowMs = this.#clock.monotonic();
    const slice = new TimeSlice(this.#clock, Number.POSITIVE_INFINITY);
    for (const line of [this.#short, this.#long]) {
      for (const wait of line) {
        if (wait.untilMs > nowMs) continue;
        line.delete(wait);
        this.#warn();
        wait.waiter.giveUp();
        if (slice.step()) return;
      }
    }
  }

  #warn(): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#logger.warn(
      `consumers wait for memory: unsent answers hold ${this.bytes} bytes, and gantryConnectionMemoryBytes allows ${this.limit}`,
    );
  }

  #evictStalled(): void {
    for (const holders of this.#holders) {
      for (const holder of holders) {
        const { outputMark: mark, unsentBytes } = holder;
        if (unsentBytes === 0) continue;
        const seen = this.#stalled.get(holder);
        if (seen?.mark !== mark) this.#stalled.set(holder, { mark, rounds: 0 });
        else if (++seen.rounds === this.#maxStalledRounds) {
          const seconds = (this.#maxStalledRounds * CHECKS_PER_EVICTION * CHECK_MS) / 1000;
          holder.evict(`it took none of ${unsentBytes} bytes for ${seconds} s, while others waited for the memory`);
        }
      }
    }
  }
}
