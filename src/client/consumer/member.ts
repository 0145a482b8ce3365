// Does what all kinds of consumers have in common: they start, close and keep subscriptions.

import { errorText, GantryError, shown, Waiter } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC, isRetryTopic } from '../../protocol/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { GroupConsumer } from '../connection/group-consumer.ts';
import type { ConsumeFromWhere, ConsumerData, MessageModel } from '../connection/heartbeat.ts';
import type { OwnProblem, ReadinessNeeds } from '../connection/readiness.ts';
import { PopProtocol } from '../fetch/pop-protocol.ts';
import type { MessageQueue } from '../message/queues.ts';
import { type MessageSelector, parseSubscription, type SubscriptionData } from '../message/subscription.ts';
import { checkTopic } from '../message/validators.ts';
import { checkSubscription } from './check-subscription.ts';
import { consumerRunningInfo, type RunningState } from './consumer-running-info.ts';
import { MissingTopicReports } from './missing-topics.ts';
import { Subscriptions } from './subscriptions.ts';

export abstract class Member implements GroupConsumer {
  readonly group: string;
  protected readonly client: ClientInstance;
  protected readonly subscriptions: Subscriptions;
  protected readonly protocol: PopProtocol;
  /** Sleeps that end when the consumer is closed. */
  protected readonly waiter: Waiter;
  /** The wall-clock time of the start. */
  protected startedAt = 0;
  readonly #missingTopics: MissingTopicReports;
  #state: 'created' | 'running' | 'closed' = 'created';
  #left: Promise<void> | undefined;

  constructor(client: ClientInstance, group: string) {
    this.client = client;
    this.group = group;
    this.protocol = new PopProtocol(client, group);
    this.subscriptions = new Subscriptions(client.clock, (subject, text) =>
      client.repeated.once(`${group} ${subject}`, `${group}: ${text}`),
    );
    this.#missingTopics = new MissingTopicReports(client, group, () => this.topics());
    this.waiter = new Waiter(client.clock);
  }

  protected abstract readonly consumeType: ConsumerData['consumeType'];
  protected abstract readonly from: ConsumeFromWhere;
  abstract readonly messageModel: MessageModel;

  abstract rebalance(): Promise<boolean>;
  abstract persistOffsets(confirm: boolean): Promise<void>;
  abstract resetOffsets(topic: string, offsets: Array<[MessageQueue, number]>): Promise<void>;
  abstract offsets(topic: string): Array<[MessageQueue, number]>;
  /** Returns what this kind of consumer adds to its running info. */
  protected abstract runningState(): RunningState;

  heartbeatData(): ConsumerData {
    return {
      groupName: this.group,
      consumeType: this.consumeType,
      messageModel: this.messageModel,
      consumeFromWhere: this.from,
      unitMode: false,
      subscriptionDataSet: this.subscriptions.list(),
    };
  }

  runningInfo(): object {
    const { client, consumeType, startedAt } = this;
    return consumerRunningInfo({
      client,
      consumeType,
      startedAt,
      subscriptions: this.subscriptions.list(),
      ...this.runningState(),
    });
  }

  consumeDirectly(_message: StoredMessage, _brokerName: string): Promise<object> | undefined {
    return undefined;
  }

  topics(): string[] {
    return this.subscriptions.topics();
  }

  subscription(topic: string): SubscriptionData | undefined {
    return this.subscriptions.get(topic);
  }

  isRunning(): boolean {
    return this.#state === 'running';
  }

  wasStarted(): boolean {
    return this.#state !== 'created';
  }

