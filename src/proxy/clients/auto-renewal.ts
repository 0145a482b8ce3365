// Extends the invisible time of messages while a connected push consumer works on them. The client keeps using its
// first receipt handle. RocketMQ calls this DefaultReceiptHandleManager.
//
// A renewal keeps a message invisible for at most `defaultInvisibleTimeMills` after the client's last call. So the
// messages of a client that was killed come back within that time. In RocketMQ, a single renewal can last up to an
// hour.

import {
  durationText,
  errorText,
  InTurns,
  newMap,
  RateLimitedWarning,
  setNewest,
  type Timer,
} from '../../common/index.ts';
import { retryDelayMs } from '../../protocol/index.ts';
import { readHandle, visibleAt } from '../messages/receipt-handles.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import type { ClientSession } from './client-session.ts';
import type { ClientsDependencies } from './client-sessions.ts';
import { UNKNOWN_GROUP } from './client-settings.ts';
import { changeInvisibleTime, type Held } from './held-messages.ts';

/** The log names a client that has had a message for this long. `gantry doctor` does so from the same age on. */
const HANGING_MS = 60_000;
/** This many failures of each client are remembered. By default, Java's client holds no more messages at a time. */
const MAX_REPORTS = 1024;
/** For this many messages of each client, the handle is remembered that it got when it asked for more time. */
const MAX_EXTENDED = 1024;

export interface Taken {
  readonly held: Held;
  /** The number of earlier failures. It is set only if the message was being renewed. */
  readonly failures?: number;
}

interface Renewed {
  /** The message, with its newest handle. */
  held: Held;
  readonly failures: number;
  /** The monotonic time at which the client got the message. */
  readonly since: number;
  tries: number;
  /** The renewal in progress. It replaces the handle. */
  renewing?: Promise<void> | undefined;
}

/** A failure that a client has reported. It repeats the call if it gets an error or no answer in time. */
interface Report {
  readonly taken: Taken | Promise<Taken>;
  /** Resolves to the handle of the waiting message. */
  readonly answer: Promise<string>;
}

/**
 * Holds the messages of one client, keyed by `keyOf`. The key uses a message's first handle, which is the one that the
 * client has.
 */
type OfClient = Map<string, Renewed>;

export class AutoRenewal {
  readonly #deps: ClientsDependencies;
  readonly #clients = new Map<ClientSession, OfClient>();
  readonly #reports = new WeakMap<ClientSession, Map<string, Report>>();
  /** The newest handles of messages that are not renewed, by `keyOf` the handle that the client has sent. */
  readonly #extended = new WeakMap<ClientSession, Map<string, string>>();
  readonly #timer: Timer;
  readonly #scanning: InTurns;
  readonly #warnings: RateLimitedWarning;

