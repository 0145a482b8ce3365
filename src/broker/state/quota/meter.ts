// Measures what one topic, group or user sends or receives against its limits. It is a token bucket in the form of the
// generic cell rate algorithm: each message moves a point in time forward, and the next one may pass when that time has
// come. So a batch of any size can pass, and those after it wait until it is paid for.

import type { QuotaUse } from '../../../protocol/index.ts';
import { DEFAULT_BURST_MS, ratesText } from '../../../protocol/quotas/index.ts';

/** A resource counts as limited for this long after a request of it was held back. */
export const LIMITED_MS = 15_000;

/** All times are those of the monotonic clock. */
export class Meter {
  readonly resource: string;
  readonly action: QuotaUse['action'];
  /** Both are 0 for no limit. */
  msPerMessage = 0;
  msPerByte = 0;
  /** The size of the bucket: unused quota is saved up for this long. */
  burstMs: number = DEFAULT_BURST_MS;
  text = '';
  delayed = 0;
  refused = 0;
  limitedAtMs: number = Number.NEGATIVE_INFINITY;
  #messagesPaidMs = Number.NEGATIVE_INFINITY;
  #bytesPaidMs = Number.NEGATIVE_INFINITY;

  constructor(resource: string, action: QuotaUse['action']) {
    this.resource = resource;
    this.action = action;
  }

  get hasLimit(): boolean {
    return this.msPerMessage > 0 || this.msPerByte > 0;
  }

  /** A changed limit forgives the debt that was run up under the old one. */
  setRates(messages: number, bytes: number, nowMs: number): void {
    if (1000 / messages !== this.msPerMessage) this.#messagesPaidMs = Math.min(this.#messagesPaidMs, nowMs);
    if (1000 / bytes !== this.msPerByte) this.#bytesPaidMs = Math.min(this.#bytesPaidMs, nowMs);
    this.msPerMessage = 1000 / messages;
    this.msPerByte = 1000 / bytes;
    if (!this.hasLimit) return;
    this.text = `${this.resource} (${ratesText(messages, bytes)} ${this.action === 'send' ? 'sent' : 'delivered'})`;
  }

  /** Returns how long the next message must wait. It is 0 or less if it may pass now. */
  waitMs(nowMs: number): number {
    return Math.max(this.#messagesPaidMs, this.#bytesPaidMs) - nowMs;
  }

  take(messages: number, bytes: number, nowMs: number): void {
    const earliest = nowMs - this.burstMs;
    this.#messagesPaidMs = Math.max(this.#messagesPaidMs, earliest) + messages * this.msPerMessage;
    this.#bytesPaidMs = Math.max(this.#bytesPaidMs, earliest) + bytes * this.msPerByte;
  }

  /** Corrects an earlier `take` by these amounts, which may be negative. */
  correct(messages: number, bytes: number): void {
    this.#messagesPaidMs += messages * this.msPerMessage;
    this.#bytesPaidMs += bytes * this.msPerByte;
  }

  isLimited(nowMs: number): boolean {
    return nowMs - this.limitedAtMs < LIMITED_MS && (this.hasLimit || this.action === 'connect');
  }

  use(nowMs: number): QuotaUse {
    const { action, delayed, refused, resource, text } = this;
    return { resource, action, text, delayed, refused, isLimited: this.isLimited(nowMs) };
  }
}
