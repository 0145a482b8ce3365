// Copies the leader's log to one follower: finds the last common entry, cuts off what comes after it, then streams.

import { errorText, GantryError } from '../../../common/index.ts';
import type { Entries, Ledger } from '../../../store/index.ts';
import { findSharedEnd } from '../../../store/log/history/index.ts';
import { LedgerCode, LedgerRequest, type Packet, type Reply, TICKS_PER_SECOND } from './protocol.ts';

/** While this many pushes wait for answers, new entries are collected for a single later push. */
const PUSHES_IN_FLIGHT = 4;
const HEARTBEAT_TICKS = 4;

export interface PusherHost {
  readonly ledger: Ledger;
  /** `done` does not run once the term is over. */
  send(code: number, request: Packet, done: Reply): void;
  read(index: number): Entries | Promise<Entries>;
  advanced(): void;
  warn(text: string): void;
}

/** A stream lasts from a comparison to the next failure. Answers to an earlier stream are ignored. */
interface Stream {
  /** The next entry to send; undefined during the comparison. */
  next: number | undefined;
  inFlight: number;
  isReading: boolean;
  sentCommit: number;
  ticks: number;
}

export class Pusher {
  /** The index of the last entry that the follower has acknowledged. */
  matched = -1;
  /** Whether the follower has answered the last heartbeat, and has not said that it can't lead. */
  isFit = false;
  /** What the follower has said in its answer to the last heartbeat. */
  plainLog: Packet['gantryPlainLog'];
  lacksOld = false;
  isOnProbation = false;
  diskMs = 0;
  readonly #host: PusherHost;
  #stream: Stream | undefined;
  #ticksToHeartbeat = 0;
  #awaitsHeartbeat = false;
  #ticksToCompare = 0;

  constructor(host: PusherHost) {
    this.#host = host;
  }

  /** Returns for how many ticks the follower has followed without a failure, or 0 if it is not following. */
  get steadyTicks(): number {
    return this.#stream?.ticks ?? 0;
  }

  tick(): void {
    this.#ticksToCompare--;
    if (--this.#ticksToHeartbeat <= 0 && !this.#awaitsHeartbeat) this.#heartbeat();
    const stream = this.#stream;
    if (stream?.next === undefined) return;
    // A push is sent once a second even if there is nothing new. That is how an idle leader finds a follower that has
    // restarted.
    const isDue = ++stream.ticks % TICKS_PER_SECOND === 0 || stream.sentCommit < this.#host.ledger.committedIndex;
    if (isDue && stream.inFlight === 0) this.#push(stream, undefined);
  }

  stop(): void {
    this.#stream = undefined;
  }

  /** Sends what the follower lacks, as far as the pipeline has room. */
  pump(): void {
    const stream = this.#stream;
    if (stream?.next === undefined) return;
    const { ledger } = this.#host;
    try {
      while (!stream.isReading && stream.inFlight < PUSHES_IN_FLIGHT && stream.next <= ledger.writtenIndex) {
        if (stream.next < ledger.beginIndex) throw new GantryError('REMOVED', `entry ${stream.next} has expired`);
        const entries = this.#host.read(stream.next);
        if (entries instanceof Promise) this.#pushLater(stream, entries).catch((error) => this.#fail(stream, error));
        else this.#push(stream, entries);
      }
    } catch (error) {
      this.#fail(stream, error);
    }
  }

  /** A Java member leaves pushes unanswered until a heartbeat has made it a follower. */
  #heartbeat(): void {
    this.#awaitsHeartbeat = true;
    this.#host.send(LedgerRequest.HEART_BEAT, {}, (answer) => {
      const { code, gantryDiskMs = 0, gantryPlainLog, gantryUnfit } = answer;
      this.lacksOld = answer.gantryLacksOld === true;
      this.isOnProbation = answer.gantryOnProbation === true;
      this.diskMs = gantryDiskMs;
      this.plainLog = gantryPlainLog;
      this.isFit = code === LedgerCode.SUCCESS && gantryUnfit !== true;
      this.#awaitsHeartbeat = false;
      this.#ticksToHeartbeat = HEARTBEAT_TICKS;
      if (code !== LedgerCode.SUCCESS) return this.stop();
      if (this.#stream !== undefined || this.#ticksToCompare > 0 || this.#host.ledger.writtenIndex < 0) return;
      const stream: Stream = { next: undefined, inFlight: 0, isReading: false, sentCommit: -1, ticks: 0 };
      this.#stream = stream;
      this.matched = -1;
      this.#align(stream).catch((error) => this.#fail(stream, error));
    });
  }

  /**
   * Finds the last common entry by a binary search, which tries the end first. This is unlike RocketMQ, which steps
   * back by one entry for each round trip.
   */
  async #align(stream: Stream): Promise<void> {
    const { ledger } = this.#host;
    let theirEnd = -1;
    const { sharedEnd, isProven } = await findSharedEnd(ledger.beginIndex, ledger.writtenIndex + 1, async (index) => {
      const { code, beginIndex = -1, endIndex = -1 } = await this.#ask(stream, 'COMPARE', index);
      theirEnd = endIndex;
      return {
        isShared: code === LedgerCode.SUCCESS,
        start: index,
        end: index + 1,
        extent: [beginIndex, endIndex + 1],
      };
    });
    const common = isProven ? sharedEnd - 1 : -1;
    const last = isProven ? common : ledger.beginIndex;
    if (!isProven || theirEnd > common) await this.#ask(stream, 'TRUNCATE', last);
    stream.next = last + 1;
    this.#acknowledged(last);
  }

  async #ask(stream: Stream, type: 'COMPARE' | 'TRUNCATE', index: number): Promise<Packet> {
    const { ledger, send } = this.#host;
    const request = { type, entries: (await ledger.read(index, 0)).bytes, commitIndex: -1 };
    const answer =
      stream === this.#stream ? await new Promise<Packet>((done) => send(LedgerRequest.PUSH, request, done)) : {};
    const differs = type === 'COMPARE' && answer.code === LedgerCode.INCONSISTENT_STATE;
    if (stream === this.#stream && (answer.code === LedgerCode.SUCCESS || differs)) return answer;
    throw new GantryError('RESPONSE', `${type} of entry ${index} ended with the code ${answer.code}`);
  }

  async #pushLater(stream: Stream, reading: Promise<Entries>): Promise<void> {
    stream.isReading = true;
    const entries = await reading;
    stream.isReading = false;
    if (stream !== this.#stream) return;
    this.#push(stream, entries);
    this.pump();
  }

  #push(stream: Stream, entries: Entries | undefined): void {
    const type = entries === undefined ? 'COMMIT' : 'APPEND';
    const last = entries?.last ?? -1;
    if (entries !== undefined) stream.next = last + 1;
    stream.inFlight++;
    stream.sentCommit = this.#host.ledger.committedIndex;
    this.#host.send(LedgerRequest.PUSH, { type, entries: entries?.bytes, commitIndex: stream.sentCommit }, (answer) => {
      stream.inFlight--;
      if (answer.code !== LedgerCode.SUCCESS) this.#fail(stream, `${type} ended with the code ${answer.code}`);
      else if (stream === this.#stream) this.#acknowledged(last);
    });
  }

  #acknowledged(index: number): void {
    this.matched = Math.max(this.matched, index);
    this.#host.advanced();
    this.pump();
  }

  #fail(stream: Stream, error: unknown): void {
    if (stream !== this.#stream) return;
    this.stop();
    this.#ticksToCompare = stream.ticks < TICKS_PER_SECOND ? TICKS_PER_SECOND / 2 : 0;
    this.#host.warn(errorText(error));
  }
}
