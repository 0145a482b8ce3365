// NOTIFICATION (200054) waits until there is something to pop; proxies and SimpleConsumer use it. POLLING_INFO (200055)
// counts the pops that wait for a queue. RocketMQ calls this NotificationProcessor and PollingInfoProcessor.
//
//   checks ─► look at the queues, one after the other ─► something: hasMsg
//                │ bytes must come from disk first        └ nothing ─► held until an arrival or its time ─► looks again
//                └ the same queue again when they are there
//
// Unlike RocketMQ, if the broker notifies a consumer of new messages and that consumer does not pop them, the broker
// notifies the next member of the group 50 ms later.

import type { Clock, GantryError } from '../../../common/index.ts';
import { MATCH_ALL } from '../../../protocol/filter/index.ts';
import { type ExtFields, type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { GetResult, MAX_SCAN_MS, type TagFilter } from '../../../store/index.ts';
import { reportFailure } from '../../base/longpolling/failed-request.ts';
import { Polling, sentAt } from '../../base/longpolling/waiting-request.ts';
import { type HandlerRegistry, NO_REMARK_SET } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { ReadWay } from '../delivery/read-permissions.ts';
import { ReadRequest } from '../delivery/read-request.ts';
import { retryFilter } from '../delivery/retry-filter.ts';
import { retryTopicsToRead } from '../popped/retry-topics.ts';
import type { PopWants } from './pop.ts';
import { PopFilters } from './pop-filters.ts';
import type { WaitingPop } from './pop-long-polling.ts';
import { isOrderedPop } from './pop-order.ts';

type Context = Pick<
  BrokerContext,
  | 'clock'
  | 'config'
  | 'delivery'
  | 'groups'
  | 'logger'
  | 'peerClock'
  | 'pop'
  | 'random'
  | 'purges'
  | 'store'
  | 'topics'
  | 'findings'
  | 'failStop'
>;

const PASS_ON_MS = 50;
const NOTHING: ExtFields = { hasMsg: false, pollingFull: false };
const NOTIFICATION: ReadWay = {
  code: RequestCode.NOTIFICATION,
  kind: 'look',
  isLite: false,
  unknownGroup: 'create',
  noFields: NOTHING,
};
const POLLING_INFO: ReadWay = { ...NOTIFICATION, code: RequestCode.POLLING_INFO, noFields: { pollingNum: 0 } };

export class NotificationProcessor {
  readonly #context: Context;
  readonly #filters: PopFilters;

  constructor(context: Context) {
    this.#context = context;
    this.#filters = new PopFilters(context.clock);
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.NOTIFICATION, (request) => this.#notification(request));
    registry.register(RequestCode.POLLING_INFO, (request) => this.#pollingInfo(request));
  }

  #notification(request: Request): void {
    const { header } = request;
    const { config, delivery, peerClock } = this.#context;
    const group = header.required('consumerGroup');
    const topic = header.required('topic');
    const queueId = Math.max(-1, header.int('queueId'));
    const pollTimeMs = header.long('pollTime');
    const bornTime = sentAt(header.long('bornTime'), peerClock.now());
    if (!delivery.permits(request, NOTIFICATION, { askedTopic: topic, group, queueId, channel: request.channel })) {
      return;
    }
    const type = header.get('expType') ?? '';
    const expression = header.get('exp') ?? '';
    const isFiltered = config.useMessageFilterForNotification && type !== '';
    const filter = isFiltered ? this.#filters.of(topic, expression, type, request.channel) : MATCH_ALL;
    if (filter === undefined) {
      request.respond(ResponseCode.SUBSCRIPTION_PARSE_FAILED, "parse the consumer's subscription failed", NOTHING);
      return;
    }
    const isOrder = isOrderedPop(header, this.#context.groups, group);
    const wants = { topic, group, queueId, filter, isOrder, attemptId: header.get('attemptId'), bornTime, pollTimeMs };
    const notification = new Notification(this, request, wants);
    delivery.accept(request, notification);
    this.check(notification);
  }

  #pollingInfo(request: Request): void {
    const topic = request.header.required('topic');
    const group = request.header.required('consumerGroup');
    const queueId = request.header.int('queueId');
    const asked = { askedTopic: topic, group, queueId, channel: request.channel };
    if (!this.#context.delivery.permits(request, POLLING_INFO, asked)) return;
    const pollingNum = this.#context.pop.waiting.sizeOf(topic, group, queueId);
    request.respond(ResponseCode.SUCCESS, NO_REMARK_SET, { pollingNum });
  }

  /** Resumes a waiting notification. Permissions are checked again. */
  resume(notification: Notification): void {
    if (this.#context.delivery.readmits(notification)) this.check(notification);
  }

  passOn({ group, queueId, topic }: Notification): void {
    this.#context.pop.notifications.notify(topic, group, queueId);
  }

  /**
   * Wakes the next waiting notification after a short pause, in case the consumer that was just notified does not pop,
   * for example because its call has ended meanwhile. RocketMQ does not do this.
   */
  #passOnLater(notification: Notification): void {
    const { peerClock, pop } = this.#context;
    const { group, queueId, topic } = notification;
    if (pop.notifications.sizeOf(topic, group, queueId) > 0) {
      peerClock.after(PASS_ON_MS, () => this.passOn(notification));
    }
  }

  /** Checks the queues for messages, and then either answers the notification or lets it wait. */
  check(notification: Notification): void {
    if (!this.#context.delivery.admits(notification)) return;
    notification.places = this.#places(notification);
    notification.at = 0;
    notification.hasWaited = false;
    notification.scanEndsAtMs = this.#context.clock.monotonic() + MAX_SCAN_MS;
    this.#continueCheck(notification);
  }

  #continueCheck(notification: Notification): void {
    try {
      this.#checkRest(notification);
    } catch (error) {
      const { group, topic } = notification;
      const remark = reportFailure(
        this.#context.logger,
        this.#context.failStop,
        `a notification of ${group} for ${topic}`,
        error,
      );
      notification.answer(ResponseCode.SYSTEM_ERROR, remark, NOTHING);
    }
  }

  #checkRest(notification: Notification): void {
    const { places } = notification;
    if (!notification.isWanted) {
      notification.forget();
      return;
    }
    for (; notification.at < places.length; notification.at++) {
      const outcome = this.#hasMessage(notification, places[notification.at]!);
      if (outcome === undefined) {
        notification.hasWaited = true;
        return;
      }
      if (!outcome) continue;
      notification.answer(ResponseCode.SUCCESS, NO_REMARK_SET, { hasMsg: true, pollingFull: false });
      this.#passOnLater(notification);
      return;
    }
    // During the disk read, a message may have arrived in a queue that was already checked.
    if (notification.hasWaited && places.some((place) => this.#endOf(place) > place.seenEnd)) {
      this.check(notification);
      return;
    }
    const held = this.#context.pop.notifications.polling(notification, notification.pollTimeMs);
    if (held === Polling.HELD) return notification.channel.meter?.waits(notification.opaque);
    const pollingFull = held === Polling.FULL;
    notification.answer(ResponseCode.SUCCESS, NO_REMARK_SET, { hasMsg: false, pollingFull });
  }

  #endOf({ topic, queueId }: Place): number {
    return this.#context.store.maxOffsetInQueue(topic, queueId);
  }

  /**
   * Returns the queues to look at: those of the topic, then those of the group's retry topics. The filter applies only
   * to the topic's own queues.
   */
  #places(wants: Notification): Place[] {
    const { config, random, topics } = this.#context;
    const { topic, group, queueId } = wants;
    const places: Place[] = [];
    const start = random.int(100);
    const addAll = (name: string, filter: TagFilter): void => {
      const count = topics.select(name)?.readQueueNums ?? 0;
      for (let i = 0; i < count; i++) places.push({ topic: name, queueId: (start + i) % count, filter, seenEnd: 0 });
    };
    if (queueId < 0) addAll(topic, wants.filter);
    else places.push({ topic, queueId, filter: wants.filter, seenEnd: 0 });
    for (const retry of retryTopicsToRead(config, topic, group)) {
      addAll(retry, retryFilter(this.#context, retry, group, MATCH_ALL));
    }
    return places;
  }

  /** Returns whether a queue has something to pop. Returns undefined if the check continues after a disk read. */
  #hasMessage(notification: Notification, place: Place): boolean | undefined {
    const { topic, queueId, filter } = place;
    const { clock, config, delivery, pop, store } = this.#context;
    const { group, isOrder, attemptId } = notification;
    place.seenEnd = this.#endOf(place);
    const { handouts } = pop.pending;
    if (isOrder && handouts.isQueueOut({ topic, group, queueId }, attemptId)) return false;
    const offset = delivery.offsets.ofLook(group, topic, queueId);
    const keys = isOrder ? handouts.watchKeys({ topic, group, queueId }, offset) : undefined;
    if (keys !== undefined) return keys.available(place.seenEnd) > 0;
    const rest = place.seenEnd - offset;
    if (rest <= 0) return false;
    const matchesAll = filter.all && filter.record === undefined;
    if (matchesAll || rest >= config.maxMessageFilterNumForNotification) return true;
    // If a pop has moved the group's offset during the disk read, the result of that read is outdated.
    if (place.selectedFrom !== offset) place.selected = undefined;
    place.selectedFrom = offset;
    // One call of `select` examines only a limited number of ConsumeQueue entries, so several may be needed.
    for (let from = Math.max(offset, place.scannedTo ?? 0); from < place.seenEnd; from = place.scannedTo) {
      // When the time for filtering is used up, the client is told that there are messages. Its pop then applies the
      // filter and, unlike a notification, moves the offset past the rejected messages.
      if (place.selected === undefined && clock.monotonic() >= notification.scanEndsAtMs) return true;
      const result = place.selected ?? new GetResult(1);
      const wants = { topic, queueId, offset: from, maxMessages: 1, maxBytes: 1, filter };
      const selecting = place.selected === undefined ? store.cursor(result).select(wants) : undefined;
      place.selected = selecting && result;
      if (selecting !== undefined) {
        selecting.then(
          () => this.#continueCheck(notification),
          (error: GantryError) =>
            notification.answer(ResponseCode.SYSTEM_ERROR, `the store cannot be read: ${error.message}`),
        );
        return undefined;
      }
      if (result.count > 0) return true;
      if (result.nextBeginOffset <= from) break;
      place.scannedTo = result.nextBeginOffset;
    }
    return false;
  }
}

interface Place {
  readonly topic: string;
  readonly queueId: number;
  readonly filter: TagFilter;
  /** Where the queue ended when it was looked at. */
  seenEnd: number;
  /** No message before this offset matches the filter. */
  scannedTo?: number;
  /**
   * The result of a search for a matching message that had to wait for the disk, and the group's offset at the time
   * when that search began.
   */
  selected?: GetResult | undefined;
  selectedFrom?: number;
}

type Wants = Omit<PopWants, 'maxMessages' | 'invisibleTimeMs' | 'start' | 'isLease' | 'order'>;

/** One NOTIFICATION request, from its arrival to its answer. */
class Notification extends ReadRequest implements WaitingPop {
  /** A notification returns no messages, so it uses neither a quota nor the memory budget. */
  readonly maxMessages = 0;
  readonly topic: string;
  readonly group: string;
  readonly queueId: number;
  readonly filter: TagFilter;
  readonly isOrder: boolean;
  readonly attemptId: string | undefined;
  readonly deadline: number;
  readonly pollTimeMs: number;
  /** The queues to check, and the progress through them. */
  places: readonly Place[] = [];
  at = 0;
  hasWaited = false;
  scanEndsAtMs = 0;
  readonly #processor: NotificationProcessor;

  constructor(processor: NotificationProcessor, request: Request, wants: Wants) {
    super(request, NOTIFICATION);
    this.#processor = processor;
    this.topic = wants.topic;
    this.group = wants.group;
    this.queueId = wants.queueId;
    this.filter = wants.filter;
    this.isOrder = wants.isOrder;
    this.attemptId = wants.attemptId;
    this.deadline = wants.bornTime + wants.pollTimeMs;
    this.pollTimeMs = wants.pollTimeMs;
  }

  get askedTopic(): string {
    return this.topic;
  }

  leftMs(peerClock: Clock): number | undefined {
    return this.pollTimeMs > 0 ? this.deadline - peerClock.now() : undefined;
  }

  putOff(): void {
    this.answer(ResponseCode.SUCCESS, NO_REMARK_SET, NOTHING);
  }

  override passOn(): void {
    this.#processor.passOn(this);
  }

  resume(): void {
    this.#processor.resume(this);
  }
}
