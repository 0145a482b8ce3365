// The pauses between the attempts at a message, as a group defines them. RocketMQ calls this GroupRetryPolicy.

/** The pauses of RocketMQ's CustomizedRetryPolicy. */
const STEPS_MS = [1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200].map(
  (seconds) => seconds * 1000,
);
/** The defaults of RocketMQ's ExponentialRetryPolicy. */
export const EXPONENTIAL: Exponential = { initial: 5000, max: 7_200_000, multiplier: 2 };
/** An exponential pause stops growing after this many failures. */
export const MAX_FITTED_PAUSES = 64;

export type Exponential = { readonly initial: number; readonly max: number; readonly multiplier: number };

interface Group {
  readonly groupRetryPolicy: {
    readonly type: string;
    readonly exponential?: Exponential;
    readonly customizedNext?: readonly number[];
  };
}

/**
 * Returns the pause after a failure, if the message has failed `failures` times before. The Java client chooses the
 * same pause.
 */
export function retryDelayMs(group: Group, failures: number): number {
  const { exponential = EXPONENTIAL, type } = group.groupRetryPolicy;
  if (type === 'EXPONENTIAL') return pauseOf(exponential, failures);
  const steps = stepsOf(group);
  return steps[Math.min(failures, steps.length - 1)]!;
}

export function stepsOf({ groupRetryPolicy: { customizedNext } }: Group): readonly number[] {
  return customizedNext?.length ? customizedNext : STEPS_MS;
}

export function pauseOf({ initial, max, multiplier }: Exponential, failures: number): number {
  return Math.min(max, initial * multiplier ** Math.min(failures, MAX_FITTED_PAUSES));
}

/** Returns a group's pauses, of which the last is repeated, or undefined if it has the default ones. */
export function ownRetryDelays(group: Group): readonly number[] | undefined {
  if (group.groupRetryPolicy.type === 'EXPONENTIAL') {
    return [...new Set(Array.from({ length: MAX_FITTED_PAUSES }, (_, failures) => retryDelayMs(group, failures)))];
  }
  const steps = stepsOf(group);
  return steps === STEPS_MS || steps.join() === STEPS_MS.join() ? undefined : steps;
}
