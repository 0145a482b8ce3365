// Cluster mode: any brokers that the name servers know, Java's too, asked over the client of the remoting protocol. RocketMQ: ClusterServiceManager.

import { AccessControl, type AuthConfig, authConfigOf, RemoteAccounts, RemotingGuard } from '../../auth/index.ts';
import { ClientInstance, type ReceivedMessage, type SecurityOptions } from '../../client/index.ts';
import { type Clock, GantryError, type Logger, type Random } from '../../common/index.ts';
import type { StoredMessage } from '../../message/index.ts';
import { type RemotingResponse, RequestCode, textsOf } from '../../remoting/index.ts';
import { expectType, isTyped, typeOf } from '../messages/message-type.ts';
import { Code } from '../protocol/codes.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { ProxyError } from '../proxy-error.ts';
import type {
  BrokerLink,
  BrokerRequest,
  Brokers,
  ClientIdentity,
  GroupInfo,
  Membership,
  RemotingDoor,
  TopicInfo,
} from './brokers.ts';
import { ClusterTables } from './cluster-tables.ts';
import { Remembered } from './remembered.ts';

export interface ClusterOptions extends SecurityOptions {
  /** Default: no access control. */
  readonly auth?: AuthConfig;
  readonly namesrvAddr: string;
  readonly clusterName: string;
  /** Maximum age of cached topics and groups. */
  readonly refreshMs: number;
  readonly heartbeatMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** An unreachable broker gets no sends for this long, if there are other brokers. */
const AWAY_MS = 10_000;
/** Property of messages that other clusters send here. */
const TRANSFER_FLAG = 'TRANSFER_FLAG';

export class ClusterBrokers implements Brokers {
  readonly access: AccessControl;
  readonly #clusterName: string;
  readonly #client: ClientInstance;
  readonly #clock: Clock;
  readonly #topics: Remembered<TopicInfo>;
  readonly #groups: Remembered<GroupInfo>;
  readonly #awayUntil = new Map<string, number>();
  /** The clients that publish each topic. Transaction checks go to one of them. */
  readonly #producers = new Map<string, Set<ClientIdentity>>();

  constructor(options: ClusterOptions) {
    const { clock, clusterName, heartbeatMs, logger, namesrvAddr, random, refreshMs } = options;
    this.#clock = clock;
    this.#client = new ClientInstance({
      namesrvAddr,
      // A key in the operator's shell must not become the key of every client.
      credentials: options.credentials ?? null,
      tls: options.tls,
      clock,
      random,
      logger,
      pollNameServerIntervalMs: refreshMs,
      heartbeatBrokerIntervalMs: heartbeatMs,
    });
    this.#client.acquire();
    const tables = new ClusterTables(this.#client, clusterName);
    const accounts = new RemoteAccounts((code, ext) => tables.askAnyMaster(code, ext), clock, logger);
    this.access = new AccessControl(options.auth ?? authConfigOf(undefined), accounts, options);
    this.#clusterName = clusterName;
    this.#topics = new Remembered(clock, refreshMs, (name) => tables.topic(name));
    this.#groups = new Remembered(clock, refreshMs, (name) => tables.group(name));
  }

  async topic(name: string): Promise<TopicInfo | undefined> {
    return this.#withAway(await this.#topics.get(name));
  }

  knownTopic(name: string): TopicInfo | undefined {
    return this.#withAway(this.#topics.known(name));
  }

  #withAway(topic: TopicInfo | undefined): TopicInfo | undefined {
    if (topic === undefined || this.#awayUntil.size === 0) return topic;
    const queues = topic.queues.map((data) => ({ ...data, isAway: this.#isAway(data.brokerName) }));
    return { ...topic, queues };
  }

  group(name: string): Promise<GroupInfo | undefined> {
    return this.#groups.get(name);
  }

  connect(client: ClientIdentity): BrokerLink {
    let topics: readonly string[] = [];
    this.#client.liteUnsubscribes.set(client.clientId, (liteTopic) => {
      void client.asked(RequestCode.NOTIFY_UNSUBSCRIBE_LITE, { liteTopic }, undefined);
    });
    return {
      ask: (request) => this.#ask(request),
      call: (request, listener) => {
        this.#ask(request).then(
          ({ body, code, ext, remark }) => listener.answered(code, remark, ext, body),
          (error: unknown) => listener.failed(error),
        );
      },
      register: async ({ producers }: Membership) => {
        for (const topic of topics) if (!producers.includes(topic)) this.#leave(topic, client);
        for (const topic of producers) this.#join(topic, client);
        topics = producers;
      },
      close: () => {
        this.#client.liteUnsubscribes.delete(client.clientId);
        for (const topic of topics) this.#leave(topic, client);
      },
    };
  }