  /**
   * @throws GantryError CLIENT_STATE (started before, or the instance has a consumer of this group);
   * BrokerError (a refused SQL92 expression)
   */
  async start(): Promise<void> {
    if (this.#state !== 'created') throw new GantryError('CLIENT_STATE', `the consumer is ${this.#state}`);
    this.client.addConsumer(this);
    this.#state = 'running';
    this.startedAt = this.client.clock.now();
    this.client.acquire();
    this.onStart();
    try {
      for (const data of this.subscriptions.list()) await checkSubscription(this.client, this.group, data);
    } catch (error) {
      await this.close();
      throw error;
    }
    await this.settle();
  }

  async close(): Promise<void> {
    const wasRunning = this.isRunning();
    this.#state = 'closed';
    this.waiter.wakeAll();
    this.#missingTopics.stop();
    if (!wasRunning) return;
    await this.onClose();
    await this.leave();
    await this.client.release();
  }

  /** Resolves when brokers know of the topic. @throws BrokerError when one refuses an SQL92 expression */
  async subscribe(topic: string, expression: string | MessageSelector): Promise<void> {
    this.checkOpen();
    checkTopic(topic);
    if (this.isRunning()) {
      await checkSubscription(this.client, this.group, parseSubscription(topic, expression, 0));
    }
    this.subscriptions.set(topic, expression);
    await this.settle();
  }

  /** If a broker refuses the expression while the consumer runs, that is logged. */
  subscribeSoon(topic: string, expression: string | MessageSelector): void {
    this.checkOpen();
    this.subscriptions.set(topic, expression);
    if (this.isRunning()) void this.#subscribed(topic);
  }

  async #subscribed(topic: string): Promise<void> {
    const data = this.subscriptions.get(topic);
    try {
      if (data !== undefined) await checkSubscription(this.client, this.group, data);
    } catch (error) {
      this.client.logger.error(`${topic} is not consumed: ${errorText(error)}`);
      this.subscriptions.delete(topic);
    }
    await this.settle();
  }

  async unsubscribe(topic: string): Promise<void> {
    if (!this.subscriptions.delete(topic)) {
      this.client.logger.warn(
        `${this.group}: unsubscribe does nothing, since ${shown(topic)} is no topic that it reads`,
      );
      return;
    }
    // The offsets leave before the heartbeat, after which other members may take the queues.
    if (this.isRunning()) void this.persistOffsets(false);
    await this.settle();
  }

  /** @throws GantryError CLIENT_STATE after `close` */
  checkOpen(): void {
    if (this.#state === 'closed') throw new GantryError('CLIENT_STATE', 'the consumer is closed');
  }

  /** @throws GantryError CLIENT_STATE */
  checkRunning(): void {
    this.checkOpen();
    const failure = this.client.failStop.failure;
    if (failure !== undefined) throw failure;
    if (!this.isRunning()) throw new GantryError('CLIENT_STATE', 'the consumer is not started');
  }

  /** A retry topic is left out, since a broker creates it only when it has heard of the group. */
  readinessNeeds(): ReadinessNeeds {
    return {
      topics: this.topics().filter((topic) => !isRetryTopic(topic)),
      brokersOf: async (topic) => {
        const { routes } = this.client;
        if (routes.subscribeQueues(topic).length === 0) await routes.require(topic);
        return routes.subscribeQueues(topic).map((queue) => routes.readAddress(queue, 0));
      },
      creators: async () => {
        const route = await this.client.nameServers.topicRoute(AUTO_CREATE_TOPIC_KEY_TOPIC);
        return route?.brokerDatas.map(({ brokerAddrs }) => brokerAddrs[MASTER_ID]) ?? [];
      },
      own: () => this.problems(),
    };
  }

  /** Returns what the consumer itself knows to be wrong. */
  protected problems(): OwnProblem[] {
    return this.isRunning() ? [] : [{ code: 'not-running', text: 'the consumer is closed', isFatal: true }];
  }

  /** Called once the instance runs, before anything is sent. */
  protected onStart(): void {}

  /** Called when a running consumer is closed, before the brokers are told. */
  protected async onClose(): Promise<void> {}

  /** Tells the brokers, once, that this member has left its group. */
  protected leave(): Promise<void> {
    this.#left ??= this.protocol.leaveGroup();
    return this.#left;
  }

  /** Brings routes, heartbeats and queues up to date after a change of the subscriptions. */
  protected async settle(): Promise<void> {
    if (!this.isRunning()) return;
    await Promise.all(this.topics().map((topic) => this.client.routes.refresh(topic)));
    if (this.isRunning()) this.#missingTopics.report();
    await this.announce();
    await this.client.rebalanceNow();
  }

  /** Tells the brokers about the current subscriptions. */
  protected announce(): Promise<void> {
    return this.subscriptions.announce(() => this.client.heartbeatAll());
  }
}
