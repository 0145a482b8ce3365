// A restore takes hours, and should outlast a short outage of the bucket.

import {
  BackOffs,
  backOffMs,
  type Clock,
  durationText,
  errorText,
  type Logger,
  pause,
  RateLimitedWarning,
} from '../../common/index.ts';
import { type Bucket, BucketError, faultOf, intercept } from '../target/index.ts';

/**
 * Returns a read-only view of `bucket` that retries for `patienceMs` while the bucket is unreachable. If the bucket has
 * never answered, the first failure is final, since a wrong address is more likely than an outage.
 */
export function patientReader(bucket: Bucket, patienceMs: number, deps: { clock: Clock; logger: Logger }): Bucket {
  const { clock, logger } = deps;
  const warnings = new RateLimitedWarning(clock, logger);
  let hasAnswered = false;
  const patiently = async <T>(request: () => Promise<T>): Promise<T> => {
    const giveUpAt = clock.monotonic() + patienceMs;
    for (let failures = 1; ; failures++) {
      try {
        const answer = await request();
        hasAnswered = true;
        return answer;
      } catch (error) {
        if (faultOf(error) !== 'away' || !hasAnswered || clock.monotonic() >= giveUpAt) throw error;
        warnings.warn('away', `${errorText(error)}; this is tried again for ${durationText(patienceMs)}`);
        await pause(clock, backOffMs(failures, BackOffs.STEADY));
      }
    }
  };
  return intercept(bucket, (request, operation) =>
    operation === 'get' || operation === 'list'
      ? patiently(request)
      : Promise.reject(new BucketError('refusing', 'a restore changes no bucket')),
  );
}
