// Revives messages: if they were popped but not acknowledged in time, it makes them available again. Each pop stores a
// check point, and each acknowledgement stores a record too. The timer delivers both into the revive topic when the
// pop's time is up. Every `reviveInterval` ms, each queue of that topic is read from the offset of the group
// CID_RMQ_SYS_REVIVE_GROUP.
//
//   pop ─► check point ─┐                                    ┌─ acknowledged: nothing to do
//   ack ─► ack record ──┴► timer ─► revive topic ─► round ───┼─ not acknowledged: copy it into the retry topic
//                                                            └─ message or topic no longer exists: log it
//
// The saved position is the last record that is no longer needed, as in RocketMQ. It is committed only when everything
// before it, and every message stored for it, is on disk. After a crash, messages revived since the last save of
// consumerOffset.json may come twice.
//
// RocketMQ's PopReviveService has one thread for each queue. Its position moves only with check points, and it reads
// all later records again every second. In RocketMQ, a record that can't be parsed or read stops all that follow.

import { errorText, type Timer } from '../../../../common/index.ts';
import { type PopCheckPoint, reviveTopic } from '../../../../message/index.ts';
import { REVIVE_GROUP } from '../../../../protocol/index.ts';
import type { Removal, RetentionFloor } from '../../../../store/index.ts';
import { KvPut } from '../kv/kv-put.ts';
import { EarlierRetries } from './earlier-retries.ts';
import { KvRevive } from './kv-revive.ts';
import { MessageReviver } from './message-reviver.ts';
import { RetryPut } from './retry-put.ts';
import type { ReviveCounts, ReviveDependencies } from './revive-dependencies.ts';
import { ReviveFrontier } from './revive-frontier.ts';
import { ReviveQueue } from './revive-queue.ts';
import { ReviveState } from './revive-state.ts';

export class PopReviveService implements RetentionFloor {
  readonly name = 'pops under way';
  /** Revives the pops that are recorded in kvStore (RocksDB). Undefined unless that database is open. */
  readonly kv: KvRevive | undefined;
  readonly #state: ReviveState;
  readonly #put: RetryPut;
  readonly #frontier: ReviveFrontier;
  #queues: ReviveQueue[] = [];
  #maxOpen: number | undefined;
  #timer: Timer | undefined;
  #round: Promise<void> = Promise.resolve();
  /** Nothing is revived before this time, in ms since 1970. */
  #startAt = 0;
  /**
   * The number of consecutive passes over the revive queues that found nothing to do. It lengthens the pause between
   * passes.
   */
  #quiet = 0;
  /** The positions in the revive queues that will be committed once the log is synced up to `end`. */
  #pending: { readonly positions: readonly number[]; readonly end: number } | undefined;

  constructor(deps: ReviveDependencies) {
    this.#state = new ReviveState(deps, reviveTopic(deps.config.brokerClusterName));
    this.#put = new RetryPut(this.#state);
    if (deps.checkPoints instanceof KvPut) this.kv = new KvRevive(this.#state, this.#put, deps.checkPoints);
    this.#frontier = new ReviveFrontier(deps);
  }

  get counts(): Readonly<ReviveCounts> {
    return this.#state.counts;
  }

  /**
   * Returns whether a retry for the first message of a check point was stored before this broker became master.
   * @throws GantryError IO
   */
  wasRevived(ck: PopCheckPoint): Promise<boolean> {
    return new MessageReviver(this.#state, this.#put).wasRevived(ck);
  }

  /**
   * Starts to read the revive queues at their saved offsets. `maxOpen` limits the unfinished pops of one revive queue
   * that are held in memory.
   */
  start(maxOpen?: number): void {
    const { deps } = this.#state;
    if (!deps.config.timerWheelEnable) return;
    this.#maxOpen = maxOpen;
    this.#openQueues();
    this.#state.running = true;
    this.#startAt = deps.clock.now() + deps.config.disappearTimeAfterStart;
    this.#quiet = 0;
    this.#sleep();
    this.kv?.start();
  }

  #openQueues(): void {
    const { deps } = this.#state;
    this.#queues = Array.from(
      { length: this.#queueCount },
      (_, queueId) => new ReviveQueue(this.#state, this.#put, queueId, this.#savedPosition(queueId), this.#maxOpen),
    );
    this.#state.earlier = new EarlierRetries(deps);
  }

  /** Returns the number of revive queues. It includes those that were filled while `reviveQueueNum` was higher. */
  get #queueCount(): number {
    const { deps, topic } = this.#state;
    let count = Math.max(deps.config.reviveQueueNum, 1);
    for (const queueId of deps.store.queueIdsOf(topic)) count = Math.max(count, queueId + 1);
    return count;
  }

  /** Resumes from the new end of the log after a truncation, which may have removed records that were already read. */
  logCut(): void {
    const { deps, running, topic } = this.#state;
    for (let queueId = 0, count = this.#queueCount; queueId < count; queueId++) {
      const position = this.#savedPosition(queueId);
      if (position < deps.offsets.query(REVIVE_GROUP, topic, queueId)) {
        deps.offsets.commit('127.0.0.1', REVIVE_GROUP, topic, queueId, position);
      }
    }
    this.forget();
    if (running) this.#openQueues();
  }

  /**
   * Returns the saved position in a revive queue, but at most the offset of the queue's last record. The queue is
   * shorter than the position if records were lost. New records then get the same offsets, and must not be skipped.
   */
  #savedPosition(queueId: number): number {
    const { deps, topic } = this.#state;
    const saved = deps.offsets.query(REVIVE_GROUP, topic, queueId);
    return Math.min(saved, deps.store.maxOffsetInQueue(topic, queueId) - 1);
  }

