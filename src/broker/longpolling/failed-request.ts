// The server answers a request whose handler throws. Pops and notifications may go on after their handler has returned,
// so they take that duty over from the server, and must answer their own errors.

import { errorText, type Logger, reportBroken } from '../../common/index.ts';

/**
 * Reports an error that has ended such a request, and returns the remark for its answer. A broken invariant stops the
 * broker; any other error is logged.
 */
export function reportFailure(logger: Logger, what: string, error: unknown): string {
  if (reportBroken(logger, error)) return logger.failStop!.failure!.message;
  logger.error(`${what} failed: ${errorText(error)}`);
  return errorText(error);
}
