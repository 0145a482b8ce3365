// Takes the place of the store for the services of a slave that acts as master. Their messages go to other masters.
// They are numbered, and the numbers serve as positions in a log:
//
//   flushed                           committed                         wrote
//      │ some of these are set aside     │ these have not been tried yet  │
//
// A message that no master takes is set aside and tried again, and its service goes on. The service saves its progress
// only up to `flushed`, so the returning master delivers that message. The master then also repeats the later messages
// that were sent meanwhile.
//
// The check points and acknowledgements of pops are not set aside, because clients wait for them. If one is not taken,
// it is dropped with all that follows it, as in a truncation of the log.
//
// A popped message can be delivered again although it was acknowledged. This happens if its invisible time would have
// ended just when the slave began or stopped acting as master. The record of the pop and the record of the
// acknowledgement then go to different broker groups, and never meet.
//
// A retry under `enableRetryTopicV2` always waits for its own master, because a send to another master cannot name such
// a retry topic.

import { type BaseDependencies, errorText, type Findings, RETRY_MS, Rounds, sumBy } from '../../../../common/index.ts';
import { parsePropertyBytes } from '../../../../message/index.ts';
import {
  type AckTarget,
  PutMessageStatus,
  type PutRequest,
  type PutResult,
  type WaitLevel,
} from '../../../../store/index.ts';
import type { MessageSink } from '../../../base/own-log.ts';
import type { EscapedMessage } from './escape-sender.ts';

/** Positions begin above every real one, so that none is mistaken for a synced part of the store's log. */
const FIRST_POSITION = 2 ** 52;
/** These limits apply separately to the messages that wait for their first try and to those that are set aside. */
const MAX_MESSAGES = 4096;
const MAX_BYTES = 32 * 1024 * 1024;
const SENT_TOGETHER = 32;
/**
 * After a failure, the records of pops are refused this long. The pause is needed because a dead master stays in the
 * routes for a while.
 */
const POP_PAUSE_MS = 10_000;
const ENDED = 'this slave no longer acts as master';
const FINDING = 'message-not-taken';

export interface EscapeOptions extends BaseDependencies {
  readonly findings: Findings;
  /** What the messages are, such as "timed messages". */
  readonly name: string;
  readonly send: (message: EscapedMessage) => Promise<void>;
  /** Only the log of pops has this. */
  readonly pops?: {
    readonly isRecord: (topic: string) => boolean;
    /** Rejects if there is no other master that could take the records. */
    readonly findMaster: () => Promise<unknown>;
    /** Called when the messages from `end` on are dropped. */
    readonly truncated: (end: number) => void;
  };
}

interface Entry {
  readonly position: number;
  readonly message: EscapedMessage;
}

export class Escape implements MessageSink {
  /** Why the records of pops are refused at the moment. */
  popRefusal: string | undefined;
  readonly #options: EscapeOptions;
  readonly #firstTries: Rounds;
  readonly #laterTries: Rounds;
  readonly #untried = new Entries();
  readonly #aside = new Entries();
  /** Why the last message was not taken, for each topic that has messages set aside. */
  readonly #failures = new Map<string, string>();
  /** The first message that was not taken and is not kept here. Only the master can deliver it. */
  #firstDropped = Number.POSITIVE_INFINITY;
  #tried = FIRST_POSITION;
  #waiters: Array<{ readonly position: number; readonly target: AckTarget }> = [];
  readonly #sending = new Set<Promise<unknown>>();
  #popsPausedUntil = Number.NEGATIVE_INFINITY;

  constructor(options: EscapeOptions) {
    const { clock, logger } = options;
    this.#options = options;
    const rounds = { clock, logger, failure: `${options.name} cannot be handed over`, pauseMs: () => RETRY_MS };
    this.#firstTries = new Rounds({ ...rounds, work: () => this.#tryNew() });
    this.#laterTries = new Rounds({ ...rounds, work: () => this.#tryAgain() });
    void this.#laterTries.run();
  }

