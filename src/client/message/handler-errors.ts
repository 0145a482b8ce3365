// The errors by which a handler decides what becomes of its message.

import { checkArgument, GantryError, is, type Rule } from '../../common/index.ts';

/** A program may load this package twice, as ESM and as CommonJS, so `instanceof` would miss some of these errors. */
const DECISION = Symbol.for('gantry.retryDecision');

/** A broker's timer keeps a retry for at most a day longer than this. */
const MAX_RETRY_DELAY_MS = 365 * 86_400_000;

export const RETRY_DELAY: Rule = {
  ...is.number(0),
  allowed: `a number of ms from 0 to ${MAX_RETRY_DELAY_MS} (365 days)`,
  passes: (value) => typeof value === 'number' && value >= 0 && value <= MAX_RETRY_DELAY_MS,
};

export interface RetryDecision {
  readonly givesUp?: boolean;
  readonly delayMs?: number;
  /** If this is set, the decision is about that message alone. */
  readonly only?: object | undefined;
}

export function decisionIn(error: unknown): RetryDecision | undefined {
  return (error as Record<symbol, RetryDecision | undefined> | null | undefined)?.[DECISION];
}

function decide(error: Error, decision: RetryDecision): void {
  Object.defineProperty(error, DECISION, { value: decision });
}

/**
 * A handler throws this if no retry can succeed. Its message becomes a dead letter at once. If a listener throws it, so
 * do all messages of that call.
 * @example throw new UnrecoverableError('the card is blocked', { cause });
 */
export class UnrecoverableError extends Error {
  /** `message` says why no retry can help, and `cause` is the original error. */
  constructor(message = 'the message cannot be processed', options?: { cause?: unknown }) {
    super(message, options);
    this.name = 'UnrecoverableError';
    decide(this, { givesUp: true });
  }
}

/**
 * A handler throws this to have its message tried again after `delayMs`. It counts as a try, like any other error.
 * @example throw new RetryLaterError(30_000, 'the bank limits our rate');
 */
export class RetryLaterError extends Error {
  /** The time until the next try, in ms. */
  readonly delayMs: number;

  /** @throws GantryError CONFIG_VALUE if the delay is negative, or longer than 365 days */
  constructor(delayMs: number, message = 'the message is to be tried again later', options?: { cause?: unknown }) {
    super(message, options);
    this.name = 'RetryLaterError';
    this.delayMs = checkArgument('delayMs', delayMs, RETRY_DELAY);
    decide(this, { delayMs });
  }
}

/** One thing that a schema finds wrong with a body. */
export interface BodyIssue {
  /** What is wrong, in the words of the schema. */
  readonly message: string;
  /** Where it is, as in `items.0.price`. It is empty for the body as a whole. */
  readonly path: string;
}

/**
 * A body does not match its schema. The code is MESSAGE. If a handler or listener lets this error through, the message
 * with that body becomes a dead letter at once.
 */
export class InvalidBodyError extends GantryError {
  /** Everything that the schema finds wrong. */
  readonly issues: readonly BodyIssue[];

  /** @param received the message whose body it is; none for a message that is about to be sent */
  constructor(issues: readonly BodyIssue[], received?: object) {
    const texts = issues.map(({ message, path }) => (path === '' ? message : `${path}: ${message}`));
    super('MESSAGE', `the body is invalid: ${texts.join('; ')}`);
    this.name = 'InvalidBodyError';
    this.issues = issues;
    if (received !== undefined) decide(this, { givesUp: true, only: received });
  }
}
