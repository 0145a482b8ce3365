// Handles END_TRANSACTION (37): a producer commits or rolls back a half message. Most of these requests are one-way.
// RocketMQ calls this EndTransactionProcessor.
//
//   fast (this file)      a commit, and the half message is still in memory ─► store its bytes again, without two properties
//   slow (slow-ends.ts)   a rollback, or it is on disk, invalid, checked before, has its own immunity time,
//                         its queue is gone, or it is a duplicate ─► decode it first
//
// The fast way creates no objects per message: it reuses this processor's property table, request and result.
//
// Unlike RocketMQ, the end of a transaction, or a send-back, is refused if its id is not that of the message at its
// offset. RocketMQ does not compare the id.

import { sameBytes } from '../../../common/index.ts';
import {
  copy,
  type NameBytes,
  nameBytes,
  PropertyBytes,
  PropertyName,
  PropertyTable,
  RecordView,
  SysFlag,
} from '../../../message/index.ts';
import { TRANS_HALF_TOPIC } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { isStored, PutMessageStatus, PutResult, trustedRequest } from '../../../store/index.ts';
import { isOfDeletedTopic } from '../../base/deleted-topics.ts';
import { ConnectionAnswersPool } from '../../base/requests/connection-answers.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { senderOf } from '../../base/requests/sender.ts';
import { TurnAnswers } from '../../base/requests/turn-answers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { SendDeduplication } from '../send/send-deduplication.ts';
import { type SendTopic, SendTopics } from '../send/send-topics.ts';
import { refusalOf } from './end-outcome.ts';
import { isListed } from './half-listing.ts';
import { type End, SlowEnds } from './slow-ends.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'logger'
  | 'mappings'
  | 'rights'
  | 'schedule'
  | 'state'
  | 'stats'
  | 'store'
  | 'storeHost'
  | 'topics'
  | 'traffic'
  | 'transactions'
  | 'recordEvent'
>;

/** Half messages with one of these properties take the slow way. */
const SLOW = [
  PropertyName.CHECK_IMMUNITY_TIME,
  PropertyName.TRANSACTION_CHECK_TIMES,
  PropertyName.DELAY,
  PropertyName.CRC32,
  PropertyName.INNER_NUM,
  PropertyName.INNER_BASE,
  PropertyName.INNER_MULTI_DISPATCH,
  PropertyName.INNER_MULTI_QUEUE_OFFSET,
];
const LETTER_F = 0x66;
const ZERO = 0x30;
/** A queue id has at most this many digits. */
const MAX_DIGITS = 9;

export class EndTransactionProcessor {
  readonly #context: Context;
  readonly #slow: SlowEnds;
  readonly #deduplication: SendDeduplication | undefined;
  readonly #record = new RecordView();
  readonly #table = new PropertyTable();
  readonly #put = trustedRequest();
  readonly #result = new PutResult();
  readonly #topics: SendTopics;
  readonly #halfTopic: Uint8Array = Buffer.from(TRANS_HALF_TOPIC);
  readonly #slowNames: readonly NameBytes[] = SLOW.map(nameBytes);
  readonly #hosts = [new Uint8Array(8), new Uint8Array(20)] as const;

  readonly #acks: TurnAnswers;

  constructor(context: Context, deduplication?: SendDeduplication) {
    this.#context = context;
    this.#deduplication = deduplication;
    context.transactions.useDeduplication(deduplication);
    this.#slow = new SlowEnds(context, deduplication);
    this.#topics = new SendTopics(context);
    const pool = new ConnectionAnswersPool((writer, old, status) => {
      const refusal = isStored(status) ? undefined : refusalOf(status, context.store.config.maxMessageSize);
      writer.response(refusal?.code ?? ResponseCode.SUCCESS, old.opaque, refusal?.remark);
    });
    this.#acks = new TurnAnswers(context.store, pool, 'written');
    const put = this.#put;
    put.storeHost = context.storeHost;
    put.waitStoreMsgOK = false;
    put.plain = true;
    put.isAccepted = true;
    put.propertyTable = this.#table;
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.END_TRANSACTION, (request) => this.#handle(request));
  }

