// Makes a master hand over whose disk is far slower than those of enough other replicas. Such a master still
// acknowledges sends, so only a handover is sure to lose none. One that acknowledges nothing is unfit instead
// (store/replication/replica/election-eligibility.ts), and an election replaces it.
//
// A few operations, such as the first write to a disk that has begun to hang, block the event loop. The broker then
// answers nothing, and is replaced like a broker whose machine has vanished.

import { BackOff, durationText, isFarSlower, Rounds } from '../../../../common/index.ts';
import type { Elector } from '../role/elector.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import type { MasterDuty } from '../role/role.ts';
import { DEFAULT_HOLD_MS, type HandOver, type HandOverDependencies } from './hand-over.ts';
import { type PlanDependencies, planHandover } from './plan.ts';
import type { Candidate, HandoverState } from './types.ts';

type Dependencies = HandOverDependencies & PlanDependencies;

const CHECK_INTERVAL_MS = 1000;
/** Each attempt holds requests, so the pause after one that has failed grows. */
const ATTEMPTS = { firstMs: 10_000, maxMs: 600_000 };

export class SlowMasterWatch implements MasterDuty {
  readonly #deps: Dependencies;
  readonly #elector: Elector;
  readonly #handOver: HandOver;
  readonly #backOff = new BackOff(ATTEMPTS);
  #checks: Rounds | undefined;
  #nextAttemptAt = Number.NEGATIVE_INFINITY;
  #wasSlow = false;

  constructor(deps: Dependencies, elector: Elector, handOver: HandOver) {
    this.#deps = deps;
    this.#elector = elector;
    this.#handOver = handOver;
  }

  start(): void {
    const checks: Rounds = new Rounds({
      clock: this.#deps.peerClock,
      logger: this.#deps.logger,
      failure: 'cannot compare the slow disk of this master with those of its slaves',
      work: () => this.#check(checks),
      pauseMs: () => CHECK_INTERVAL_MS,
    });
    this.#checks = checks;
    checks.start();
  }

  stop(): void {
    this.#checks?.stop();
  }

  get #slowMs(): number | undefined {
    const { disk } = this.#deps.store.replication;
    return disk.blockedMs === undefined ? (disk.hungMs ?? disk.slowMs) : undefined;
  }

  async #check(checks: Rounds): Promise<void> {
    const { logger, peerClock } = this.#deps;
    const ms = this.#slowMs;
    // After a pause of this process, a sync seems to hang until its end has been handled. So one look is not enough.
    const isLasting = this.#wasSlow;
    this.#wasSlow = ms !== undefined;
    if (ms === undefined) return this.#backOff.succeeded();
    if (!isLasting || peerClock.monotonic() < this.#nextAttemptAt) return;
    const { candidates } = await planHandover(this.#deps, this.#elector);
    const verdicts = await Promise.all(candidates.map((candidate) => this.#isFarFaster(candidate, ms)));
    const faster = candidates.filter((_, at) => verdicts[at]);
    const [successor] = faster;
    if (successor === undefined || faster.length < this.#elector.neededReplicas()) return;
    if (checks.stopped || this.#handOver.isUnderWay || this.#slowMs === undefined) return;
    logger.warn(`this master yields: a sync takes ${durationText(ms)} here, and far less on its slaves`);
    this.#nextAttemptAt = peerClock.monotonic() + this.#backOff.failed();
    this.#handOver.begin(successor.id, successor.address!, DEFAULT_HOLD_MS);
  }

  async #isFarFaster({ address, obstacle }: Candidate, ms: number): Promise<boolean> {
    if (obstacle !== undefined) return false;
    const { reach, store } = this.#deps;
    const { flushed } = store.watermarks;
    const peer = new PeerBroker(reach.invoke, address!);
    const { disk } = (await peer.json('GANTRY_GET_HANDOVER')) as unknown as HandoverState;
    // Under ASYNC_FLUSH, a slave whose disk hangs too may just not have begun its next sync.
    const proof = store.replication.disk.hungMs === undefined ? flushed : flushed + 1;
    return disk !== undefined && disk.flushed >= proof && isFarSlower(ms, disk.peakMs);
  }
}