  get watermarks(): MessageSink['watermarks'] {
    const flushed = Math.min(this.#tried, this.#aside.list[0]?.position ?? this.#tried, this.#firstDropped);
    return { wrote: this.#tried + this.#untried.list.length, committed: this.#tried, flushed };
  }

  put(request: PutRequest, result: PutResult): void {
    const { topic, flag, sysFlag, bornTimestamp, reconsumeTimes } = request;
    const refusal = this.#refusalOf(topic);
    result.status = refusal === undefined ? PutMessageStatus.PUT_OK : PutMessageStatus.SERVICE_NOT_AVAILABLE;
    result.reason = refusal ?? '';
    if (refusal !== undefined) return;
    const body = Buffer.from(request.body.subarray(request.bodyStart, request.bodyEnd));
    const properties = parsePropertyBytes(request.properties, request.propertiesStart, request.propertiesEnd);
    const position = this.watermarks.wrote;
    result.wroteOffset = position;
    result.wroteBytes = 1;
    this.#untried.add({ position, message: { topic, flag, sysFlag, bornTimestamp, reconsumeTimes, body, properties } });
    if (this.#untried.list.length === 1) this.#options.clock.soon(() => void this.#firstTries.run());
  }

  /** Calls `target` once all messages before `position` are taken or set aside. */
  park(position: number, _level: WaitLevel, target: AckTarget): void {
    if (position <= this.#tried) target.settle(PutMessageStatus.PUT_OK, '');
    else if (position <= this.watermarks.wrote) this.#waiters.push({ position, target });
    else target.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, this.popRefusal ?? ENDED);
  }

  whenDurable(position: number, _flush: boolean, done: AckTarget['settle']): void {
    this.park(position, 'synced', { settle: done });
  }

  /** Waits for the sends that are under way. Whoever waits for later messages is told that they were not stored. */
  async stop(): Promise<void> {
    this.#firstTries.stop();
    this.#laterTries.stop();
    await Promise.all(this.#sending);
    this.#untried.removeIf(() => true);
    this.#release();
    this.#options.findings.clear(FINDING, this.#options.name);
  }

  #refusalOf(topic: string): string | undefined {
    if (this.#firstTries.stopped) return ENDED;
    if (this.#untried.isFull) return `${this.#untried.list.length} messages wait for other brokers`;
    return this.#options.pops?.isRecord(topic) ? this.popRefusal : undefined;
  }

  async #tryNew(): Promise<void> {
    while (!this.#firstTries.stopped && this.#untried.list.length > 0) {
      await this.#track(this.#tryFirst(this.#untried.list.slice(0, SENT_TOGETHER)));
    }
  }

  /**
   * If messages of the same topic are set aside already, a new message is set aside without being tried, so that it
   * doesn't overtake them.
   */
  async #tryFirst(entries: readonly Entry[]): Promise<void> {
    const { pops } = this.#options;
    const failures = await Promise.all(
      entries.map((entry) => this.#failures.get(entry.message.topic) ?? this.#send(entry)),
    );
    for (const [i, entry] of entries.entries()) {
      const failure = failures[i];
      if (failure !== undefined && pops?.isRecord(entry.message.topic)) return this.#dropUntried(failure);
      if (failure !== undefined) this.#setAside(entry, failure);
      this.#tried++;
    }
    this.#untried.removeIf(({ position }) => position < this.#tried);
    this.#release();
  }

  #dropUntried(failure: string): void {
    this.popRefusal = failure;
    this.#popsPausedUntil = this.#options.clock.monotonic() + POP_PAUSE_MS;
    // The dropped messages may include retries of popped messages, whose service has not asked for their outcome yet.
    // Noting the position keeps that service from saving progress beyond them.
    this.#firstDropped = Math.min(this.#firstDropped, this.#tried);
    this.#untried.removeIf(() => true);
    this.#options.pops?.truncated(this.#tried);
    this.#release();
  }

  #setAside(entry: Entry, failure: string): void {
    const { findings, name } = this.#options;
    if (this.#aside.isFull) this.#firstDropped = Math.min(this.#firstDropped, entry.position);
    else {
      this.#aside.add(entry);
      this.#failures.set(entry.message.topic, failure);
    }
    findings.raise({
      id: FINDING,
      subject: name,
      severity: 'warning',
      text:
        `Some ${name} are due, but must wait for the master. This slave is acting as ` +
        `master, and cannot forward them to another broker: ${failure}.`,
      advice:
        'Start the master again, or create the topic on another master. ' +
        'When the master returns, it delivers the messages that were due after these a second ' +
        'time.',
    });
  }

  async #tryAgain(): Promise<void> {
    const { clock, findings, name, pops } = this.#options;
    if (pops !== undefined && clock.monotonic() >= this.#popsPausedUntil) {
      const refusal = await pops.findMaster().then(() => undefined, errorText);
      if (clock.monotonic() >= this.#popsPausedUntil) this.popRefusal = refusal;
    }
    await this.#track(Promise.all([...this.#failures.keys()].map((topic) => this.#tryTopicAgain(topic))));
    if (this.watermarks.flushed === this.#tried) findings.clear(FINDING, name);
  }

  async #tryTopicAgain(topic: string): Promise<void> {
    // One message is sent as a trial, to find out whether a master now accepts this topic.
    for (let count = 1; !this.#laterTries.stopped; count = SENT_TOGETHER) {
      const entries = this.#aside.list.filter(({ message }) => message.topic === topic).slice(0, count);
      if (entries.length === 0) return void this.#failures.delete(topic);
      const failures = await Promise.all(entries.map((entry) => this.#send(entry)));
      const taken = new Set(entries.filter((_, i) => failures[i] === undefined));
      this.#aside.removeIf((entry) => taken.has(entry));
      if (taken.size < entries.length) return;
    }
  }

  /** Resolves with the reason if no master takes the message. */
  #send({ message }: Entry): Promise<string | undefined> {
    return this.#options.send(message).then(() => undefined, errorText);
  }

  /** Makes `stop` wait for `work`. */
  async #track(work: Promise<unknown>): Promise<void> {
    this.#sending.add(work);
    await work.finally(() => this.#sending.delete(work));
  }

  #release(): void {
    for (const { position, target } of this.#waiters.splice(0)) this.park(position, 'synced', target);
  }
}

/** Messages in the order of their positions, with a limit for their number and size. */
class Entries {
  list: Entry[] = [];
  #bytes = 0;

  get isFull(): boolean {
    return this.list.length >= MAX_MESSAGES || this.#bytes >= MAX_BYTES;
  }

  add(entry: Entry): void {
    this.list.push(entry);
    this.#bytes += entry.message.body.length;
  }

  removeIf(isDone: (entry: Entry) => boolean): void {
    this.list = this.list.filter((entry) => !isDone(entry));
    this.#bytes = sumBy(this.list, ({ message }) => message.body.length);
  }
}
