// Compares one queue in files with its copy in RocksDB, while messages keep arriving and expiring.

import { errorText, GantryError, javaStringHash, viewOf } from '../../../common/index.ts';
import { PropertyName } from '../../../message/index.ts';
import { isLightQueue, SCHEDULE_TOPIC } from '../../../protocol/index.ts';
import {
  BACKEND_NAMES,
  type ConsumeQueue,
  CQ_UNIT_BYTES,
  type MessageStore,
  type QueueBackend,
  unitDifference,
  unitOffset,
  unitSize,
  unitTag,
} from '../../../store/index.ts';
import { messageAt } from '../../base/store-reads.ts';

/** A queue is sampled in this many runs of consecutive units, spread between its first unit and its last. */
const SAMPLES = 16;
const RUN_UNITS = 64;

export type Pair = Record<QueueBackend, ConsumeQueue>;

export interface PairResult {
  readonly units: number;
  /** `wrongSide` is the one that disagrees with the log. */
  readonly difference?: { readonly reason: string; readonly wrongSide: QueueBackend };
}

/**
 * Compares the offset ranges of the two copies, all units from the offset `allFrom` on, and samples of the earlier
 * ones.
 */
export async function comparePair(
  store: MessageStore,
  pair: Pair,
  allFrom: number,
  signal: AbortSignal,
): Promise<PairResult> {
  const { leader, follower } = store.doubleWrite!;
  const queue = pair[leader];
  const copy = pair[follower];
  const exists = (): boolean => store.doubleWrite!.find(queue.topic, queue.queueId) === queue;
  if (!exists()) return { units: 0 };
  if (copy.minOffset > queue.minOffset || copy.maxOffset !== queue.maxOffset) {
    const range = (side: QueueBackend): string =>
      `${pair[side].minOffset} to ${pair[side].maxOffset} in ${BACKEND_NAMES[side]}`;
    return {
      units: 0,
      difference: { reason: `it has the offsets ${range(leader)}, and ${range(follower)}`, wrongSide: follower },
    };
  }
  let units = 0;
  for (const [from, to] of runsOf(queue.minOffset, queue.maxOffset, allFrom)) {
    signal.throwIfAborted();
    const difference = await compareRun(store, pair, from, to);
    // The units may have expired meanwhile, or their topic may have been deleted.
    if (!exists() || from < queue.minOffset || to > queue.maxOffset) continue;
    if (difference !== undefined) return { units, difference };
    units += to - from;
  }
  return { units };
}

function* runsOf(min: number, max: number, allFrom: number): Generator<[from: number, to: number]> {
  const step = Math.ceil((max - min) / (SAMPLES - 1));
  const rest = Math.min(allFrom, max - RUN_UNITS);
  for (let from = min; from < max; from = Math.max(from + RUN_UNITS, Math.min(from + step, rest))) {
    yield [from, Math.min(max, from + RUN_UNITS)];
  }
}

async function compareRun(
  store: MessageStore,
  pair: Pair,
  from: number,
  to: number,
): Promise<PairResult['difference']> {
  const { leader, follower } = store.doubleWrite!;
  const [ours, theirs] = await Promise.all([
    read(store, pair, leader, from, to),
    read(store, pair, follower, from, to),
  ]);
  if (typeof ours === 'string') return { reason: ours, wrongSide: leader };
  if (typeof theirs === 'string') return { reason: theirs, wrongSide: follower };
  for (let offset = from, at = 0; offset < to; offset++, at += CQ_UNIT_BYTES) {
    const field = unitDifference(ours, at, theirs, at);
    if (field === undefined) continue;
    const wrongSide = (await fitsLog(store, pair[leader], offset, ours, at)) ? follower : leader;
    return { reason: `offset ${offset} has the wrong ${field} in ${BACKEND_NAMES[wrongSide]}`, wrongSide };
  }
  return undefined;
}

/** The units, or why they can't be read. */
async function read(
  store: MessageStore,
  pair: Pair,
  side: QueueBackend,
  from: number,
  to: number,
): Promise<DataView | string> {
  const units = Buffer.allocUnsafe((to - from) * CQ_UNIT_BYTES);
  try {
    for (let offset = from; offset < to;) {
      const rest = units.subarray((offset - from) * CQ_UNIT_BYTES);
      const count = await store.doubleWrite!.backends[side].readUnitsOnce(pair[side], offset, to - offset, rest);
      if (count <= 0) return `offset ${offset} is missing in ${BACKEND_NAMES[side]}`;
      offset += count;
    }
  } catch (error) {
    if (!(error instanceof GantryError)) throw error;
    return `it cannot be read in ${BACKEND_NAMES[side]} (${errorText(error)})`;
  }
  return viewOf(units);
}

async function fitsLog(
  store: MessageStore,
  queue: ConsumeQueue,
  offset: number,
  units: DataView,
  at: number,
): Promise<boolean> {
  const message = await messageAt(store, unitOffset(units, at)).catch(() => undefined);
  if (message === undefined || message.storeSize !== unitSize(units, at)) return false;
  const { topic, queueId, queueOffset, properties } = message;
  const isInPlace =
    isLightQueue(queue.topic) || (topic === queue.topic && queueId === queue.queueId && queueOffset === offset);
  return (
    isInPlace &&
    (topic === SCHEDULE_TOPIC || unitTag(units, at) === javaStringHash(properties.get(PropertyName.TAGS) ?? ''))
  );
}
