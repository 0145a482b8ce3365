// Finds out whether a popped message is still unacknowledged. The group's offset passes a message when it is popped, so
// only check points and acknowledgements can tell. They are read from the store, which a new master has too.

import { endsWithin, nextTurn } from '../../../common/index.ts';
import {
  type BatchAckMsg,
  CK_TAG,
  decodeBatchAckMsg,
  decodeCheckPoint,
  indexOfAck,
  type PopCheckPoint,
  PropertyBytes,
  PropertyName,
  PropertyTable,
  type StoredMessage,
} from '../../../message/index.ts';
import { TIMER_TOPIC } from '../../../protocol/index.ts';
import type { TagFilter } from '../../../store/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { Unfinished } from '../../consume/popped/keeper.ts';
import { checkPointOf, decodeRow } from '../../consume/unordered/kv/pop-row.ts';
import { byProperties } from '../../state/filter/member-filters.ts';
import { type SearchContext, usedQueues } from './copies.ts';

export type PopContext = SearchContext & Pick<BrokerContext, 'clock' | 'config' | 'pop' | 'transactions'>;

/** One search reads at most this many records of each queue that has check points. */
const MAX_RECORDS = 20_000;
const MAX_DISPATCH_MS = 1000;
const READ_MESSAGES = 256;
const READ_BYTES = 1024 * 1024;
const properties = new PropertyTable();

export interface PopFinding {
  /** The newest pop of the message that is not acknowledged. If its time is over, a retry is due or stored. */
  readonly open: PopCheckPoint | undefined;
  /** False if the records that would tell are too many to read. */
  readonly isCertain: boolean;
}

export async function findOpenPop(context: PopContext, copy: StoredMessage, group: string): Promise<PopFinding> {
  const { clock, config, pop, store, transactions } = context;
  const { topic, queueId, queueOffset } = copy;
  const isOwn = (of: Pick<PopCheckPoint, 'group' | 'queueId' | 'topic'> | undefined): boolean =>
    of?.group === group && of.topic === topic && of.queueId === queueId;
  // The map's key is the pop time, by which an acknowledgement names its check point.
  const pops = new Map<number, PopCheckPoint>();
  const acknowledged = new Set<number>();
  const addPop = (ck: PopCheckPoint | undefined): void => {
    if (isOwn(ck) && indexOfAck(ck!, queueOffset) >= 0) pops.set(ck!.popTime, ck!);
  };
  await pop.rows?.scanAll((_, value) => {
    const row = decodeRow(Buffer.from(value));
    addPop(row && checkPointOf(row, config.brokerName));
  });
  const inMemory = openPopOf(context, group, copy);
  // A master that lacks replicas confirms nothing, and its newest acknowledgements are in no queue.
  const dispatching = pop.account.orderOf({ group, queueId, topic }) && store.whenDispatched(store.watermarks.wrote);
  const isDispatched = dispatching === undefined || (await endsWithin(context.peerClock, MAX_DISPATCH_MS, dispatching));
  // Memory has the open pops that this master has made. For a message that is older, all records since then matter.
  const isRecent = copy.physicalOffset >= transactions.masterSince;
  const firstMs = isRecent ? (inMemory?.popTime ?? 0) : 0;
  const filter = withIdPrefix(`${topic}@${queueId}@`);
  let isWhole = true;
  for (const name of [TIMER_TOPIC, pop.revive.topic]) {
    for (const id of usedQueues(context, name)) {
      let at: number = await store.offsetInQueueByTime(name, id, Math.max(copy.storeTimestamp, firstMs), 'LOWER');
      const end = store.maxOffsetInQueue(name, id);
      for (const limit = Math.min(end, at + MAX_RECORDS); at < limit; ) {
        const result = await selectLater(store, name, id, at, READ_MESSAGES, READ_BYTES, filter);
        for (const record of await messagesOf(store, result)) {
          const json = Buffer.from(record.body).toString();
          const ack = record.properties.get(PropertyName.TAGS) === CK_TAG ? undefined : decodeBatchAckMsg(json);
          if (ack === undefined) addPop(decodeCheckPoint(json));
          else if (isOwn(ack) && offsetsOf(ack).includes(queueOffset)) acknowledged.add(ack.popTime);
        }
        if (result.nextBeginOffset <= at) break;
        at = result.nextBeginOffset;
        await nextTurn(clock);
      }
      isWhole &&= at >= end;
    }
  }
  const [open] = [...pops.values()].sort((a, b) => b.popTime - a.popTime);
  // A later pop of the message replaces the earlier ones. Records that were not read may have either, but only while a
  // pop is open in memory, or if the message is older than this master.
  const isOver = !isWhole && isRecent && inMemory === undefined;
  const isAcknowledged = open !== undefined && acknowledged.has(open.popTime);
  const isHeld = inMemory !== undefined && inMemory.popTime === open?.popTime;
  return {
    open: isOver || isAcknowledged ? undefined : open,
    isCertain: isAcknowledged || (isDispatched && (isWhole || isOver || isHeld)),
  };
}

/** In a batch, `ackOffset` means nothing. The merge buffer leaves it at 0, which is a valid offset. */
function offsetsOf({ ackOffset, ackOffsets }: BatchAckMsg): readonly number[] {
  return ackOffsets.length > 0 ? ackOffsets : [ackOffset];
}

/** The ids of check points and acknowledgements begin with topic and queue. */
function withIdPrefix(prefix: string): TagFilter {
  return byProperties((bytes, start, end) => {
    properties.read(bytes, start, end);
    return properties.get(PropertyBytes.UNIQ_KEY)?.startsWith(prefix) ?? false;
  });
}

/** Returns the newest open pop without order of a message, if the account has one. */
export function openPopOf(
  { pop }: Pick<BrokerContext, 'pop'>,
  group: string,
  { queueId, queueOffset, topic }: StoredMessage,
): Unfinished | undefined {
  const { popped } = pop.account.outstanding({ group, queueId, topic }, queueOffset + 1);
  return popped.find(({ offset }) => offset === queueOffset);
}
