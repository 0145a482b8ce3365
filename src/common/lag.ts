// Describes how far a consumer group is behind, in one queue or in many.

/** Counts the messages that a group has not finished. */
export interface Lag {
  /** The sum of `ready` and `inFlight`. */
  readonly lag: number;
  /** This is set if the group's filter was applied only to a sample of the messages. */
  readonly isEstimate?: true;
  /** These messages are not delivered yet. */
  readonly ready: number;
  /** These messages are delivered, but not committed or acknowledged. */
  readonly inFlight: number;
  /**
   * These messages have failed, and wait for their next attempt. Popped ones are part of `inFlight`, and pulled ones
   * are not part of the lag. The field is absent if there are none.
   */
  readonly retrying?: number;
  /**
   * The age of the oldest of them. That of a pulled one counts from its failure. The field is absent if no age is known,
   * as for pulled ones that wait in the timer.
   */
  readonly retryingMs?: number;
  /** The age of the oldest message that is ready or with a consumer, or 0 if there is none. */
  readonly lagMs: number | undefined;
  /** The age of the oldest ready message, or 0 if there is none. */
  readonly readyMs: number | undefined;
}

/**
 * A queue counts as not being read if it has a message of this age that nobody has asked for. Clients look for new
 * queues at this interval, so they would have found it by then.
 */
export const NOT_READ_MS = 30_000;

export function totalLag(parts: readonly Lag[]): Lag {
  const ready = parts.reduce((sum, part) => sum + part.ready, 0);
  const inFlight = parts.reduce((sum, part) => sum + part.inFlight, 0);
  const retrying = parts.reduce((sum, part) => sum + (part.retrying ?? 0), 0);
  const retryingMs = oldest(parts, 'retryingMs') ?? 0;
  const ages = {
    lagMs: oldest(parts, 'lagMs'),
    readyMs: oldest(parts, 'readyMs'),
    ...(retryingMs > 0 && { retryingMs }),
  };
  const estimate = parts.some(({ isEstimate }) => isEstimate) && ({ isEstimate: true } as const);
  return { lag: ready + inFlight, ready, inFlight, ...estimate, ...(retrying > 0 && { retrying }), ...ages };
}

type Ages = Pick<Lag, 'lagMs' | 'retrying'> & { readonly retryingMs?: number | undefined };

/** Returns the age of the oldest unfinished message. `lagMs` leaves out retries, since they don't make a group late. */
export function oldestMs({ lagMs, retrying = 0, retryingMs }: Ages): number | undefined {
  if (retrying === 0 || lagMs === undefined) return lagMs;
  return lagMs === 0 ? retryingMs : Math.max(lagMs, retryingMs ?? 0);
}

/** Returns the highest age. If all known ages are 0 and some age is unknown, the result is unknown rather than 0. */
function oldest(parts: readonly Lag[], age: 'lagMs' | 'readyMs' | 'retryingMs'): number | undefined {
  const max = parts.reduce((ms, part) => Math.max(ms, part[age] ?? 0), 0);
  return max === 0 && parts.some((part) => part[age] === undefined) ? undefined : max;
}

/** How a group is doing. The worst state comes first, and is that of a group whose brokers disagree. */
export const GROUP_STATES = [
  'stuck',
  'failing',
  'falling-behind',
  'suspended',
  'unknown',
  'keeping-up',
  'offline',
] as const;

export type GroupState = (typeof GROUP_STATES)[number];

/** A client connects only to the brokers of its topics, so a group is offline only if all brokers say so. */
export function worstState(states: ReadonlyArray<GroupState | undefined>): GroupState {
  return GROUP_STATES.find((state) => states.some((one = 'unknown') => one === state)) ?? 'offline';
}
