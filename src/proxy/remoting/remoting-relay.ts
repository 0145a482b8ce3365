// Cluster mode: forwards remoting requests to the broker that they name. Each client gets its own broker connections,
// so brokers can track it and call it back. RocketMQ: RemotingProtocolServer tracks these clients itself.

import type { Socket } from 'node:net';
import { type Clock, errorText, GantryError, type Logger } from '../../common/index.ts';
import { parseProperties } from '../../message/index.ts';
import {
  type Channel,
  type JsonObject,
  parseJson,
  type RemotingClientOptions,
  type RemotingResponse,
  RemotingServer,
  type Request,
  RequestCode,
  type RequestGuard,
  type Responder,
  ResponseCode,
} from '../../remoting/index.ts';
import { ProxyError } from '../proxy-error.ts';
import { RelayedClient, type RelayedRequest } from './relayed-client.ts';
import { proxyAddress, respondNoRoute, respondRoute } from './routes.ts';

export interface RelayOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly toBrokers: RemotingClientOptions;
  readonly guard: RequestGuard | undefined;
  /** If empty, the address that the client connected to is used. */
  readonly host: string;
  /** The name servers' answer for a topic. */
  readonly route: (topic: string) => Promise<RemotingResponse>;
  /** Address of a broker's master. @throws GantryError NO_ROUTE */
  readonly address: (brokerName: string) => Promise<string>;
  /** @throws ProxyError when the topic does not take such a message */
  readonly checkMessage: (topic: string, properties: ReadonlyMap<string, string>) => Promise<void>;
}

/** Response timeout, in addition to the time that the broker may hold the request. */
const ANSWER_MS = 3_000;
const WAITING_ANSWER_MS = 10_000;
const STOP_GRACE_MS = 1_500;

/** Requests that go to the broker named in the header, with the field that says for how long the broker may wait. */
const FORWARDED: ReadonlyMap<number, string | undefined> = new Map([
  [RequestCode.SEND_MESSAGE, undefined],
  [RequestCode.SEND_MESSAGE_V2, undefined],
  [RequestCode.SEND_BATCH_MESSAGE, undefined],
  [RequestCode.CONSUMER_SEND_MSG_BACK, undefined],
  [RequestCode.END_TRANSACTION, undefined],
  [RequestCode.RECALL_MESSAGE, undefined],
  [RequestCode.PULL_MESSAGE, 'suspendTimeoutMillis'],
  [RequestCode.LITE_PULL_MESSAGE, 'suspendTimeoutMillis'],
  [RequestCode.POP_MESSAGE, 'pollTime'],
  [RequestCode.ACK_MESSAGE, undefined],
  [RequestCode.CHANGE_MESSAGE_INVISIBLETIME, undefined],
  [RequestCode.UPDATE_CONSUMER_OFFSET, undefined],
  [RequestCode.QUERY_CONSUMER_OFFSET, undefined],
  [RequestCode.GET_MAX_OFFSET, undefined],
  [RequestCode.GET_MIN_OFFSET, undefined],
  [RequestCode.SEARCH_OFFSET_BY_TIMESTAMP, undefined],
]);
const SENDS: ReadonlySet<number> = new Set([
  RequestCode.SEND_MESSAGE,
  RequestCode.SEND_MESSAGE_V2,
  RequestCode.SEND_BATCH_MESSAGE,
]);
/** Their headers have names of one letter. */
const SHORT_HEADERS: ReadonlySet<number> = new Set([RequestCode.SEND_MESSAGE_V2, RequestCode.SEND_BATCH_MESSAGE]);

export class RemotingRelay {
  readonly #options: RelayOptions;
  readonly #server: RemotingServer;
  readonly #clients = new Map<Channel, RelayedClient>();
  /** Brokers that appeared in any client's route. Every client is announced to all of them. */
  readonly #brokerNames = new Set<string>();

  constructor(options: RelayOptions) {
    this.#options = options;
    this.#server = new RemotingServer(options);
    if (options.guard !== undefined) this.#server.setGuard(options.guard);
    for (const code of FORWARDED.keys()) this.#register(code, (request) => this.#forward(request));
    for (const code of [RequestCode.LOCK_BATCH_MQ, RequestCode.UNLOCK_BATCH_MQ]) {
      this.#register(code, (request) => this.#lock(request));
    }
    for (const code of [RequestCode.GET_CONSUMER_LIST_BY_GROUP, RequestCode.GET_CONSUMER_CONNECTION_LIST]) {
      this.#register(code, (request) => this.#askAny(request));
    }
    this.#register(RequestCode.HEART_BEAT, (request) => this.#tellAll(request));
    this.#register(RequestCode.UNREGISTER_CLIENT, (request) => this.#tellAll(request));
    this.#server.register(RequestCode.CHECK_CLIENT_CONFIG, (request) => request.respond(ResponseCode.SUCCESS, ''));
    this.#server.register(RequestCode.GET_ROUTEINFO_BY_TOPIC, (request) => this.#route(request));
  }

