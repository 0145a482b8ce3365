// Serves the requests that a slave forwards (relay.ts). Each of its clients gets a connection within this
// process, under the client's own address and version. So the handlers treat the client as if it had connected here,
// and a message keeps its bornHost.

import {
  type Channel,
  type HeaderView,
  hostBytes,
  type LoopbackChannel,
  type RemotingServer,
  type Request,
  RequestCode,
  ResponseCode,
  requestRow,
  splitAddress,
} from '../../../../remoting/index.ts';
import { answerLater, type HandlerRegistry } from '../../../base/requests/handler-registry.ts';

const MAX_CLIENTS = 100_000;

export class Forwarded {
  /**
   * The number of forwarded requests that wait for an answer. The server counts each twice: on the broker's connection,
   * and on the one made for its client.
   */
  open = 0;
  readonly #server: RemotingServer;
  /** Maps each connection from another broker to that broker's clients, keyed by their ids on that broker. */
  readonly #brokers = new WeakMap<Channel, Map<number, LoopbackChannel>>();

  constructor(server: RemotingServer) {
    this.#server = server;
  }

  register(registry: HandlerRegistry): void {
    registry.register(RequestCode.GANTRY_FORWARD, (request) => this.#handle(request));
  }

  #handle(request: Request): void {
    const { channel, header } = request;
    const clients = this.#clientsOf(channel);
    const id = header.long('gantryClient');
    if (header.bool('gantryGone', false)) {
      const client = clients.get(id);
      clients.delete(id);
      // The close waits for a microtask, because the client's last requests are passed on in microtasks too (see
      // below).
      queueMicrotask(() => client?.close());
      return request.respond(ResponseCode.SUCCESS);
    }
    const code = header.int('gantryCode');
    if (!requestRow(code).isRelayed) {
      return request.respond(ResponseCode.SYSTEM_ERROR, `request ${code} cannot be forwarded`);
    }
    if (!clients.has(id) && clients.size >= MAX_CLIENTS) {
      return request.respond(ResponseCode.SYSTEM_BUSY, `a broker may forward for at most ${MAX_CLIENTS} clients`);
    }
    const client = clients.get(id) ?? this.#connect(header, channel);
    clients.set(id, client);
    const isOneway = header.bool('gantryOneway', false);
    const fields = header.toObject();
    const body = request.bodyCopy();
    answerLater(request, async (responder) => {
      // Handlers must not nest, so the inner request is made only after this handler has returned.
      await Promise.resolve();
      if (isOneway) responder.respond(ResponseCode.SUCCESS);
      else this.open++;
      const answer = await client.ask(code, fields, body).finally(() => {
        if (!isOneway) this.open--;
      });
      responder.respond(answer.code, answer.remark, answer.ext, answer.body);
    });
  }

  #clientsOf(broker: Channel): Map<number, LoopbackChannel> {
    const known = this.#brokers.get(broker);
    if (known !== undefined) return known;
    const clients = new Map<number, LoopbackChannel>();
    this.#brokers.set(broker, clients);
    broker.onClose(() => {
      for (const client of clients.values()) client.close();
    });
    return clients;
  }

  #connect(header: HeaderView, broker: Channel): LoopbackChannel {
    const remoteAddress = header.required('gantryClientAddress');
    const { host, port } = splitAddress(remoteAddress);
    return this.#server.connectLoopback({
      remoteAddress,
      remoteHost: hostBytes(host, port),
      localAddress: broker.localAddress,
      languageCode: header.int('gantryLanguage'),
      version: header.int('gantryVersion'),
      asked: () => undefined,
    });
  }
}
