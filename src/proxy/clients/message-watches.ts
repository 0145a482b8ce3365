// Lets a simple consumer wait at all brokers of a topic at once. A pop can't be taken back, so waiting pops at several
// brokers would hide messages that nobody receives. Instead, each broker holds a NOTIFICATION, which takes nothing, and
// the receive pops where one is answered. Receives with the same spec share these notifications, so their number
// doesn't grow with the number of receives.

import { type Clock, pause } from '../../common/index.ts';
import type { SubscriptionData } from '../../protocol/filter/index.ts';
import { ANY_QUEUE } from '../../protocol/index.ts';
import { RequestCode } from '../../remoting/index.ts';
import type { BrokerLink } from '../brokers/brokers.ts';
import type { GrpcCall } from '../transport/grpc-call.ts';

/**
 * A broker holds a notification for this long. It is short because a message answers only one notification, which may
 * be that of another proxy whose receives have ended.
 */
const POLL_MS = 2000;
const ANSWER_MS = 10_000;
/** A broker that has failed, or has not held the notification, is asked at most this often. */
const REPEAT_MS = 1000;

export interface Spec {
  readonly group: string;
  readonly subscription: SubscriptionData;
  readonly isOrder: boolean;
}

/** Says that a broker has messages. No other receive is sent there until `done` is called. */
export interface Hint {
  readonly brokerName: string;
  done(): void;
}

interface Waiter {
  readonly link: BrokerLink;
  end(hint?: Hint): void;
}

export class MessageWatches {
  readonly #clock: Clock;
  /** The waiting receives for each broker and spec, the oldest first. An entry exists while its `#watch` runs. */
  readonly #waiters = new Map<string, Set<Waiter>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves with undefined if no broker has messages within `ms`, or if the call is to end. */
  wait(
    link: BrokerLink,
    call: GrpcCall,
    spec: Spec,
    brokerNames: readonly string[],
    ms: number,
  ): Promise<Hint | undefined> {
    const { group, isOrder, subscription } = spec;
    const key = JSON.stringify([
      group,
      isOrder,
      subscription.topic,
      subscription.expressionType,
      subscription.subString,
    ]);
    return new Promise((resolve) => {
      const end = (hint?: Hint): void => {
        timer.cancel();
        for (const name of brokerNames) this.#waiters.get(key + name)?.delete(waiter);
        resolve(hint);
      };
      const waiter: Waiter = { link, end };
      const timer = this.#clock.after(ms, () => end());
      call.watch({ cancelled: () => end(), stopping: () => end() });
      for (const name of brokerNames) {
        const waiters = this.#waiters.get(key + name);
        if (waiters !== undefined) waiters.add(waiter);
        else void this.#watch(key + name, name, spec, new Set([waiter]));
      }
    });
  }

  async #watch(key: string, brokerName: string, spec: Spec, waiters: Set<Waiter>): Promise<void> {
    const clock = this.#clock;
    const first = (): Waiter | undefined => waiters.values().next().value;
    this.#waiters.set(key, waiters);
    while (waiters.size > 0) {
      const began = clock.monotonic();
      if (await this.#hasMessages(first()!.link, brokerName, spec)) {
        await new Promise<void>((done) => (waiters.size === 0 ? done() : first()!.end({ brokerName, done })));
      } else if (waiters.size > 0 && clock.monotonic() < began + REPEAT_MS) {
        await pause(clock, REPEAT_MS);
      }
    }
    this.#waiters.delete(key);
  }

  /** A failure counts as "no". The client learns of it when its turn comes to name this broker. */
  async #hasMessages(link: BrokerLink, brokerName: string, { group, isOrder, subscription }: Spec): Promise<boolean> {
    const ext = {
      consumerGroup: group,
      topic: subscription.topic,
      queueId: ANY_QUEUE,
      pollTime: POLL_MS,
      bornTime: 0,
      order: isOrder,
      expType: subscription.expressionType,
      exp: subscription.subString,
      bname: brokerName,
    };
    try {
      const response = await link.ask({
        brokerName,
        code: RequestCode.NOTIFICATION,
        ext,
        timeoutMs: POLL_MS + ANSWER_MS,
      });
      return response.ext['hasMsg'] === 'true';
    } catch {
      return false;
    }
  }
}
