// Answers SEND_MESSAGE (10), SEND_MESSAGE_V2 (310), SEND_BATCH_MESSAGE (320) and GANTRY_SEND_ONCE. This is the hot path.
// RocketMQ calls it SendMessageProcessor.
//
//   header ─► topic ─► checks of broker, topic and body ─► properties ─► checks of the properties ─┐
//                                                                                                  │
//      ┌─ a message like an earlier one: that one's completed properties, with new values ◄────────┤ send-pattern.ts
//      ├─ any other message: its properties are completed, and it may be redirected ◄──────────────┤ send-rules.ts
//      ├─ a batch: stored as it came; above 256 KiB, in steps between other work ◄─────────────────┘
//      ▼
//   store.put ─► the answer is encoded immediately, and leaves when the message is safe
//
// All kinds of sends pass the same checks before their paths divide, so a check that is added to `#handle` or `#admits`
// holds for every send. A normal message allocates no objects: the processor reuses its header, properties, request and
// result.

import { bufferOf, shellWord, viewOf } from '../../../common/index.ts';
import {
  BatchMember,
  delayFault,
  delayProperty,
  MAX_PROPERTIES_BYTES,
  messageTypeIn,
  PropertyBytes,
  PropertyTable,
  parsePropertyBytes,
  readBatchMember,
  SysFlag,
  type UniqueIds,
} from '../../../message/index.ts';
import {
  isHalfTopic,
  MAX_TOPIC_LENGTH,
  RETRY_GROUP_TOPIC_PREFIX,
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
} from '../../../protocol/index.ts';
import {
  type Channel,
  type ExtFields,
  type HeldInput,
  type Request,
  RequestCode,
  type RequestHandler,
  ResponseCode,
} from '../../../remoting/index.ts';
import { isBlankKey, PutMessageStatus, type PutRequest, PutResult, trustedRequest } from '../../../store/index.ts';
import { parseDelayLevel } from '../../base/internal-put.ts';
import { type ConnectionAnswers, ConnectionAnswersPool } from '../../base/requests/connection-answers.ts';
import type { HandlerRegistry } from '../../base/requests/handler-registry.ts';
import { TurnAnswers } from '../../base/requests/turn-answers.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { SendLimiter } from '../../state/quota/send-limiter.ts';
import { byBrokerPermission } from '../../state/refusal-remarks.ts';
import { type LogicQueue, logicQueueOf, notLeaderText } from '../../state/statictopic/mapping-context.ts';
import { looseLogicOffset } from '../../state/statictopic/topic-queue-mapping.ts';
import { isWriteable } from '../../state/topic/topic-config.ts';
import { BatchAnswer } from './batch-answer.ts';
import { answeredOffset, BatchOutcomes, type BatchSend } from './batch-outcomes.ts';
import { withBatchProperties } from './batch-properties.ts';
import { HeldSends } from './held-sends.ts';
import { LONG_BATCH_BYTES, LongBatchSends } from './long-batch-sends.ts';
import { SendAnswer } from './send-answer.ts';
import type { SendDeduplication } from './send-deduplication.ts';
import { SendHeader } from './send-header.ts';
import { answerPut, isTooLate, refuse, refuseStatus, sendRewrite } from './send-outcome.ts';
import { SendPattern, SHARDING_KEY } from './send-pattern.ts';
import { badDelayLevel, SendRules, type SendRulesContext } from './send-rules.ts';
import { type SendTopic, SendTopics } from './send-topics.ts';

type Context = SendRulesContext &
  Pick<
    BrokerContext,
    | 'drain'
    | 'logger'
    | 'mappings'
    | 'producers'
    | 'quotas'
    | 'retryCopies'
    | 'rights'
    | 'storeHost'
    | 'traffic'
    | 'transactions'
  >;

const { KEYS, UNIQ_KEY, WAIT, DELAY, REPLY_TO_CLIENT, CORRELATION_ID, DEDUPLICATION_ID } = PropertyBytes;

