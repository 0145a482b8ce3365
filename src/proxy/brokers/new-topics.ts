// Creates a topic for a gRPC client when the proxy has no broker in its own process. The topic is made on every master
// on which a send could create it, and the client is answered only when the route lists them all. Otherwise the client
// would keep a route with some of the queues until its next poll.

import { type Clock, pause } from '../../common/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, Perm } from '../../protocol/index.ts';
import { RequestCode, ResponseCode, writableMasters } from '../../remoting/index.ts';
import { Code } from '../protocol/codes.ts';
import { expectSuccess, ProxyError } from '../protocol/proxy-error.ts';
import type { Cluster } from './cluster.ts';

/** A new topic gets this many queues on a broker, as it does from RocketMQ's clients (defaultTopicQueueNums). */
export const QUEUES = 4;
/**
 * A broker registers a new topic moments after it has answered. Until then, the route is asked for every POLL_INTERVAL_MS, at
 * most MAX_POLLS times.
 */
const POLL_INTERVAL_MS = 10;
const MAX_POLLS = 100;

export class NewTopics {
  readonly #cluster: Cluster;
  readonly #clock: Clock;
  readonly #underWay = new Map<string, Promise<boolean>>();

  constructor(cluster: Cluster, clock: Clock) {
    this.#cluster = cluster;
    this.#clock = clock;
  }

  /** If this topic is being created, returns the promise for that creation. */
  underWay(name: string): Promise<boolean> | undefined {
    return this.#underWay.get(name);
  }

  /** Returns whether any broker has the topic now. @throws GantryError or ProxyError if all brokers fail or refuse */
  create(name: string): Promise<boolean> {
    return this.#underWay.getOrInsertComputed(name, () =>
      this.#create(name).finally(() => this.#underWay.delete(name)),
    );
  }

  async #create(name: string): Promise<boolean> {
    const { client } = this.#cluster;
    const template = await client.nameServers.topicRoute(AUTO_CREATE_TOPIC_KEY_TOPIC);
    // A broker that takes no sends, such as one that is being drained, gets no new topics.
    const masters = writableMasters(template).filter(({ cluster }) => cluster === this.#cluster.name);
    const outcomes = await Promise.allSettled(
      masters.map(({ address, brokerName, writeQueueNums }) =>
        this.#createAt(address, name, Math.min(QUEUES, writeQueueNums)).then(() => brokerName),
      ),
    );
    const made = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? outcome.value : []));
    if (made.length === 0 && outcomes[0]?.status === 'rejected') throw outcomes[0].reason;
    for (let polls = 0; made.length > 0 && polls < MAX_POLLS; polls++) {
      await this.#cluster.loadRoute(name);
      const listed = client.routes.get(name)?.queueDatas ?? [];
      if (made.every((one) => listed.some(({ brokerName }) => brokerName === one))) break;
      await pause(this.#clock, POLL_INTERVAL_MS);
    }
    return made.length > 0;
  }

  async #createAt(address: string, topic: string, queues: number): Promise<void> {
    const answer = await this.#cluster.client.invokeBroker(address, RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic,
      defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC,
      readQueueNums: queues,
      writeQueueNums: queues,
      perm: Perm.READ | Perm.WRITE,
      topicFilterType: 'SINGLE_TAG',
      order: false,
      gantryOnlyIfAbsent: true,
    });
    if (answer.code === ResponseCode.INVALID_PARAMETER) {
      throw new ProxyError(Code.ILLEGAL_TOPIC, answer.remark ?? topic);
    }
    expectSuccess(answer);
  }
}
