// Completes the properties of messages that name light queues and of inner batches (one record that holds many
// messages). All other messages bypass this file.
//
//   check the flag and INNER_NUM ─► check the quota of light queues ─► INNER_BASE: the queue's next offset
//        ─► INNER_MULTI_QUEUE_OFFSET: the next offset of each light queue ─► append ─► advance these queues
//
// Nearly all of these messages name one light queue that exists. For them there is a short cut (the "short way") that
// makes no strings and no copies.
//
// RocketMQ does this in HookUtils, BatchConsumeQueue#assignQueueOffset and LmqDispatch.

import { writeDigits } from '../../../common/index.ts';
import { PropertyBytes, PropertyTable, parsePropertyBytes, type RecordView, SysFlag } from '../../../message/index.ts';
import {
  type AnyQueue,
  type ConsumeQueue,
  canBeFolder,
  isLightQueue,
  isOneLightName,
  type QueueStores,
} from '../../derived/consume-queue/index.ts';
import {
  DISPATCH_SEPARATOR,
  dispatchNames,
  furtherPlaces,
  innerCount,
  mayNameLightQueues,
  RecordProperties,
} from '../../derived/dispatch/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { PutMessageStatus, PutRequest, type PutResult } from './put.ts';

const {
  INNER_NUM,
  INNER_BASE,
  INNER_MULTI_DISPATCH: MULTI_DISPATCH,
  INNER_MULTI_QUEUE_OFFSET: MULTI_QUEUE_OFFSET,
} = PropertyBytes;

/** The largest queue offset has this many digits. */
const MAX_DIGITS = 16;

/** Stands for a light queue that a message names. `queue` is undefined if it does not exist yet. */
interface LightPlace {
  readonly name: string;
  readonly queue: ConsumeQueue | undefined;
  readonly queueOffset: number;
}

export class SpecialPuts {
  /** After a successful `prepare`, this is the completed request. */
  request: PutRequest = new PutRequest();
  /** The record takes this many queue offsets. */
  count = 1;
  /** Whether the message names light queues. RocketMQ has other limits and answers for these. */
  isLight = false;

  /** These topics are being deleted. Light queues among them refuse messages. */
  readonly #deleting: ReadonlySet<string>;
  readonly #queueStores: QueueStores;
  readonly #config: MessageStoreConfig;
  readonly #own = new PutRequest();
  readonly #scan = new RecordProperties();
  /** The names of the existing light queues, for enableLmqQuota. The set is built when the quota is first checked. */
  #known: Set<string> | undefined;
  readonly #table = new PropertyTable();
  #light: LightPlace[] = [];
  /** The light queue of a message that takes the short way. */
  #one: ConsumeQueue | undefined;
  /** The property INNER_MULTI_QUEUE_OFFSET as text, reused for each message of the short way. */
  readonly #offsetPair = new Uint8Array(MULTI_QUEUE_OFFSET.bytes.length + 1 + MAX_DIGITS);

  constructor(queueStores: QueueStores, config: MessageStoreConfig, deleting: ReadonlySet<string>) {
    this.#deleting = deleting;
    this.#queueStores = queueStores;
    this.#config = config;
    this.#offsetPair.set(MULTI_QUEUE_OFFSET.bytes);
    this.#offsetPair[MULTI_QUEUE_OFFSET.bytes.length] = 1;
  }

