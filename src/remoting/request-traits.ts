// Says what becomes of each kind of request when its connection is replaced (peer-link.ts). Any other request stays on
// the old connection until it is answered or times out, and later ones may overtake it.

import { RequestCode } from './codes.ts';

/** Requests of one sequence must reach the server in the order in which they were made. */
export type Sequence = 'sends' | 'locks' | 'offsets';

const SEQUENCES: ReadonlyMap<number, Sequence> = new Map([
  [RequestCode.SEND_MESSAGE, 'sends'],
  [RequestCode.SEND_MESSAGE_V2, 'sends'],
  [RequestCode.SEND_BATCH_MESSAGE, 'sends'],
  [RequestCode.LOCK_BATCH_MQ, 'locks'],
  [RequestCode.UNLOCK_BATCH_MQ, 'locks'],
  [RequestCode.UPDATE_CONSUMER_OFFSET, 'offsets'],
]);

export function sequenceOf(code: number): Sequence | undefined {
  return SEQUENCES.get(code);
}

const DLEDGER_HEART_BEAT = 51_002;

/** These are short and idempotent, and somebody waits for them. A pop is not among them, since it takes messages. */
const REPEATABLE: ReadonlySet<number> = new Set([
  RequestCode.PULL_MESSAGE,
  RequestCode.LITE_PULL_MESSAGE,
  RequestCode.NOTIFICATION,
  RequestCode.GET_ROUTEINFO_BY_TOPIC,
  RequestCode.QUERY_DATA_VERSION,
  RequestCode.CONTROLLER_GET_METADATA_INFO,
  RequestCode.CONTROLLER_GET_REPLICA_INFO,
  RequestCode.GANTRY_GET_STATE_CHANGES,
  DLEDGER_HEART_BEAT,
]);

/** Whether an open request is sent again on the new connection. */
export function isRepeatable(code: number): boolean {
  return REPEATABLE.has(code);
}

/**
 * Works like `isRepeatable`, for the first of several replacements in a row. A registration is idempotent too, but may be
 * long. On a link that is merely slow, each further repetition would be replaced in its turn.
 */
export function isRepeatableOnce(code: number): boolean {
  return isRepeatable(code) || code === RequestCode.REGISTER_BROKER;
}
