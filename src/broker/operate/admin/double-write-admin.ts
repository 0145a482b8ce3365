// While a broker moves its queues between files and RocksDB, it writes both copies. These handlers compare the copies,
// and refuse settings that would make the next start rely on an incomplete one.

import { GantryError } from '../../../common/index.ts';
import { nodeFileSystem } from '../../../io/index.ts';
import { requireRocksDbLibrary } from '../../../io/rocksdb/index.ts';
import { RequestCode, ResponseCode, toJsonBytes } from '../../../remoting/index.ts';
import { BACKEND_NAMES, checkedDatabasePath, type QueueLayout, queueLayout } from '../../../store/index.ts';
import { type HandlerRegistry, NO_REMARK_SET } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { CheckStatus, type Comparison } from '../doublewrite/double-write-check.ts';

export type DoubleWriteContext = Pick<BrokerContext, 'doubleWriteCheck' | 'fs' | 'settings' | 'store'>;

/** The answer to a request with `gantryReport`. */
export interface DoubleWriteReport {
  readonly layout: QueueLayout;
  /**
   * How far the units from before the move have been copied to the new side. It is absent unless queues are written
   * twice.
   */
  readonly fill?: { queuesLeft: number; unitsLeft: number; isComplete: boolean } | undefined;
  readonly comparison?: Comparison | undefined;
  /** Whether this request started `comparison`. */
  readonly hasBegun: boolean;
  /** Why the broker would refuse to switch to the other copy of the queues. */
  readonly objection?: string | undefined;
}

const LAYOUT_KEYS = [
  'storeType',
  'rocksdbCQDoubleWriteEnable',
  'combineCQLoadingCQTypes',
  'combineAssignOffsetCQType',
  'combineCQPreferCQType',
  'combineCQUseRocksdbForLmq',
];

export function registerDoubleWriteAdmin(registry: HandlerRegistry, context: DoubleWriteContext): void {
  registry.register(RequestCode.CHECK_ROCKSDB_CQ_WRITE_PROGRESS, (request) => {
    const { header } = request;
    const { doubleWriteCheck: check, store } = context;
    const answer = (body: object): void =>
      request.respond(ResponseCode.SUCCESS, NO_REMARK_SET, null, toJsonBytes(body));
    const spec = header.get('gantryReport');
    if (spec === undefined) {
      // As in RocketMQ, the result appears in the log and not in the answer.
      check.begin({
        topic: header.get('topic')?.trim() || undefined,
        since: Number(header.get('checkStoreTime')) || 0,
      });
      return answer({ checkStatus: CheckStatus.IN_PROGRESS });
    }
    const hasBegun = spec === 'compare' && check.begin({});
    const { comparison, objection } = check;
    const layout = queueLayout(store.config);
    answer({ layout, fill: store.doubleWrite?.progress, comparison, hasBegun, objection } satisfies DoubleWriteReport);
  });
}

/**
 * Checks the settings that the next start would use after an UPDATE_BROKER_CONFIG, if one of the request's `keys`
 * affects where queues are stored.
 * @throws GantryError if that start would rely on queues that are not known to be complete, or would fail.
 */
export function checkQueueLayout(
  { doubleWriteCheck, fs, store }: DoubleWriteContext,
  keys: readonly string[],
  values: object,
): void {
  if (!keys.some((key) => LAYOUT_KEYS.includes(key))) return;
  const config = { ...store.config, ...values };
  const now = queueLayout(store.config);
  const next = queueLayout(config);
  const { objection } = doubleWriteCheck;
  const side = (['leader', 'reader'] as const).find((role) => next[role] !== now.leader && next[role] !== now[role]);
  if (side !== undefined && objection !== undefined) {
    const advice = `gantry store migrate --to ${next[side] === 'default' ? 'file' : 'rocksdb'} tells the next step`;
    const text = `the switch to ${BACKEND_NAMES[next[side]]} is not safe: ${objection}; ${advice}`;
    throw new GantryError('CONFIG_UNSUPPORTED', text, { responseCode: ResponseCode.NO_PERMISSION });
  }
  if (!next.sides.includes('defaultRocksDB')) return;
  if (fs === nodeFileSystem) requireRocksDbLibrary('this change');
  checkedDatabasePath(fs, config);
}
