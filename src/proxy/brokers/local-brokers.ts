// Local mode: the broker is in this process. Each gRPC client gets a socketless connection, so the broker treats it
// like any other client.

import type { AccessControl } from '../../auth/index.ts';
import type { Broker } from '../../broker/index.ts';
import { GantryError } from '../../common/index.ts';
import { decodeMessages } from '../../message/index.ts';
import {
  type AnswerListener,
  hostBytes,
  LanguageCode,
  type LoopbackChannel,
  MQ_VERSION,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  splitAddress,
} from '../../remoting/index.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { expectSuccess } from '../proxy-error.ts';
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
import { heartbeatBody } from './heartbeat.ts';

/** RocketMQ: defaultTopicQueueNums of its clients. */
const QUEUES = 4;

/** The response to a waiting request that got no messages. */
const NOTHING_CAME: RemotingResponse = {
  code: ResponseCode.POLLING_TIMEOUT,
  remark: undefined,
  ext: {},
  body: new Uint8Array(0),
  version: 0,
};

export class LocalBrokers implements Brokers {
  readonly access: AccessControl;
  readonly #broker: Broker;
  readonly #createTopics: boolean;

  constructor(broker: Broker, createTopics: boolean) {
    this.#broker = broker;
    this.access = broker.access;
    this.#createTopics = createTopics;
  }

  async topic(name: string): Promise<TopicInfo | undefined> {
    const { topics } = this.#broker.context;
    // As a first send over remoting creates it: only if autoCreateTopicEnable is on.
    const create = () => topics.createInSend(name, 'TBW102', 'a gRPC client', QUEUES, 0);
    return this.knownTopic(name) ?? (this.#createTopics ? this.#infoOf(create()) : undefined);
  }

  knownTopic(name: string): TopicInfo | undefined {
    return this.#infoOf(this.#broker.context.topics.select(name));
  }

  #infoOf(topic: ReturnType<Broker['context']['topics']['select']>): TopicInfo | undefined {
    const { config } = this.#broker.context;
    if (topic === undefined) return undefined;
    const { readQueueNums, writeQueueNums } = topic;
    const perm = topic.perm & config.brokerPermission;
    const queues = [{ brokerName: config.brokerName, readQueueNums, writeQueueNums, perm }];
    return { queues, messageType: topic.attributes.get('message.type') ?? (this.#createTopics ? 'MIXED' : 'NORMAL') };
  }

  async group(name: string): Promise<GroupInfo | undefined> {
    return this.#broker.context.groups.findOrCreate(name);
  }

  connect(client: ClientIdentity): BrokerLink {
    return new LocalLink(this.#broker, client);
  }

  async openRemoting({ remotingAccessAddr }: ProxyConfig): Promise<RemotingDoor> {
    const { LocalRemoting } = await import('../remoting/local-remoting.ts');
    return new LocalRemoting(this.#broker, remotingAccessAddr);
  }

  async close(): Promise<void> {}
}

class LocalLink implements BrokerLink {
  readonly #broker: Broker;
  readonly #client: ClientIdentity;
  readonly #remoteHost: Uint8Array;
  #channel: LoopbackChannel;

  constructor(broker: Broker, client: ClientIdentity) {
    this.#broker = broker;
    this.#client = client;
    const { host, port } = splitAddress(client.remoteAddress);
    this.#remoteHost = hostBytes(host, port);
    this.#channel = this.#connect();
  }

  #connect(): LoopbackChannel {
    const { asked, dropped, language, localAddress, remoteAddress } = this.#client;
    const languageCode = (LanguageCode as Readonly<Record<string, number>>)[language] ?? LanguageCode.OTHER;
    const remoteHost = this.#remoteHost;
    return this.#broker.connectLoopback({
      remoteAddress,
      remoteHost,
      localAddress,
      languageCode,
      version: MQ_VERSION,
      asked: (code, ext, body) => asked(code, ext, decodeMessages(body)[0]),
      dropped,
    });
  }

  ask(request: BrokerRequest): Promise<RemotingResponse> {
    const { body, code, ext, waitsFor } = request;
    return waitsFor === undefined ? this.#open().ask(code, ext, body) : this.#askAndWait(request, waitsFor);
  }

  call({ body, code, ext }: BrokerRequest, listener: AnswerListener): void {
    this.#open().call(code, ext, body, listener);
  }

  async #askAndWait(
    { body, code, ext }: BrokerRequest,
    waitsFor: NonNullable<BrokerRequest['waitsFor']>,
  ): Promise<RemotingResponse> {
    if (!waitsFor.isOpen) throw new GantryError('REMOTING_CLOSED', 'the client does not wait any more');
    // Use a separate connection, which closes when the client stops waiting.
    const channel = this.#connect();
    waitsFor.onCancel = () => channel.close();
    const stopped = new Promise<RemotingResponse>((resolve) => {
      waitsFor.onStop = () => resolve(NOTHING_CAME);
    });
    try {
      return await Promise.race([channel.ask(code, ext, body), stopped]);
    } finally {
      channel.close();
    }
  }

  async register(membership: Membership): Promise<void> {
    const body = heartbeatBody(this.#client.clientId, membership);
    expectSuccess(await this.#open().ask(RequestCode.HEART_BEAT, {}, body));
  }

  close(): void {
    this.#channel.close();
  }

  /** The broker closes the connection of a client that has been silent for too long. */
  #open(): LoopbackChannel {
    if (!this.#channel.isOpen) this.#channel = this.#connect();
    return this.#channel;
  }
}
