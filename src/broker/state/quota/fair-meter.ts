// A meter for deliveries, with the line of the pulls and pops that wait for it. The line is served by start-time fair
// queueing: each consumer has a tag that grows with what it gets, and the lowest tag comes next. So a consumer gains
// nothing from having more queues, more requests under way or larger batches than the others.

import type { Clock, Timer } from '../../../common/index.ts';
import { newSet } from '../../../common/index.ts';
import { Meter } from './meter.ts';

/** A request gets the messages of at most this much time, so that consumers take turns many times a second. */
const SLICE_MS = 50;
/** A consumer that has had less than those who wait may overdraw the quota by this much time. */
const MAX_OVERDRAFT_MS = 100;
const MIN_SWEPT = 64;

/** One request's reservation on a meter. */
export interface Turn {
  readonly member: string;
  readonly messages: number;
  /** The number of bytes that the meter has charged in advance. */
  bytes: number;
  /** Called when a turn that had to wait has been charged. */
  granted(): void;
}

export class FairMeter extends Meter {
  readonly #clock: Clock;
  readonly #tags = new Map<string, number>();
  /** The waiting turns of each consumer, oldest first. */
  readonly #waiting = new Map<string, Set<Turn>>();
  /** The tag of the last turn. A consumer that was away goes on from here, so it saves nothing up. */
  #virtualMs = 0;
  #sweepAt = MIN_SWEPT;
  /** The average size of recent bodies; undefined until one is known. */
  #bodyBytes: number | undefined;
  #timer: Timer | undefined;
  #isServing = false;

  constructor(resource: string, clock: Clock) {
    super(resource, 'deliver');
    this.#clock = clock;
  }

  /** The number of messages that one request may get. It includes what is saved up, or a distant consumer would get less. */
  sliceAt(nowMs: number): number {
    if (this.msPerByte > 0 && this.#bodyBytes === undefined) return 1;
    const savedMs = Math.min(this.burstMs, Math.max(0, -this.waitMs(nowMs)));
    return Math.max(1, Math.floor((SLICE_MS + savedMs) / this.#costMs(1, this.#bodyBytes ?? 0)));
  }

  /** Whether less is saved up than could be. */
  isDrawnOn(nowMs: number): boolean {
    return this.waitMs(nowMs) > -this.burstMs;
  }

  /** Returns true if the turn is charged at once. Otherwise it waits for `granted`, or until it leaves. */
  enter(turn: Turn, nowMs: number): boolean {
    const next = this.#nextMember();
    const mayPass =
      next === undefined
        ? this.waitMs(nowMs) <= 0
        : this.#tagOf(turn.member) < this.#tagOf(next) && this.waitMs(nowMs) <= MAX_OVERDRAFT_MS;
    if (mayPass) {
      this.#charge(turn, nowMs);
      return true;
    }
    this.delayed++;
    this.limitedAtMs = nowMs;
    this.#waiting.getOrInsertComputed(turn.member, newSet).add(turn);
    if (this.#timer === undefined) this.reschedule();
    return false;
  }

  leave(turn: Turn): void {
    const turns = this.#waiting.get(turn.member);
    if (turns?.delete(turn) && turns.size === 0) this.#waiting.delete(turn.member);
    if (this.#waiting.size === 0) this.reschedule();
  }

  /** Replaces what a turn was charged in advance by what it has got. */
  settle(turn: Turn, messages: number, bytes: number): void {
    this.correct(messages - turn.messages, bytes - turn.bytes);
    const differenceMs = this.#costMs(messages, bytes) - this.#costMs(turn.messages, turn.bytes);
    const tag = differenceMs === 0 ? undefined : this.#tags.get(turn.member);
    if (tag !== undefined) this.#tags.set(turn.member, tag + differenceMs);
    // Without a limit on bytes, nobody has counted them.
    if (this.msPerByte === 0) this.#bodyBytes = undefined;
    else if (messages > 0) this.#bodyBytes = ((this.#bodyBytes ?? bytes / messages) + bytes / messages) / 2;
    if (differenceMs < 0) this.reschedule();
  }

  /** Sets the timer for the next turn, after anything that may have brought it forward. */
  reschedule(): void {
    if (this.#isServing) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#waiting.size === 0) return;
    // A debt of hours is waited off in steps, because the limit may change.
    const ms = Math.min(60_000, Math.max(0, Math.ceil(this.waitMs(this.#clock.monotonic()))));
    this.#timer = this.#clock.after(ms, () => this.#serve());
  }

  #serve(): void {
    const nowMs = this.#clock.monotonic();
    this.#isServing = true;
    try {
      for (let member = this.#nextMember(); member !== undefined; member = this.#nextMember()) {
        if (this.waitMs(nowMs) > 0) break;
        const [turn] = this.#waiting.get(member)!;
        this.leave(turn!);
        this.limitedAtMs = nowMs;
        this.#charge(turn!, nowMs);
        turn!.granted();
      }
    } finally {
      this.#isServing = false;
      this.reschedule();
    }
  }

  #nextMember(): string | undefined {
    if (this.#waiting.size === 0) return undefined;
    let next: string | undefined;
    let lowest = Number.POSITIVE_INFINITY;
    for (const member of this.#waiting.keys()) {
      const tag = this.#tags.get(member) ?? 0;
      if (tag < lowest) [next, lowest] = [member, tag];
    }
    return next;
  }

  #charge(turn: Turn, nowMs: number): void {
    turn.bytes = turn.messages * (this.#bodyBytes ?? 0);
    this.take(turn.messages, turn.bytes, nowMs);
    this.#virtualMs = this.#tagOf(turn.member);
    this.#tags.set(turn.member, this.#virtualMs + this.#costMs(turn.messages, turn.bytes));
    if (this.#tags.size < this.#sweepAt) return;
    // Consumers that have left don't move the virtual time on, so it is moved past their last turns here.
    this.#virtualMs += SLICE_MS;
    for (const [member, tag] of this.#tags) if (tag <= this.#virtualMs) this.#tags.delete(member);
    this.#sweepAt = Math.max(MIN_SWEPT, 2 * this.#tags.size);
  }

  #tagOf(member: string): number {
    return Math.max(this.#virtualMs, this.#tags.get(member) ?? 0);
  }

  #costMs(messages: number, bytes: number): number {
    return Math.max(messages * this.msPerMessage, bytes * this.msPerByte);
  }
}
