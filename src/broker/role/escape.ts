// Takes the place of the store for the services of a slave that acts as master. Their messages are numbered, and the
// numbers serve as positions in the log. A message is durable once another broker has stored it and all before it.

import { type Clock, errorText, type Logger } from '../../common/index.ts';
import { parsePropertyBytes } from '../../message/index.ts';
import { type AckTarget, PutMessageStatus, type PutRequest, type PutResult } from '../../store/index.ts';
import type { MessageSink } from '../own-log.ts';
import type { EscapedMessage } from './escape-sender.ts';
import { Rounds } from './rounds.ts';

/** Above every real position, so that no number is mistaken for a synced part of the store's log. */
const FIRST_POSITION = 2 ** 52;
const MOST_WAITING = 4096;
const MOST_WAITING_BYTES = 32 * 1024 * 1024;
const SENT_TOGETHER = 32;
const RETRY_MS = 1000;
const ENDED = 'this slave no longer acts as master';

export class Escape implements MessageSink {
  readonly #clock: Clock;
  readonly #send: (message: EscapedMessage) => Promise<void>;
  readonly #failsFast: boolean;
  readonly #rounds: Rounds;
  readonly #queue: Array<{ readonly message: EscapedMessage; isSent: boolean }> = [];
  #waiters: Array<{ readonly position: number; readonly target: AckTarget }> = [];
  #sent = FIRST_POSITION;
  #bytes = 0;
  #sending: Promise<unknown> = Promise.resolve();
  /** Why the last send failed; set only with `failsFast`. */
  #failure: string | undefined;
  #ended = false;

  /** `failsFast`: new messages are refused while an earlier one can't be sent. */
  constructor(clock: Clock, logger: Logger, send: (message: EscapedMessage) => Promise<void>, failsFast: boolean) {
    this.#failsFast = failsFast;
    this.#clock = clock;
    this.#send = send;
    const failure = 'a message cannot be handed to another broker';
    this.#rounds = new Rounds({ clock, logger, failure, work: () => this.#drain(), pauseMs: () => RETRY_MS });
  }

  get watermarks(): MessageSink['watermarks'] {
    return { committed: this.#sent, flushed: this.#sent };
  }

  put(request: PutRequest, result: PutResult): void {
    const refusal = this.#refusal;
    result.status = refusal === undefined ? PutMessageStatus.PUT_OK : PutMessageStatus.SERVICE_NOT_AVAILABLE;
    result.reason = refusal ?? '';
    if (refusal !== undefined) return;
    const { topic, flag, sysFlag, bornTimestamp, reconsumeTimes } = request;
    const body = Buffer.from(request.body.subarray(request.bodyStart, request.bodyEnd));
    const properties = parsePropertyBytes(request.properties, request.propertiesStart, request.propertiesEnd);
    const message = { topic, flag, sysFlag, bornTimestamp, reconsumeTimes, body, properties };
    result.wroteOffset = this.#sent + this.#queue.length;
    result.wroteBytes = 1;
    this.#bytes += body.length;
    if (this.#queue.push({ message, isSent: false }) === 1) this.#clock.soon(() => void this.#rounds.run());
  }

  park(position: number, _wait: boolean, target: AckTarget): void {
    if (position <= this.#sent) target.settle(PutMessageStatus.PUT_OK, '');
    else if (this.#ended) target.settle(PutMessageStatus.SERVICE_NOT_AVAILABLE, ENDED);
    else this.#waiters.push({ position, target });
  }

  whenDurable(position: number, wait: boolean, done: AckTarget['settle']): void {
    this.park(position, wait, { settle: done });
  }

  /** Waits for the sends that are under way. Whoever waits for later messages is told that they were not stored. */
  async stop(): Promise<void> {
    this.#rounds.stop();
    await this.#sending;
    this.#ended = true;
    this.#release();
  }

  get #refusal(): string | undefined {
    if (this.#rounds.stopped) return ENDED;
    const isFull = this.#queue.length >= MOST_WAITING || this.#bytes >= MOST_WAITING_BYTES;
    return isFull ? `${this.#queue.length} messages wait for other brokers` : this.#failure;
  }

  /** After a failure, the rest of that topic waits for the next round. Other topics pass it. */
  async #drain(): Promise<void> {
    const failures = new Map<string, unknown>();
    while (!this.#rounds.stopped) {
      const ready = this.#queue.filter(({ isSent, message }) => !isSent && !failures.has(message.topic));
      if (ready.length === 0) break;
      this.#sending = Promise.all(
        ready.slice(0, SENT_TOGETHER).map(async (entry) => {
          try {
            await this.#send(entry.message);
            entry.isSent = true;
          } catch (error) {
            failures.set(entry.message.topic, error);
          }
        }),
      );
      await this.#sending;
      const [error] = failures.values();
      if (this.#failsFast) this.#failure = error === undefined ? undefined : errorText(error);
      this.#release();
    }
    if (failures.size > 0) throw failures.values().next().value;
  }

  #release(): void {
    while (this.#queue[0]?.isSent) {
      this.#bytes -= this.#queue.shift()!.message.body.length;
      this.#sent++;
    }
    for (const { position, target } of this.#waiters.splice(0)) this.park(position, true, target);
  }
}
