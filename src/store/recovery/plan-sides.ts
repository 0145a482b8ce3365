// Decides which side of the queues a start keeps: the one in files, the one in RocksDB, both or neither. The function
// is pure; queue-loader.ts gathers the facts and carries the plan out.

import { FILES, otherSide, type QueueLayout, type QueueSide, ROCKSDB, SIDE_NAMES } from '../consume-queue/index.ts';
import type { QueueSides } from '../notes/queue-sides.ts';

export interface SidesSurvey {
  /** What the settings ask for. */
  layout: Pick<QueueLayout, 'sides' | 'leader' | 'reader'>;
  /** The sides that are on disk. */
  present: readonly QueueSide[];
  /**
   * The state of the sides from queue-sides.json. If that is missing or outdated, it comes from a comparison of the
   * sides.
   */
  state: QueueSides;
  isNoted: boolean;
  clean: boolean;
  hasLog: boolean;
}

export interface SidesPlan {
  /** Why the start is refused: the settings switch to a side that is not complete yet. */
  refusal: string | undefined;
  keep: QueueSide[];
  /** Why all plain queues are built again from the log. */
  rebuildReason: string | undefined;
}

export function planSides({ layout, present, state, isNoted, clean, hasLog }: SidesSurvey): SidesPlan {
  const { sides, leader, reader } = layout;
  const whole = present.filter((side) => state.whole.includes(side));
  // After a crash, no checkpoint says which of the units that were copied into files are intact.
  const goesOnFilling = (side: QueueSide): boolean =>
    state.filling === side && side !== leader && (clean || side === ROCKSDB);
  const keep = present.filter((side) => whole.includes(side) || goesOnFilling(side));
  if (!hasLog) return { refusal: undefined, keep, rebuildReason: undefined };
  // An incomplete side that was in use before is built again. One that was never in use can't lead or serve reads until
  // it has been filled.
  const early = [leader, reader].find((side) => !whole.includes(side) && !state.inUse.includes(side));
  const isRefused =
    early !== undefined && whole.length > 0 && (sides.length > 1 || (isNoted && state.filling === early));
  return {
    refusal: isRefused ? refusalOf(early, leader) : undefined,
    keep,
    rebuildReason: keep.includes(leader) ? undefined : `the queues in ${SIDE_NAMES[leader]} are missing or out of date`,
  };
}

function refusalOf(side: QueueSide, leader: QueueSide): string {
  const other = otherSide(side);
  return (
    `the queues in ${SIDE_NAMES[side]} are not complete yet, and cannot ${side === leader ? 'give out offsets' : 'serve reads'}. ` +
    `Start with storeType=default, rocksdbCQDoubleWriteEnable=true, combineAssignOffsetCQType=${other} and ` +
    `combineCQPreferCQType=${other}, and switch when the log says "the queues are complete". ` +
    `Or run gantry store migrate --to ${side === FILES ? 'file' : 'rocksdb'} now`
  );
}
