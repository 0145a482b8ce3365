// Holds the connections to brokers that the proxy keeps for one of its clients. A broker tells clients apart by their
// connections, so these let the broker list the client as a member of its groups, notice when the client has gone, and
// ask it questions.

import {
  RemotingClient,
  type RemotingClientOptions,
  type RemotingResponse,
  type Request,
  ResponseCode,
  requestCodes,
} from '../../remoting/index.ts';

/** A copy of a request, which stays valid after its handler has returned. */
export interface KeptRequest {
  readonly code: number;
  readonly oneway: boolean;
  readonly ext: Record<string, string>;
  readonly body: Uint8Array;
}

/** Hands a broker's request to the client. Returns undefined if there will be no answer. */
export type AskClient = (request: KeptRequest) => Promise<RemotingResponse> | undefined;

/** Brokers send these requests to clients. */
const ASKED = requestCodes(({ proxy }) => proxy === 'to-client');

export function keptRequest(request: Request): KeptRequest {
  return { code: request.code, oneway: request.oneway, ext: request.header.toObject(), body: request.bodyCopy() };
}

export class ClientConnections {
  readonly #brokers: RemotingClient;
  readonly #askClient: AskClient;
  /** Maps each address to its broker name. */
  readonly #names = new Map<string, string>();

  /** `greeting` returns the heartbeat that is sent first on each new connection, if there is one. */
  constructor(options: RemotingClientOptions, askClient: AskClient, greeting?: () => KeptRequest | undefined) {
    this.#askClient = askClient;
    this.#brokers = new RemotingClient(options);
    this.#brokers.onConnect((_, broker) => {
      const heartbeat = greeting?.();
      if (heartbeat !== undefined) broker.sendOneway(heartbeat.code, heartbeat.ext, heartbeat.body);
    });
    for (const code of ASKED) this.#brokers.register(code, (request) => this.#asked(request));
  }

  async ask(
    address: string,
    brokerName: string,
    { body, code, ext, oneway }: KeptRequest,
    timeoutMs: number,
  ): Promise<RemotingResponse | undefined> {
    this.#names.set(address, brokerName);
    if (!oneway) return await this.#brokers.invoke(address, code, ext, body, timeoutMs);
    await this.#brokers.invokeOneway(address, code, ext, body);
    return undefined;
  }

  close(): Promise<void> {
    return this.#brokers.close();
  }

  #asked(request: Request): void {
    const kept = keptRequest(request);
    // Add the broker's name, because the client needs it for later requests, such as the one that ends a transaction.
    const brokerName = this.#names.get(request.channel.remoteAddress);
    if (brokerName !== undefined) kept.ext['bname'] ??= brokerName;
    const answer = this.#askClient(kept);
    if (answer === undefined) {
      request.respond(ResponseCode.REQUEST_CODE_NOT_SUPPORTED, ` request type ${kept.code} not supported`);
      return;
    }
    const responder = request.defer();
    answer.then(
      ({ body, code, ext, remark }) => responder.respond(code, remark, ext, body),
      () => responder.respond(ResponseCode.SYSTEM_ERROR, 'the client behind the proxy does not answer'),
    );
  }
}
