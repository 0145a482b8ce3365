// Handles batches that are too large for one loop turn. They are encoded between other work. Later requests of the same
// connection wait until the batch is stored.

import { type Request, type Responder, ResponseCode } from '../../../remoting/index.ts';
import { type LongBatch, type PutRequest, PutResult } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { BatchOutcomes, BatchSend } from './batch-outcomes.ts';
import { LongBatches } from './long-batches.ts';
import { refuse } from './send-outcome.ts';
import type { SendTopics } from './send-topics.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'logger' | 'stats' | 'store' | 'storeHost' | 'topics'>;

/** A batch with more bytes than this is encoded in parts, over several turns. */
export const LONG_BATCH_BYTES: number = 256 * 1024;
/**
 * While other connections send too, one connection may store long batches at this rate, which is about a quarter of
 * what the event loop can do. Without the limit, the slowest sends of the other connections took three to six times as
 * long.
 */
const SHARED_BYTES_PER_MS = 256 * 1024;

export class LongBatchSends {
  readonly #context: Context;
  readonly #topics: SendTopics;
  readonly #batches: LongBatches;
  readonly #outcomes: BatchOutcomes;

  constructor(context: Context, topics: SendTopics, outcomes: BatchOutcomes) {
    this.#context = context;
    this.#outcomes = outcomes;
    this.#topics = topics;
    this.#batches = new LongBatches(context.clock, context.logger);
  }

  /** Starts a batch and takes ownership of `put`, which has no body yet. `changed` replaces the request's body. */
  send(request: Request, put: PutRequest, send: BatchSend, changed: Uint8Array | undefined): void {
    const body = request.keepBody();
    put.body = changed ?? body.bytes;
    put.bodyStart = 0;
    put.bodyEnd = put.body.length;
    const { channel } = request;
    const bytes = put.bodyEnd;
    const responder = request.defer();
    channel.holdInput();
    this.#batches.add(this.#context.store.beginBatch(put), (batch, fault) => {
      body.release();
      this.#put(batch, send, fault, responder);
      channel.resumeInput(Math.floor(bytes / SHARED_BYTES_PER_MS));
    });
  }

  #put(batch: LongBatch, send: BatchSend, fault: string | undefined, responder: Responder): void {
    const { store, topics } = this.#context;
    const { queueId, topic } = send;
    if (fault === undefined && topics.isUnsaved(topic.name)) {
      topics.afterSave(topic.name, (failure) => {
        this.#put(batch, send, failure?.message, responder);
      });
      return;
    }
    if (topic.version !== topics.version) this.#topics.refresh(topic);
    if (fault !== undefined || queueId >= topic.queueNums) {
      batch.release();
      const gone = `topic[${topic.name}] was deleted or made smaller while the batch came`;
      if (fault === undefined) refuse(this.#context, responder, ResponseCode.TOPIC_NOT_EXIST, gone);
      else refuse(this.#context, responder, ResponseCode.SYSTEM_ERROR, fault);
      return;
    }
    if (this.#outcomes.answersRepeat(responder, send)) return batch.release();
    const result = new PutResult();
    store.putBatch(batch, result);
    if (this.#outcomes.isStored(responder, send, result)) this.#outcomes.answer(responder, send, result);
  }
}
