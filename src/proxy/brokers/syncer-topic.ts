// Finds, writes and follows the topic that proxies share. Every proxy reads all of it, and keeps its place in memory
// only. RocketMQ calls this AbstractSystemMessageSyncer.

import { type Clock, errorText, GantryError, pause, type RateLimitedWarning } from '../../common/index.ts';
import { decodeMessages, type StoredMessage } from '../../message/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, Perm } from '../../protocol/index.ts';
import { type ExtFields, NO_MESSAGES, type RemotingResponse, RequestCode } from '../../remoting/index.ts';
import { expectSuccess } from '../protocol/proxy-error.ts';
import { SUSPEND, WITH_SUBSCRIPTION } from '../protocol/pull-flags.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import type { Queue } from './brokers.ts';
import type { Cluster } from './cluster.ts';

export interface SyncerDependencies {
  readonly config: Pick<
    ProxyConfig,
    'channelExpiredTimeout' | 'heartbeatSyncerTopicClusterName' | 'heartbeatSyncerTopicName'
  >;
  readonly cluster: Cluster;
  readonly clock: Clock;
  readonly warnings: RateLimitedWarning;
}

const ANSWER_MS = 3_000;
const POLL_INTERVAL_MS = 100;
const MAX_POLLS = 40;
const POLL_MS = 15_000;
const PULL_MESSAGES = 256;

export class SyncerTopic {
  readonly #deps: SyncerDependencies;
  readonly #name: string;
  readonly #received: (message: StoredMessage) => void;
  /**
   * The queues that are being read. If a read fails, its queue is removed, and the next `refresh` starts reading that
   * queue again.
   */
  readonly #followed = new Set<string>();
  #isClosed = false;

  constructor(deps: SyncerDependencies, received: (message: StoredMessage) => void) {
    this.#deps = deps;
    this.#name = deps.config.heartbeatSyncerTopicName;
    this.#received = received;
  }

