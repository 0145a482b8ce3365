// Keeps popped messages invisible for as long as this client works on them, and then settles them. A lease is a
// message's invisible time. It is short, so that the messages of a killed process return soon, and is renewed after a
// third of it.
//
// A renewal replaces the receipt handle, so the requests about one message never overlap. Every request is repeated
// while the lease may still hold, which carries a message through a restart or a failover of its broker.

import { errorText, newList, type Timer, Waiter } from '../../common/index.ts';
import { isNetworkError, isNobodyServing, isTemporary } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { Underway } from '../connection/underway.ts';
import type { ReceivedMessage } from '../message/message-types.ts';
import { PopProtocol } from './pop-protocol.ts';

/** A popped message that has not reached a handler after this time is given back, for a member that has room. */
export const START_WITHIN_MS = 2000;
const REPEAT_MS = 250;
const MIN_TIMEOUT_MS = 1000;
/** A Gantry broker that begins to serve lets no lease expire for this long. */
const BROKER_GRACE_MS = 5000;

export interface Lease {
  readonly message: ReceivedMessage;
  /** These two are on the monotonic clock. */
  renewAt: number;
  expiresAt: number;
  renewal: Promise<void> | undefined;
  /** True once the broker may have given the message to another member. */
  isLost: boolean;
  /** Counts the requests about the message that got no answer. The broker may have lost its power during each. */
  unanswered: number;
}

/** The renewal came too late, as after a blocked event loop; or it was in time and was refused; or it has failed. */
export type LossCause = 'late' | 'revoked' | 'failed';

type LossListener = (lease: Lease, reason: string, cause: LossCause) => void;

export class Leases {
  readonly #client: ClientInstance;
  readonly #group: string;
  readonly #durationMs: number;
  readonly #lost: LossListener;
  readonly #protocol: PopProtocol;
  readonly #held = new Set<Lease>();
  /** Acknowledgements leave together at the end of the loop turn, in one request to each broker. */
  readonly #done = new Map<string, Lease[]>();
  readonly #requests = new Underway();
  readonly #pauses: Waiter;
  #timer: Timer | undefined;
  #stopListening: (() => void) | undefined;
  #masterChanges = 0;
  /** No request is repeated after this monotonic time. */
  #repeatsUntil = Number.POSITIVE_INFINITY;

  constructor(client: ClientInstance, group: string, durationMs: number, lost: LossListener) {
    this.#client = client;
    this.#group = group;
    this.#durationMs = durationMs;
    this.#lost = lost;
    this.#protocol = new PopProtocol(client, group);
    this.#pauses = new Waiter(client.clock);
  }

  /** Begins to renew messages that have just been popped. */
  hold(messages: readonly ReceivedMessage[]): Lease[] {
    const { clock } = this.#client;
    const now = clock.monotonic();
    const renewAt = now + this.#durationMs / 3;
    const expiresAt = now + this.#durationMs;
    const leases = messages.map((message) => ({
      message,
      renewAt,
      expiresAt,
      renewal: undefined,
      isLost: false,
      unanswered: 0,
    }));
    for (const lease of leases) this.#held.add(lease);
    if (this.#timer === undefined && leases.length > 0) this.#startTimer();
    return leases;
  }

  /** Stops renewing. Resolves when the message's receipt handle is final. */
  async release(lease: Lease): Promise<void> {
    this.#held.delete(lease);
    await lease.renewal;
  }

  ack(lease: Lease): void {
    this.#held.delete(lease);
    if (lease.renewal !== undefined) {
      this.#requests.add(lease.renewal.then(() => this.ack(lease)));
      return;
    }
    if (this.#done.size === 0) this.#client.clock.soon(() => this.#flush());
    this.#done.getOrInsertComputed(lease.message.queue.brokerName, newList).push(lease);
  }

  /** Reports a failed attempt. The broker delivers the message again after `delayMs`. */
  retry(lease: Lease, delayMs: number, lastError: string | undefined): void {
    this.#settle(lease, 'failed, and its retry could not be scheduled', (timeoutMs) =>
      this.#protocol.retryLater(lease.message, delayMs, lastError, timeoutMs),
    );
  }

  /** Returns a message to the group. That does not count as an attempt. */
  giveBack(lease: Lease, afterMs?: number): void {
    this.#settle(lease, 'could not be given back', (timeoutMs) =>
      this.#protocol.giveBack(lease.message, timeoutMs, afterMs),
    );
  }

