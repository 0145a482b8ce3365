// Limits how much old ("cold") data groups may read, since that is slow and disturbs others. Active only with
// `coldDataFlowControlEnable`. The bytes that each group reads from the cold part of the log are counted in windows of
// 5 s. A group above its threshold must wait for the end of the window; so must everybody if the total is above the
// global threshold.
//
// An operator can set the threshold of a group. For other groups, the threshold is adapted automatically if
// `coldCtrStrategyEnable` is on, and is otherwise `cgColdReadThreshold`.
//
// The store decides what is cold (`accessMessageInMemoryHotRatio`). Push consumers are refused, pull consumers wait.
// RocketMQ has this in ColdDataCgCtrService, ColdDataPullRequestHoldService, PIDAdaptiveColdCtrStrategy and
// SimpleColdCtrStrategy.

import type { Clock, Timer } from '../../../common/index.ts';
import { isSystemPullGroup } from '../../../protocol/index.ts';
import type { MessageStoreConfig } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { EntryTable } from '../../base/entry-table.ts';
import type { WaitingRequest } from '../../base/longpolling/waiting-request.ts';

/** As in RocketMQ, the bytes of cold (old) data that groups read are counted in time windows of this length. */
const WINDOW_MS = 5000;
/** A group that has read no cold data for this long is forgotten. */
const RESIDE_MS = 60_000;
/**
 * As in RocketMQ, a pull that is throttled for reading too much cold data waits at least this long. It then runs again
 * when the current counting window ends.
 */
const HOLD_MS = 3000;
const MAX_HELD = 10_000;
/** As in RocketMQ, this suffix on a group's name marks a cold-read threshold that the broker has set automatically. */
const ADAPTIVE = '||adaptive';
/**
 * When too much cold data is read, the automatic thresholds of at most this many groups are lowered in each counting
 * window, the largest first.
 */
const MAX_DECELERATED = 3;
/** A group's automatic threshold for cold reads is raised or lowered by these factors. */
const PROMOTE = 1.5;
const DECELERATE = 0.8;
/**
 * As in RocketMQ, usePIDColdCtrStrategy lets a PID controller decide whether thresholds rise or fall. Its input is how
 * far each of the last WINDOWS windows stayed below 80 % of the global threshold. KP, KI and KD are the weights of its
 * proportional, integral and derivative terms.
 */
const WINDOWS = 10;
const KP = 0.5;
const KI = 0.3;
const KD = 0.2;

interface Usage {
  /** The cold bytes read in this window. */
  bytes: number;
  createdAt: number;
  lastReadAt: number;
}

type Limits = Pick<EntryTable, 'keys' | 'entry' | 'adoptEntry' | 'entryNamed'>;

/** A pull that is delayed until a later counting window, because its group has read too much cold data. */
export type ColdPull = Pick<WaitingRequest, 'resume' | 'forget'>;

export class ColdDataControl {
  readonly #clock: Clock;
  readonly #config: BrokerConfig;
  readonly #storeConfig: MessageStoreConfig;
  readonly #usages = new Map<string, Usage>();
  /** The limits on cold bytes per counting window that an operator has set, by group. */
  readonly #set: Limits;
  /** The limits on cold bytes per counting window that were adapted automatically, by group. */
  readonly #found = new Map<string, number>();
  readonly #errors: number[] = [];
  #globalBytes = 0;
  #held: Array<{ pull: ColdPull; since: number }> = [];
  #timer: Timer | undefined;

  constructor(clock: Clock, config: BrokerConfig, storeConfig: MessageStoreConfig, limits: Limits) {
    this.#set = limits;
    this.#clock = clock;
    this.#config = config;
    this.#storeConfig = storeConfig;
  }

