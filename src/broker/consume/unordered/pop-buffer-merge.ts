// With enablePopBufferMerge, pops and their acknowledgements are matched in memory, so a pop that is acknowledged
// within seconds is never stored. The group's offset moves only once the pop is fully acknowledged or stored. If the
// process is killed, the messages are popped again, even acknowledged ones.
//
//   pop ─► entry ─► each acknowledgement sets a bit ─► all set: entry removed, offset moves
//                   │ after popCkStayBufferTime, or popCkStayBufferTimeOut before the messages become visible again
//                   └─► check point stored, offset moves ─► acknowledgements stored ─► entry removed
//
// A check point is the stored record of a pop: which messages were delivered, to which group, and until when. An entry
// is looked at only when it gets an acknowledgement or its time is up. This is unlike RocketMQ's PopBufferMergeService,
// which checks every entry every 5 ms.

import { type BaseDependencies, innerList, type Timer } from '../../../common/index.ts';
import {
  type AckMsg,
  indexOfAck,
  mergeKey,
  offsetByIndex,
  type PopCheckPoint,
  reviveTimeOf,
} from '../../../message/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { BrokerStats } from '../../base/broker-stats.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import type { PoppedRange, PopQueue } from './pop-queue.ts';
import type { PopQueues } from './pop-queues.ts';
import type { RevivePut } from './revive-put.ts';

export interface PopBufferMergeDependencies extends BaseDependencies, Pick<ConsumptionTables, 'groups'> {
  readonly config: BrokerConfig;
  readonly queues: PopQueues;
  readonly revive: RevivePut;
  readonly stats: BrokerStats;
}

/** As in RocketMQ, an entry stops accepting acknowledgements this long before it must be stored. */
const MARGIN_MS = 1500;
/** The time in ms between two checks for entries that must be stored. The timer runs only while there are entries. */
const TICK_MS = 100;

/** One pop in memory. */
interface Entry {
  readonly key: string;
  readonly ck: PopCheckPoint;
  readonly reviveQueueId: number;
  readonly queue: PopQueue;
  readonly range: PoppedRange;
  /** These two have a bit for each message: whether it is acknowledged, and whether its acknowledgement is stored. */
  acked: number;
  storedAcks: number;
  isStored: boolean;
}

export class PopBufferMerge {
  readonly #deps: PopBufferMergeDependencies;
  readonly #entries = new Map<string, Entry>();
  /**
   * The entries, by the tick (time / TICK_MS) in which they must be stored. An entry stays listed after it is fully
   * acknowledged, and is skipped then.
   */
  readonly #ticks = new Map<number, Entry[]>();
  #timer: Timer | undefined;
  #stopped = false;

  constructor(deps: PopBufferMergeDependencies) {
    this.#deps = deps;
  }

  /** Returns the number of pops in memory. */
  get size(): number {
    return this.#entries.size;
  }

