// Decides which backend of the queues a start keeps: the files, RocksDB, both or neither. The function
// is pure; queue-loader.ts gathers the facts and carries the plan out.

import {
  BACKEND_NAMES,
  FILES,
  otherBackend,
  type QueueBackend,
  type QueueLayout,
  ROCKSDB,
} from '../../derived/consume-queue/index.ts';
import type { BackendState } from '../../state-files/index.ts';

export interface BackendSurvey {
  /** What the settings ask for. */
  layout: Pick<QueueLayout, 'sides' | 'leader' | 'reader'>;
  /** The backends that are on disk. */
  present: readonly QueueBackend[];
  /**
   * The state of the backends from queue-sides.json. If that is missing or outdated, it comes from a comparison of the
   * backends.
   */
  state: BackendState;
  isNoted: boolean;
  clean: boolean;
  hasLog: boolean;
}

export interface BackendPlan {
  /** Why the start is refused: the settings switch to a backend that is not complete yet. */
  refusal: string | undefined;
  keep: QueueBackend[];
  /** Why all plain queues are built again from the log. */
  rebuildReason: string | undefined;
}

export function chooseBackend({ layout, present, state, isNoted, clean, hasLog }: BackendSurvey): BackendPlan {
  const { sides, leader, reader } = layout;
  const whole = present.filter((backend) => state.whole.includes(backend));
  // After a crash, no checkpoint says which of the units that were copied into files are intact.
  const goesOnFilling = (backend: QueueBackend): boolean =>
    state.filling === backend && backend !== leader && (clean || backend === ROCKSDB);
  const keep = present.filter((backend) => whole.includes(backend) || goesOnFilling(backend));
  if (!hasLog) return { refusal: undefined, keep, rebuildReason: undefined };
  // An incomplete backend that was in use before is built again. One that was never in use can't lead or serve reads
  // until it has been filled.
  const early = [leader, reader].find((backend) => !whole.includes(backend) && !state.inUse.includes(backend));
  const isRefused =
    early !== undefined && whole.length > 0 && (sides.length > 1 || (isNoted && state.filling === early));
  return {
    refusal: isRefused ? refusalOf(early, leader) : undefined,
    keep,
    rebuildReason: keep.includes(leader)
      ? undefined
      : `the queues in ${BACKEND_NAMES[leader]} are missing or out of date`,
  };
}

function refusalOf(backend: QueueBackend, leader: QueueBackend): string {
  const other = otherBackend(backend);
  return (
    `the queues in ${BACKEND_NAMES[backend]} are not complete yet, and cannot ${backend === leader ? 'give out offsets' : 'serve reads'}. ` +
    `Start with storeType=default, rocksdbCQDoubleWriteEnable=true, combineAssignOffsetCQType=${other} and ` +
    `combineCQPreferCQType=${other}, and switch when the log says "the queues are complete". ` +
    `Or run gantry store migrate --to ${backend === FILES ? 'file' : 'rocksdb'} now`
  );
}
