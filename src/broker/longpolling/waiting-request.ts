// What all requests that wait for a message have in common. (Long polling: the broker answers when a message arrives or when time
// is up.)
//
// Each kind waits in its own class, because an arrival wakes different requests:
//   PullRequestHold  pulls: all that wait for the queue, since a pull takes nothing away from the others
//   PopLongPolling   pops: one of the group, since others no longer see a popped message; also notifications
//   LiteHold         pops of lite topics: one of the client that has the event

/** RocketMQ: a pop is answered this many ms before its deadline, so that the client doesn't give up first. */
export const EARLY_MS = 50;

export interface WaitingRequest {
  /** False once the client's connection is closed. */
  readonly isWanted: boolean;
  /** Runs the request again. For each wait, either this or `forget` is called, once. */
  resume(): void;
  /** Drops the request without an answer. */
  forget(): void;
}

/** RocketMQ: PollingResult. */
export const Polling = { HELD: 0, FULL: 1, TIMEOUT: 2, NOT_POLLING: 3 } as const;
export type Polling = (typeof Polling)[keyof typeof Polling];

/** Ends a wait: runs the request again if its client is still connected. */
export function endWait(request: WaitingRequest): void {
  if (request.isWanted) request.resume();
  else request.forget();
}

/**
 * When a client sent a request. A time in the future counts as now, so a fast client clock doesn't extend the wait.
 */
export function sentAt(bornTime: number, now: number): number {
  return bornTime === 0 ? now : Math.min(bornTime, now);
}
