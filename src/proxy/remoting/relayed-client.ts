// A client of the remoting protocol behind the proxy, with its connections to the brokers.

import {
  type Channel,
  RemotingClient,
  type RemotingClientOptions,
  type RemotingResponse,
  type Request,
  RequestCode,
} from '../../remoting/index.ts';

/** A request, kept. */
export interface RelayedRequest {
  readonly client: RelayedClient;
  readonly code: number;
  readonly oneway: boolean;
  readonly ext: Record<string, string>;
  readonly body: Uint8Array;
}

/** What brokers ask of clients. */
const ASKED = [
  RequestCode.CHECK_TRANSACTION_STATE,
  RequestCode.NOTIFY_CONSUMER_IDS_CHANGED,
  RequestCode.RESET_CONSUMER_CLIENT_OFFSET,
  RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT,
  RequestCode.GET_CONSUMER_RUNNING_INFO,
  RequestCode.CONSUME_MESSAGE_DIRECTLY,
];
const ANSWER_MS = 10_000;

export class RelayedClient {
  /** The latest heartbeat. It is sent first on every new broker connection. */
  heartbeat: RelayedRequest | undefined;
  readonly #channel: Channel;
  readonly #brokers: RemotingClient;
  /** By address. */
  readonly #names = new Map<string, string>();

  constructor(channel: Channel, options: RemotingClientOptions) {
    this.#channel = channel;
    this.#brokers = new RemotingClient(options);
    this.#brokers.onConnect((_, broker) => {
      if (this.heartbeat !== undefined)
        broker.sendOneway(RequestCode.HEART_BEAT, this.heartbeat.ext, this.heartbeat.body);
    });
    for (const code of ASKED) this.#brokers.register(code, (request) => this.#asked(request));
  }

  async ask(
    address: string,
    brokerName: string,
    { body, code, ext, oneway }: RelayedRequest,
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
    const { channel, code, header, oneway } = request;
    const ext = header.toObject();
    // The client names the broker in what it answers later, such as the end of a transaction.
    const brokerName = this.#names.get(channel.remoteAddress);
    if (brokerName !== undefined) ext['bname'] ??= brokerName;
    const body = request.bodyCopy();
    if (oneway) {
      this.#channel.sendOneway(code, ext, body);
      return;
    }
    const responder = request.defer();
    // The broker waits no longer than this. To it, a missing response looks like a disconnected client.
    this.#channel.request(code, ext, body, ANSWER_MS, (_, answer) => {
      if (answer !== undefined) responder.respond(answer.code, answer.remark, answer.ext, answer.body);
    });
  }
}