  /**
   * Checks a message and completes its properties. With any status but PUT_OK nothing has changed, and `result` has the
   * reason.
   */
  prepare(request: PutRequest, result: PutResult): PutMessageStatus {
    this.request = request;
    this.count = 1;
    this.isLight = false;
    this.#one = undefined;
    const isInnerBatch = (request.sysFlag & SysFlag.INNER_BATCH) !== 0;
    const given = request.propertyTable;
    if (!isInnerBatch && given instanceof PropertyTable && this.#placeInOne(given, request.topic)) {
      return PutMessageStatus.PUT_OK;
    }
    if (!isInnerBatch && !this.#namesInner(request)) return PutMessageStatus.PUT_OK;
    const table = this.#read(request);
    if (!isInnerBatch && given === undefined && this.#placeInOne(table, request.topic)) {
      this.request = this.#with(request, table);
      return PutMessageStatus.PUT_OK;
    }
    const innerNum = table.get(INNER_NUM);
    if (innerNum !== undefined && !isInnerBatch) {
      return refuse(result, 'the property INNER_NUM needs the inner-batch flag');
    }
    if (isInnerBatch && this.#queueStores.isBatch(request.topic) === false) {
      return refuse(
        result,
        `the topic ${request.topic} is not of the type BatchCQ: it takes no record with many messages`,
      );
    }
    if (isInnerBatch && innerNum !== undefined) {
      this.count = innerCount(innerNum);
      if (this.count < 0) return refuse(result, `INNER_NUM is ${innerNum}: a record holds 1 to 32767 messages`);
    }
    const names = this.#lightNames(request.topic, table);
    const deleted = this.#deleting.size > 0 ? names.find((name) => this.#deleting.has(name)) : undefined;
    if (deleted !== undefined) {
      result.reason = `the light queue ${deleted} is being deleted`;
      return PutMessageStatus.SERVICE_NOT_AVAILABLE;
    }
    const quota = request.isAccepted ? undefined : this.#overQuota(names);
    if (quota !== undefined) {
      result.reason = quota;
      return PutMessageStatus.LMQ_CONSUME_QUEUE_NUM_EXCEEDED;
    }
    if (isInnerBatch) {
      const next = this.#queueStores.batch.find(request.topic, request.queueId)?.nextOffset ?? 0;
      table.put(INNER_BASE, Buffer.from(String(next)));
    }
    this.#light.length = 0;
    if (names.length > 0) {
      this.isLight = true;
      table.put(MULTI_QUEUE_OFFSET, Buffer.from(this.#placesIn(names)));
    }
    this.request = this.#with(request, table);
    return PutMessageStatus.PUT_OK;
  }

  /**
   * Takes the short way: it completes the properties of a message that names exactly one light queue, which exists. For
   * any other message it returns false.
   */
  #placeInOne(table: PropertyTable, topic: string): boolean {
    const { enableLmq, enableLmqQuota } = this.#config;
    if (!enableLmq || enableLmqQuota || this.#deleting.size > 0 || table.find(INNER_NUM) >= 0) return false;
    const index = table.find(MULTI_DISPATCH);
    if (index < 0) return false;
    const names = table.sourceOf(index);
    const start = table.valueStart(index);
    const end = table.valueEnd(index);
    if (!isOneLightName(names, start, end) || !mayNameLightQueues(topic)) return false;
    const queue = this.#queueStores.queues.light(names, start, end);
    if (queue === undefined) return false;
    this.#one = queue;
    this.isLight = true;
    const pair = this.#offsetPair;
    table.putPair(MULTI_QUEUE_OFFSET, pair, writeDigits(queue.nextOffset, pair, MULTI_QUEUE_OFFSET.bytes.length + 1));
    return true;
  }

  /**
   * Called once the record is appended. Unlike in RocketMQ, a name that is listed twice counts once. RocketMQ
   * counts it twice, which leaves a gap in the queue.
   */
  appended(): void {
    if (!this.isLight) return;
    if (this.#one !== undefined) {
      this.#one.nextOffset++;
      return;
    }
    for (const { name, queue, queueOffset } of this.#light) {
      if (queue === undefined && !canBeFolder(name)) continue;
      (queue ?? this.#queueStores.queues.findOrCreate(name, 0)).nextOffset = queueOffset + 1;
      this.#known?.add(name);
    }
  }

  /** Called after queues were removed, or were made by a master's records. */
  forget(): void {
    this.#known = undefined;
  }

  #read(request: PutRequest): PropertyTable {
    const text = request.propertyTable;
    const table = this.#table;
    if (text === undefined) table.read(request.properties, request.propertiesStart, request.propertiesEnd);
    else {
      const bytes = new Uint8Array(text.bytes());
      table.read(bytes, 0, text.write(bytes, 0));
    }
    return table;
  }

  #namesInner(request: PutRequest): boolean {
    if (request.propertyTable !== undefined) return true;
    this.#scan.scan(request.properties, request.propertiesStart, request.propertiesEnd);
    return this.#scan.hasInner;
  }

  /**
   * Returns the value of INNER_MULTI_QUEUE_OFFSET. As in RocketMQ, a name that does not denote a light queue gets an
   * empty item.
   */
  #placesIn(names: readonly string[]): string {
    let text = '';
    for (let i = 0; i < names.length; i++) {
      if (i > 0) text += DISPATCH_SEPARATOR;
      const name = names[i]!;
      if (!isLightQueue(name)) continue;
      let place = names.length > 1 ? this.#light.find((other) => other.name === name) : undefined;
      if (place === undefined) {
        const queue = this.#queueStores.queues.find(name, 0);
        place = { name, queue, queueOffset: queue?.nextOffset ?? 0 };
        this.#light.push(place);
      }
      text += place.queueOffset;
    }
    return text;
  }

  /** Takes back the offsets that a record has in light queues. The record is about to be dropped. */
  takeBackOffsets(bytes: Uint8Array, record: RecordView): void {
    if (!this.#config.enableLmq) return;
    const properties = parsePropertyBytes(bytes, record.propertiesStart, record.propertiesEnd);
    for (const { name, queueId, ordinal: queueOffset } of furtherPlaces(properties, record.queueId)?.places ?? []) {
      if (isLightQueue(name) && queueOffset >= 0) takeBack(this.#queueStores.queues.find(name, queueId), queueOffset);
    }
  }

  /** Returns the light queues that a message names. RocketMQ decides this in needDispatchLMQ. */
  #lightNames(topic: string, table: PropertyTable): string[] {
    if (!this.#config.enableLmq) return [];
    const names = table.get(MULTI_DISPATCH) ?? '';
    if (names.trim() === '' || !mayNameLightQueues(topic)) return [];
    return dispatchNames(names);
  }

  #overQuota(names: readonly string[]): string | undefined {
    const { enableLmqQuota, enableMultiDispatch, maxLmqConsumeQueueNum } = this.#config;
    if (!enableLmqQuota || !enableMultiDispatch || names.length === 0) return undefined;
    this.#known ??= new Set([...this.#queueStores.queues.all()].map(({ topic }) => topic).filter(isLightQueue));
    const known = this.#known;
    // Each new light queue counts against the quota. RocketMQ, by contrast, lets one message create any number of them
    // as long as the quota is not reached.
    if (known.size + names.length <= maxLmqConsumeQueueNum) return undefined;
    const fresh = new Set(names.filter((name) => isLightQueue(name) && !known.has(name)));
    if (fresh.size === 0 || known.size + fresh.size <= maxLmqConsumeQueueNum) return undefined;
    const [first] = fresh;
    return `there are ${known.size} light queues, the limit maxLmqConsumeQueueNum is ${maxLmqConsumeQueueNum}; ${first} would be another`;
  }

  #with(request: PutRequest, table: PropertyTable): PutRequest {
    const own = this.#own;
    own.topic = request.topic;
    own.topicBytes = request.topicBytes;
    own.queueId = request.queueId;
    own.queues = request.queues;
    own.flag = request.flag;
    own.sysFlag = request.sysFlag;
    own.bornTimestamp = request.bornTimestamp;
    own.bornHost = request.bornHost;
    own.storeHost = request.storeHost;
    own.reconsumeTimes = request.reconsumeTimes;
    own.preparedTransactionOffset = request.preparedTransactionOffset;
    own.body = request.body;
    own.bodyStart = request.bodyStart;
    own.bodyEnd = request.bodyEnd;
    own.propertyTable = table;
    own.isAccepted = request.isAccepted;
    return own;
  }
}

function refuse(result: PutResult, reason: string): PutMessageStatus {
  result.reason = reason;
  return PutMessageStatus.MESSAGE_ILLEGAL;
}

/** Frees a queue's offsets from `offset` on for new messages. Those of dispatched messages stay taken. */
export function takeBack(queue: AnyQueue | undefined, offset: number): void {
  if (queue !== undefined) queue.nextOffset = Math.max(queue.maxOffset, Math.min(queue.nextOffset, offset));
}
