// A restore takes hours, and should outlast a short outage of the bucket.

import { type Clock, durationText, errorText, type Logger, pause, SeldomWarning } from '../../common/index.ts';
import { type Bucket, BucketError, faultOf, intercept } from '../target/index.ts';

const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 8000;

/**
 * Returns a read-only view of `bucket` that retries for `patienceMs` while the bucket is unreachable. If the bucket has
 * never answered, the first failure is final, since a wrong address is more likely than an outage.
 */
export function patientReader(bucket: Bucket, patienceMs: number, deps: { clock: Clock; logger: Logger }): Bucket {
  const { clock, logger } = deps;
  const seldom = new SeldomWarning(clock, logger);
  let hasAnswered = false;
  const patiently = async <T>(request: () => Promise<T>): Promise<T> => {
    const giveUpAt = clock.monotonic() + patienceMs;
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(MAX_PAUSE_MS, 2 * pauseMs)) {
      try {
        const answer = await request();
        hasAnswered = true;
        return answer;
      } catch (error) {
        if (faultOf(error) !== 'away' || !hasAnswered || clock.monotonic() >= giveUpAt) throw error;
        seldom.warn('away', `${errorText(error)}; this is tried again for ${durationText(patienceMs)}`);
        await pause(clock, pauseMs);
      }
    }
  };
  return intercept(bucket, (request, operation) =>
    operation === 'get' || operation === 'list'
      ? patiently(request)
      : Promise.reject(new BucketError('refusing', 'a restore changes no bucket')),
  );
}
