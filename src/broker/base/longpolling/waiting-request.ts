// What a request must offer so that it can wait in a WaitingRoom.

export interface WaitingRequest {
  /** False once the client's connection is closed. */
  readonly isWanted: boolean;
  /** Runs the request again. For each wait, either this or `forget` is called, once. */
  resume(): void;
  /** Drops the request without an answer. */
  forget(): void;
}

/** A pop or a notification. Its client sets the deadline. */
export interface PollingRequest extends WaitingRequest {
  /** The wall-clock time in ms by which the client expects an answer. */
  readonly deadline: number;
}

export interface PollingLimits {
  /** The limit for the requests in one room. */
  readonly maxPopPollingSize: number;
  /** A request is refused if more than this many are already waiting in its line. */
  readonly popPollingSize: number;
}

/** Whether a request was held, or else why not. RocketMQ calls this PollingResult. */
export const Polling = { HELD: 0, FULL: 1, TIMEOUT: 2, NOT_POLLING: 3 } as const;
export type Polling = (typeof Polling)[keyof typeof Polling];

/**
 * Returns the time at which a client sent a request. A time in the future counts as now, so a fast client clock doesn't
 * extend the wait.
 */
export function sentAt(bornTime: number, now: number): number {
  return bornTime === 0 ? now : Math.min(bornTime, now);
}