  #handle(request: Request): void {
    const { header } = request;
    const outcome = header.int('commitOrRollback');
    if (outcome !== SysFlag.TRANSACTION_COMMIT && outcome !== SysFlag.TRANSACTION_ROLLBACK) {
      this.#slow.notEnded(request, outcome);
      return;
    }
    const commit = outcome === SysFlag.TRANSACTION_COMMIT;
    const queueOffset = header.long('tranStateTableOffset');
    const commitLogOffset = header.long('commitLogOffset');
    const fromCheck = this.#isFromCheck(request);
    if (commit && !fromCheck && this.#end(request, queueOffset, commitLogOffset)) return;
    const fromOperator = header.bool('gantryOperator', false);
    const end: End = {
      caller: this.#context.rights.callerOf(request),
      group: header.get('producerGroup'),
      ids: [header.get('msgId'), header.get('transactionId')],
      queueOffset,
      commitLogOffset,
      commit,
      fromCheck,
      fromOperator,
      by: fromOperator ? senderOf(request) : undefined,
    };
    if (fromOperator) this.#context.state.asAdminChange((held) => this.#slow.end(held, end), request);
    else this.#slow.end(request, end);
  }

  #isFromCheck({ header }: Request): boolean {
    const index = header.indexOf('fromTransactionCheck');
    if (index >= 0 && header.buffer[header.valueStart(index)] === LETTER_F) return false;
    return header.bool('fromTransactionCheck', false);
  }

  /** Commits an ordinary transaction. Returns false, without changing anything, if it must take the slow way. */
  #end(request: Request, queueOffset: number, commitLogOffset: number): boolean {
    const { rights, store, transactions } = this.#context;
    if (commitLogOffset < transactions.masterSince) return false;
    const record = this.#record;
    const bytes = store.recordInMemory(commitLogOffset, record);
    if (bytes === undefined || record.queueOffset !== queueOffset || !this.#isHalf(bytes, record)) return false;
    if (!isListed(store, record)) return false;
    const table = this.#table;
    table.read(bytes, record.propertiesStart, record.propertiesEnd);
    const group = table.find(PropertyBytes.PGROUP);
    const topic = table.find(PropertyBytes.REAL_TOPIC);
    const id = table.find(PropertyBytes.UNIQ_KEY);
    if (group < 0 || topic < 0 || id < 0) return false;
    if (!this.#fieldEquals(request, 'producerGroup', group) || !this.#fieldEquals(request, 'msgId', id)) return false;
    for (const name of this.#slowNames) if (table.find(name) >= 0) return false;
    const queueId = this.#queueId(table);
    const origin = this.#topics.topicOf(bytes, table.valueStart(topic), table.valueEnd(topic));
    if (queueId < 0 || queueId >= (origin.config?.readQueueNums ?? 0) || origin.name === TRANS_HALF_TOPIC) return false;
    if (isOfDeletedTopic(store, origin.name, commitLogOffset)) return false;
    if (rights.knowsUsers && !rights.mayPublish(rights.callerOf(request), origin.name)) return false;
    const halfQueueId = record.queueId;
    const queue = transactions.queue(halfQueueId);
    // A round of checks forgets the ends that it has passed. Only the slow way knows whether an operator made one.
    if (queueOffset < queue.scanned || queue.hasEnded(queueOffset) || queue.isRenewed(queueOffset)) return false;
    if (!transactions.ops.hasRoom(halfQueueId)) return false;
    return this.#commit(request, bytes, origin, queueId);
  }

  #isHalf(bytes: Uint8Array, record: RecordView): boolean {
    const name = this.#halfTopic;
    return (
      record.topicEnd - record.topicStart === name.length &&
      sameBytes(bytes, record.topicStart, name, 0, name.length) &&
      (record.sysFlag & SysFlag.INNER_BATCH) === 0
    );
  }

  /** Compares a field of the request with the half message's property at `index` of `#table`. */
  #fieldEquals({ header }: Request, name: string, index: number): boolean {
    const table = this.#table;
    const start = table.valueStart(index);
    const length = table.valueEnd(index) - start;
    const field = header.indexOf(name);
    if (field < 0 || header.escaped[field] === 1) return header.get(name) === table.valueText(index);
    const from = header.valueStart(field);
    return (
      header.valueEnd(field) - from === length && sameBytes(header.buffer, from, table.sourceOf(index), start, length)
    );
  }

  /** Returns the queue that the message is meant for, or -1 if it is missing or invalid. */
  #queueId(table: PropertyTable): number {
    const index = table.find(PropertyBytes.REAL_QID);
    if (index < 0) return -1;
    const source = table.sourceOf(index);
    const start = table.valueStart(index);
    const end = table.valueEnd(index);
    if (end - start > MAX_DIGITS) return -1;
    let value = 0;
    for (let at = start; at < end; at++) {
      const digit = source[at]! - ZERO;
      if (digit < 0 || digit > 9) return -1;
      value = value * 10 + digit;
    }
    return value;
  }

  /**
   * Commits the half message in `#record`, by storing it in its real topic. Returns false if it is a duplicate, or if
   * the store refuses it.
   */
  #commit(request: Request, bytes: Uint8Array, origin: SendTopic, queueId: number): boolean {
    const { store, transactions, stats } = this.#context;
    const record = this.#record;
    const table = this.#table;
    table.remove(table.find(PropertyBytes.REAL_TOPIC));
    table.remove(table.find(PropertyBytes.REAL_QID));
    const isDuplicate = this.#deduplication?.beginCommit(
      origin.name,
      table,
      bytes.subarray(record.bodyStart, record.bodyEnd),
      bytes.subarray(record.propertiesStart, record.propertiesEnd),
      record.bornTimestamp,
    );
    if (isDuplicate === true) return false;
    const put = this.#put;
    put.topic = origin.name;
    put.topicBytes = origin.bytes;
    put.queues = origin.queues;
    put.queueId = queueId;
    put.flag = record.flag;
    put.sysFlag = (record.sysFlag & ~SysFlag.TRANSACTION_MASK) | SysFlag.TRANSACTION_COMMIT;
    put.bornTimestamp = record.bornTimestamp;
    const host = this.#hosts[record.bornHostEnd - record.bornHostStart === this.#hosts[0].length ? 0 : 1];
    copy(bytes, record.bornHostStart, record.bornHostEnd, host, 0);
    put.bornHost = host;
    put.reconsumeTimes = record.reconsumeTimes;
    put.preparedTransactionOffset = record.physicalOffset;
    put.body = bytes;
    put.bodyStart = record.bodyStart;
    put.bodyEnd = record.bodyEnd;
    const result = this.#result;
    store.put(put, result);
    // The slow way will fail in the same way and report it.
    if (result.status !== PutMessageStatus.PUT_OK) return false;
    this.#deduplication?.keep(result, queueId);
    stats.stored(origin.puts, result);
    stats.events?.committed(origin.name, record.bornTimestamp);
    const end = result.wroteOffset + result.wroteBytes;
    transactions.pending.add(record.queueId, record.queueOffset, origin.name, end);
    if (request.oneway) return true;
    request.takeOver();
    this.#acks.writerOf(request.channel, end).response(ResponseCode.SUCCESS, request.opaque, null);
    return true;
  }

  /** Is called at the end of each event-loop turn. */
  endTurn(): void {
    this.#context.transactions.pending.endTurn();
    this.#acks.endTurn();
  }
}
