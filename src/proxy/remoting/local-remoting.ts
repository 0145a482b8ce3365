// Local mode: hands remoting clients to the broker in this process. Only route requests are answered here.

import type { Socket } from 'node:net';
import type { Broker } from '../../broker/index.ts';
import { type Channel, type Request, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { proxyAddress, respondNoRoute, respondRoute } from './routes.ts';

export class LocalRemoting {
  readonly #broker: Broker;
  readonly #host: string;
  /** Connections that came to the proxy. To all others the broker gives no routes. */
  readonly #channels = new Set<Channel>();

  constructor(broker: Broker, host: string) {
    this.#broker = broker;
    this.#host = host === '' ? broker.context.config.brokerIP1 : host;
    broker.server.register(RequestCode.GET_ROUTEINFO_BY_TOPIC, (request) => this.#route(request));
  }

  accept(socket: Socket): void {
    const channel = this.#broker.server.adopt(socket);
    this.#channels.add(channel);
    channel.onClose(() => this.#channels.delete(channel));
  }

  /** The broker ends its connections itself, in order. */
  async close(): Promise<void> {}

  #route(request: Request): void {
    const { channel, code, header } = request;
    if (!this.#channels.has(channel)) {
      request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ` request type ${code} not supported`);
      return;
    }
    const { config, topics } = this.#broker.context;
    const name = header.get('topic') ?? '';
    const topic = topics.select(name);
    if (topic === undefined) {
      respondNoRoute(request, name);
      return;
    }
    const { brokerClusterName: cluster, brokerName } = config;
    const { readQueueNums, topicSysFlag, writeQueueNums } = topic;
    const perm = topic.perm & config.brokerPermission;
    const brokerAddrs = { 0: proxyAddress(channel, this.#host) };
    respondRoute(request, {
      brokerDatas: [{ brokerAddrs, brokerName, cluster, enableActingMaster: false }],
      filterServerTable: {},
      queueDatas: [{ brokerName, perm, readQueueNums, topicSysFlag, writeQueueNums }],
    });
  }
}