export class SendMessageProcessor {
  readonly #context: Context;
  readonly #header = new SendHeader();
  readonly #table = new PropertyTable();
  readonly #put = trustedRequest();
  readonly #result = new PutResult();
  readonly #topics: SendTopics;
  readonly #rules: SendRules;
  readonly #held: HeldInput;
  readonly #limiter: SendLimiter;
  readonly #unsaved: HeldSends;
  readonly #once: SendDeduplication | undefined;
  /** The queue id that the answer to the last message names. */
  #queueId = 0;
  /** Metrics need to know whether the current message has a sharding key. */
  #isFifo = false;
  /** The logic queue of the current send, if its topic is static. */
  #logic: LogicQueue | undefined;

  /** Counts the changes of the settings that a pattern's text holds. */
  #settingChanges = 0;
  #answer: SendAnswer;
  #batchAnswer: BatchAnswer;
  readonly #batches: BatchOutcomes;
  readonly #longBatches: LongBatchSends;

  /** Every answer waits for the flush and the replicas. A client's WAIT=false is stored, but changes nothing. */
  readonly #acks: TurnAnswers;

  /** `held` says how long requests waited for the store. `once` recognises repeated sends. */
  constructor(
    context: Context,
    uniqueIds: UniqueIds,
    held: HeldInput = { heldMs: 0, heldConnections: 0 },
    once?: SendDeduplication,
  ) {
    this.#context = context;
    this.#once = once;
    this.#held = held;
    this.#limiter = context.quotas.sends;
    this.#topics = new SendTopics(context);
    this.#unsaved = new HeldSends(context);
    this.#rules = new SendRules(context, uniqueIds, this.#unsaved);
    this.#batches = new BatchOutcomes(context, once);
    this.#longBatches = new LongBatchSends(context, this.#topics, this.#batches);
    [this.#answer, this.#batchAnswer] = answerWriters(context);
    context.settings.onChange(['regionId', 'traceOn'], () => {
      this.#settingChanges++;
      [this.#answer, this.#batchAnswer] = answerWriters(context);
    });
    const pool = new ConnectionAnswersPool(sendRewrite(context));
    this.#acks = new TurnAnswers(context.store, pool, 'synced');
  }

  register(registry: HandlerRegistry): void {
    const once = this.#once;
    const handle = (v2: boolean): RequestHandler =>
      once === undefined
        ? (request) => this.#handle(request, v2)
        : (request) => {
            this.#result.status = PutMessageStatus.UNKNOWN_ERROR;
            this.#handle(request, v2);
            once.keep(this.#result, this.#queueId);
          };
    registry.register(RequestCode.SEND_MESSAGE, handle(false));
    registry.register(RequestCode.SEND_MESSAGE_V2, handle(true));
    registry.register(RequestCode.SEND_BATCH_MESSAGE, handle(true));
    registry.register(RequestCode.GANTRY_SEND_ONCE, handle(true));
  }

  #handle(request: Request, v2: boolean): void {
    if (this.#held.heldMs !== 0 && isTooLate(this.#context, request, this.#held)) return;
    const header = this.#header;
    header.read(request.header, v2);
    const topic = this.#topics.find(header);
    if (topic.mapping !== undefined && !this.#toPhysicalQueue(request, header, topic)) return;
    if (!this.#check(request, header, topic)) return;
    if (request.bodyEnd === request.bodyStart) {
      refuse(this.#context, request, ResponseCode.MESSAGE_ILLEGAL, 'the message body is empty');
      return;
    }
    let queueId = header.queueId;
    if (queueId < 0) queueId = this.#context.random.int(Math.max(1, topic.config!.writeQueueNums));

    const cached = header.notes?.pattern;
    const version = topic.version + this.#settingChanges;
    const pattern = cached && !topic.isRetry && cached.version === version ? cached : undefined;
    const table = pattern === undefined ? this.#readProperties(request, header) : pattern.fill(header);
    if (table === undefined || !this.#admits(request, header, topic, table)) return;

    const sysFlag = topic.isMultiTag ? header.sysFlag | SysFlag.MULTI_TAGS : header.sysFlag;
    if (header.batch) {
      this.#sendBatch(request, header, topic, queueId, sysFlag);
      return;
    }
    this.#fill(this.#put, request, header, topic, queueId, sysFlag);
    if (pattern === undefined) this.#sendByRules(request, header, topic, table);
    else this.#sendByPattern(request, topic, pattern, queueId);
  }

  /** Parses the properties of a send into `#table`. Returns undefined if it has refused the send. */
  #readProperties(request: Request, header: SendHeader): PropertyTable | undefined {
    header.readProperties();
    const sentBytes = header.propertiesEnd - header.propertiesStart;
    // A send that fits a pattern needs no such check: its properties are as long as those of an earlier send that
    // passed.
    if (sentBytes > MAX_PROPERTIES_BYTES) {
      const reason = `the properties have ${sentBytes} bytes, the limit is ${MAX_PROPERTIES_BYTES}`;
      refuseStatus(this.#context, request, PutMessageStatus.PROPERTIES_SIZE_EXCEEDED, reason);
      return undefined;
    }
    this.#table.read(header.properties, header.propertiesStart, header.propertiesEnd);
    this.#isFifo = this.#context.stats.events !== undefined && this.#table.find(SHARDING_KEY) >= 0;
    return this.#table;
  }

  /** Checks the properties of a send. Returns false if it has refused the send, or has recognised it as a repeat. */
  #admits(request: Request, header: SendHeader, topic: SendTopic, table: PropertyTable): boolean {
    const expected = topic.expectedType;
    if (expected !== undefined && messageTypeIn(table) !== expected) {
      const types = `the expected type is ${expected}, but actual type is ${messageTypeIn(table)}`;
      return this.#refuse(request, ResponseCode.MESSAGE_ILLEGAL, `TopicMessageType validate failed, ${types}`);
    }
    if (this.#once?.begin(request, header, topic, table) === true) return false;
    if (topic.needsKey && !header.batch && isBlankKey(table.get(KEYS))) {
      return this.#refuse(request, ResponseCode.MESSAGE_ILLEGAL, 'Required message key is missing');
    }
    return true;
  }

  /** Refuses the send and returns false, so that a check can end with this call. */
  #refuse(request: Request, code: number, remark: string): false {
    refuse(this.#context, request, code, remark);
    return false;
  }

  /** Completes the properties of the message in `#put`, stores it, and leaves a pattern for the next one if it can. */
  #sendByRules(request: Request, header: SendHeader, topic: SendTopic, table: PropertyTable): void {
    const put = this.#put;
    const rules = this.#rules;
    // A request leaves no pattern, since other connections could use it without being noted.
    const requester = table.get(REPLY_TO_CLIENT);
    if (requester !== undefined) this.#noteRequest(request, requester, topic, table);
    if (!rules.apply(request, header, topic, put, table)) return;
    const { uniqKey } = rules;
    const { notes } = header;
    const isPlain = !rules.isSpecial && requester === undefined;
    const isCompared = this.#once?.coversAll === true || table.find(DEDUPLICATION_ID) >= 0;
    if (isPlain && !isCompared && notes !== undefined && notes.pattern !== null) {
      const version = topic.version + this.#settingChanges;
      notes.pattern = SendPattern.of(header, version, table, uniqKey, rules.ids);
    }
    if (put.copyKind === 'retry') return this.#putRetry(request, topic, table.valueText(uniqKey));
    const id = table.sourceOf(uniqKey);
    this.#putOne(request, topic, rules.queueId, id, table.valueStart(uniqKey), table.valueEnd(uniqKey), rules.more);
  }

  /** Stores `#put`, which a consumer sends to its retry topic in place of a message that has failed, and answers. */
  #putRetry(request: Request, topic: SendTopic, messageId: string): void {
    const { retryCopies } = this.#context;
    const { body, bodyEnd, bodyStart } = this.#put;
    const { more, queueId } = this.#rules;
    const logic = this.#logicOf(topic);
    const group = topic.name.slice(RETRY_GROUP_TOPIC_PREFIX.length);
    const failure = { group, messageId, body: body.subarray(bodyStart, bodyEnd) };
    const responder = request.defer();
    retryCopies.store(
      failure,
      () => this.#append(topic, queueId),
      (status, reason, result) => {
        if (result.status !== PutMessageStatus.PUT_OK) return refuseStatus(this.#context, responder, status, reason);
        const place = () => ({ ...this.#fieldsOf(logic, queueId, messageId, result), ...more });
        answerPut(this.#context, responder, status, reason, place);
      },
    );
  }

  /** Notes who waits for the reply to a message. */
  #noteRequest(request: Request, clientId: string, topic: SendTopic, table: PropertyTable): void {
    const { producers, rights } = this.#context;
    const caller = rights.callerOf(request);
    // A consumer that sends a request back for a retry keeps the requester's properties.
    if (topic.isRetry) return;
    producers.noteRequester(clientId, request.channel);
    if (caller === undefined) return;
    producers.replies.register(clientId, request.channel, caller);
    producers.replies.noteRequest(table.get(CORRELATION_ID), caller, topic.name);
  }

  /** Stores the message in `#put` with the properties of a pattern that has just been filled. */
  #sendByPattern(request: Request, topic: SendTopic, pattern: SendPattern, queueId: number): void {
    const put = this.#put;
    const { text } = pattern;
    pattern.writeId(request.now);
    put.propertyTable = undefined;
    put.properties = text;
    put.propertiesStart = 0;
    put.propertiesEnd = text.length;
    put.batch = false;
    put.plain = true;
    this.#isFifo = pattern.hasShardingKey;
    this.#putOne(request, topic, queueId, text, pattern.idStart, pattern.idEnd, undefined);
  }

  /** Stores `#put` and answers. `id[idStart, idEnd)` is its UNIQ_KEY; `more` are extra fields of the answer. */
  #putOne(
    request: Request,
    topic: SendTopic,
    queueId: number,
    id: Uint8Array,
    idStart: number,
    idEnd: number,
    more: Record<string, string> | undefined,
  ): void {
    const { queueOffset, reason, status, wroteOffset } = this.#append(topic, queueId);
    if (status !== PutMessageStatus.PUT_OK) return refuseStatus(this.#context, request, status, reason);
    if (request.oneway) return;
    request.takeOver();
    const { channel, opaque } = request;
    const answers = this.#answersOf(channel);
    const isUsual = more === undefined && topic.mapping === undefined && channel.local === undefined;
    if (isUsual && this.#answer.write(answers.writer, opaque, wroteOffset, queueId, queueOffset, id, idStart, idEnd)) {
      return;
    }
    const fields = this.#fieldsOf(
      this.#logicOf(topic),
      queueId,
      bufferOf(id).toString('utf8', idStart, idEnd),
      this.#result,
    );
    answers.response(ResponseCode.SUCCESS, opaque, null, more === undefined ? fields : { ...fields, ...more });
  }

  /** Stores and counts `#put`. Returns `#result`. */
  #append(topic: SendTopic, queueId: number): PutResult {
    const put = this.#put;
    const result = this.#result;
    this.#queueId = queueId;
    this.#context.store.put(put, result);
    if (result.status !== PutMessageStatus.PUT_OK) return result;
    if (put.topic === topic.name) this.#context.stats.stored(topic.puts, result);
    else this.#storedElsewhere();
    this.#context.stats.events?.stored(put.topic, this.#isFifo ? 'fifo' : 'normal', result);
    return result;
  }

  /**
   * Builds the answer that SendAnswer can't write: for a client in this process, with extra fields, for a static topic,
   * or with an id that needs escapes.
   */
  #fieldsOf(
    logic: LogicQueue | undefined,
    queueId: number,
    transactionId: string,
    { queueOffset, wroteOffset }: PutResult,
  ): ExtFields {
    const { config } = this.#context;
    return {
      MSG_REGION: config.regionId,
      TRACE_ON: config.traceOn,
      msgId: this.#answer.messageId(wroteOffset),
      queueId: logic?.globalId ?? queueId,
      queueOffset: logic === undefined ? queueOffset : looseLogicOffset(logic.leader!, queueOffset),
      transactionId,
    };
  }

  /** Counts a message that was redirected to another topic, and wakes the service that reads that topic. */
  #storedElsewhere(): void {
    const { stats, timer, traffic, transactions } = this.#context;
    const { queueId, topic } = this.#put;
    const result = this.#result;
    stats.stored(traffic.puts.of(topic), result);
    if (isHalfTopic(topic)) {
      transactions.metrics.add(this.#rules.topic, 1);
      transactions.halfStored();
    } else if (topic === SCHEDULE_TOPIC) traffic.delayed(queueId, result.wroteBytes);
    else if (topic === TIMER_TOPIC) timer.noted();
  }

  /**
   * Checks broker and topic for a send that another handler stores, such as a reply. Returns the topic, or undefined if
   * the send was refused, or is held until its topic is saved.
   */
  topicOf(request: Request, header: SendHeader): SendTopic | undefined {
    if (this.#held.heldMs !== 0 && isTooLate(this.#context, request, this.#held)) return undefined;
    const topic = this.#topics.find(header);
    return this.#check(request, header, topic) ? topic : undefined;
  }

  /** Maps a static topic's logic queue to its physical queue. Returns false if the send was refused. */
  #toPhysicalQueue(request: Request, header: SendHeader, topic: SendTopic): boolean {
    this.#logic = undefined;
    if (!request.header.bool('lo', true)) return true;
    const logic = logicQueueOf(topic.mapping!, header.queueId, true);
    if (logic.leader === undefined) {
      request.respond(ResponseCode.NOT_LEADER_FOR_QUEUE, notLeaderText(logic));
      return false;
    }
    this.#logic = logic;
    header.queueId = logic.leader.queueId;
    return true;
  }

  #logicOf(topic: SendTopic): LogicQueue | undefined {
    return topic.mapping === undefined ? undefined : this.#logic;
  }

  /**
   * Checks a send in the order of RocketMQ's msgCheck. Returns false if it has refused the send, or holds it until its
   * topic is saved or its quota allows it.
   */
  #check(request: Request, header: SendHeader, topic: SendTopic): boolean {
    const { config, topics, clock } = this.#context;
    if (config.startAcceptSendRequestTimeStamp > 0 && clock.now() < config.startAcceptSendRequestTimeStamp) {
      const start = new Date(config.startAcceptSendRequestTimeStamp).toISOString();
      return this.#refuse(
        request,
        ResponseCode.SYSTEM_ERROR,
        `broker unable to service, until ${start} (startAcceptSendRequestTimeStamp)`,
      );
    }
    if (this.#context.drain.refuses(request.channel, request.now)) {
      const remark = `${config.brokerName} is being drained, and takes no more messages (gantry cluster drain)`;
      return this.#refuse(request, ResponseCode.SERVICE_NOT_AVAILABLE, remark);
    }
    if (!isWriteable(config.brokerPermission) && topics.isOrderTopic(topic.name)) {
      return this.#refuse(
        request,
        ResponseCode.NO_PERMISSION,
        byBrokerPermission(`the broker[${config.brokerIP1}] sending message is forbidden`, config),
      );
    }
    if (topic.fault !== undefined) {
      return this.#refuse(request, topic.fault.code, topic.fault.remark);
    }
    if (
      topic.config === undefined &&
      this.#context.definitions.holdsForTopic(request, topic.name, header.defaultTopic, header.queueId)
    ) {
      return false;
    }
    if (topic.config === undefined && !topics.has(topic.name) && !this.#mayCreate(request, header, topic)) return false;
    if (topic.config === undefined && this.#topics.create(request, header, topic) !== undefined) {
      this.#unsaved.hold(topic.name, request);
      return false;
    }
    if (topic.config === undefined) {
      const why = config.autoCreateTopicEnable
        ? `default topic ${header.defaultTopic} does not exist here or may not be inherited from`
        : 'autoCreateTopicEnable is false';
      return this.#refuse(
        request,
        ResponseCode.TOPIC_NOT_EXIST,
        `topic[${topic.name}] not exist, apply first please! (it is not created by a send: ${why}; ` +
          `create it with "gantry topics create ${shellWord(topic.name)}")`,
      );
    }
    if (header.queueId >= topic.queueNums) {
      return this.#refuse(
        request,
        ResponseCode.INVALID_PARAMETER,
        `request queueId[${header.queueId}] is illegal, ${topic.config} Producer: ${request.channel.remoteAddress}`,
      );
    }
    return !this.#limiter.isOn || this.#limiter.admits(request, topic.name, header.batch);
  }

  /** A topic that a send creates accepts no deduplication ids. Returns false if it has refused the send. */
  #mayCreate(request: Request, header: SendHeader, topic: SendTopic): boolean {
    const table = this.#readProperties(request, header);
    return table !== undefined && this.#once?.refusesId(request, header, topic, table) !== true;
  }

  #sendBatch(request: Request, header: SendHeader, topic: SendTopic, chosenQueueId: number, sysFlag: number): void {
    if (topic.name.length > MAX_TOPIC_LENGTH) {
      this.#refuse(request, ResponseCode.MESSAGE_ILLEGAL, `message topic length too long ${topic.name.length}`);
      return;
    }
    if (topic.isRetry) {
      this.#refuse(request, ResponseCode.MESSAGE_ILLEGAL, `batch request does not support retry group ${topic.name}`);
      return;
    }
    const delay = this.#table.find(DELAY);
    if (delay >= 0) {
      const text = this.#table.valueText(delay);
      const level = parseDelayLevel(text);
      if (level === undefined) {
        const { code, remark } = badDelayLevel(text);
        refuse(this.#context, request, code, remark);
        return;
      }
    }
    if (delayProperty(header.properties, header.propertiesStart, header.propertiesEnd) !== undefined) {
      refuseStatus(this.#context, request, PutMessageStatus.MESSAGE_ILLEGAL, 'a batch cannot be delayed');
      return;
    }
    const keys = this.#once?.takeBatch();
    const rest = keys?.rest;
    // The rest of a batch follows its known members, unless the producer names a queue.
    const queueId = header.queueId < 0 && rest !== undefined ? rest.queueId : chosenQueueId;
    const body = this.#bodyWithProperties(request, header, rest?.body) ?? rest?.body;
    const put = this.#put;
    this.#fill(put, request, header, topic, queueId, sysFlag);
    if (body !== undefined) {
      put.body = body;
      put.bodyStart = 0;
      put.bodyEnd = body.length;
    }
    if (topic.config!.isBatchQueue && this.#table.find(UNIQ_KEY) >= 0) {
      this.#sendInnerBatch(request, topic, queueId);
      return;
    }
    const send: BatchSend = {
      topic,
      queueId,
      logic: this.#logicOf(topic),
      isFifo: this.#isFifo,
      transactionId: this.#table.get(UNIQ_KEY),
      keys,
    };
    if (put.bodyEnd - put.bodyStart > LONG_BATCH_BYTES) this.#sendLongBatch(request, header, send, sysFlag, body);
    else this.#sendShortBatch(request, send);
  }

  /** Stores the batch in `#put` at once. */
  #sendShortBatch(request: Request, send: BatchSend): void {
    const put = this.#put;
    const result = this.#result;
    put.propertyTable = undefined;
    put.batch = true;
    this.#context.store.put(put, result);
    if (!this.#batches.isStored(request, send, result)) return;
    if (send.keys?.rest !== undefined) return this.#batches.answer(request.defer(), send, result);
    if (request.oneway) return;
    request.takeOver();
    const { writer } = this.#answersOf(request.channel);
    const queueId = send.logic?.globalId ?? send.queueId;
    this.#batchAnswer.write(writer, request.opaque, queueId, result, send.transactionId, answeredOffset(send, result));
  }

  /** Stores the batch in `#put` as one record, for a topic with batch queues. */
  #sendInnerBatch(request: Request, topic: SendTopic, queueId: number): void {
    const put = this.#put;
    const table = this.#table;
    const members = put.body.subarray(put.bodyStart, put.bodyEnd);
    const view = viewOf(members);
    const member = new BatchMember();
    let count = 0;
    for (let at = 0; at < members.length; at = member.end) {
      const fault = readBatchMember(view, at, members.length, member) ?? delayFault(members, member);
      if (fault !== undefined) {
        refuseStatus(this.#context, request, PutMessageStatus.MESSAGE_ILLEGAL, `batch member ${count}: ${fault}`);
        return;
      }
      count++;
    }
    this.#rules.applyToInnerBatch(put, table, count);
    const uniqKey = table.find(UNIQ_KEY);
    const id = table.sourceOf(uniqKey);
    this.#putOne(request, topic, queueId, id, table.valueStart(uniqKey), table.valueEnd(uniqKey), this.#rules.more);
  }

  /**
   * Returns the body with the batch's properties added to each message, or undefined if there is nothing to add, as is
   * usual. `rest` takes the place of the request's body.
   */
  #bodyWithProperties(request: Request, header: SendHeader, rest: Uint8Array | undefined): Uint8Array | undefined {
    const table = this.#table;
    const usual = (table.find(UNIQ_KEY) >= 0 ? 1 : 0) + (table.find(WAIT) >= 0 ? 1 : 0);
    if (table.count === usual) return undefined;
    const own = parsePropertyBytes(header.properties, header.propertiesStart, header.propertiesEnd);
    return withBatchProperties(own, rest ?? request.buffer.subarray(request.bodyStart, request.bodyEnd));
  }

  /** Sends a batch so large that it would block other requests. `body` replaces the request's body. */
  #sendLongBatch(
    request: Request,
    header: SendHeader,
    send: BatchSend,
    sysFlag: number,
    body: Uint8Array | undefined,
  ): void {
    const { queueId, topic } = send;
    const put = trustedRequest();
    this.#fill(put, request, header, topic, queueId, sysFlag);
    // The batch is stored some turns later. So it must not use the request's time, the reused buffer of the topic's
    // name, or the queues that the topic has now.
    put.now = 0;
    put.topicBytes = topic.bytes;
    put.queues = undefined;
    put.batch = true;
    this.#longBatches.send(request, put, send, body);
  }

  /** Sets what single sends and batches share. */
  #fill(
    put: PutRequest,
    request: Request,
    header: SendHeader,
    topic: SendTopic,
    queueId: number,
    sysFlag: number,
  ): void {
    put.now = request.now;
    put.topic = topic.name;
    put.realTopic = topic.name;
    put.topicBytes = this.#topics.nameOf(header, topic);
    put.queues = topic.queues;
    put.queueId = queueId;
    put.flag = header.flag;
    put.sysFlag = sysFlag;
    put.bornTimestamp = header.bornTimestamp;
    put.bornHost = request.channel.remoteHost;
    put.storeHost = this.#context.storeHost;
    put.reconsumeTimes = header.reconsumeTimes;
    put.preparedTransactionOffset = 0;
    put.isOneWay = request.oneway;
    put.copyKind = topic.isRetry ? copyKindOf(request, header) : undefined;
    put.body = request.buffer;
    put.bodyStart = request.bodyStart;
    put.bodyEnd = request.bodyEnd;
  }

  /** Returns the output to which the answer to the current put is written. */
  #answersOf(channel: Channel): Pick<ConnectionAnswers, 'response' | 'writer'> {
    const { wroteOffset, wroteBytes } = this.#result;
    return this.#acks.writerOf(channel, wroteOffset + wroteBytes);
  }

  /** Called at the end of each turn of the server. */
  endTurn(): void {
    this.#acks.endTurn();
  }
}

/**
 * A replayed dead letter has no failed attempts. A slave that acts as master saves its progress on another disk, so its
 * copies wait for the sync as well.
 */
function copyKindOf(request: Request, header: SendHeader): PutRequest['copyKind'] {
  return header.reconsumeTimes > 0 && request.header.get('gantryEscaped') === undefined ? 'retry' : 'replay';
}

function answerWriters({ config: { regionId, traceOn }, storeHost }: Context): [SendAnswer, BatchAnswer] {
  return [new SendAnswer(regionId, traceOn, storeHost), new BatchAnswer(regionId, traceOn, storeHost)];
}
