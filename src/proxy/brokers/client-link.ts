// Connects one gRPC client with all brokers. A master in this process is called directly. Sends, pops and
// acknowledgements for other brokers share the proxy's connections; only the client's heartbeats have connections of
// their own.

import { type AccessControl, type Caller, callerFields, grpcCallers, topicNeed } from '../../auth/index.ts';
import { type Clock, errorText, type RateLimitedWarning } from '../../common/index.ts';
import { decodeMessages, type StoredMessage } from '../../message/index.ts';
import {
  type AnswerListener,
  type MemoryBudget,
  MQ_VERSION,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  textsOf,
} from '../../remoting/index.ts';
import { expectSuccess } from '../protocol/proxy-error.ts';
import { askWithRoom } from './answer-room.ts';
import { briefly } from './briefly.ts';
import type { BrokerLink, BrokerRequest, ClientIdentity, Membership } from './brokers.ts';
import { ClientConnections } from './client-connections.ts';
import type { Cluster } from './cluster.ts';
import { heartbeatBody } from './heartbeat.ts';
import type { Announcer, HeartbeatSyncer } from './heartbeat-syncer.ts';
import { type OwnBroker, OwnLink } from './own-broker.ts';
import type { SlowBrokers } from './slow-brokers.ts';
import { settingsJson } from './syncer-records.ts';
import type { Topics } from './topics.ts';

/** The links of all clients share these. At least one of `own` and `cluster` is set. */
export interface LinkDependencies {
  readonly access: AccessControl;
  readonly budget: MemoryBudget;
  readonly own: OwnBroker | undefined;
  readonly cluster: Cluster | undefined;
  /** Only a proxy without a broker of its own has `syncer` and `slowBrokers`. The latter needs sendLatencyEnable. */
  readonly syncer: HeartbeatSyncer | undefined;
  readonly slowBrokers: SlowBrokers | undefined;
  readonly topics: Topics;
  readonly clock: Clock;
  readonly warnings: RateLimitedWarning;
  /** Called when another broker has refused a request for want of permission. */
  readonly denied: (address: string) => void;
}

const HEARTBEAT_TIMEOUT_MS = 3_000;
/** Brokers need to know a producer only to ask it about a transaction. */
const TRANSACTIONAL: ReadonlySet<string> = new Set(['TRANSACTION', 'MIXED']);

export class ClientLink implements BrokerLink {
  readonly #deps: LinkDependencies;
  readonly #client: ClientIdentity;
  /** Under access control, the requests with these codes name the client's user, so that brokers can check it. */
  readonly #callers: ReadonlyMap<number, Caller> | undefined;
  readonly #own: OwnLink | undefined;
  readonly #announcer: Announcer | undefined;
  #connections: ClientConnections | undefined;
  /**
   * The other brokers that the client has received from, each with one of the topics. These brokers get the heartbeats
   * while the client's subscriptions are unknown. After a restart of the proxy, some clients go on receiving for
   * minutes before they name their subscriptions again.
   */
  readonly #receivedFrom = new Map<string, string>();
  /**
   * This number grows when the client leaves. A registration that began earlier then stops, so that it does not put the
   * client back into its groups.
   */
  #generation = 0;

  constructor(deps: LinkDependencies, client: ClientIdentity) {
    this.#deps = deps;
    this.#client = client;
    this.#own = deps.own && new OwnLink(deps.own, client, deps.cluster);
    const { language, localAddress, remoteAddress, username } = client;
    this.#callers = username === undefined ? undefined : grpcCallers(deps.access, username, remoteAddress);
    const peer = { language, localAddress, remoteAddress, version: MQ_VERSION };
    this.#announcer = deps.syncer?.announcer({ ...peer, protocol: 'GRPC_V2' });
    deps.cluster?.client.liteUnsubscribes.set(client.clientId, (liteTopic) => {
      void client.asked(RequestCode.NOTIFY_UNSUBSCRIBE_LITE, { liteTopic }, undefined);
    });
  }

  ask(given: BrokerRequest): Promise<RemotingResponse> {
    const request = this.#named(given);
    return this.#isHere(request.brokerName) ? this.#own!.ask(request) : this.#askCluster(request);
  }

