// Decides which jobs `gantry reset --drop-retries` means: the unordered jobs whose messages were first popped before the
// reset. A message that was popped after the reset is a new failure, which must keep its retry.
//
// In one case, an old job can remain without the command reporting it. This needs three things together: the job's
// first attempt is running during the reset, the job fails with a retry delay that is shorter than one pass of the
// command, and the reset also delivers the job's message again. The broker then can't tell the old job's retry from a
// retry of the new delivery.

import { isRetryTopic } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageOf, type ReadContext } from '../../consume/pending/found-job.ts';
import type { FoundJob } from '../../consume/pending/job-list.ts';
import { type Age, Reset } from '../../consume/unordered/recent-resets.ts';

/** Returns the reset that a request names by its time. A preview asks about a reset that would be made `now`. */
export function resetIn(
  { clock, pop, store }: Pick<BrokerContext, 'clock' | 'pop' | 'store'>,
  { header }: Request,
): Reset {
  if (header.get('resetMs') === 'now') return new Reset(clock, clock.now() + 1, store.watermarks.wrote);
  const atMs = header.long('resetMs');
  if (atMs > clock.now()) {
    refuse(
      ResponseCode.SYSTEM_ERROR,
      "the broker's clock has gone back since the offset reset, so dropping the old " +
        'retries would also drop messages that failed after the reset',
    );
  }
  const reset = pop.pending.queries.lastReset(header.required('group'), header.required('topic'));
  if (reset?.atMs === atMs) return reset;
  return refuse(
    ResponseCode.SYSTEM_ERROR,
    'there has been a restart, a failover or another reset since the offset reset, so the broker cannot tell the old ' +
      'retries from new ones; repeat the reset',
  );
}

/**
 * Returns false for a job that is certainly not meant, without reading its message. Ordered jobs are never meant: the
 * reset has already cleared their state, and dropping a newly delivered message would let the messages behind it run.
 */
export function mayBeOld(reset: Reset, { kind, queue, sinceMs }: FoundJob): boolean {
  if (kind === 'head') return false;
  return isRetryTopic(queue.topic) || reset.ageOfPop(sinceMs) !== 'new';
}

/** An old retry stays old if a consumer pops it after the reset. @throws if the message can't be read now */
export async function ageOfJob(context: ReadContext, reset: Reset, job: FoundJob): Promise<Age> {
  const ofDelivery = reset.ageOfPop(job.sinceMs);
  if (ofDelivery === 'old' || !isRetryTopic(job.queue.topic)) return ofDelivery;
  const retry = await messageOf(context, job);
  const ofRetry = retry === undefined ? 'new' : reset.ageOfRetry(retry);
  return ofRetry === 'new' ? ofDelivery : ofRetry;
}
