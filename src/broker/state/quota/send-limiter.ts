// Keeps sends within the quotas of their topic and their user.
//
//   within the quota ──────────────► stored at once
//   its turn comes within 250 ms ──► copied and held, then handled again, in the order of arrival
//   otherwise ─────────────────────► dropped unread, and refused 250 ms later
//
// The refusal waits too, because stock clients retry at once, and a flood of retries would cost the neighbours as much
// as the flood itself. A connection is never paused, since it may carry other topics.

import { type Clock, Fifo, viewOf } from '../../../common/index.ts';
import { quotaRemark } from '../../../protocol/index.ts';
import { type HeldRequest, type Request, ResponseCode } from '../../../remoting/index.ts';
import { TakenRequest } from '../../base/requests/taken-request.ts';
import type { Rights } from '../../base/rights.ts';
import { Meter } from './meter.ts';
import { type MeterDependencies, Meters } from './meters.ts';

/** A stock client makes three tries within 3 s. */
export const MAX_DELAY_MS = 250;
/** Beyond these amounts of held bytes, in one line and in all, a send is refused instead. */
const MAX_LINE_BYTES = 8 * 1024 * 1024;
const MAX_HELD_BYTES = 32 * 1024 * 1024;
/** Beyond this many waiting refusals, a refusal leaves at once. */
const MAX_REFUSALS = 100_000;
/**
 * Refusals that fall due together leave in steps of a millisecond, each with this share of those that wait, or at least
 * this many. Their retries then arrive evenly, and not as one burst that the neighbours must wait for.
 */
const REFUSED_SHARE = 1 / 200;
const MIN_REFUSED = 8;

export interface SendLimiterDependencies extends MeterDependencies {
  readonly rights: Rights;
  isSystemTopic(topic: string): boolean;
}

/** The held sends of one user to one topic. */
interface Line {
  readonly sends: Fifo<{ readonly request: HeldRequest; readonly atMs: number }>;
  bytes: number;
}

export class SendLimiter {
  /** Whether any send has a limit. Without one, a send reads nothing but this field. */
  isOn = false;
  readonly topics: Meters<Meter>;
  readonly users: Meters<Meter>;
  readonly #deps: SendLimiterDependencies;
  readonly #clock: Clock;
  readonly #lines = new Map<string, Line>();
  readonly #refusals = new Fifo<{ readonly request: TakenRequest; readonly text: string; readonly atMs: number }>();
  #heldBytes = 0;
  /** Set while a held send is handled again. It has been paid for. */
  #isReleasing = false;
  /** The clock is read once for all requests that have the same time. */
  #requestMs = 0;
  #nowMs = 0;

  constructor(deps: SendLimiterDependencies) {
    this.#deps = deps;
    this.#clock = deps.peerClock;
    this.topics = new Meters(deps, 'Topic', 'send', (resource) => new Meter(resource, 'send'));
    this.users = new Meters(deps, 'User', 'send', (resource) => new Meter(resource, 'send'));
  }

  refresh(): void {
    this.topics.refresh();
    this.users.refresh();
    this.isOn = this.topics.isOn || this.users.isOn || this.#lines.size > 0;
  }