  call(given: BrokerRequest, listener: AnswerListener): void {
    const request = this.#named(given);
    if (this.#isHere(request.brokerName)) this.#own!.call(request, listener);
    else this.#callCluster(request, listener);
  }

  /**
   * Rejects only if the broker of this process refuses. A failure at another broker is logged, and the client's next
   * heartbeat tries again.
   */
  async register(membership: Membership): Promise<void> {
    const { clock, cluster, own } = this.#deps;
    const body = heartbeatBody(this.#client.clientId, membership);
    const { consumer } = membership;
    // A consumer whose subscriptions are unknown is not announced. A Java proxy would otherwise replace the
    // subscriptions that it knows with an empty list.
    if (consumer?.subscriptions !== undefined) this.#announcer?.heard(body, settingsJson(consumer));
    const others = cluster && briefly(clock, this.#registerElsewhere(cluster, membership, body));
    if (own !== undefined && this.#isHere(own.name)) {
      expectSuccess(await this.#own!.ask(this.#named({ code: RequestCode.HEART_BEAT, ext: {}, body })));
    }
    await others;
  }

  leave(): void {
    this.#generation++;
    this.#announcer?.left();
    this.#own?.close();
    void this.#connections?.close();
    this.#connections = undefined;
  }

  close(): void {
    this.#deps.cluster?.client.liteUnsubscribes.delete(this.#client.clientId);
    this.leave();
  }

  #named<R extends Pick<BrokerRequest, 'code' | 'ext'>>(request: R): R {
    const caller = this.#callers?.get(request.code);
    // A pop does not travel on the connection by which its client is a member of the group.
    const isPop = request.code === RequestCode.POP_MESSAGE || request.code === RequestCode.POP_LITE_MESSAGE;
    if (caller === undefined && !isPop) return request;
    const client = isPop && { gantryClientId: this.#client.clientId };
    return { ...request, ext: { ...request.ext, ...client, ...(caller && callerFields(caller)) } };
  }

  /** A Java broker asks any member of a producer group about a transaction, whatever its rights. */
  #asked(code: number, ext: Record<string, string>, message: StoredMessage | undefined) {
    const caller =
      code === RequestCode.CHECK_TRANSACTION_STATE ? this.#callers?.get(RequestCode.HEART_BEAT) : undefined;
    if (caller && message && !this.#deps.access.permits(caller, [topicNeed(message.topic, ['Pub'])])) return undefined;
    return this.#client.asked(code, ext, message);
  }

  #isHere(brokerName: string): boolean {
    const { cluster, own } = this.#deps;
    return own !== undefined && (cluster === undefined || own.isMasterOf(brokerName));
  }

  #callCluster(request: BrokerRequest, listener: AnswerListener): void {
    this.#askCluster(request).then(
      ({ body, code, ext, remark }) => listener.answered(code, remark, ext, body),
      (error: unknown) => listener.failed(error),
    );
  }

  async #askCluster(request: BrokerRequest): Promise<RemotingResponse> {
    const { body, brokerName, code, waitsFor } = request;
    const { budget, denied, own, slowBrokers } = this.#deps;
    const cluster = this.#deps.cluster!;
    const timeoutMs = Math.max(request.timeoutMs, cluster.timeoutMs);
    const ext = textsOf(request.ext);
    if (waitsFor !== undefined) ext['gantryClientId'] = this.#client.clientId;
    const topic = ext['topic'] ?? ext['b'] ?? '';
    let asked = '';
    const target = { brokerName, topic };
    const asking = cluster.ask(target, (address) => {
      asked = address;
      // The broker of this process is a slave, and stands in for its master.
      if (address === own?.broker.address) return this.#own!.ask({ ...request, ext });
      return askWithRoom(budget.unsent, { code, ext }, (fields) => {
        // Open gRPC calls have no order among each other.
        const mayOvertake = code === RequestCode.SEND_MESSAGE_V2;
        return cluster.client.connections.invoke(address, code, fields, body ?? null, timeoutMs, mayOvertake);
      });
    });
    const isWatched = slowBrokers !== undefined && code === RequestCode.SEND_MESSAGE_V2;
    const response = await (isWatched ? slowBrokers.watch(target, asking) : asking);
    if (response.code === ResponseCode.NO_PERMISSION) denied(asked);
    else if (waitsFor !== undefined) this.#receivedFrom.set(brokerName, topic);
    return response;
  }

  async #registerElsewhere(cluster: Cluster, membership: Membership, body: Uint8Array): Promise<void> {
    const { own, warnings } = this.#deps;
    const generation = this.#generation;
    const ext = textsOf(callerFields(this.#callers?.get(RequestCode.HEART_BEAT)));
    const heartbeat = { code: RequestCode.HEART_BEAT, oneway: false, ext, body };
    const tell = async (brokerName: string, address: string): Promise<RemotingResponse | undefined> => {
      if (generation !== this.#generation) return undefined;
      if (address === own?.broker.address) return await this.#own!.ask(heartbeat);
      this.#connections ??= new ClientConnections(cluster.client.settings, ({ body, code, ext }) =>
        this.#asked(code, ext, decodeMessages(body)[0]),
      );
      return await this.#connections.ask(address, brokerName, heartbeat, HEARTBEAT_TIMEOUT_MS);
    };
    const heartbeats = Array.from(await this.#brokersOf(membership), async ([brokerName, topic]) => {
      if (this.#isHere(brokerName)) return;
      try {
        const response = await cluster.ask({ brokerName, topic }, (address) => tell(brokerName, address));
        if (response !== undefined) expectSuccess(response);
      } catch (error) {
        const text = `${brokerName} did not get the heartbeat of the gRPC client ${this.#client.clientId}: ${errorText(error)}`;
        if (generation === this.#generation) warnings.warn(`heartbeat ${brokerName}`, text);
      }
    });
    await Promise.all(heartbeats);
  }

  /** Returns the brokers that must know the client, each with one of its topics. */
  async #brokersOf({ consumer, producers }: Membership): Promise<Map<string, string>> {
    const brokers = new Map(consumer?.subscriptions === undefined ? this.#receivedFrom : []);
    const names = consumer === undefined ? producers : (consumer.subscriptions ?? []).map(({ topic }) => topic);
    const lookUps = names.map(async (name) => {
      const topic = await this.#deps.topics.get(name);
      if (topic === undefined || (consumer === undefined && !TRANSACTIONAL.has(topic.messageType))) return;
      for (const { brokerName } of topic.queues) brokers.set(brokerName, name);
    });
    await Promise.allSettled(lookUps);
    return brokers;
  }
}