  /**
   * Works like `giveBack`, for a message that never reached a handler. The broker is told so even if the lease is lost,
   * so that the delivery does not count as an attempt.
   */
  giveBackUnstarted(lease: Lease): void {
    if (lease.renewal !== undefined) {
      this.#requests.add(this.release(lease).then(() => this.giveBackUnstarted(lease)));
      return;
    }
    lease.isLost = false;
    this.giveBack(lease);
  }

  /**
   * Acknowledges a message after `storeCopy` has put it into the dead letter topic. The copy is not synced by then. So if
   * the broker goes away before it has answered the acknowledgement, the copy is stored again.
   */
  deadLetter(lease: Lease, storeCopy: () => Promise<void>): void {
    let unansweredAtCopy = -1;
    const stored = this.repeat(lease, async (timeoutMs) => {
      while (unansweredAtCopy !== lease.unanswered) {
        await storeCopy();
        unansweredAtCopy = lease.unanswered;
        await this.release(lease);
      }
      await this.#protocol.ackAll([lease.message], timeoutMs);
    });
    this.#track(
      stored.finally(() => this.#held.delete(lease)),
      `message ${lease.message.msgId} could not be put into the dead letter topic and comes again`,
    );
  }

  /** Repeats a request until it succeeds, is refused for good, or the lease has expired. @throws its last error */
  async repeat<T>(lease: Lease, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    const { clock, settings } = this.#client;
    for (;;) {
      // A slow answer is worth waiting for, but half of the time is kept for another attempt.
      const leftMs = lease.expiresAt - clock.monotonic();
      try {
        return await request(leftMs <= 0 ? settings.requestTimeoutMs : Math.max(MIN_TIMEOUT_MS, Math.ceil(leftMs / 2)));
      } catch (error) {
        const now = clock.monotonic();
        if (isNetworkError(error)) lease.unanswered++;
        // A broker that is down can't give the message to another member, so the lease is extended.
        if (isNobodyServing(error)) lease.expiresAt = Math.max(lease.expiresAt, now + BROKER_GRACE_MS);
        const wouldEndAt = now + REPEAT_MS + MIN_TIMEOUT_MS;
        if (!isTemporary(error) || wouldEndAt >= Math.min(lease.expiresAt, this.#repeatsUntil)) throw error;
        await this.#pauses.sleep(REPEAT_MS);
      }
    }
  }

  /** Runs `next` when the requests that are under way now have ended. `settled` waits for it. */
  afterRequests(next: () => void): void {
    this.#requests.add(this.#requests.ended().then(next));
  }

  /** Resolves when all requests have ended. A broker that is down is awaited for the length of one lease. */
  async settled(): Promise<void> {
    this.#repeatsUntil = Math.min(this.#repeatsUntil, this.#client.clock.monotonic() + this.#durationMs);
    for (this.#flush(); this.#requests.size > 0; this.#flush()) await this.#requests.ended();
  }

  /** Lets the remaining leases expire. From now on, a request is tried only once. */
  stop(): void {
    this.#repeatsUntil = Number.NEGATIVE_INFINITY;
    this.#held.clear();
    this.#pauses.wakeAll();
    this.#stopTimer();
  }

  #startTimer(): void {
    const { clock, events, masterChanges } = this.#client;
    this.#timer = clock.every(Math.min(REPEAT_MS, Math.ceil(this.#durationMs / 10)), () => this.#renewDue());
    this.#masterChanges = masterChanges;
    this.#stopListening = events.on('disconnected', ({ server }) => server === 'broker' && this.#renewAllSoon());
  }

  /** After a crash or a failover, a broker may know of a lease only from a renewal within its grace period. */
  #renewAllSoon(): void {
    this.#masterChanges = this.#client.masterChanges;
    for (const lease of this.#held) lease.renewAt = 0;
  }

  #stopTimer(): void {
    this.#stopListening?.();
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #renewDue(): void {
    if (this.#held.size === 0) this.#stopTimer();
    if (this.#masterChanges !== this.#client.masterChanges) this.#renewAllSoon();
    const now = this.#client.clock.monotonic();
    for (const lease of this.#held) if (lease.renewAt <= now) lease.renewal ??= this.#renew(lease);
  }

  /** The broker is asked even if the lease has expired by our clock, as it has after a blocked event loop. */
  async #renew(lease: Lease): Promise<void> {
    const { clock } = this.#client;
    let sentAt = 0;
    try {
      const isLost = await this.repeat(lease, (timeoutMs) => {
        sentAt = clock.monotonic();
        return this.#protocol.renew(lease.message, this.#durationMs, timeoutMs);
      });
      if (isLost ?? sentAt > lease.expiresAt) {
        // A renewal is due with two thirds of the lease left. The broker began to count somewhat earlier than we did.
        const isLate = clock.monotonic() > lease.expiresAt - this.#durationMs / 3;
        this.#lose(
          lease,
          'it has expired, or an operator has moved the message or its group',
          isLate ? 'late' : 'revoked',
        );
      }
      lease.renewAt = sentAt + this.#durationMs / 3;
      lease.expiresAt = sentAt + this.#durationMs;
    } catch (error) {
      // A refusal may be temporary, and the lease stays valid for the time that was already granted. So the renewal is
      // repeated.
      lease.renewAt = clock.monotonic() + MIN_TIMEOUT_MS;
      // A renewal's time limit ends before the lease does. So a renewal that fails later than that was delayed by a
      // blocked event loop.
      const wasBlocked = clock.monotonic() > lease.expiresAt;
      if (lease.renewAt + REPEAT_MS >= lease.expiresAt) {
        this.#lose(lease, errorText(error), wasBlocked ? 'late' : 'failed');
      }
    }
    lease.renewal = undefined;
  }

  #lose(lease: Lease, why: string, cause: LossCause): void {
    lease.isLost = true;
    if (!this.#held.delete(lease)) return;
    const reason = `the lease of message ${lease.message.msgId} was lost: ${why}`;
    this.#client.logger.warn(`${this.#group}: ${reason}; another member may get it`);
    this.#lost(lease, reason, cause);
  }

  #settle(lease: Lease, failure: string, request: (timeoutMs: number) => Promise<void>): void {
    this.#track(
      this.release(lease).then(() => (lease.isLost ? undefined : this.repeat(lease, request))),
      `message ${lease.message.msgId} ${failure}, so it comes again when its lease expires`,
    );
  }

  #flush(): void {
    const now = this.#client.clock.monotonic();
    for (const leases of this.#done.values()) {
      const messages = leases.map(({ message }) => message);
      const late = leases.find(({ isLost, expiresAt }) => isLost || expiresAt < now);
      if (late !== undefined) {
        this.#client.logger.warn(
          `${this.#group}: message ${late.message.msgId} was done after its lease of ${this.#durationMs} ms had ` +
            'expired, and may come again; a lease cannot be renewed while the event loop is blocked',
        );
      }
      this.#track(
        this.repeat(leases.at(-1)!, (timeoutMs) => this.#protocol.ackAll(messages, timeoutMs)),
        `${messages.length} messages could not be acknowledged and come again`,
      );
    }
    this.#done.clear();
  }

  #track(request: Promise<void>, failure: string): void {
    this.#requests.add(
      request.catch((error) => this.#client.logger.warn(`${this.#group}: ${failure}: ${errorText(error)}`)),
    );
  }
}