  constructor(deps: ClientsDependencies) {
    const { clock, config, logger } = deps;
    this.#deps = deps;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#scanning = new InTurns(clock);
    this.#timer = clock.every(
      config.renewSchedulePeriodMillis,
      () => this.#scanning.isBusy || this.#scanning.run(this.#scan()),
    );
  }

  /** Begins to renew a message that has failed `failures` times before. */
  add(session: ClientSession, held: Held, failures: number): void {
    const messages = this.#clients.getOrInsertComputed(session, newMap);
    const entry = { held, failures, since: this.#deps.clock.monotonic(), tries: 0 };
    messages.set(keyOf(held), entry);
  }

  /** Stops renewing a message, and returns its current handle: immediately, or after the renewal that is under way. */
  take(session: ClientSession, held: Held): Taken | Promise<Taken> {
    const messages = this.#clients.get(session);
    if (messages === undefined) return this.#unrenewed(session, held);
    const key = keyOf(held);
    const entry = messages.get(key);
    messages.delete(key);
    return entry?.renewing?.then(() => entry) ?? entry ?? this.#unrenewed(session, held);
  }

  /**
   * The C# client keeps its first handle after it has asked for more time. The broker follows such a handle, but the proxy
   * refuses one that has expired, and so must know its successor.
   */
  #unrenewed(session: ClientSession, held: Held): Taken {
    const extended = this.#extended.get(session);
    const isExpired = extended !== undefined && visibleAt(held.handle) <= this.#deps.clock.now();
    const newest = isExpired ? extended.get(keyOf(held)) : undefined;
    return { held: newest === undefined ? held : { ...held, handle: readHandle(newest) } };
  }

  async #extend(session: ClientSession, held: Held, change: (taken: Taken) => Promise<string>): Promise<string> {
    const key = keyOf(held);
    const newest = await change(this.#unrenewed(session, held));
    const extended = this.#extended.getOrInsertComputed(session, newMap);
    setNewest(extended, key, newest, MAX_EXTENDED);
    return newest;
  }

  /**
   * Works like `take`, and calls `change` to set the invisible time that a client has asked for. The client still has
   * only its first handle if it repeats the call. So a repetition gets the earlier answer, and only after an error is
   * the change made again, with the same newest handle. Otherwise the message would wait for two retries.
   */
  report(
    session: ClientSession,
    held: Held,
    askedMs: number,
    change: (taken: Taken) => Promise<string>,
  ): Promise<string> {
    const key = `${askedMs} ${keyOf(held)}`;
    const reports = this.#reports.get(session);
    const earlier = reports?.get(key);
    if (earlier === undefined && !this.#clients.get(session)?.has(keyOf(held)))
      return this.#extend(session, held, change);
    const taken = earlier?.taken ?? this.take(session, held);
    const attempt = async (): Promise<string> => await change(await taken);
    const answer = earlier?.answer.catch(attempt) ?? attempt();
    const kept = reports ?? new Map<string, Report>();
    this.#reports.set(session, kept);
    setNewest(kept, key, { taken, answer }, MAX_REPORTS);
    return answer;
  }

  countOf(session: ClientSession, group: string): number {
    let count = 0;
    for (const { held } of this.#clients.get(session)?.values() ?? []) if (held.group === group) count++;
    return count;
  }

  /** Releases the messages of a client that is gone, without counting an attempt. Resolves when all are sent. */
  async release(session: ClientSession): Promise<void> {
    const { invisibleTimeMillisWhenClear } = this.#deps.config;
    const messages = this.#clients.get(session);
    this.#clients.delete(session);
    for (const entry of messages?.values() ?? []) {
      if (entry.renewing !== undefined) await entry.renewing;
      void changeInvisibleTime(this.#deps, session, entry.held, invisibleTimeMillisWhenClear, true).catch(() => {});
    }
  }

  close(): void {
    this.#timer.cancel();
    this.#scanning.stop();
  }

  *#scan(): Generator<void, void> {
    const soon = this.#deps.clock.now() + this.#deps.config.renewAheadTimeMillis;
    for (const [session, messages] of this.#clients) {
      if (messages.size === 0) this.#clients.delete(session);
      // The messages of a silent client are not renewed, but stay in the list in case it returns before they expire.
      if (session.isSilent) continue;
      this.#warnIfHanging(session, messages.values().next().value);
      for (const [key, entry] of messages) {
        if (visibleAt(entry.held.handle) <= soon) entry.renewing ??= this.#renew(session, messages, key, entry);
        yield;
        // The client may have left meanwhile, and its messages are then being given back.
        if (this.#clients.get(session) !== messages) break;
      }
    }
  }

  #warnIfHanging({ clientId }: ClientSession, oldest: Renewed | undefined): void {
    const ms = this.#deps.clock.monotonic() - (oldest?.since ?? Number.POSITIVE_INFINITY);
    if (ms < HANGING_MS) return;
    const { group, messageId, topic } = oldest!.held;
    this.#warnings.warn(
      group,
      `the gRPC client ${clientId} of group ${group} has had message ${messageId} of ${topic} for ${durationText(ms)}; look for a listener that hangs`,
    );
  }

  async #renew(session: ClientSession, messages: OfClient, key: string, entry: Renewed): Promise<void> {
    const { held } = entry;
    const isOver = this.#deps.clock.monotonic() - entry.since >= this.#deps.config.renewMaxTimeMillis;
    try {
      const group = isOver ? ((await this.#deps.brokers.group(held.group)) ?? UNKNOWN_GROUP) : UNKNOWN_GROUP;
      const ms = isOver ? retryDelayMs(group, entry.failures) : this.#renewalMs(session);
      entry.held = { ...held, handle: readHandle(await changeInvisibleTime(this.#deps, session, held, ms, false)) };
      entry.tries = 0;
      if (isOver) messages.delete(key);
    } catch (error) {
      this.#deps.logger.warn(`message ${held.messageId} of ${held.group} gets no more time: ${errorText(error)}`);
      const isFinal = error instanceof ProxyError || ++entry.tries >= this.#deps.config.maxRenewRetryTimes;
      if (isFinal) messages.delete(key);
    } finally {
      entry.renewing = undefined;
    }
  }

  /** Returns the length of the next renewal, which lasts at least until the next scan. */
  #renewalMs({ silentMs }: ClientSession): number {
    const { defaultInvisibleTimeMills, renewAheadTimeMillis, renewSchedulePeriodMillis } = this.#deps.config;
    return Math.round(Math.max(defaultInvisibleTimeMills - silentMs, renewAheadTimeMillis + renewSchedulePeriodMillis));
  }
}

/** Each delivery of a message has a different handle. */
function keyOf({ group, handle, messageId }: Held): string {
  return `${group} ${messageId.toString()} ${handle.text}`;
}
