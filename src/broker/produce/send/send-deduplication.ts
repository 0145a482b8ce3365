// Send de-duplication: a message that was sent to the same topic within the last minutes is not stored again. The response
// names the position of the first message, once that is as durable as the request demands. So a producer can safely
// repeat a send if it got no response. RocketMQ has no such feature.
//
// A message is recognised by its deduplication id, if it has one (deduplication-ids.ts). With
// `gantrySendDeduplicationEnable`, all other messages are recognised by their UNIQ_KEY and content, or by their KEYS.
//
// What is remembered always matches the log: an append adds an entry, a failed write removes it, and a start rebuilds
// the entries from the end of the log. Retry and dead-letter topics are excluded, because clients send the same
// UNIQ_KEY there after each failure.
//
// A response never names a message that will not be delivered. So a message is forgotten once it is purged, recalled or
// cancelled (cancelled-sends.ts). A half message may still be rolled back, so a transaction is de-duplicated when it is
// committed, and not when it is sent. The next round of checks then ends the other half messages with that key.
//
// The content is compared as well as the id, because Java's producer keeps the id of a `Message` object that the
// application fills again. The comparison ignores the `flag`. It also ignores the properties of tracing, which differ
// for each attempt: `traceparent`, `tracestate`, `b3`, `sw8` and `TRACE_CONTEXT`, and all names that begin with
// `X-B3-`, `uber-trace-id`, `X-Amzn-Trace-Id` or `sw8-`, in any case. Baggage is the same for each attempt, so it
// counts as content. A slave keeps the table of recent sends too.

import { type Clock, viewOf } from '../../../common/index.ts';
import {
  BatchMember,
  createOffsetMessageId,
  decodeMessages,
  type NameBytes,
  nameBytes,
  PropertyBytes,
  PropertyName,
  PropertyTable,
  propertiesTextInJavaOrder,
  type RecordView,
  readBatchMember,
  recallHandleOf,
  type StoredMessage,
  SysFlag,
} from '../../../message/index.ts';
import {
  DLQ_GROUP_TOPIC_PREFIX,
  DUPLICATE_FIELD,
  FIRST_ID_FIELD,
  isRetryTopic,
  REVIVE_TOPIC_PREFIX,
  SCHEDULE_TOPIC,
  TIMER_TOPIC,
} from '../../../protocol/index.ts';
import type { ExtFields, Request, Responder } from '../../../remoting/index.ts';
import { PutMessageStatus, type PutResult } from '../../../store/index.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { logicPlaceOf } from '../../state/statictopic/mapping-context.ts';
import type { TopicQueueMappingDetail } from '../../state/statictopic/topic-queue-mapping.ts';
import { CancelledSends } from './cancelled-sends.ts';
import { hasMemberWithId, ID_IN_BATCH, idRefusal, keyOfId } from './deduplication-ids.ts';
import { isTransactional } from './half-sends.ts';
import type { SendHeader } from './send-header.ts';
import { identityOf } from './send-identity.ts';
import { answerPut, type Refusal, refuse } from './send-outcome.ts';
import type { SendTopic } from './send-topics.ts';
import { type FirstSend, SendWindow } from './send-window.ts';
import { WindowFollower } from './window-follower.ts';

type Context = Pick<
  BrokerContext,
  'clock' | 'config' | 'logger' | 'purges' | 'random' | 'role' | 'schedule' | 'stats' | 'store' | 'storeHost' | 'topics'
>;

type Decoded = Pick<StoredMessage, 'body' | 'bornTimestamp' | 'properties'>;

const { DEDUPLICATION_ID } = PropertyBytes;
/** The messages of these system topics wait to be stored in another topic. */
const WAITING_TOPICS: readonly string[] = [SCHEDULE_TOPIC, TIMER_TOPIC];
const TIMER_PROPERTIES = [PropertyName.TIMER_DELAY_SEC, PropertyName.TIMER_DELAY_MS, PropertyName.TIMER_DELIVER_MS];

/** The keys of a batch, in order. A member without a key has undefined. */
export interface BatchKeys {
  topic: string;
  keys: ReadonlyArray<Uint8Array | undefined>;
  /** It is set if some members were stored before. `keys` then has only the others. */
  rest?: BatchRest;
}

/**
 * What is new in a batch. Some of its members are known if a crash has lost the end of the first batch, or if the producer
 * has put some of its messages into a new batch.
 */
