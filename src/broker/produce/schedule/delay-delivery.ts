// Stores one delayed message in its real topic when it is due. A message that can never be delivered is set aside: it
// is logged and counted, and its level goes on without it.

import { type Logger, RateLimitedWarning, type RecordEvent, recordDiscarded } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { isDeliverableTopicName, isHalfTopic } from '../../../protocol/index.ts';
import { PutMessageStatus, PutResult, putStatusName } from '../../../store/index.ts';
import type { BrokerStats } from '../../base/broker-stats.ts';
import type { ConfigDependencies } from '../../base/config-manager.ts';
import { isOfDeletedTopic } from '../../base/deleted-topics.ts';
import { copyOf, parseJavaInt, toPutRequest } from '../../base/internal-put.ts';
import type { OwnLog } from '../../base/own-log.ts';
import type { TrafficStats } from '../../base/traffic-stats.ts';
import type { PutDependencies } from '../../state/dependencies.ts';
import { type DestinationDependencies, prepareTopic, readableQueue } from '../../state/topic/destination.ts';
import type { Purges } from '../../state/unconsumed/purges.ts';
import { CancelledMessages } from './cancelled-messages.ts';

/** `deliver` returns this if the message is left out for good. */
const DROPPED = 0;
/** `deliver` returns this if the store takes no messages now. */
export const RETRY = -1;
/** Damaged messages are logged one by one up to this number. */
const MAX_LOGGED = 1000;

/** The parts of the broker that the delay levels use. */
export interface ScheduleDependencies extends PutDependencies, DestinationDependencies {
  readonly stats: BrokerStats;
  readonly traffic: TrafficStats;
  readonly purges: Purges;
}

export class DelayDelivery {
  /** The number of messages that were set aside since the start. */
  setAside = 0;
  readonly cancelled: CancelledMessages;
  readonly #deps: ScheduleDependencies;
  readonly #log: OwnLog;
  readonly #logger: Logger;
  readonly #recordEvent: RecordEvent;
  readonly #warnings: RateLimitedWarning;

  constructor(files: ConfigDependencies, deps: ScheduleDependencies, log: OwnLog) {
    const { clock, logger, recordEvent } = files;
    this.cancelled = new CancelledMessages(files, 'gantryCancelled.json');
    this.#deps = deps;
    this.#log = log;
    this.#logger = logger;
    this.#recordEvent = recordEvent;
    this.#warnings = new RateLimitedWarning(clock, logger);
  }

  /** Delivers the message at `offset` of a level's queue. Returns where its copy ends in the log, DROPPED or RETRY. */
  deliver(level: number, message: StoredMessage, offset: number): number {
    if (this.cancelled.atMs(message) !== undefined || this.#deps.purges.drops(message)) return DROPPED;
    const topic = message.properties.get(PropertyName.REAL_TOPIC) ?? '';
    const queueId = parseJavaInt(message.properties.get(PropertyName.REAL_QID) ?? '') ?? -1;
    const name = `delay level ${level}: message ${message.messageId} at ${offset}`;
    if (isHalfTopic(topic) || queueId < 0 || !isDeliverableTopicName(topic)) {
      const place = `topic "${topic}", queue ${message.properties.get(PropertyName.REAL_QID)}`;
      return this.#discard(message, topic, `${name} is set aside: it belongs into ${place}`);
    }
    if (isOfDeletedTopic(this.#deps.store, topic, message.physicalOffset)) {
      this.#warnings.warn('deleted', `${name} is dropped: its topic ${topic} was deleted since`);
      return DROPPED;
    }
    // A slave that acts as master sends the message to another broker, and so needs no topic of its own.
    const isStoredHere = this.#log.sink === this.#deps.store;
    if (isStoredHere && !prepareTopic(this.#deps, topic, queueId, message.physicalOffset)) return RETRY;
    // The properties DELAY, REAL_TOPIC and REAL_QID are kept, as in RocketMQ.
    const copy = { ...copyOf(message), topic, preparedTransactionOffset: 0 };
    copy.queueId = readableQueue(this.#deps.topics, topic, queueId);
    const request = toPutRequest(copy, this.#deps.storeHost);
    request.copyKind = 'due';
    const result = new PutResult();
    this.#log.put(request, result);
    switch (result.status) {
      case PutMessageStatus.PUT_OK:
        if (this.#deps.config.enableScheduleMessageStats) this.#count(level, topic, result);
        return result.wroteOffset + result.wroteBytes;
      case PutMessageStatus.MESSAGE_ILLEGAL:
      case PutMessageStatus.PROPERTIES_SIZE_EXCEEDED:
        return this.#discard(message, topic, `${name} is set aside, ${topic} cannot take it: ${result.reason}`);
      default:
        this.#warnings.warn(`level ${level}`, `${name} waits: ${putStatusName(result.status)} ${result.reason}`);
        return RETRY;
    }
  }

  /** Sets aside a message whose record is damaged or deleted. */
  unreadable(level: number, offset: number): void {
    const text = `delay level ${level}: the message at ${offset} cannot be read and is set aside`;
    recordDiscarded(this.#recordEvent, text);
    if (++this.setAside <= MAX_LOGGED) this.#logger.error(text);
  }

  #discard({ messageId }: StoredMessage, topic: string, text: string): number {
    this.setAside++;
    this.#logger.error(text);
    recordDiscarded(this.#recordEvent, text, { topic, msgIds: [messageId] });
    return DROPPED;
  }

  /** Counts a delivery, as RocketMQ's PutResultProcess#onSuccess does. */
  #count(level: number, topic: string, result: PutResult): void {
    const { stats, traffic } = this.#deps;
    traffic.delivered(topic, level - 1, result.wroteBytes);
    stats.events?.stored(topic, 'delay', result);
    stats.putMessages++;
    stats.putBytes += result.wroteBytes;
  }
}
