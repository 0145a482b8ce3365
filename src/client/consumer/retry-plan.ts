// Decides what becomes of a message whose handler or listener has failed, and tells the program.
//
// The first retry of a new group can come a few seconds late, because its members must first find the retry topic.

import { errorText, shown, type Warn } from '../../common/index.ts';
import { lastErrorText } from '../../message/index.ts';
import type { Events } from '../connection/events.ts';
import { decisionIn, RETRY_DELAY } from '../message/handler-errors.ts';
import type { ReceivedMessage } from '../message/message-types.ts';

/** The delay of a retry in ms, at most 365 days, or a function that chooses it. With undefined, the default delay applies. */
export type RetryDelay = number | ((message: ReceivedMessage, error: unknown) => number | undefined);

/** How a call has failed. `error` is undefined if the listener returned a failure. */
export interface Failure {
  readonly error: unknown;
}

export interface RetryPlan {
  /** True if the message becomes a dead letter although it may have tries left. */
  readonly givesUp: boolean;
  readonly delayMs: number | undefined;
  readonly lastError: string | undefined;
}

export interface RetryPlannerOptions {
  readonly retryDelayMs: RetryDelay | undefined;
  readonly maxReconsumeTimes: number;
  /** True if failed messages are dropped, as those of a concurrent consumer that broadcasts are. */
  readonly drops: boolean;
  readonly events: Events;
  readonly warn: Warn;
}

const MAX_CAUSES = 3;

export class RetryPlanner {
  #options: RetryPlannerOptions;

  constructor(options: RetryPlannerOptions) {
    this.#options = options;
  }

  get maxReconsumeTimes(): number {
    return this.#options.maxReconsumeTimes;
  }

  setPolicy(maxReconsumeTimes: number, retryDelayMs: RetryDelay | undefined): void {
    this.#options = { ...this.#options, maxReconsumeTimes, retryDelayMs };
  }

  /**
   * The error's own decision comes first, then what the listener has set in its context, then the option. A
   * `delayLevel` other than 0 means that the listener has set it, and a negative level makes the message a dead letter.
   */
  plan(message: ReceivedMessage, { error }: Failure, delayLevel: number): RetryPlan {
    const { drops, events, maxReconsumeTimes } = this.#options;
    const thrown = decisionIn(error);
    const decision = (thrown?.only ?? message) === message ? thrown : undefined;
    const givesUp = decision === undefined ? delayLevel < 0 : decision.givesUp === true;
    const isLast = givesUp || message.reconsumeTimes >= maxReconsumeTimes;
    const outcome = drops ? 'dropped' : isLast ? 'deadLetter' : 'retry';
    const chosen =
      outcome === 'retry'
        ? (decision?.delayMs ?? (delayLevel === 0 ? this.#delayOf(message, error) : undefined))
        : undefined;
    const delayMs = chosen === undefined ? undefined : Math.ceil(chosen);
    events.emit('handlerFailed', { message, error, outcome, delayMs });
    return { givesUp, delayMs, lastError: error === undefined ? undefined : describeError(error) };
  }

  #delayOf(message: ReceivedMessage, error: unknown): number | undefined {
    const { retryDelayMs, warn } = this.#options;
    if (typeof retryDelayMs !== 'function') return retryDelayMs;
    try {
      const delayMs = retryDelayMs(message, error);
      if (delayMs === undefined || RETRY_DELAY.passes(delayMs)) return delayMs;
      // An async function may also reject, which would end the process.
      Promise.resolve(delayMs).catch(() => {});
      warn(`retryDelayMs returned ${shown(delayMs)} instead of ${RETRY_DELAY.allowed}, so the default delay applies`);
    } catch (thrown) {
      warn(`retryDelayMs failed, so the default delay applies: ${errorText(thrown)}`);
    }
    return undefined;
  }
}

/** Returns the name and message of an error and of its causes, without stacks. It never throws. */
export function describeError(error: unknown): string {
  const texts: string[] = [];
  try {
    for (let one = error; one !== undefined && texts.length <= MAX_CAUSES;) {
      // An error from another realm, as under Jest, is not an instance of Error.
      const { name, message, cause, errors } = (one ?? {}) as Record<string, unknown>;
      texts.push(typeof message === 'string' ? [name, message].filter(Boolean).join(': ') : errorText(one));
      // Node reports a refused connection to a host with several addresses as an AggregateError without a message.
      one = cause === undefined && name === 'AggregateError' && Array.isArray(errors) ? errors[0] : cause;
    }
  } catch {
    texts.push('something without a text');
  }
  return lastErrorText(texts.join('; caused by '));
}