interface BatchRest {
  /** The new members, as the body of a batch. */
  readonly body: Uint8Array;
  /** The position of each member of the whole batch. A new one has undefined. */
  readonly firsts: ReadonlyArray<FirstSend | undefined>;
  /** The queue of the first known member. */
  readonly queueId: number;
}

interface Members extends BatchKeys {
  /** The start of each member in the body, followed by the end of the last. */
  starts: number[];
}

export class SendDeduplication {
  readonly follower: WindowFollower;
  /** Whether messages without a deduplication id are de-duplicated too. */
  readonly coversAll: boolean;
  readonly #context: Context;
  readonly #clock: Clock;
  readonly #window: SendWindow;
  readonly #cancelled: CancelledSends;
  readonly #key: NameBytes;
  readonly #timers: readonly NameBytes[] = TIMER_PROPERTIES.map((name) => nameBytes(name));
  readonly #table = new PropertyTable();
  readonly #member = new BatchMember();
  /** What to remember once the current send is appended: the single message with these properties, or a batch. */
  #pending: PropertyTable | undefined;
  #batch: BatchKeys | undefined;
  /** Whether some topic accepted ids at this version of the table of topics. */
  #ids = { version: -1, areAccepted: false };

  private constructor(context: Context) {
    const { config, clock, random } = context;
    this.#context = context;
    this.#clock = clock;
    this.coversAll = config.gantrySendDeduplicationEnable;
    this.#window = new SendWindow({
      windowMs: config.gantrySendDeduplicationWindowMs,
      maxBytes: config.gantrySendDeduplicationMaxBytes,
      seed: () => random.int(0x7fffffff),
    });
    this.#cancelled = new CancelledSends(context, this.#window);
    this.#key = nameBytes(config.gantrySendDeduplicationKey === 'KEYS' ? PropertyName.KEYS : PropertyName.UNIQ_KEY);
    const isSend = (bytes: Uint8Array, record: RecordView): boolean => this.#sentTo(bytes, record) !== undefined;
    const learn = (bytes: Uint8Array, record: RecordView): void => this.#learn(bytes, record);
    this.follower = new WindowFollower(context, this.#window, isSend, learn, () => this.#isUsed);
    context.stats.deduplicationReachMs = () => (this.#isUsed ? this.#window.reachMs(clock.now()) : undefined);
  }

  /**
   * Reads recent messages from the end of the log, if anything is de-duplicated. Must run before the first put.
   * @throws GantryError IO.
   */
  static async open(context: Context): Promise<SendDeduplication> {
    const { config, logger, role, store } = context;
    if (config.gantrySendDeduplicationEnable && config.gantrySendDeduplicationKey === 'KEYS') {
      logger.warn(
        'de-duplication by KEYS drops every message whose keys repeat, in all topics, and misses a repeat that is sent ' +
          'to another broker; a deduplication id has neither limit',
      );
    }
    const own = new SendDeduplication(context);
    if (!role.isSlave) await own.#readLog();
    // Producers resend to a new master the messages that the old one did not answer.
    role.beforeLeading(() => own.#readLog());
    store.watchLog({
      truncated: (offset) => own.follower.truncated(offset),
      topicDeleted: (topic) => own.#window.forgetTopic(topic),
    });
    return own;
  }

  get #isUsed(): boolean {
    const { topics } = this.#context;
    if (!this.coversAll && this.#ids.version !== topics.version) {
      const areAccepted = Iterator.from(topics.all()).some(({ idBrokers }) => idBrokers !== undefined);
      this.#ids = { version: topics.version, areAccepted };
    }
    return this.coversAll || this.#ids.areAccepted;
  }

  async #readLog(): Promise<void> {
    if (!this.#isUsed) return;
    const { clock, logger } = this.#context;
    const began = clock.monotonic();
    await this.follower.catchUp();
    const ms = (clock.monotonic() - began).toFixed(0);
    logger.info(`send de-duplication: ${this.size} messages are remembered, read from the log in ${ms} ms`);
  }

  /** Number of remembered messages, and the memory they take in bytes. */
  get size(): number {
    return this.#window.size;
  }

  get bytes(): number {
    return this.#window.bytes;
  }

  /**
   * Checks a send before it is stored; `table` contains its properties. Returns true if it is a duplicate or has an id that
   * cannot be honoured, and then gets its response here. Otherwise it must be stored, and then remembered with `keep` or
   * `keepBatch`.
   */
  begin(request: Request, header: SendHeader, topic: SendTopic, table: PropertyTable): boolean {
    this.#pending = undefined;
    this.#batch = undefined;
    const hasId = table.find(DEDUPLICATION_ID) >= 0;
    if ((hasId || header.batch) && this.refusesId(request, header, topic, table)) return true;
    if (!(this.coversAll || hasId || (isCancellation(table) && this.#isUsed)) || isLeftOut(topic.name)) return false;
    if (hasId && !isCancellation(table) && isHandedOn(table, topic)) return false;
    if (header.batch && !(topic.config!.isBatchQueue && table.find(PropertyBytes.UNIQ_KEY) >= 0)) {
      return this.#beginBatch(request, topic, table);
    }
    if (isTransactional(table)) return false;
    if (isCancellation(table)) {
      this.#pending = table;
      return false;
    }
    const key = this.#keyOf(table, request.buffer, request, header.properties, header);
    if (key === undefined) return false;
    const first = this.#find(topic.name, key, 0, key.length);
    if (first === undefined) {
      this.#pending = table;
      return false;
    }
    const uniqKey = table.get(PropertyBytes.UNIQ_KEY);
    const hasOtherId = hasId || this.#context.config.gantrySendDeduplicationKey === 'KEYS';
    if (!header.batch && (hasOtherId || this.#timers.some((name) => table.find(name) >= 0))) {
      this.#answerFromRecord(request.defer(), topic.mapping, first, uniqKey);
    } else this.#answer(request, topic, table, [first], header.batch ? { batchUniqId: uniqKey } : {});
    return true;
  }

  /** Refuses a send with an id that cannot be honoured, and returns whether it has. The topic need not exist. */
  refusesId(request: Request, header: SendHeader, topic: SendTopic, table: PropertyTable): boolean {
    const hasId = table.find(DEDUPLICATION_ID) >= 0;
    if (header.batch && (hasId || hasMemberWithId(request.buffer, request.bodyStart, request.bodyEnd))) {
      return this.#refuse(request, ID_IN_BATCH);
    }
    if (!hasId || isLeftOut(topic.name) || isCancellation(table) || isHandedOn(table, topic)) return false;
    const refusal = idRefusal(this.#context.config.brokerName, topic, table);
    return refusal !== undefined && this.#refuse(request, refusal, refusal.fields);
  }

  #refuse(request: Request, { code, remark }: Refusal, fields?: ExtFields): true {
    refuse(this.#context, request, code, remark, fields);
    return true;
  }

  /**
   * Checks the message that a commit is about to store in `topic`; `table` has read its `properties`. Returns true if it
   * is a duplicate. Otherwise it must be stored, and then remembered with `keep`.
   */
  beginCommit(topic: string, table: PropertyTable, body: Uint8Array, properties: Uint8Array, bornMs: number): boolean {
    this.#pending = undefined;
    const key = this.#keyOfCommit(topic, table, body, properties);
    if (key === undefined) return false;
    if (this.#find(topic, key, 0, key.length, bornMs) !== undefined) return true;
    this.#pending = table;
    return false;
  }

  /** Does the same as `beginCommit` for a decoded message. */
  beginDecodedCommit(topic: string, message: Decoded): boolean {
    const properties = this.#readProperties(message);
    return this.beginCommit(topic, this.#table, message.body, properties, message.bornTimestamp);
  }

  /**
   * Returns whether an open half message repeats a message that is already written to `topic`, and counts it as a
   * duplicate if so. A first message that is only appended does not count, because its write may still fail.
   */
  isRepeat(topic: string, half: Decoded): boolean {
    const { stats, store } = this.#context;
    const key = this.#keyOfCommit(topic, this.#table, half.body, this.#readProperties(half));
    const first = key && this.#find(topic, key, 0, key.length, half.bornTimestamp);
    if (first === undefined || first.physicalOffset + first.bytes > store.watermarks.committed) return false;
    stats.putDuplicates++;
    return true;
  }

  /** Reads the properties of a decoded message into the table, and returns their bytes. */
  #readProperties(message: Decoded): Uint8Array {
    const properties = Buffer.from(propertiesTextInJavaOrder(message.properties));
    this.#table.read(properties, 0, properties.length);
    return properties;
  }

  #keyOfCommit(topic: string, table: PropertyTable, body: Uint8Array, properties: Uint8Array): Uint8Array | undefined {
    const whole = { bodyStart: 0, bodyEnd: body.length, propertiesStart: 0, propertiesEnd: properties.length };
    return isLeftOut(topic) ? undefined : this.#keyOf(table, body, whole, properties, whole);
  }

  /** Remembers the single message of the last `begin` or `beginCommit` if it was stored. */
  keep(result: PutResult, queueId: number): void {
    const table = this.#pending;
    if (table === undefined || result.status !== PutMessageStatus.PUT_OK) return;
    this.#pending = undefined;
    const { queueOffset, wroteBytes, wroteOffset } = result;
    const now = this.#clock.now();
    if (isCancellation(table)) this.#cancelled.keepRecord(table, wroteOffset, now);
    else
      this.#window.keep(wroteOffset, wroteBytes, queueOffset, queueId, now, this.#cancelled.hashOf(table, queueOffset));
  }

  /** Forgets the timed message that a cancellation names. The broker has just appended it at `physicalOffset`. */
  recalled(slotMs: number, key: string, physicalOffset: number): void {
    if (this.#isUsed) this.#cancelled.keep(slotMs, key, physicalOffset, this.#clock.now());
  }

  /**
   * Hands over the keys of the batch of the last `begin`. The caller passes them to `keepBatch` when it has stored the
   * batch.
   */
  takeBatch(): BatchKeys | undefined {
    const batch = this.#batch;
    this.#batch = undefined;
    return batch;
  }

  /** Returns the positions of a waiting batch's members, if all of them were stored meanwhile. */
  foundBatch({ topic, keys, rest }: BatchKeys): FirstSend[] | undefined {
    const firsts: FirstSend[] = [];
    for (const key of keys) {
      const first = key === undefined ? undefined : this.#find(topic, key, 0, key.length);
      if (first === undefined) return undefined;
      firsts.push(first);
    }
    return rest === undefined ? firsts : withKnown(rest, firsts);
  }

  keepBatch({ topic, keys }: BatchKeys, result: PutResult, queueId: number): void {
    if (result.status !== PutMessageStatus.PUT_OK) return;
    for (const [i, key] of keys.entries()) {
      if (key === undefined || this.#find(topic, key, 0, key.length) !== undefined) continue;
      this.#window.keep(
        result.batchOffsets[i]!,
        memberBytes(result, i),
        result.queueOffset + i,
        queueId,
        this.#clock.now(),
      );
    }
  }

  /** Returns the positions of all members of a batch whose rest has just been stored, for `answerFirsts`. */
  placesOf({ keys, rest }: BatchKeys, result: PutResult, queueId: number): FirstSend[] {
    // `answerFirsts` counts all members as duplicates, so the new ones are subtracted here.
    this.#context.stats.putDuplicates -= keys.length;
    const stored = keys.map((_, i) => ({
      physicalOffset: result.batchOffsets[i]!,
      bytes: memberBytes(result, i),
      queueOffset: result.queueOffset + i,
      queueId,
    }));
    return withKnown(rest!, stored);
  }

  /**
   * Answers a repeated send with the positions of the messages that were stored the first time, once they are durable.
   * `mapping` is given for a static topic.
   */
  answerFirsts(
    responder: Responder,
    mapping: TopicQueueMappingDetail | undefined,
    firsts: readonly FirstSend[],
    transactionId: string | undefined,
    more: Record<string, string | undefined> = {},
  ): void {
    this.#whenDurable(firsts, (status, reason) => {
      this.#answerPlace(responder, mapping, firsts, status, reason, { transactionId, ...more });
    });
  }

  #whenDurable(firsts: readonly FirstSend[], done: (status: PutMessageStatus, reason: string) => void): void {
    const { store, stats } = this.#context;
    stats.putDuplicates += firsts.length;
    let end = 0;
    for (const first of firsts) end = Math.max(end, first.physicalOffset + first.bytes);
    store.whenDurable(end, true, done);
  }

  #answerPlace(
    responder: Responder,
    mapping: TopicQueueMappingDetail | undefined,
    firsts: readonly FirstSend[],
    status: PutMessageStatus,
    reason: string,
    more: Record<string, string | undefined>,
  ): void {
    const { storeHost } = this.#context;
    const [head] = firsts;
    answerPut(this.#context, responder, status, reason, () => ({
      msgId: firsts.map((first) => createOffsetMessageId(storeHost, first.physicalOffset)).join(','),
      ...logicPlaceOf(mapping, head!.queueId, head!.queueOffset),
      [DUPLICATE_FIELD]: true,
      ...more,
    }));
  }

  /**
   * Does the same as `answerFirsts` for a single message, and adds the id and the recall handle of the stored record.
   * The repeated send may have another id, or ask for another delivery time.
   */
  #answerFromRecord(
    responder: Responder,
    mapping: TopicQueueMappingDetail | undefined,
    first: FirstSend,
    transactionId: string | undefined,
  ): void {
    const { config, store, storeHost } = this.#context;
    this.#whenDurable([first], (status, reason) => {
      const answer = (record: Uint8Array | undefined): void => {
        const properties = record === undefined ? undefined : decodeMessages(record)[0]?.properties;
        const recallHandle = properties === undefined ? undefined : recallHandleOf(properties, config.brokerName);
        const firstId =
          properties?.get(PropertyName.UNIQ_KEY) ?? createOffsetMessageId(storeHost, first.physicalOffset);
        const more = { transactionId, recallHandle, [FIRST_ID_FIELD]: firstId };
        this.#answerPlace(responder, mapping, [first], status, reason, more);
      };
      store.recordAt(first.physicalOffset).then(answer, () => answer(undefined));
    });
  }

  #answer(
    request: Request,
    { mapping }: SendTopic,
    table: PropertyTable,
    firsts: readonly FirstSend[],
    more: Record<string, string | undefined> = {},
  ): void {
    this.answerFirsts(request.defer(), mapping, firsts, table.get(PropertyBytes.UNIQ_KEY), more);
  }

  #find(topic: string, key: Uint8Array, start: number, end: number, bornMs = 0): FirstSend | undefined {
    const now = this.#clock.now();
    const first = this.#window.find(topic, key, start, end, now, bornMs);
    if (first !== undefined && this.#isPurged(topic, first)) return undefined;
    if (first?.delayHash === undefined || !this.#cancelled.has(first.delayHash, now)) return first;
    // The window adds an entry for the key of its last lookup, which must be this key again.
    this.#window.find(topic, key, start, end, now, bornMs);
    return undefined;
  }

  #isPurged(topic: string, { delayHash, physicalOffset, queueId, queueOffset, timeMs = 0 }: FirstSend): boolean {
    const { purges } = this.#context;
    if (delayHash === undefined) return queueOffset < purges.endOf(topic, queueId);
    return purges.dropsFor(topic, { physicalOffset, storeTimestamp: timeMs, bornTimestamp: timeMs });
  }

  #beginBatch(request: Request, topic: SendTopic, table: PropertyTable): boolean {
    const body = request.buffer.subarray(request.bodyStart, request.bodyEnd);
    const members = this.#membersOf(topic.name, body);
    // An invalid batch is refused later, when it is stored.
    if (members === undefined) return false;
    const firsts = members.keys.map((key) =>
      key === undefined ? undefined : this.#find(topic.name, key, 0, key.length),
    );
    const known = firsts.filter((first) => first !== undefined);
    if (known.length === 0) {
      this.#batch = members;
      return false;
    }
    if (known.length === firsts.length) {
      this.#answer(request, topic, table, known);
      return true;
    }
    const { keys, starts } = members;
    const missing = [...firsts.keys()].filter((i) => firsts[i] === undefined);
    const rest = Buffer.concat(missing.map((i) => body.subarray(starts[i]!, starts[i + 1]!)));
    this.#batch = {
      topic: topic.name,
      keys: missing.map((i) => keys[i]),
      rest: { body: rest, firsts, queueId: known[0]!.queueId },
    };
    return false;
  }

  #membersOf(topic: string, body: Uint8Array): Members | undefined {
    const view = viewOf(body);
    const member = this.#member;
    const keys: Array<Uint8Array | undefined> = [];
    const starts: number[] = [];
    let at = 0;
    for (; at < body.length; at = member.end) {
      if (readBatchMember(view, at, body.length, member) !== undefined) return undefined;
      this.#table.read(body, member.propertiesStart, member.propertiesEnd);
      keys.push(this.#keyOf(this.#table, body, member, body, member));
      starts.push(at);
    }
    starts.push(at);
    return { topic, keys, starts };
  }

  #keyOf(
    table: PropertyTable,
    bytes: Uint8Array,
    { bodyEnd, bodyStart }: Pick<BatchMember, 'bodyEnd' | 'bodyStart'>,
    properties: Uint8Array,
    { propertiesEnd, propertiesStart }: Pick<BatchMember, 'propertiesEnd' | 'propertiesStart'>,
  ): Uint8Array | undefined {
    if (table.find(DEDUPLICATION_ID) >= 0) return keyOfId(table);
    const index = table.find(this.#key);
    if (index < 0) return undefined;
    const id = table.sourceOf(index).subarray(table.valueStart(index), table.valueEnd(index));
    if (this.#context.config.gantrySendDeduplicationKey === 'KEYS') return Buffer.from(id);
    return identityOf(id, bytes.subarray(bodyStart, bodyEnd), properties.subarray(propertiesStart, propertiesEnd));
  }

  /**
   * Returns where a record was sent to, or undefined unless it is a send or a commit with a key, or a
   * cancellation. It leaves the record's properties in the table.
   */
  #sentTo(bytes: Uint8Array, record: RecordView): { topic: string; queueId: number } | undefined {
    const transaction = record.sysFlag & SysFlag.TRANSACTION_MASK;
    if (transaction === SysFlag.TRANSACTION_ROLLBACK) return undefined;
    const table = this.#table;
    table.read(bytes, record.propertiesStart, record.propertiesEnd);
    if (isTransactional(table) && transaction !== SysFlag.TRANSACTION_COMMIT) return undefined;
    const stored = Buffer.from(bytes.subarray(record.topicStart, record.topicEnd)).toString('utf8');
    const realTopic = table.get(PropertyBytes.REAL_TOPIC);
    const waits = WAITING_TOPICS.includes(stored);
    const topic = waits ? realTopic : stored;
    // A record in its real topic is the broker's own copy of a message that waited in a system topic.
    if (topic === undefined || realTopic === stored || isLeftOut(topic)) return undefined;
    const hasKey = table.find(DEDUPLICATION_ID) >= 0 || (this.coversAll && table.find(this.#key) >= 0);
    if (isCancellation(table) ? stored !== TIMER_TOPIC : !hasKey) return undefined;
    // Retention has copied this record. The window began with its original.
    if (table.find(PropertyBytes.FIRST_STORED_MS) >= 0) return undefined;
    return { topic, queueId: waits ? Number(table.get(PropertyBytes.REAL_QID)) | 0 : record.queueId };
  }

  /** Adds a record from the end of the log. */
  #learn(bytes: Uint8Array, record: RecordView): void {
    const sent = this.#sentTo(bytes, record);
    if (sent === undefined) return;
    const { physicalOffset, queueOffset, storeTimestamp, totalSize } = record;
    const table = this.#table;
    if (isCancellation(table)) return this.#cancelled.keepRecord(table, physicalOffset, storeTimestamp);
    const key = this.#keyOf(table, bytes, record, bytes, record)!;
    const bornMs = isTransactional(table) ? record.bornTimestamp : 0;
    const first = this.#window.find(sent.topic, key, 0, key.length, storeTimestamp, bornMs);
    // A delayed message gives way to a later one with its key. It was cancelled, though a slave may not know that yet.
    // The same holds for a purged message, and the broker stores an id again for no other reason.
    const givesWay = first?.delayHash !== undefined || table.find(DEDUPLICATION_ID) >= 0;
    if (first !== undefined && !givesWay && !this.#isPurged(sent.topic, first)) return;
    const delayHash = this.#cancelled.hashOf(table, queueOffset);
    this.#window.keep(physicalOffset, totalSize, queueOffset, sent.queueId, storeTimestamp, delayHash);
  }
}

/** A producer may send a cancellation as a message. It may carry the keys of the message that it cancels. */
function isCancellation(table: PropertyTable): boolean {
  return table.find(PropertyBytes.TIMER_DEL_UNIQKEY) >= 0;
}

/** A slave that acts as master hands on a delayed message whose id it has checked already. */
function isHandedOn(table: PropertyTable, topic: SendTopic): boolean {
  return table.get(PropertyBytes.REAL_TOPIC) === topic.name;
}

function isLeftOut(topic: string): boolean {
  return isRetryTopic(topic) || topic.startsWith(DLQ_GROUP_TOPIC_PREFIX) || topic.startsWith(REVIVE_TOPIC_PREFIX);
}

function memberBytes({ batchOffsets, wroteBytes, wroteOffset }: PutResult, index: number): number {
  return (batchOffsets[index + 1] ?? wroteOffset + wroteBytes) - batchOffsets[index]!;
}

/** Puts the positions of a batch's new members between those of its known ones. */
function withKnown({ firsts }: BatchRest, stored: readonly FirstSend[]): FirstSend[] {
  let next = 0;
  return firsts.map((first) => first ?? stored[next++]!);
}