  accept(socket: Socket): void {
    const channel = this.#server.adopt(socket);
    const client = new RelayedClient(channel, this.#options.toBrokers);
    this.#clients.set(channel, client);
    channel.onClose(() => {
      this.#clients.delete(channel);
      void client.close();
    });
  }

  close(): Promise<void> {
    return this.#server.close(STOP_GRACE_MS);
  }

  #register(code: number, handle: (request: RelayedRequest) => Promise<RemotingResponse | undefined>): void {
    this.#server.register(code, (request) => {
      const client = this.#clients.get(request.channel);
      if (client === undefined) return;
      const { header, oneway } = request;
      const copy = { client, code, oneway, ext: header.toObject(), body: request.bodyCopy() };
      const responder = request.defer();
      handle(copy).then(
        (answer) => {
          if (answer !== undefined) responder.respond(answer.code, answer.remark, answer.ext, answer.body);
        },
        (error: unknown) => respondError(responder, error),
      );
    });
  }

  async #forward(request: RelayedRequest): Promise<RemotingResponse | undefined> {
    const { code, ext } = request;
    const brokerName = ext[SHORT_HEADERS.has(code) ? 'n' : 'bname'];
    if (brokerName === undefined) {
      return answerOf(ResponseCode.VERSION_NOT_SUPPORTED, "Request doesn't have field bname");
    }
    if (SENDS.has(code)) {
      const [topic, properties] = SHORT_HEADERS.has(code) ? [ext['b'], ext['i']] : [ext['topic'], ext['properties']];
      await this.#options.checkMessage(topic ?? '', parseProperties(properties ?? ''));
    }
    const wait = FORWARDED.get(code);
    const timeoutMs = wait === undefined ? ANSWER_MS : Number(ext[wait] ?? 0) + WAITING_ANSWER_MS;
    return await this.#ask(request, brokerName, timeoutMs);
  }

  async #ask(request: RelayedRequest, brokerName: string, timeoutMs: number): Promise<RemotingResponse | undefined> {
    const address = await this.#options.address(brokerName);
    return await request.client.ask(address, brokerName, request, timeoutMs);
  }

  /** All queues of such a request are of one broker. */
  async #lock(request: RelayedRequest): Promise<RemotingResponse | undefined> {
    const queues = (parseJson(request.body) as { mqSet?: Array<{ brokerName?: string }> }).mqSet ?? [];
    const brokerName = queues[0]?.brokerName;
    if (brokerName === undefined) return answerOf(ResponseCode.SYSTEM_ERROR, 'MessageQueue set is empty');
    return await this.#ask(request, brokerName, ANSWER_MS);
  }

  /** Every broker knows the members of a group: the first one that answers is as good as any. */
  async #askAny(request: RelayedRequest): Promise<RemotingResponse | undefined> {
    let refusal: RemotingResponse | undefined;
    for (const brokerName of this.#brokerNames) {
      const answer = await this.#ask(request, brokerName, ANSWER_MS).catch(() => undefined);
      if (answer?.code === ResponseCode.SUCCESS) return answer;
      refusal ??= answer;
    }
    return refusal ?? answerOf(ResponseCode.SYSTEM_ERROR, 'no broker answers');
  }

  async #tellAll(request: RelayedRequest): Promise<RemotingResponse | undefined> {
    const names = [...this.#brokerNames];
    const answers = await Promise.allSettled(names.map((name) => this.#ask(request, name, ANSWER_MS)));
    request.client.heartbeat = request.code === RequestCode.HEART_BEAT ? request : undefined;
    for (const answer of answers) {
      if (answer.status === 'rejected')
        this.#options.logger.debug(`a broker was not told: ${errorText(answer.reason)}`);
      else if (answer.value !== undefined && answer.value.code !== ResponseCode.SUCCESS) return answer.value;
    }
    return answerOf(ResponseCode.SUCCESS, '');
  }

  #route(request: Request): void {
    const topic = request.header.get('topic') ?? '';
    const address = proxyAddress(request.channel, this.#options.host);
    const responder = request.defer();
    this.#options.route(topic).then(
      (answer) => {
        if (answer.code === ResponseCode.TOPIC_NOT_EXIST) respondNoRoute(responder, topic);
        else if (answer.code !== ResponseCode.SUCCESS) responder.respond(answer.code, answer.remark);
        else respondRoute(responder, this.#throughProxy(parseJson(answer.body) as unknown as Route, address));
      },
      (error: unknown) => respondError(responder, error),
    );
  }

  #throughProxy(route: Route, address: string): Route {
    const brokerDatas = route.brokerDatas.map((broker) => {
      this.#brokerNames.add(broker.brokerName);
      const ids = Object.keys(broker.brokerAddrs);
      return { ...broker, brokerAddrs: Object.fromEntries(ids.map((id) => [id, address])) };
    });
    return { ...route, brokerDatas };
  }
}

/** What counts here of a TopicRouteData. */
interface Route {
  readonly brokerDatas: ReadonlyArray<JsonObject & { brokerName: string; brokerAddrs: Record<string, string> }>;
}

function answerOf(code: number, remark: string): RemotingResponse {
  return { code, remark, ext: {}, body: new Uint8Array(0), version: 0 };
}

function respondError(responder: Responder, error: unknown): void {
  const isRefused = error instanceof ProxyError;
  const code = isRefused ? ResponseCode.MESSAGE_ILLEGAL : error instanceof GantryError ? error.responseCode : undefined;
  responder.respond(code ?? ResponseCode.SYSTEM_ERROR, errorText(error));
}
