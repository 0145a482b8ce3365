// The waiting pops and the waiting notifications of the broker. Besides new messages, they are woken when a queue that was popped
// in order becomes free again.

import type { BrokerContext } from '../broker-context.ts';
import type { Arrivals } from '../longpolling/arrivals.ts';
import { PopLongPolling } from './pop-long-polling.ts';

type Context = Pick<BrokerContext, 'clock' | 'config' | 'orders' | 'peerClock' | 'pop' | 'store' | 'topics'>;

export class PopWaits {
  readonly pops: PopLongPolling;
  readonly notifications: PopLongPolling;
  readonly #context: Context;

  constructor(context: Context, arrivals: Arrivals) {
    const { config, orders, peerClock: clock, topics } = context;
    this.#context = context;
    const queuesOf = (topic: string): number => topics.select(topic)?.readQueueNums ?? 0;
    this.pops = new PopLongPolling({ clock, config, arrivals, queuesOf });
    this.notifications = new PopLongPolling({ clock, config, arrivals, queuesOf, notifications: true });
    const wakeIfAny = (topic: string, group: string, queueId: number): void => this.wakeIfAny(topic, group, queueId);
    context.pop.waiting = this.pops;
    context.pop.order = orders;
    context.pop.wakeIfAny = wakeIfAny;
    orders.whenFree(wakeIfAny);
  }

  start(): void {
    this.#context.orders.start();
  }

  stop(): void {
    this.#context.orders.stop();
    this.pops.stop();
    this.notifications.stop();
  }

  /** Wakes requests that wait for a queue, if it has messages to pop. RocketMQ: notifyLongPollingRequestIfNeed. */
  wakeIfAny(topic: string, group: string, queueId: number): void {
    const { pop, store } = this.#context;
    if (store.maxOffsetInQueue(topic, queueId) <= pop.nextOffset(topic, group, queueId)) return;
    this.pops.notifyAnyOr(topic, group, queueId);
    this.notifications.notifyGroups(topic, queueId);
  }
}
