// Lite topics are very many small topics below one parent topic, for example one for each chat session. A lite topic is
// created by its first message, and can expire. Each is stored as a light queue (LMQ); see lite-names.ts. This class
// creates the parts that work in the background, which RocketMQ keeps in BrokerController.
//
//   LiteSubscriptions   which client subscribes to what     QueueTracker     delivered, unacknowledged messages
//   LiteEvents          which client must read what         LiteLifecycle   deletes expired lite topics
//   LiteHold            pops that wait for messages         LiteLags        unread messages
//
// - Which messages are delivered and not yet acknowledged is kept in memory, as in RocketMQ. After a restart those
//   messages are delivered again.
// - After a restart an acknowledgement of a message that was delivered before the restart counts only if it is for the
//   first unacknowledged message. In RocketMQ, such an acknowledgement advances the offset past messages that nobody
//   has seen.
// - A send that could reach nobody, because `enableLmq` or `enableMultiDispatch` is off, is refused with that reason.
//   RocketMQ stores it and answers success.
// - Just before an expired lite topic is deleted, it is checked again for new messages, so that none is lost with it.
// - The limits on subscriptions apply to every way of subscribing. RocketMQ checks some ways only in part.

import { type BaseDependencies, type Clock, everyLive, type Random, type Timer } from '../../../common/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { BrokerConfig } from '../../base/broker-config.ts';
import type { PollingLimits } from '../../base/longpolling/waiting-request.ts';
import type { NameServers } from '../../base/name-servers.ts';
import type { ConsumptionTables } from '../../state/dependencies.ts';
import { isLiteQueue } from '../../state/topic/lite-names.ts';
import { QueueTracker } from '../by-queue/queue-tracker.ts';
import { LiteEvents } from './lite-events.ts';
import { LiteHold } from './lite-hold.ts';
import { LiteLags } from './lite-lag.ts';
import { LiteLifecycle } from './lite-lifecycle.ts';
import type { LiteSettings } from './lite-settings.ts';
import { LiteSharding } from './lite-sharding.ts';
import { LiteSubscriptions } from './lite-subscriptions.ts';
import { writeQueues } from './write-queues.ts';

/** The interval in ms at which the state of long-unused ordered pops is removed from `LiteService.order`. */
const ORDER_CLEAN_MS = 5 * 60_000;

export interface LiteServiceOptions extends BaseDependencies, ConsumptionTables {
  readonly config: LiteSettings & PollingLimits & Pick<BrokerConfig, 'brokerName' | 'disappearTimeAfterStart'>;
  /** The clock that measures how long clients wait. */
  readonly peerClock: Clock;
  readonly random: Random;
  readonly reach: NameServers;
  readonly store: MessageStore;
}

export class LiteService {
  readonly sharding: LiteSharding;
  /**
   * Tracks the delivered, unacknowledged messages. This state is not saved, so after a restart those messages are
   * delivered again.
   */
  readonly order: QueueTracker;
  readonly subscriptions: LiteSubscriptions;
  readonly events: LiteEvents;
  readonly hold: LiteHold;
  readonly lifecycle: LiteLifecycle;
  readonly lags: LiteLags;
  readonly #options: LiteServiceOptions;
  readonly #timers: Timer[] = [];

  constructor(options: LiteServiceOptions) {
    const { config, clock, logger } = options;
    this.#options = options;
    const endOf = (queue: string): number => this.endOf(queue);
    this.sharding = new LiteSharding(config.brokerName, clock, logger, writeQueues(options.reach));
    this.order = new QueueTracker({
      clock,
      offsets: options.offsets,
      notifies: () => true,
      free: ({ group, topic }) => this.events.dispatch(group, topic),
    });
    this.subscriptions = new LiteSubscriptions({
      ...options,
      order: this.order,
      listener: () => this.events,
      isActive: (topic, queue) => this.sharding.isOwn(topic, queue) || endOf(queue) > 0,
      endOf,
    });
    this.hold = new LiteHold(options.peerClock, config);
    this.events = new LiteEvents({
      ...options,
      subscriptions: this.subscriptions,
      endOf,
      wake: (clientId) => this.hold.wake(clientId),
    });
    this.lags = new LiteLags({ ...options, endOf, subscriptions: this.subscriptions });
    const { order, subscriptions, lags } = this;
    this.lifecycle = new LiteLifecycle({ ...options, order, subscriptions, lags });
    options.offsets.whenReset((group, queue) => {
      // A change of subscriptions can reset a queue too, and must be complete before a pop runs.
      if (!subscriptions.isEmpty && isLiteQueue(queue)) clock.soon(() => this.events.dispatch(group, queue));
    });
  }

  /** Returns the queue offset after the last message of a light queue, or 0 if it has none. */
  endOf(queue: string): number {
    return this.#options.store.maxOffsetInQueue(queue, 0);
  }

  start(): void {
    const { clock, config, store } = this.#options;
    this.order.start();
    store.onLightArrival((queue) => {
      // Checks first whether there are subscribers, since looking at the names of very many queues is slow.
      if (!this.subscriptions.isEmpty && isLiteQueue(queue)) this.events.arrived(queue);
    });
    const every = (setting: keyof LiteSettings & `${string}Interval`, work: () => void): Timer =>
      everyLive(clock, () => config[setting], work);
    this.#timers.push(
      every('liteEventCheckInterval', () => this.events.scan()),
      every('liteSubscriptionCheckInterval', () => this.subscriptions.clean()),
      every('liteTtlCheckInterval', () => void this.lifecycle.clean()),
      clock.every(ORDER_CLEAN_MS, () => this.order.clean()),
    );
  }

  async stop(): Promise<void> {
    for (const timer of this.#timers) timer.cancel();
    this.hold.stop();
    this.events.stop();
    this.order.stop();
    await this.lifecycle.stop();
  }
}