  start(): void {
    this.#timer = this.#clock.every(WINDOW_MS, () => {
      this.#endWindow();
      this.#resumeHeld();
    });
  }

  stop(): void {
    this.#timer?.cancel();
    for (const { pull } of this.#held.splice(0)) pull.forget();
  }

  /**
   * Counts bytes that a group has read from the cold (old) part of the log against the group's threshold and the global
   * threshold.
   */
  add(group: string, bytes: number): void {
    if (bytes <= 0 || !this.#storeConfig.coldDataFlowControlEnable || isSystemPullGroup(group)) return;
    const now = this.#clock.now();
    this.#globalBytes += bytes;
    const usage = this.#usages.get(group);
    if (usage === undefined) {
      this.#usages.set(group, { bytes, createdAt: now, lastReadAt: now });
    } else {
      usage.bytes += bytes;
      usage.lastReadAt = now;
    }
  }

  /** Whether the group may not read cold data at the moment. */
  isHeldUp(group: string): boolean {
    if (!this.#storeConfig.coldDataFlowControlEnable || this.#usages.size === 0) return false;
    const usage = this.#usages.get(group);
    if (usage === undefined) return false;
    return usage.bytes >= this.#threshold(group) || this.#globalBytes >= this.#config.globalColdReadThreshold;
  }

  /**
   * Delays a pull of cold data until a later counting window. Returns false if too many are waiting. Unlike Gantry,
   * RocketMQ drops such a pull, and its client gets a timeout.
   */
  hold(pull: ColdPull): boolean {
    if (this.#held.length >= MAX_HELD) return false;
    this.#held.push({ pull, since: this.#clock.now() });
    return true;
  }

  get held(): number {
    return this.#held.length;
  }

  setThreshold(group: string, bytes: number): void {
    this.#set.adoptEntry(group, { bytes });
  }

  removeThreshold(group: string): void {
    this.#set.adoptEntry(group, undefined);
    this.#set.entryNamed(group);
    if (group.endsWith(ADAPTIVE)) this.#found.delete(group.slice(0, -ADAPTIVE.length));
  }

  /** Returns the counters and thresholds in the format of RocketMQ's getColdDataFlowCtrInfo. */
  info(): object {
    const runtimeTable: Record<string, object> = {};
    for (const [group, { bytes, createdAt, lastReadAt }] of this.#usages) {
      runtimeTable[group] = { coldAcc: bytes, createTimeMills: createdAt, lastColdReadTimeMills: lastReadAt };
    }
    const configTable: Record<string, number> = {};
    for (const group of this.#set.keys()) configTable[group] = this.#threshold(group);
    for (const [group, bytes] of this.#found) configTable[group + ADAPTIVE] = bytes;
    return {
      runtimeTable,
      configTable,
      cgColdReadThreshold: this.#config.cgColdReadThreshold,
      globalColdReadThreshold: this.#config.globalColdReadThreshold,
      globalAcc: this.#globalBytes,
    };
  }

  #threshold(group: string): number {
    const set = this.#set.entry(group);
    if (set !== undefined) return Number(set['bytes']);
    const found = this.#config.coldCtrStrategyEnable ? this.#found.get(group) : undefined;
    return found ?? this.#config.cgColdReadThreshold;
  }

  #endWindow(): void {
    const adapts = this.#config.coldCtrStrategyEnable;
    const isOver = this.#globalBytes > this.#config.globalColdReadThreshold;
    if (adapts) {
      this.#errors.push(0.8 * this.#config.globalColdReadThreshold - this.#globalBytes);
      if (this.#errors.length > WINDOWS) this.#errors.shift();
    }
    const now = this.#clock.now();
    for (const [group, usage] of this.#usages) {
      const threshold = this.#threshold(group);
      if (now >= usage.lastReadAt + RESIDE_MS) {
        this.#usages.delete(group);
        this.#found.delete(group);
      } else if (usage.bytes >= threshold && adapts && !isOver && !this.#set.entry(group) && this.#mayPromote()) {
        this.#found.set(group, Math.floor(threshold * PROMOTE));
      }
      usage.bytes = 0;
    }
    if (adapts) this.#decelerate(isOver);
    else this.#found.clear();
    this.#globalBytes = 0;
  }

  #decelerate(isOver: boolean): void {
    if (this.#config.usePIDColdCtrStrategy ? this.#factor() >= 0 : !isOver) return;
    const largest = [...this.#found].filter(([group]) => !this.#set.entry(group)).sort((a, b) => b[1] - a[1]);
    for (const [group, threshold] of largest.slice(0, MAX_DECELERATED)) {
      this.#found.set(group, Math.max(this.#config.cgColdReadThreshold, Math.floor(threshold * DECELERATE)));
    }
  }

  #mayPromote(): boolean {
    return !this.#config.usePIDColdCtrStrategy || this.#factor() > 0;
  }

  /**
   * Returns the output of the PID controller. Above 0, there is room for more cold reads. It is 0 until WINDOWS windows
   * have passed.
   */
  #factor(): number {
    if (this.#errors.length < WINDOWS) return 0;
    const last = this.#errors.at(-1)!;
    const sum = this.#errors.reduce((total, error) => total + error, 0);
    return KP * last + KI * sum + KD * (last - this.#errors.at(-2)!);
  }

  #resumeHeld(): void {
    const due = this.#clock.now() - HOLD_MS;
    let count = 0;
    while (count < this.#held.length && this.#held[count]!.since <= due) count++;
    for (const { pull } of this.#held.splice(0, count)) pull.resume();
  }
}
