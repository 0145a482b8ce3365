// An operator's action carries what its preview has shown, and the broker holds the action to that. Only what the action
// depends on is compared, so the traffic of a busy group does not prevent it.
//
//   action on      it carries                      the broker
//   offsets        each queue's offset and target  never turns a skip into a repeat, or a repeat into a skip
//   jobs           their count, and a moment       changes no more of them, and none that was first delivered later
//   dead letters   the same                        changes no more of them, and none that was stored later
//   one message    its offset id                   refuses unless it still waits, or still blocks its queue
//
// RocketMQ ignores the field. So an operation whose preview is older than a moment also compares it with a fresh one,
// on all masters before it changes any.

/** This request field has an `Expected` as JSON. A broker that obeys it has the same field in the answer to a reset's preview. */
export const EXPECTED_FIELD = 'gantryExpected';

/** When a broker made a preview, by its own clock and log. */
export interface PreviewMoment {
  readonly atMs: number;
  readonly logEnd: number;
}

export type ExpectedMove = readonly [queueId: number, from: number, to: number];

/** What a preview has shown of one broker. */
export interface Expected {
  readonly moves?: readonly ExpectedMove[] | undefined;
  /**
   * A reset that drops retries must also move back a queue that has passed its target. A later message that has failed
   * there would otherwise lose its retry, and not be delivered again.
   */
  readonly dropsRetries?: boolean | undefined;
  /** The number of jobs that would change, and of the selected jobs that consumers had, which may fail at any time. */
  readonly count?: number | undefined;
  readonly running?: number | undefined;
  readonly moment?: PreviewMoment | undefined;
}

/** What a preview has shown, by the address of each master. */
export type Expectations = Readonly<Record<string, Expected>>;

export function isExpected(value: unknown): value is Expected {
  if (typeof value !== 'object' || value === null) return false;
  const { count = 0, moment = { atMs: 0, logEnd: 0 }, moves = [], running = 0 } = value as Expected;
  if (!Array.isArray(moves) || !moves.every((move) => Array.isArray(move) && move.length === 3)) return false;
  const numbers = [count, running, moment?.atMs, moment?.logEnd, ...moves.flat()];
  return numbers.every((one) => Number.isSafeInteger(one) && one >= 0);
}

/** What a reset would do in one queue now. */
export interface PresentMove {
  readonly queueId: number;
  readonly from: number;
  readonly to: number;
}

/**
 * Returns the new offsets by queue id, or the reason why the preview no longer holds. A queue is left out if the group has
 * meanwhile passed its target by itself, as it soon does in a queue in which it keeps up. But a reset to one named offset
 * is refused then, since it has no other purpose.
 */
export function targetsOf(
  present: readonly PresentMove[],
  { dropsRetries, moves = [] }: Expected,
  kind: 'offset' | 'time' | 'end',
): Map<number, number> | string {
  const shown = new Map(moves.map((move) => [move[0], move]));
  const targets = new Map<number, number>();
  for (const { from, queueId, to: presentTarget } of present) {
    // The preview has not shown a queue that the topic has gained since, or one that groups do not read.
    if (!shown.has(queueId)) continue;
    const [, shownFrom, shownTarget] = shown.get(queueId)!;
    // A time that was in the future at the preview now names a later message. Expired messages can't be repeated.
    const to = kind === 'end' ? presentTarget : Math.min(presentTarget, Math.max(shownTarget, from));
    const hasPassed = shownFrom <= shownTarget && from > to;
    const isPointless = kind === 'offset' && from !== shownFrom && shownFrom <= to && from >= to;
    if (from < Math.min(shownFrom, to) || isPointless) {
      return `the group has moved from offset ${shownFrom} to ${from} in queue ${queueId}`;
    }
    if (!hasPassed || dropsRetries) targets.set(queueId, to);
  }
  return targets;
}
