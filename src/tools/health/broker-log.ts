// Leaves a trace of a broker's troubles in its log: slow writes and syncs of the CommitLog, dispatch that is behind, and
// the findings of `gantry doctor`. It only samples what the store counts anyway, so messages pay nothing for it.

import {
  type BrokerContext,
  brokerSnapshot,
  diagnose,
  type Finding,
  type GroupSnapshot,
  groupSnapshots,
} from '../../broker/index.ts';
import {
  bytesText,
  type Clock,
  durationText,
  errorText,
  guardedLogger,
  type Logger,
  timeText,
  withFindings,
} from '../../common/index.ts';
import { StallLog } from './stall-log.ts';

const TICK_MS = 100;
const SLOW_DISK_MS = 500;
const SLOW_DISPATCH_MS = 1000;
const DIAGNOSIS_MS = 10_000;
/** The lag of all groups costs much more than the rest of a diagnosis, so it is renewed only every sixth time. */
const GROUPS_EVERY = 6;

/** Starts logging, and returns the function that stops it. */
export function logTroubles(context: BrokerContext, clock: Clock, logger: Logger): () => void {
  const { store } = context;
  const writes = new StallLog('slow write', clock, logger);
  const stages = [
    new Stage(writes, clock, SLOW_DISK_MS, 'A write to the CommitLog has been running'),
    new Stage(
      new StallLog('slow sync', clock, logger),
      clock,
      SLOW_DISK_MS,
      'A sync of the CommitLog has been running',
    ),
    new Stage(
      new StallLog('dispatch delay', clock, logger),
      clock,
      SLOW_DISPATCH_MS,
      'Dispatch to the queues has been behind',
    ),
  ] as const;
  let lastWrite = store.figures.slowWrite;
  const sample = (): void => {
    const { figures, times, watermarks: marks } = store;
    const { isWriting, slowWrite, syncing } = figures;
    // A write on the event loop is over before it can be sampled.
    if (slowWrite !== lastWrite && slowWrite !== undefined && slowWrite.ms > SLOW_DISK_MS) {
      const when = `began at ${timeText(slowWrite.sinceMs)}, and blocked the event loop for ${durationText(slowWrite.ms)}`;
      writes.note(slowWrite, `A write to the CommitLog was slow: it ${when}.`);
    }
    lastWrite = slowWrite;
    stages[0].sample(marks.committed, marks.committed + Number(isWriting), marks.wrote - marks.committed);
    stages[1].sample(times.flush.count, times.flush.count + Number(syncing), marks.wrote - marks.flushed);
    stages[2].sample(marks.dispatched, marks.confirmed, marks.confirmed - marks.dispatched);
  };
  const findings = new FindingLog(context, clock, logger);
  const timers = [clock.every(TICK_MS, sample), clock.every(DIAGNOSIS_MS, () => void findings.renew())];
  return () => {
    findings.isStopped = true;
    for (const timer of timers) timer.cancel();
  };
}

/**
 * Notices when a position does not reach its target in time. It counts samples, and not time, so a blocked event loop or
 * a paused process is not mistaken for a slow disk.
 */
class Stage {
  readonly #log: StallLog;
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #text: string;
  #target = 0;
  #samples = 0;
  #sinceMs = 0;
  #sinceMonotonic = 0;

  constructor(log: StallLog, clock: Clock, limitMs: number, text: string) {
    this.#log = log;
    this.#clock = clock;
    this.#limitMs = limitMs;
    this.#text = text;
  }

  sample(position: number, target: number, waitingBytes: number): void {
    const now = this.#clock.monotonic();
    // A target moves back when the log is truncated.
    if (position >= this.#target || target < this.#target) {
      [this.#target, this.#samples, this.#sinceMs, this.#sinceMonotonic] = [target, 0, this.#clock.now(), now];
    } else if (++this.#samples * TICK_MS >= this.#limitMs) {
      const stall = { sinceMs: this.#sinceMs, ms: now - this.#sinceMonotonic };
      const when = `since ${timeText(stall.sinceMs)}, for ${durationText(stall.ms)} so far`;
      this.#log.note(stall, `${this.#text} ${when}. ${bytesText(waitingBytes)} of the log wait for it.`);
    }
    this.#log.tick();
  }
}

/** Logs the findings that `diagnose` derives from a snapshot. The standing findings log themselves. */
class FindingLog {
  isStopped = false;
  readonly #context: BrokerContext;
  readonly #logger: Logger;
  #groups: readonly GroupSnapshot[] = [];
  #rounds = 0;

  constructor(context: BrokerContext, clock: Clock, logger: Logger) {
    this.#context = context;
    // These are kept apart from the broker's standing findings, or `doctor` would show each of them twice.
    this.#logger = withFindings({ ...guardedLogger(logger), findings: undefined }, clock);
  }

  async renew(): Promise<void> {
    try {
      if (this.#rounds++ % GROUPS_EVERY === 0) this.#groups = await groupSnapshots(this.#context);
      const derived = diagnose(await brokerSnapshot(this.#context), this.#groups).filter(isDerived);
      if (!this.isStopped) this.#logger.findings!.replace(derived.map((one) => ({ ...one, subject: subjectOf(one) })));
    } catch (error) {
      if (!this.isStopped) this.#logger.debug(`no diagnosis: ${errorText(error)}`);
    }
  }
}

const isDerived = ({ figures }: Finding): boolean => !('subject' in figures);

/** Tells findings with the same id apart. Where `group` comes without a lag, it is only an example. */
function subjectOf({ figures: { address, folder, group, lag, level, topic }, watermark }: Finding): string {
  return [watermark, address, folder, level, lag === undefined ? '' : `${group} ${topic}`].join();
}