  async openRemoting(config: ProxyConfig): Promise<RemotingDoor> {
    const { RemotingRelay } = await import('../remoting/remoting-relay.ts');
    const client = this.#client;
    return new RemotingRelay({
      clock: client.clock,
      logger: client.logger,
      host: config.remotingAccessAddr,
      toBrokers: client.settings,
      guard: this.access.enabled ? new RemotingGuard(this.access, this.#clusterName) : undefined,
      route: (topic) =>
        client.nameServers.invoke(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic, acceptStandardJsonOnly: true }, null),
      // Each broker has a topic of its own name.
      address: (brokerName) => client.masterAddress({ topic: brokerName, brokerName, queueId: 0 }),
      checkMessage: async (topic, properties) => {
        const isChecked = config.enableTopicMessageTypeCheck && isTyped(topic);
        if (!isChecked || properties.has(TRANSFER_FLAG)) return;
        // The topic may not exist yet; a broker may create it.
        const type = (await this.#topics.get(topic))?.messageType;
        if (type !== undefined) expectType(type, typeOf(properties));
      },
    });
  }

  close(): Promise<void> {
    return this.#client.release();
  }

  #isAway(brokerName: string): boolean {
    const until = this.#awayUntil.get(brokerName);
    if (until === undefined || until > this.#clock.monotonic()) return until !== undefined;
    this.#awayUntil.delete(brokerName);
    return false;
  }

  async #ask({ body, brokerName, code, ext: fields, timeoutMs }: BrokerRequest): Promise<RemotingResponse> {
    const ext = textsOf(fields);
    const topic = ext['topic'] ?? ext['b'] ?? '';
    try {
      const address = await this.#client.masterAddress({ topic, brokerName, queueId: 0 });
      const response = await this.#client.invokeBroker(address, code, ext, body ?? null, timeoutMs);
      if (this.#awayUntil.size > 0) this.#awayUntil.delete(brokerName);
      return response;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      if (error.code === 'NO_ROUTE') throw new ProxyError(Code.BAD_REQUEST, error.message);
      this.#awayUntil.set(brokerName, this.#clock.monotonic() + AWAY_MS);
      // Another broker of this name may have become master. The client's next try then reaches it.
      void this.#client.routes.refresh(topic || brokerName);
      throw error;
    }
  }

  #join(topic: string, client: ClientIdentity): void {
    let clients = this.#producers.get(topic);
    if (clients === undefined) {
      clients = new Set();
      this.#producers.set(topic, clients);
      this.#client.transactionChecks.set(topic, ({ ext, message }) => this.#check(topic, ext, message));
      this.#client.addProducer(topic);
      void this.#client.heartbeatAll();
    }
    clients.add(client);
  }

  #leave(topic: string, client: ClientIdentity): void {
    const clients = this.#producers.get(topic);
    if (clients === undefined || !clients.delete(client) || clients.size > 0) return;
    this.#producers.delete(topic);
    this.#client.transactionChecks.delete(topic);
    void this.#client.removeProducer(topic);
  }

  /** Checks rotate among the clients, because one may have lost its stream. */
  #check(topic: string, ext: Readonly<Record<string, string>>, message: ReceivedMessage): void {
    const clients = this.#producers.get(topic);
    const client = clients?.values().next().value;
    if (clients === undefined || client === undefined) return;
    clients.delete(client);
    clients.add(client);
    void client.asked(RequestCode.CHECK_TRANSACTION_STATE, { ...ext }, storedOf(message));
  }
}

function storedOf(message: ReceivedMessage): StoredMessage {
  const { bornHost, bornTimestamp, flag, offsetMsgId, physicalOffset, queueOffset, sysFlag, topic } = message;
  return {
    topic,
    queueId: message.queue.queueId,
    queueOffset,
    physicalOffset,
    storeSize: message.storeSize,
    flag,
    sysFlag,
    bodyCrc: 0,
    bornTimestamp,
    bornHost,
    storeTimestamp: message.storeTimestamp,
    storeHost: message.storeHost,
    reconsumeTimes: message.reconsumeTimes,
    preparedTransactionOffset: 0,
    properties: new Map(message.properties),
    body: message.storedBody,
    offsetMessageId: offsetMsgId,
    messageId: message.msgId,
  };
}
