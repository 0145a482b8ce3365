// Refuses an answer that its receiver cannot take. RocketMQ's peers close the connection on a frame above 16 MiB, which
// tells nobody why, and fails all other requests on it. Whole tables of a large broker can be that long.
//
// - A pull or pop stops adding messages once its answer has 8 MiB, and a look-up by key returns the newest messages
//   that fit 15 MiB.
// - Any other answer that would exceed the limit is refused. Gantry's own commands read tables in pages.
// - A broker with more than 5,000 topics registers them in parts.

import { requestRow } from './request-table.ts';

/** Brokers and commands of Gantry take frames of this size from servers. */
export const MAX_TABLE_FRAME_BYTES: number = 256 * 1024 * 1024;

/** This much of a frame is left for the header. */
const HEADER_BYTES = 4096;

/** Returns why the answer to a request can't have this body, or undefined. `limit` is the longest frame of the peer. */
export function answerFault(code: number, body: Uint8Array, limit: number): string | undefined {
  if (body.length + HEADER_BYTES <= limit || requestRow(code).hasLongAnswer) return undefined;
  return `the answer to request ${code} has ${body.length} bytes, and a frame may have ${limit}. Ask for pages or for less, or raise gantryMaxAnswerBytes here and com.rocketmq.remoting.frameMaxLength at the receiver`;
}
