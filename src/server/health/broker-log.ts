// Logs a broker's slow writes and syncs of the CommitLog, and dispatch that is behind. It only samples what the store
// counts anyway, so messages pay nothing for it.

import type { BrokerContext } from '../../broker/index.ts';
import { bytesText, type Clock, durationText, type Logger, timeText } from '../../common/index.ts';
import { logFindings } from './finding-log.ts';
import { StallLog } from './stall-log.ts';

const TICK_MS = 100;
const SLOW_DISK_MS = 500;
const SLOW_DISPATCH_MS = 1000;

/** Starts logging stalls and findings, and returns the function that stops it. */
export function logTroubles(context: BrokerContext, clock: Clock, logger: Logger): () => void {
  const writes = new StallLog('slow write', clock, logger);
  const syncs = new StallLog('slow sync', clock, logger);
  const delays = new StallLog('dispatch delay', clock, logger);
  const write = stage(writes, clock, SLOW_DISK_MS, 'A write to the CommitLog has been running');
  const sync = stage(syncs, clock, SLOW_DISK_MS, 'A sync of the CommitLog has been running');
  const dispatch = stage(delays, clock, SLOW_DISPATCH_MS, 'Dispatch to the queues has been behind');
  let lastWrite = context.store.statistics.slowWrite;
  const timer = clock.every(TICK_MS, () => {
    const { statistics, times, watermarks: marks } = context.store;
    const { isWriting, slowWrite, syncing } = statistics;
    // A write on the event loop is over before it can be sampled.
    if (slowWrite !== lastWrite && slowWrite !== undefined && slowWrite.ms > SLOW_DISK_MS) {
      const when = `began at ${timeText(slowWrite.sinceMs)}, and blocked the event loop for ${durationText(slowWrite.ms)}`;
      writes.note(slowWrite, `A write to the CommitLog was slow: it ${when}.`);
    }
    lastWrite = slowWrite;
    write(marks.committed, marks.committed + Number(isWriting), marks.wrote - marks.committed);
    sync(times.flush.count, times.flush.count + Number(syncing), marks.wrote - marks.flushed);
    dispatch(marks.dispatched, marks.confirmed, marks.confirmed - marks.dispatched);
  });
  const stopFindings = logFindings(context, clock, logger);
  return () => {
    timer.cancel();
    stopFindings();
  };
}

/**
 * Returns a function that takes a sample, and notices when a position does not reach its target in time. It counts
 * samples, and not time, so a blocked event loop or a paused process is not mistaken for a slow disk.
 */
function stage(log: StallLog, clock: Clock, limitMs: number, text: string) {
  let wait = { target: 0, samples: 0, sinceMs: 0, began: 0 };
  return (position: number, target: number, waitingBytes: number): void => {
    // A target moves back when the log is truncated.
    if (position >= wait.target || target < wait.target) {
      wait = { target, samples: 0, sinceMs: clock.now(), began: clock.monotonic() };
    } else if (++wait.samples * TICK_MS >= limitMs) {
      const stall = { sinceMs: wait.sinceMs, ms: clock.monotonic() - wait.began };
      const when = `since ${timeText(stall.sinceMs)}, for ${durationText(stall.ms)} so far`;
      log.note(stall, `${text} ${when}. ${bytesText(waitingBytes)} of the log wait for it.`);
    }
    log.tick();
  };
}