  /** Returns false if it has taken the request over, to handle it again or to refuse it. */
  admits(request: Request, topic: string, isBatch: boolean): boolean {
    if (this.#isReleasing) return true;
    const ofTopic = this.topics.of(topic);
    const user = this.users.isOn ? this.#userOf(request, topic) : '';
    const ofUser = user === '' ? undefined : this.users.of(user);
    const line = this.#lines.size === 0 ? undefined : this.#lines.get(`${topic} ${user}`);
    if (ofTopic === undefined && ofUser === undefined && line === undefined) return true;
    if (request.now !== this.#requestMs || waitMs(ofTopic, ofUser, this.#nowMs) > 0) {
      this.#requestMs = request.now;
      this.#nowMs = this.#clock.monotonic();
    }
    const nowMs = this.#nowMs;
    const delayMs = waitMs(ofTopic, ofUser, nowMs);
    if (delayMs <= 0 && line === undefined) {
      pay(request, isBatch, ofTopic, ofUser, nowMs);
      return true;
    }
    if (this.#deps.rights.isFromBroker(request)) return true;
    const cause = ofTopic?.waitMs(nowMs) === delayMs ? ofTopic : ofUser;
    const isFull = this.#heldBytes > MAX_HELD_BYTES || (line?.bytes ?? 0) > MAX_LINE_BYTES;
    if (cause !== undefined) cause.limitedAtMs = nowMs;
    if (cause !== undefined && (delayMs > MAX_DELAY_MS || isFull)) {
      cause.refused++;
      this.#refuse(request, cause.text, nowMs);
      return false;
    }
    if (cause !== undefined) cause.delayed++;
    pay(request, isBatch, ofTopic, ofUser, nowMs);
    this.#hold(request.hold(), `${topic} ${user}`, nowMs + delayMs);
    return false;
  }

  /** Retries and traces are a by-product of consuming, so they don't count against a user. */
  #userOf(request: Request, topic: string): string {
    return this.#deps.isSystemTopic(topic) ? '' : this.#deps.rights.usernameOf(request);
  }

  #hold(request: HeldRequest, key: string, atMs: number): void {
    const line = this.#lines.get(key) ?? { sends: new Fifo(), bytes: 0 };
    line.sends.push({ request, atMs });
    line.bytes += request.bytes;
    this.#heldBytes += request.bytes;
    if (this.#lines.has(key)) return;
    this.#lines.set(key, line);
    this.#at(atMs, () => this.#release(key, line));
  }

  #release(key: string, line: Line): void {
    const nowMs = this.#clock.monotonic();
    for (let send = line.sends.peek(); send !== undefined; send = line.sends.peek()) {
      if (send.atMs > nowMs) return this.#at(send.atMs, () => this.#release(key, line));
      line.sends.shift();
      line.bytes -= send.request.bytes;
      this.#heldBytes -= send.request.bytes;
      this.#isReleasing = true;
      try {
        send.request.again();
      } finally {
        this.#isReleasing = false;
      }
    }
    this.#lines.delete(key);
    this.isOn = this.topics.isOn || this.users.isOn || this.#lines.size > 0;
  }

  #refuse(request: Request, text: string, nowMs: number): void {
    if (request.oneway || this.#refusals.length >= MAX_REFUSALS) {
      return request.respond(ResponseCode.SYSTEM_BUSY, quotaRemark(text));
    }
    request.takeOver();
    this.#refusals.push({ request: new TakenRequest(request), text, atMs: nowMs + MAX_DELAY_MS });
    if (this.#refusals.length === 1) this.#at(nowMs + MAX_DELAY_MS, () => this.#sendRefusals());
  }

  #sendRefusals(): void {
    const nowMs = this.#clock.monotonic();
    let left = Math.max(MIN_REFUSED, REFUSED_SHARE * this.#refusals.length);
    for (let next = this.#refusals.peek(); next !== undefined; next = this.#refusals.peek()) {
      if (next.atMs > nowMs || left-- <= 0) return this.#at(next.atMs, () => this.#sendRefusals());
      this.#refusals.shift();
      next.request.answer(ResponseCode.SYSTEM_BUSY, quotaRemark(next.text));
    }
  }

  #at(atMs: number, run: () => void): void {
    this.#clock.after(Math.max(1, Math.ceil(atMs - this.#clock.monotonic())), run);
  }
}

function waitMs(ofTopic: Meter | undefined, ofUser: Meter | undefined, nowMs: number): number {
  return Math.max(
    ofTopic?.waitMs(nowMs) ?? Number.NEGATIVE_INFINITY,
    ofUser?.waitMs(nowMs) ?? Number.NEGATIVE_INFINITY,
  );
}

/** The length of a batch member's body comes after its size, magic number, checksum and flag. */
const MEMBER_BODY_LENGTH_AT = 16;
const MIN_MEMBER_BYTES = 22;

function pay(request: Request, isBatch: boolean, ofTopic: Meter | undefined, ofUser: Meter | undefined, nowMs: number) {
  const { bodyEnd, bodyStart } = request;
  let messages = 1;
  let bytes = bodyEnd - bodyStart;
  if (isBatch) {
    const view = viewOf(request.buffer);
    messages = 0;
    bytes = 0;
    // A malformed batch is refused later, so its amounts don't matter as long as they are in range.
    for (let at = bodyStart; at + MIN_MEMBER_BYTES <= bodyEnd; messages++) {
      const size = Math.max(MIN_MEMBER_BYTES, Math.min(view.getUint32(at), bodyEnd - at));
      bytes += Math.min(size, view.getUint32(at + MEMBER_BODY_LENGTH_AT));
      at += size;
    }
  }
  ofTopic?.take(messages, bytes, nowMs);
  ofUser?.take(messages, bytes, nowMs);
}
