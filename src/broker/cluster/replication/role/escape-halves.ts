// A slave that acts as master can't end transactions. It hands each open half message to another broker, which then
// asks the producer.

import { nextTurn, RETRY_MS, Rounds } from '../../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../../message/index.ts';
import { TRANS_GROUP, TRANS_HALF_TOPIC, TRANS_OP_HALF_TOPIC } from '../../../../protocol/index.ts';
import { messagesOf, selectLater } from '../../../base/store-reads.ts';
import { originOf } from '../../../produce/transaction/half-message.ts';
import { offsetsIn } from '../../../produce/transaction/op-batches.ts';
import type { Outcomes } from '../../../produce/transaction/outcomes.ts';
import type { PeerDependencies } from '../../../state/dependencies.ts';
import type { ConsumerOffsetManager } from '../../../state/offset/consumer-offset-manager.ts';
import type { EscapeSender } from './escape-sender.ts';

interface Dependencies extends PeerDependencies {
  readonly offsets: ConsumerOffsetManager;
  readonly transactions: { readonly outcomes: Outcomes };
}

/** Brokers store all half messages in this queue. */
const QUEUE_ID = 0;
const RUN_MESSAGES = 32;
const RUN_BYTES = 1024 * 1024;

/** Works until all half messages are handed over, or the returned object is stopped. */
export function escapeHalves(deps: Dependencies, sender: EscapeSender): Rounds {
  const { logger, offsets, peerClock: clock, transactions } = deps;
  /** The queue offsets of the half messages that are ended or handed over. */
  const ended = new Set<number>();
  const work = async (): Promise<void> => {
    let failed: unknown;
    for await (const record of unread(deps, TRANS_OP_HALF_TOPIC)) {
      for (const offset of offsetsIn(record.body) ?? []) ended.add(offset);
    }
    for await (const half of unread(deps, TRANS_HALF_TOPIC)) {
      if (rounds.stopped) return;
      // No record names a copy that has ended with its original, or with another copy (transaction-check.ts).
      const original = Number(half.properties.get(PropertyName.TRAN_PREPARED_QUEUE_OFFSET));
      const endsWithOriginal = original < half.queueOffset && ended.has(original);
      if (endsWithOriginal || transactions.outcomes.of(half) !== undefined) ended.add(half.queueOffset);
      try {
        if (originOf(half) === undefined && !ended.has(half.queueOffset)) {
          logger.error(`half message ${half.messageId} names no producer: set aside`);
        } else if (!ended.has(half.queueOffset)) await sender.send(half);
        ended.add(half.queueOffset);
      } catch (error) {
        failed ??= error;
      }
      // Never commit past a message that no other broker has accepted, so that the returning master finds that message.
      if (rounds.stopped || failed !== undefined) continue;
      offsets.commit('escape', TRANS_GROUP, TRANS_HALF_TOPIC, QUEUE_ID, half.queueOffset + 1);
    }
    if (failed !== undefined) throw failed;
    rounds.stop();
  };
  const failure = 'an open transaction cannot be handed to another broker';
  const rounds = new Rounds({ clock, logger, failure, work, pauseMs: () => RETRY_MS });
  void rounds.run();
  return rounds;
}

async function* unread({ offsets, peerClock, store }: Dependencies, topic: string): AsyncGenerator<StoredMessage> {
  for (let offset = Math.max(0, offsets.query(TRANS_GROUP, topic, QUEUE_ID)); ;) {
    const result = await selectLater(store, topic, QUEUE_ID, offset, RUN_MESSAGES, RUN_BYTES);
    yield* await messagesOf(store, result);
    if (result.nextBeginOffset <= offset) return;
    offset = result.nextBeginOffset;
    await nextTurn(peerClock);
  }
}