  /**
   * Keeps a pop in memory; its messages may then be delivered. Returns false if its check point must be stored instead.
   */
  add(ck: PopCheckPoint, reviveQueueId: number, queue: PopQueue, next: number): boolean {
    const { clock, config, queues } = this.#deps;
    if (!config.enablePopBufferMerge || this.#stopped) return false;
    const now = clock.now();
    if (reviveTimeOf(ck) - now < config.popCkStayBufferTimeOut + MARGIN_MS) return false;
    if (this.#entries.size > config.popCkMaxBufferSize || queue.uncommitted >= config.popCkOffsetMaxQueueSize) {
      return false;
    }
    const key = mergeKey(ck);
    if (this.#entries.has(key)) return false;
    const range = queues.add(queue, ck.startOffset, next, -1);
    const entry: Entry = { key, ck, reviveQueueId, queue, range, acked: 0, storedAcks: 0, isStored: false };
    this.#entries.set(key, entry);
    const stay = ck.popTime + config.popCkStayBufferTime;
    this.#leaveAt(Math.min(stay, reviveTimeOf(ck) - config.popCkStayBufferTimeOut), entry);
    if (config.enablePopLog) this.#log(key, `${ck.num} messages from ${ck.startOffset} on, in memory`);
    return true;
  }

  /** Applies acknowledgements of one check point. Returns false if they must be stored instead. */
  ack(ack: AckMsg, offsets: readonly number[]): boolean {
    const { clock, config, logger } = this.#deps;
    // After the setting is turned off, the pops that are still in memory go on accepting acknowledgements.
    if ((!config.enablePopBufferMerge && this.#entries.size === 0) || this.#stopped) return false;
    const key = mergeKey(ack);
    const entry = this.#entries.get(key);
    const now = clock.now();
    const refusal = entry === undefined || entry.isStored ? 'it is not in memory' : refusalAt(entry.ck, config, now);
    if (config.enablePopLog) {
      this.#log(key, `acknowledged ${offsets.join()}${refusal === '' ? '' : `, stored: ${refusal}`}`);
    }
    if (entry === undefined || refusal !== '') return false;
    const { ck } = entry;
    for (const offset of offsets) {
      const index = indexOfAck(ck, offset);
      if (index >= 0) entry.acked |= 1 << index;
      else logger.warn(`${entry.key}: offset ${offset} was acknowledged and is not of this pop`);
    }
    if (isAll(entry)) this.#done(entry);
    return true;
  }

  start(): void {
    this.#stopped = false;
  }

  /** Stores everything that is in memory. Later pops and acknowledgements are refused. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#ticks.clear();
    for (const entry of this.#entries.values()) {
      if (this.#leave(entry)) continue;
      this.#deps.logger.warn(`${entry.key} could not be stored; its messages are popped again`);
    }
    this.#entries.clear();
  }

  #log(key: string, what: string): void {
    this.#deps.logger.info(`pop ${key}: ${what}`);
  }

  #done(entry: Entry): void {
    if (this.#deps.config.enablePopLog) this.#log(entry.key, 'over, and never stored');
    this.#entries.delete(entry.key);
    this.#deps.revive.commit(entry.queue, entry.range, 0);
  }

  #leaveAt(timeMs: number, entry: Entry): void {
    const tick = Math.floor(timeMs / TICK_MS);
    innerList(this.#ticks, tick).push(entry);
    this.#timer ??= this.#deps.clock.every(TICK_MS, () => this.#tick());
  }

  #tick(): void {
    const now = this.#deps.clock.now();
    const tick = Math.floor(now / TICK_MS);
    for (const [due, entries] of this.#ticks) {
      if (due > tick) continue;
      this.#ticks.delete(due);
      for (const entry of entries) {
        const isHere = this.#entries.get(entry.key) === entry;
        if (isHere && !this.#leave(entry)) this.#leaveAt(now + TICK_MS, entry);
      }
    }
    this.#deps.stats.events?.popBufferScanned(this.#deps.clock.now() - now);
    if (this.#ticks.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Stores an entry. Returns false if some of it could not be stored. */
  #leave(entry: Entry): boolean {
    const { config, logger, revive } = this.#deps;
    const { ck, queue, range, reviveQueueId } = entry;
    if (!this.#deps.groups.has(ck.group)) {
      logger.warn(`${entry.key} is dropped, since the group is not there`);
      this.#done(entry);
      return true;
    }
    if (!entry.isStored) {
      if (!revive.checkPoint(ck, reviveQueueId)) return false;
      entry.isStored = true;
      revive.commit(queue, range);
      if (config.enablePopLog) this.#log(entry.key, 'its check point is stored');
    }
    if (!this.#storeAcks(entry)) return false;
    if (config.enablePopLog && entry.storedAcks !== 0) this.#log(entry.key, 'its acknowledgements are stored');
    this.#entries.delete(entry.key);
    return true;
  }

  #storeAcks(entry: Entry): boolean {
    const { config, revive } = this.#deps;
    const { ck, reviveQueueId } = entry;
    const { brokerName, group, popTime, queueId, startOffset, topic } = ck;
    const ack: AckMsg = { ackOffset: 0, startOffset, group, topic, queueId, popTime, brokerName };
    const left = entry.acked & ~entry.storedAcks;
    const ackOffsets: number[] = [];
    for (let i = 0; i < ck.num; i++) {
      if (((left >>> i) & 1) === 0) continue;
      const offset = offsetByIndex(ck, i);
      if (config.enablePopBatchAck) ackOffsets.push(offset);
      else if (revive.ack({ ...ack, ackOffset: offset }, reviveQueueId, reviveTimeOf(ck))) entry.storedAcks |= 1 << i;
      else return false;
    }
    if (ackOffsets.length === 0) return true;
    // As RocketMQ does, we omit the broker name. The broker that reads the record then assumes its own name.
    if (!revive.bufferedAck({ ...ack, ackOffsets }, reviveQueueId, reviveTimeOf(ck))) return false;
    entry.storedAcks = entry.acked;
    return true;
  }
}

/** Returns why an acknowledgement must be stored, or '' if it can stay in memory. RocketMQ calls this addAk. */
function refusalAt(ck: PopCheckPoint, config: BrokerConfig, now: number): string {
  // In kvStore an acknowledgement deletes a row, and a pop in memory has no row yet. So its acknowledgements must stay
  // in memory too.
  if (config.popConsumerKVServiceInit || config.popConsumerKVServiceEnable) return '';
  if (reviveTimeOf(ck) - now < config.popCkStayBufferTimeOut + MARGIN_MS) return 'its time is nearly over';
  if (now - ck.popTime > config.popCkStayBufferTime - MARGIN_MS) return 'it is about to leave the memory';
  return '';
}

function isAll({ acked, ck }: Entry): boolean {
  const all = ck.num >= 32 ? -1 : (1 << ck.num) - 1;
  return (acked & all) === all;
}