  /**
   * Looks the topic up, and follows its new queues. It resolves when their recent messages are read, and never rejects.
   */
  async refresh(): Promise<void> {
    const { clock, cluster, config } = this.#deps;
    try {
      if (!(await cluster.loadRoute(this.#name))) {
        if (config.heartbeatSyncerTopicClusterName === '') return;
        await this.#create(config.heartbeatSyncerTopicClusterName);
        // A broker registers a new topic moments after it has answered.
        for (let poll = 0; poll < MAX_POLLS && !this.#isClosed && !(await cluster.loadRoute(this.#name)); poll++) {
          await pause(clock, POLL_INTERVAL_MS);
        }
      }
      await Promise.all(this.#queues().map((queue) => this.#follow(queue)));
    } catch (error) {
      // A proxy that does not use the topic need not warn about unreachable name servers.
      if (config.heartbeatSyncerTopicClusterName !== '' || this.#followed.size > 0) this.#warn('looked up', error);
    }
  }

  /**
   * Does nothing while there is no such topic, and never rejects. If a message is lost, the client's next heartbeat
   * sends another.
   */
  async send(record: object): Promise<void> {
    const { clock, cluster } = this.#deps;
    const queues = this.#queues();
    // All messages go to the first queue whose broker is healthy, so that they are read in their order.
    const queue = queues.find(({ brokerName }) => cluster.presenceOf(brokerName) === 'here') ?? queues[0];
    if (queue === undefined) return;
    const { brokerName, queueId } = queue;
    const now = clock.now();
    const names = { a: `PID_${this.#name}`, b: this.#name, c: AUTO_CREATE_TOPIC_KEY_TOPIC, n: brokerName };
    const ext = { ...names, d: 0, e: queueId, f: 0, g: now, h: 0, i: '', j: 0 };
    const body = Buffer.from(JSON.stringify({ ...record, lastUpdateTimestamp: now }));
    try {
      expectSuccess(await this.#ask(brokerName, RequestCode.SEND_MESSAGE_V2, ext, body));
    } catch (error) {
      this.#warn('written', error);
    }
  }

  close(): void {
    this.#isClosed = true;
  }

  #queues(): Queue[] {
    const datas = this.#deps.cluster.client.routes.get(this.#name)?.queueDatas ?? [];
    return datas
      .flatMap(({ brokerName, readQueueNums }) =>
        Array.from({ length: readQueueNums }, (_, queueId) => ({ brokerName, queueId })),
      )
      .sort((a, b) => a.brokerName.localeCompare(b.brokerName));
  }

  /** As in RocketMQ, the topic gets one queue on each master of the cluster. */
  async #create(clusterName: string): Promise<void> {
    const { cluster } = this.#deps;
    const route = await cluster.client.nameServers.topicRoute(clusterName);
    if (route === undefined) {
      throw new GantryError(
        'NO_ROUTE',
        `heartbeatSyncerTopicClusterName is ${clusterName}, which no name server knows`,
      );
    }
    const topic = { topic: this.#name, defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC, topicFilterType: 'SINGLE_TAG' };
    const ext = { ...topic, readQueueNums: 1, writeQueueNums: 1, perm: Perm.READ | Perm.WRITE, order: false };
    for (const { brokerName } of route.brokerDatas) {
      const address = await cluster.client.masterAddress({ topic: clusterName, brokerName, queueId: 0 });
      expectSuccess(await cluster.client.invokeBroker(address, RequestCode.UPDATE_AND_CREATE_TOPIC, ext));
    }
  }

  /**
   * Resolves when the queue is read up to its end, and goes on reading after that. Unlike RocketMQ, it begins with the
   * messages that have not expired yet, so that a proxy that has just started does not miss members.
   */
  async #follow(queue: Queue): Promise<void> {
    const { clock, config } = this.#deps;
    const key = `${queue.brokerName} ${queue.queueId}`;
    if (this.#followed.has(key)) return;
    this.#followed.add(key);
    const stop = (error: unknown): void => {
      this.#followed.delete(key);
      this.#warn('read', error);
    };
    try {
      const timestamp = clock.now() - config.channelExpiredTimeout;
      const ext = { topic: this.#name, queueId: queue.queueId, timestamp };
      const found = expectSuccess(await this.#ask(queue.brokerName, RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, ext));
      const end = await this.#read(queue, Math.max(0, Number(found.ext['offset'])), 0);
      this.#read(queue, end, POLL_MS).catch(stop);
    } catch (error) {
      stop(error);
    }
  }

  /**
   * Reads a queue from the offset `from` on. If `waitMs` is 0, it stops at the end of the queue and returns that
   * offset. Otherwise it goes on until the proxy closes, and each pull waits `waitMs` for new messages.
   */
  async #read({ brokerName, queueId }: Queue, from: number, waitMs: number): Promise<number> {
    const queue = { consumerGroup: `CID_${this.#name}`, topic: this.#name, queueId, bname: brokerName };
    const wants = { maxMsgNums: PULL_MESSAGES, subscription: '*', subVersion: 0, expressionType: 'TAG' };
    const common = {
      ...queue,
      ...wants,
      sysFlag: SUSPEND | WITH_SUBSCRIPTION,
      commitOffset: 0,
      suspendTimeoutMillis: waitMs,
    };
    let queueOffset = from;
    while (!this.#isClosed) {
      const ext = { ...common, queueOffset };
      const answer = await this.#ask(brokerName, RequestCode.PULL_MESSAGE, ext, null, waitMs + ANSWER_MS);
      if (!NO_MESSAGES.includes(answer.code)) expectSuccess(answer);
      for (const message of decodeMessages(answer.body)) this.#received(message);
      queueOffset = Number(answer.ext['nextBeginOffset']);
      if (waitMs === 0 && !(queueOffset < Number(answer.ext['maxOffset']))) break;
    }
    return queueOffset;
  }

  #ask(
    brokerName: string,
    code: number,
    ext: ExtFields,
    body: Uint8Array | null = null,
    timeoutMs = ANSWER_MS,
  ): Promise<RemotingResponse> {
    const { cluster } = this.#deps;
    const target = { brokerName, topic: this.#name };
    return cluster.ask(target, (address) => cluster.client.invokeBroker(address, code, ext, body, timeoutMs));
  }

  #warn(action: string, error: unknown): void {
    if (this.#isClosed) return;
    const text = `${this.#name}, by which proxies share their consumers, can't be ${action}: ${errorText(error)}`;
    this.#deps.warnings.warn(`syncer ${action}`, text);
  }
}
