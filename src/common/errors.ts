// Operating failures are one family with stable codes; match on `code`, never on the text.
// Expected outcomes (a put refused, nothing to pull) are values, and broken invariants are assertions (assert.ts).

/** Lists every code that a GantryError can carry, with what it means. */
export const ErrorCode = {
  NUMBER_RANGE: 'a 64-bit value is outside the exact range of a number',
  IO: 'the operating system refused a file operation',
  DISK_FULL: 'no space left on the device',
  FSYNC_FAILED: 'a sync of the CommitLog failed; the store takes no more writes',
  STORE_LOCKED: 'another process holds the store',
  STORE_FILE_SIZE: "a store file's length differs from the configured size",
  STORE_DAMAGED: 'a store file is damaged in a way that the start may not repair by itself',
  REMOVED: 'a message was removed by retention while it was being read',
  OFFSET_RANGE: 'a read needs an offset that has expired, or that lies beyond the end of its queue',
  CONFLICT: 'a condition of a commit does not hold; nothing was stored',
  STORE_CLOSED: 'the store is closed',
  STORE_UNWRITABLE: 'the store directory cannot be written',
  BUCKET: 'the bucket is away, full or refusing, or an object in it is missing or damaged',
  CONFIG_FILE: 'a configuration or state file cannot be read',
  CONFIG_VALUE: 'a setting has a value that is not allowed',
  CONFIG_UNSUPPORTED: 'a setting asks for something that is not supported and may not be ignored',
  PORT_TAKEN: 'a listening port is in use',
  ADDRESS: 'an address cannot be used',
  FRAME: 'a peer sent a frame that cannot be decoded',
  HEADER: 'a request header field is missing or cannot be read',
  JSON: 'a text that should be JSON is not',
  SUBSCRIPTION: 'a subscription expression cannot be understood',
  BODY: 'a request body is missing or cannot be read',
  MESSAGE: 'a message cannot be encoded or decoded',
  REMOTING_CONNECT: 'no connection to the peer',
  REMOTING_TIMEOUT: 'the peer did not answer in time',
  REMOTING_CLOSED: 'the connection was closed before the answer came',
  RESPONSE: 'the peer answered with an error code',
  NO_ROUTE: 'no route to the topic',
  CLIENT_STATE: 'the client is not in a state that allows this call',
  INVARIANT: 'Gantry found its own state wrong, which is a bug; this broker, store or client does no more work',
} as const;

export type ErrorCode = keyof typeof ErrorCode;

/** Tells failures apart that share a code, so that no branch has to read the message. */
export type ErrorDetail =
  | 'connect-failed'
  | 'connect-timeout'
  | 'tls-failed'
  | 'tls-timeout'
  | 'lookup-failed'
  | 'jobs-uncounted'
  | 'jobs-unsupported'
  | 'group-pulls';

/** Gives an error its detail, which is not enumerable. */
export function withDetail(error: GantryError, detail: ErrorDetail | undefined): GantryError {
  return Object.defineProperty(error, 'detail', { value: detail });
}

/** Reports an operating failure. `code` is stable. If `responseCode` is set, a remoting client is answered with it. */
export class GantryError extends Error {
  /** The kind of failure. Compare this, since the text of the message may change. */
  readonly code: ErrorCode;
  /** The response code of RocketMQ's protocol, if the failure has one. */
  readonly responseCode: number | undefined;
  /** @internal */
  declare readonly detail?: ErrorDetail;

  /** Makes an error with this code, for instance for a mock in a test. */
  constructor(code: ErrorCode, message: string, options: { cause?: unknown; responseCode?: number } = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.name = 'GantryError';
    this.code = code;
    this.responseCode = options.responseCode;
  }
}

/** Returns the text of anything that was thrown, for one log line. */
export function errorText(error: unknown): string {
  if (error instanceof Error) return error.message;
  try {
    return String(error);
  } catch {
    return 'something without a text';
  }
}

/** Runs all steps of a stack, newest first, and returns their failures in that order instead of throwing them. */
export function unwind(steps: AsyncDisposableStack): Promise<unknown[]> {
  const failuresIn = (error: unknown): unknown[] =>
    error instanceof SuppressedError ? [...failuresIn(error.suppressed), error.error] : [error];
  return steps.disposeAsync().then(() => [], failuresIn);
}

/** Returns what `work` returns, or undefined if it throws. For failures that nobody needs to hear of. */
export function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

/** Like `attempt`, but only for operating failures. Other errors are bugs, and are thrown on. */
export function unlessFailing<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch (error) {
    if (error instanceof GantryError) return undefined;
    throw error;
  }
}

/** Whether an error or a warning quotes the response code NO_PERMISSION. A logger gets only the text. */
export function namesDenial(text: string): boolean {
  return text.includes(' answered 16 NO_PERMISSION');
}
