import { attempt } from '../../../common/index.ts';
import { EXPECTED_FIELD, type Expected, isExpected } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from './handler-registry.ts';

/** Returns what the preview of a request's action has shown. It is empty if there was no preview. */
export function expectedIn({ header }: Request): Expected {
  const expected: unknown = attempt(() => JSON.parse(header.get(EXPECTED_FIELD) ?? '{}'));
  if (isExpected(expected)) return expected;
  return refuse(ResponseCode.INVALID_PARAMETER, `${EXPECTED_FIELD} must be what a preview has returned`);
}
