// What follows the put of a batch, whether it was short, long or partly known: it is counted, remembered and answered.

import { OffsetMessageIds } from '../../../message/index.ts';
import type { Responder } from '../../../remoting/index.ts';
import { PutMessageStatus, type PutResult } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { LogicQueue } from '../../state/statictopic/mapping-context.ts';
import { looseLogicOffset } from '../../state/statictopic/topic-queue-mapping.ts';
import type { BatchKeys, SendDeduplication } from './send-deduplication.ts';
import { answerPut, refuseStatus } from './send-outcome.ts';
import type { SendTopic } from './send-topics.ts';

export type OutcomeContext = Pick<BrokerContext, 'config' | 'logger' | 'stats' | 'store' | 'storeHost'>;

/** What is still needed of a batch's request after its put. */
export interface BatchSend {
  readonly topic: SendTopic;
  readonly queueId: number;
  /** Its queue in a static topic. */
  readonly logic: LogicQueue | undefined;
  readonly isFifo: boolean;
  /** The batch's own UNIQ_KEY. */
  readonly transactionId: string | undefined;
  /** It is undefined without de-duplication. */
  readonly keys: BatchKeys | undefined;
}

export class BatchOutcomes {
  readonly #context: OutcomeContext;
  readonly #once: SendDeduplication | undefined;

  constructor(context: OutcomeContext, once: SendDeduplication | undefined) {
    this.#context = context;
    this.#once = once;
  }

  /** Answers a batch that another connection has sent while this one waited. Returns whether it did. */
  answersRepeat(responder: Responder, { keys, topic, transactionId }: BatchSend): boolean {
    const firsts = keys && this.#once!.foundBatch(keys);
    if (firsts !== undefined) this.#once!.answerFirsts(responder, topic.mapping, firsts, transactionId);
    return firsts !== undefined;
  }

  /** Counts and remembers a batch that is stored. Otherwise it refuses the batch, and returns false. */
  isStored(responder: Responder, { isFifo, keys, queueId, topic }: BatchSend, result: PutResult): boolean {
    if (result.status !== PutMessageStatus.PUT_OK) {
      refuseStatus(this.#context, responder, result.status, result.reason);
      return false;
    }
    const { stats } = this.#context;
    stats.stored(topic.puts, result);
    stats.events?.stored(topic.name, isFifo ? 'fifo' : 'normal', result);
    if (keys !== undefined) this.#once!.keepBatch(keys, result, queueId);
    return true;
  }

  /** Answers a stored batch once it is durable. `result` may be used again when this returns. */
  answer(responder: Responder, send: BatchSend, result: PutResult): void {
    const { keys, logic, queueId, topic, transactionId } = send;
    if (keys?.rest !== undefined) {
      const places = this.#once!.placesOf(keys, result, queueId);
      return this.#once!.answerFirsts(responder, topic.mapping, places, transactionId);
    }
    const { store, storeHost } = this.#context;
    const msgId = Buffer.from(new OffsetMessageIds(storeHost).write(result.batchOffsets)).toString('latin1');
    const fields = {
      msgId,
      queueId: logic?.globalId ?? queueId,
      queueOffset: answeredOffset(send, result),
      transactionId,
    };
    store.whenDurable(result.wroteOffset + result.wroteBytes, true, (status, reason) => {
      answerPut(this.#context, responder, status, reason, () => fields);
    });
  }
}

/** Returns the queue offset of a stored batch as its producer sees it. */
export function answeredOffset({ logic }: BatchSend, { queueOffset }: PutResult): number {
  return logic === undefined ? queueOffset : looseLogicOffset(logic.leader!, queueOffset);
}
