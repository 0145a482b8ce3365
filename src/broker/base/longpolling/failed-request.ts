// The server answers a request whose handler throws. Pops and notifications may go on after their handler has returned,
// so they take that duty over from the server, and must answer their own errors.

import { errorText, type FailStop, GantryError, type Logger, reportBroken } from '../../../common/index.ts';

/**
 * Reports an error that has ended such a request, and returns the remark for its answer. A broken invariant stops the
 * broker. A failure of the bucket recurs with each retry, and is a finding already. Any other error is logged.
 */
export function reportFailure(logger: Logger, failStop: FailStop, what: string, error: unknown): string {
  if (reportBroken(failStop, error)) return failStop.failure!.message;
  if (!(error instanceof GantryError && error.code === 'BUCKET')) logger.error(`${what} failed: ${errorText(error)}`);
  return errorText(error);
}
