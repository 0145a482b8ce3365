// Compares the queues in files with those in RocksDB while both are written, and knows whether it is safe to switch
// from one to the other. The leading side is the copy that is read, and the following side is the other one. A queue
// that is wrong on the following side is copied again from the leading side. RocketMQ calls this
// CombineConsumeQueueStore.doCheckCqWriteProgress.

import { type Clock, countOf, errorText, type Logger, nextTurn, type Timer } from '../../../common/index.ts';
import { BACKEND_NAMES, type MessageStore, queueName } from '../../../store/index.ts';
import { comparePair, type Pair } from './compare-pair.ts';

/** RocketMQ calls this CheckRocksdbCqWriteResult.CheckStatus. */
export const CheckStatus = { OK: 0, NOT_OK: 1, IN_PROGRESS: 2, ERROR: 3 } as const;

const SELF_CHECK_MS = 600_000;
const MAX_NAMED = 20;

export interface CheckScope {
  readonly topic?: string | undefined;
  /** All units stored since this time are compared. Older ones are only sampled. */
  readonly since?: number | undefined;
}

export interface Comparison extends CheckScope {
  checkStatus: number;
  checkResult: string;
  queues: number;
  comparedQueues: number;
  comparedUnits: number;
  differentQueues: number;
  /** Only the first few differences are listed. */
  readonly differences: string[];
}

export class DoubleWriteCheck {
  /** The comparison that is running, or else the last one. */
  comparison: Comparison | undefined;
  readonly #store: MessageStore;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #stopping = new AbortController();
  #objection: string | undefined = 'the two kinds of queues have not been compared since the start';
  #timer: Timer | undefined;

  constructor(store: MessageStore, clock: Clock, logger: Logger) {
    this.#store = store;
    this.#clock = clock;
    this.#logger = logger;
  }

  start(): void {
    if (this.#store.doubleWrite === undefined || !this.#store.config.combineCQEnableCheckSelf) return;
    this.#timer = this.#clock.every(SELF_CHECK_MS, () => this.begin({ since: this.#clock.now() - SELF_CHECK_MS }));
  }

  stop(): void {
    this.#timer?.cancel();
    this.#stopping.abort();
  }

  /** Why the following side may not take over; undefined if it may. */
  get objection(): string | undefined {
    return this.#unfilled ?? this.#objection;
  }

  get #unfilled(): string | undefined {
    if (this.#store.doubleWrite === undefined) return 'the broker writes only one kind of queues';
    const { progress, follower } = this.#store.doubleWrite;
    if (progress.isComplete) return undefined;
    return `the queues in ${BACKEND_NAMES[follower]} are not complete yet (${countOf(progress.unitsLeft, 'unit')} to copy)`;
  }

  /** Begins a comparison, whose result goes to the log. Returns false if one is already running. */
  begin(scope: CheckScope): boolean {
    if (this.comparison?.checkStatus === CheckStatus.IN_PROGRESS) return false;
    const counts = { queues: 0, comparedQueues: 0, comparedUnits: 0, differentQueues: 0, differences: [] };
    const comparison: Comparison = { ...scope, checkStatus: CheckStatus.IN_PROGRESS, checkResult: '', ...counts };
    this.comparison = comparison;
    this.#run(comparison).catch((error) => this.#end(comparison, CheckStatus.ERROR, errorText(error)));
    return true;
  }

  async #run(comparison: Comparison): Promise<void> {
    const { doubleWrite } = this.#store;
    const unfilled = this.#unfilled;
    if (unfilled !== undefined) {
      return this.#end(comparison, doubleWrite ? CheckStatus.NOT_OK : CheckStatus.OK, unfilled);
    }
    const { topic } = comparison;
    const pairs = [...doubleWrite!.pairs()].filter((pair) => topic === undefined || pair.default.topic === topic);
    comparison.queues = pairs.length;
    for (const pair of pairs) {
      await nextTurn(this.#clock);
      this.#stopping.signal.throwIfAborted();
      await this.#compare(pair, comparison);
      comparison.comparedQueues++;
    }
    const { differentQueues, differences, comparedUnits } = comparison;
    const queues = countOf(pairs.length, 'queue');
    if (differentQueues > 0) {
      return this.#end(
        comparison,
        CheckStatus.NOT_OK,
        `${differentQueues} of ${queues} differ: ${differences.join('; ')}`,
      );
    }
    if (topic === undefined) this.#objection = undefined;
    this.#end(comparison, CheckStatus.OK, `no difference in ${queues} and ${countOf(comparedUnits, 'unit')}`);
  }

  async #compare(pair: Pair, comparison: Comparison): Promise<void> {
    const store = this.#store;
    const { topic, queueId, maxOffset } = pair.default;
    const { since } = comparison;
    const allFrom = since === undefined ? maxOffset : await store.offsetInQueueByTime(topic, queueId, since, 'LOWER');
    const { units, difference } = await comparePair(store, pair, allFrom, this.#stopping.signal);
    comparison.comparedUnits += units;
    if (difference === undefined) return;
    this.#stopping.signal.throwIfAborted();
    const canRepair = difference.wrongSide === store.doubleWrite!.follower;
    const text = `${queueName(pair.default)}: ${difference.reason}`;
    this.#objection = `the last comparison found a difference (${text})`;
    if (comparison.differentQueues++ < MAX_NAMED) {
      comparison.differences.push(
        `${text}, so ${canRepair ? 'it is copied again' : 'stop the broker and run gantry store repair'}`,
      );
    }
    if (canRepair) store.doubleWrite!.refill(topic, queueId);
  }

  #end(comparison: Comparison, checkStatus: number, checkResult: string): void {
    Object.assign(comparison, { checkStatus, checkResult });
    if (this.#stopping.signal.aborted) return;
    if (checkStatus === CheckStatus.ERROR) this.#objection = `the last comparison failed (${checkResult})`;
    const level = checkStatus === CheckStatus.OK ? 'info' : 'warn';
    this.#logger[level](`checkRocksdbCqWriteProgress result: ${JSON.stringify({ checkResult, checkStatus })}`);
  }
}
