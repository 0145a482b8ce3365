// Keeps sends away from brokers that were slow or have failed (`sendLatencyEnable`), by the same rules as our producer.
// With `startDetectorEnable`, a broker that has failed gets no sends until it answers a probe, so no client's message
// is used to find out whether it is back. In RocketMQ, see TopicRouteService and MQFaultStrategy.
//
// If a request to a broker fails, the proxy sends no messages to that broker for 10 s, provided that the topic has
// other brokers. With `sendLatencyEnable`, `gantry proxy` also avoids a broker for 2 to 30 s after a send to it has
// taken 550 ms or more. Neither rule affects messages with a message group, which must stay in their queue, or remoting
// clients, which choose their queues themselves.

import { BrokerFaults } from '../../client/index.ts';
import type { BaseDependencies, Timer } from '../../common/index.ts';
import { type RemotingResponse, RequestCode } from '../../remoting/index.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import type { Presence } from './brokers.ts';
import { type Cluster, isRefusal, type Target } from './cluster.ts';

export interface SlowBrokersDependencies extends BaseDependencies {
  readonly config: Pick<ProxyConfig, 'detectInterval' | 'detectTimeout' | 'startDetectorEnable'>;
  readonly cluster: Pick<Cluster, 'masterOf'> & { readonly client: Pick<Cluster['client'], 'invokeBroker'> };
}

export class SlowBrokers {
  readonly #deps: SlowBrokersDependencies;
  readonly #faults: BrokerFaults;
  /** The brokers that are avoided until a probe succeeds. Each maps to one of its topics, which the probe uses. */
  readonly #unreached = new Map<string, string>();
  readonly #detector: Timer | undefined;

  constructor(deps: SlowBrokersDependencies) {
    const { clock, config } = deps;
    this.#deps = deps;
    this.#faults = new BrokerFaults(clock);
    this.#detector = config.startDetectorEnable ? clock.every(config.detectInterval, () => this.#detect()) : undefined;
  }

  presenceOf(brokerName: string): Presence {
    if (this.#unreached.has(brokerName)) return 'failing';
    if (this.#faults.isAvailable(brokerName)) return 'here';
    return this.#faults.isReachable(brokerName) ? 'slow' : 'failing';
  }

  /** Watches a send that has just begun, records its outcome, and returns its result. */
  async watch({ brokerName, topic }: Target, send: Promise<RemotingResponse>): Promise<RemotingResponse> {
    const { clock } = this.#deps;
    const began = clock.monotonic();
    let hasFailed = true;
    try {
      const response = await send;
      // A refusal of the message itself, for its size perhaps, says nothing against the broker.
      hasFailed = isRefusal(response);
      return response;
    } finally {
      if (hasFailed) {
        this.#faults.failed(brokerName, true);
        if (this.#detector !== undefined) this.#unreached.set(brokerName, topic);
      } else this.#reached(brokerName, clock.monotonic() - began);
    }
  }

  close(): void {
    this.#detector?.cancel();
  }

  #reached(brokerName: string, tookMs: number): void {
    this.#faults.succeeded(brokerName, tookMs);
    if (this.#unreached.delete(brokerName)) this.#deps.logger.info(`${brokerName} answers the proxy again`);
  }

  /** As in RocketMQ, the probe asks for the end of a queue. */
  #detect(): void {
    const { cluster, config } = this.#deps;
    for (const [brokerName, topic] of this.#unreached) {
      const address = cluster.masterOf(brokerName);
      if (address === undefined) continue;
      cluster.client
        .invokeBroker(address, RequestCode.GET_MAX_OFFSET, { topic, queueId: 0 }, null, config.detectTimeout)
        .then(
          () => this.#reached(brokerName, 0),
          // The broker stays in the list, and is probed again.
          () => {},
        );
    }
  }
}