  /** Stops reviving. Once the promise has resolved, the service stores no more records. */
  async stop(): Promise<void> {
    this.#state.running = false;
    this.#timer?.cancel();
    await Promise.all([this.#round, this.kv?.stop()]);
  }

  /**
   * Commits the final positions in the revive queues, if everything is on disk. It is called after the store has
   * closed, because only then is it known whether the store's last sync succeeded.
   */
  close(): void {
    this.#commitPending();
    if (this.#state.deps.checkPoints.log.isSafe) this.#commit(this.#queues.map((queue) => queue.position));
    this.forget();
  }

  /** Drops the working state after `stop`. */
  forget(): void {
    this.#frontier.reset();
    this.#pending = undefined;
    this.#queues = [];
  }

  /** Counts the records that retention wants to remove but that unfinished pops still need. */
  needed(removal: Removal): number {
    let count = 0;
    for (const { topic, queueId, from, to } of removal.moves) {
      if (topic !== this.#state.topic || queueId >= this.#queues.length) continue;
      count += Math.max(0, to - Math.max(from, this.#queues[queueId]!.position + 1));
    }
    return count;
  }

  /**
   * Reports, for the runtime information, the progress of each revive queue with work to do, and by how many ms its
   * oldest expired pop is overdue.
   */
  *progress(): Generator<{ queueId: number; position: number; behind: number; behindMs: number }> {
    const now = this.#state.deps.clock.now();
    for (const queue of this.#queues) {
      const { position, queueId } = queue;
      const behind = Math.max(0, queue.end - 1 - position);
      if (behind > 0) yield { queueId, position, behind, behindMs: Math.max(0, now - queue.oldestMs(now)) };
    }
  }

  #sleep(): void {
    const { clock, config } = this.#state.deps;
    if (!this.#state.running) return;
    const rest = Math.min(Math.max(1, this.#quiet), Math.max(1, config.reviveMaxSlow));
    const restMs = Math.max(Math.max(1, config.reviveInterval) * rest, this.#startAt - clock.now());
    this.#timer = clock.after(restMs, () => {
      this.#round = this.#check();
    });
  }

  async #check(): Promise<void> {
    this.#frontier.check();
    const { storedMs } = this.#frontier;
    const worked = await Promise.all(this.#queues.map((queue) => this.#roundOf(queue, storedMs)));
    this.#save();
    const times = this.#queues.map(({ doneMs }) => doneMs);
    this.#state.deps.queues.revivedToMs = Math.min(this.kv?.doneMs ?? storedMs, ...times);
    this.#quiet = worked.includes(true) || this.#pending !== undefined ? 0 : this.#quiet + 1;
    this.#sleep();
  }

  async #roundOf(queue: ReviveQueue, storedMs: number): Promise<boolean> {
    try {
      return await queue.round(storedMs);
    } catch (error) {
      const { warnings } = this.#state;
      warnings.warn(`queue ${queue.queueId}`, `revive: queue ${queue.queueId} is tried again: ${errorText(error)}`);
      return true;
    }
  }

  /**
   * Commits the current positions in the revive queues, as soon as all records that have been appended so far are
   * durable.
   */
  #save(): void {
    this.#commitPending();
    if (this.#pending !== undefined) return;
    const positions = this.#queues.map((queue) => queue.position);
    const { log } = this.#state.deps.checkPoints;
    this.#pending = { positions, end: log.watermarks.wrote };
    this.#commitPending();
    if (positions.some((position, queueId) => this.#isAhead(queueId, position))) log.requestFlush();
  }

  #commitPending(): void {
    const pending = this.#pending;
    if (pending === undefined || this.#state.deps.checkPoints.log.safeEnd < pending.end) return;
    this.#pending = undefined;
    this.#commit(pending.positions);
  }

  #commit(positions: readonly number[]): void {
    const { topic, deps } = this.#state;
    for (const [queueId, position] of positions.entries()) {
      if (this.#isAhead(queueId, position)) deps.offsets.commit('127.0.0.1', REVIVE_GROUP, topic, queueId, position);
    }
  }

  #isAhead(queueId: number, position: number): boolean {
    return position > this.#state.deps.offsets.query(REVIVE_GROUP, this.#state.topic, queueId);
  }
}
