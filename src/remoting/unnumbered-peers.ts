// Version 0.11.0 has no protocol number, like all releases before it. A request does not tell its sender's version, and a
// broker tells its own only to users with Get on the cluster. In those cases, these signs show a peer before 0.11.0, in
// the requests that it would get wrong.
//
// Delete this file when 0.11.0 is no longer the previous release. Then every peer without a number is too old, and
// nobody needs the fields `asRanges`, `hasCheckedKeys`, `runsDepartures`, `withCounts` and `actionV2` any more.

import { RequestCode, ResponseCode } from './codes.ts';
import type { ExtFields, RemotingResponse, Request } from './types.ts';

/** Quotes inside a JSON string are escaped, so a user's text cannot imitate these beginnings of fields. */
function hasText(body: Uint8Array, text: string): boolean {
  return Buffer.from(body.buffer, body.byteOffset, body.length).includes(text);
}

export function isRequestBefore011(request: Request): boolean {
  const has = (field: string): boolean => request.header.get(field) !== undefined;
  switch (request.code) {
    case RequestCode.GANTRY_CHANGE_JOBS:
      // Its sender has not checked whether a key names unrelated jobs.
      return (has('key') || hasText(request.bodyCopy(), '"keys":["')) && !has('hasCheckedKeys');
    case RequestCode.GANTRY_GET_REPLAY_TARGET:
      // Its sender would not read which letters are settled, and would replay those again.
      return has('queueId') && !has('asRanges');
    default:
      return false;
  }
}

/** A replay before 0.11.0 takes any refusal of this request for "none is settled". Only a closed connection stops it. */
export function ignoresRefusal(code: number): boolean {
  return code === RequestCode.GANTRY_GET_REPLAY_TARGET;
}

export function isAnswerBefore011(code: number, asked: ExtFields | null, answer: RemotingResponse): boolean {
  const lacks = (field: string): boolean =>
    answer.code === ResponseCode.SUCCESS && !hasText(answer.body, `"${field}":`);
  switch (code) {
    case RequestCode.GANTRY_LIST_JOBS:
      return lacks('keyUses') || answer.remark === 'state must be running or waiting';
    case RequestCode.GANTRY_CHANGE_JOBS:
      // Such a broker does not know the field `actionV3`, and so has changed nothing.
      return answer.remark?.startsWith('action must be one of') === true && asked?.['actionV3'] !== undefined;
    case RequestCode.GANTRY_GET_REPLAY_TARGET:
      return asked?.['asRanges'] !== undefined && lacks('settled');
    default:
      return false;
  }
}
