// Serves AckMessage. Each entry is one request to its broker, unless enableBatchAck is on. Gantry's broker stores the
// requests of a loop turn together. RocketMQ calls this AckMessageActivity.

import { type AnswerListener, ResponseCode } from '../../remoting/index.ts';
import { ackMessage as ackHeld, ackRequest } from '../clients/held-messages.ts';
import { groupName, topicName } from '../messages/names.ts';
import { checkNotExpired, readHandle } from '../messages/receipt-handles.ts';
import { Code } from '../protocol/codes.ts';
import type { AckEntry, AckRequest } from '../protocol/hot-requests.ts';
import { OK, ProxyError, status, statusOf } from '../protocol/proxy-error.ts';
import type { Status } from '../protocol/types.ts';
import type { WireWriter } from '../protocol/wire-writer.ts';
import { EntriesAnswer, type ResultEntry, writeStatus } from './answers.ts';
import { BatchAcks } from './batch-acks.ts';
import type { Caller, ProxyDependencies } from './proxy-dependencies.ts';

const ACK_FAILED = status(Code.INTERNAL_SERVER_ERROR, 'ack failed: status is abnormal');

export function ackMessage(deps: ProxyDependencies, { call, session }: Caller, request: AckRequest): undefined {
  const topic = topicName(request.topic);
  const group = groupName(request.group);
  const { entries } = request;
  if (entries.length === 0) throw new ProxyError(Code.INTERNAL_SERVER_ERROR, 'ack message result is empty');
  const answer = new EntriesAnswer(call, entries.length);
  const batches = deps.config.enableBatchAck && entries.length > 1 ? new BatchAcks(session.link) : undefined;
  const now = deps.clock.now();
  for (let index = 0; index < entries.length; index++) {
    const entry = entries[index]!;
    const ack = new Ack(answer, index, entry);
    try {
      const { liteTopic, messageId, receiptHandle } = entry;
      const handle = readHandle(receiptHandle.toString());
      const taken = deps.renewal.take(session, { group, topic, messageId, handle, liteTopic });
      if (taken instanceof Promise) {
        ack.follow(taken.then(({ held }) => ackHeld(deps, session, held)));
        continue;
      }
      checkNotExpired(taken.held.handle, now);
      if (batches?.add(taken.held, ack) !== true) session.link.call(ackRequest(taken.held), ack);
    } catch (error) {
      ack.failed(error);
    }
  }
  batches?.send();
}

/** Follows one acknowledgement to its broker, and then writes its AckMessageResultEntry. */
class Ack implements AnswerListener, ResultEntry {
  status: Status = OK;
  readonly #answer: EntriesAnswer;
  readonly #index: number;
  readonly #entry: AckEntry;

  constructor(answer: EntriesAnswer, index: number, entry: AckEntry) {
    this.#answer = answer;
    this.#index = index;
    this.#entry = entry;
  }

  follow(response: Promise<{ code: number }>): void {
    response.then(
      ({ code }) => this.answered(code),
      (error: unknown) => this.failed(error),
    );
  }

  answered(code: number): void {
    this.status = code === ResponseCode.SUCCESS ? OK : ACK_FAILED;
    this.#answer.settle(this.#index, this);
  }

  failed(error: unknown): void {
    this.status = statusOf(error);
    this.#answer.settle(this.#index, this);
  }

  /** The entry repeats the handle of the request. The client never sees the newer handles that renewals have made. */
  writeTo(out: WireWriter): void {
    out.text(1, this.#entry.messageId);
    out.text(2, this.#entry.receiptHandle);
    writeStatus(out, 3, this.status);
  }
}
