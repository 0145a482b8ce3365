// Looks for the end of a transaction among the records that the transaction service has not read yet.

import { nextTurn } from '../../../common/index.ts';
import type { StoredMessage } from '../../../message/index.ts';
import { TRANS_OP_HALF_TOPIC } from '../../../protocol/index.ts';
import { messagesOf, selectLater } from '../../base/store-reads.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { offsetsIn } from '../../produce/transaction/op-batches.ts';

const READ_MESSAGES = 32;
const READ_BYTES = 256 * 1024;

export async function hasEndRecord(
  { clock, store, transactions }: Pick<BrokerContext, 'clock' | 'store' | 'transactions'>,
  { queueId, queueOffset }: StoredMessage,
): Promise<boolean> {
  const end = store.maxOffsetInQueue(TRANS_OP_HALF_TOPIC, queueId);
  for (let at = transactions.queue(queueId).opRead; at < end; await nextTurn(clock)) {
    const result = await selectLater(store, TRANS_OP_HALF_TOPIC, queueId, at, READ_MESSAGES, READ_BYTES);
    if ((await messagesOf(store, result)).some(({ body }) => offsetsIn(body)?.includes(queueOffset))) return true;
    if (result.nextBeginOffset <= at) break;
    at = result.nextBeginOffset;
  }
  return false;
}
