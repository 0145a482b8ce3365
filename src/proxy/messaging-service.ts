// Maps each gRPC method to its decoder, handler and encoder. RocketMQ calls this GrpcMessagingApplication.

import { GrpcGuard } from '../auth/index.ts';
import { errorText, reportBroken } from '../common/index.ts';
import { isQuotaRemark } from '../protocol/index.ts';
import { ackMessage } from './calls/ack-message.ts';
import { beginWithStatus, endAnswer } from './calls/answers.ts';
import { heartbeat, notifyClientTermination, telemetry } from './calls/clients.ts';
import { syncLiteSubscription } from './calls/lite.ts';
import type { Caller, ProxyDependencies } from './calls/proxy-dependencies.ts';
import { getOffset, pullMessage, queryOffset, updateOffset } from './calls/pulls.ts';
import { recallMessage } from './calls/recall.ts';
import { receiveMessage } from './calls/receive-message.ts';
import { changeInvisibleDuration, forwardMessageToDeadLetterQueue } from './calls/retries.ts';
import { queryAssignment, queryRoute } from './calls/routes.ts';
import { sendMessage } from './calls/send-message.ts';
import { endTransaction } from './calls/transactions.ts';
import { codecOf } from './protocol/codec.ts';
import { Code } from './protocol/codes.ts';
import { SERVICE_NAME } from './protocol/definition.ts';
import { GrpcStatus, StreamFault } from './protocol/grpc-status.ts';
import { readAckRequest, readSendRequest } from './protocol/hot-requests.ts';
import { isUnexpected, ProxyError, statusOf } from './protocol/proxy-error.ts';
import type { Status, StatusResponse, TelemetryCommand } from './protocol/types.ts';
import { WireReader } from './protocol/wire-reader.ts';
import type { CallReader, GrpcCall } from './transport/grpc-call.ts';
import { endWithoutRequest } from './transport/standard-calls.ts';

/**
 * This limits requests other than sends and acks. Every two bytes of such a request can become an object, so the limit
 * for message bodies would allow too much memory.
 */
const MAX_REQUEST_BYTES = 4 * 1024 * 1024;

export type CallHandler = (call: GrpcCall) => void;

/** Gives one answer. What it throws becomes the answer's status. */
type Unary<Request, Response extends StatusResponse> = (
  deps: ProxyDependencies,
  caller: Caller,
  request: Request,
) => Promise<Response>;

/** Ends the call itself, now or later. What it throws or rejects with becomes the answer's status. */
type Handler<Request> = (deps: ProxyDependencies, caller: Caller, request: Request) => Promise<void> | undefined;

/** @throws if `bytes[start, end)` is not such a request. */
type Decoder<Request> = (bytes: Buffer, start: number, end: number) => Request;

export class MessagingService {
  readonly #deps: ProxyDependencies;
  readonly #guard: GrpcGuard | undefined;
  readonly #handlers = new Map<string, CallHandler>();

  constructor(deps: ProxyDependencies) {
    this.#deps = deps;
    this.#guard = deps.brokers.access.enabled ? new GrpcGuard(deps.brokers.access) : undefined;
    this.#unary('QueryRoute', queryRoute);
    this.#unary('QueryAssignment', queryAssignment);
    this.#serve('SendMessage', sendMessage, (bytes, start, end) => readSendRequest(new WireReader(bytes, start, end)));
    this.#unary('EndTransaction', endTransaction);
    this.#unary('RecallMessage', recallMessage);
    this.#serve('ReceiveMessage', receiveMessage);
    this.#serve('AckMessage', ackMessage, (bytes, start, end) => readAckRequest(new WireReader(bytes, start, end)));
    this.#unary('ChangeInvisibleDuration', changeInvisibleDuration);
    this.#unary('ForwardMessageToDeadLetterQueue', forwardMessageToDeadLetterQueue);
    this.#serve('PullMessage', pullMessage);
    this.#unary('UpdateOffset', updateOffset);
    this.#unary('GetOffset', getOffset);
    this.#unary('QueryOffset', queryOffset);
    this.#unary('Heartbeat', heartbeat);
    this.#unary('NotifyClientTermination', notifyClientTermination);
    this.#unary('SyncLiteSubscription', syncLiteSubscription);
    this.#handlers.set(pathOf('Telemetry'), (call) => this.#telemetry(call));
  }

  /** Returns the handler for a path, or undefined. */
  handlerOf(path: string): CallHandler | undefined {
    return this.#handlers.get(path);
  }

  #callerOf(call: GrpcCall, username?: string): Caller {
    const failure = this.#deps.failStop.failure;
    if (failure !== undefined) throw failure;
    const session = this.#deps.sessions.of(call, username);
    session.lastCall = call;
    return { call, session };
  }

  #statusOf(error: unknown, call: GrpcCall): Status {
    if (isUnexpected(error) && !reportBroken(this.#deps.failStop, error)) {
      const stack = error instanceof Error ? error.stack : undefined;
      this.#deps.logger.error(`a gRPC call failed: ${errorText(error)}`, { peer: call.peer.remoteAddress, stack });
    }
    return statusOf(error);
  }

  #unary<Request extends object, Response extends StatusResponse>(
    name: string,
    handle: Unary<Request, Response>,
  ): void {
    const response = codecOf<Response>(`${name}Response`);
    this.#serve<Request>(name, async (deps, caller, request) => {
      caller.call.end(response.encode(await handle(deps, caller, request)));
    });
  }

  #serve<Request extends object>(name: string, handle: Handler<Request>, decoder?: Decoder<Request>): void {
    const type = `${name}Request`;
    const read = decoder ?? decoderOf<Request>(type);
    const run = (call: GrpcCall, request: Request, user?: string) =>
      handle(this.#deps, this.#callerOf(call, user), request);
    const guard = this.#guard;
    const message: CallReader['message'] = (call, bytes, start, end) => {
      call.readWith(undefined);
      const request = decode(call, read, bytes, start, end);
      if (request === undefined) return;
      try {
        const work =
          guard === undefined
            ? run(call, request)
            : admit(guard, call, type, request).then((user) => run(call, request, user));
        work?.catch((error: unknown) => this.#refuse(call, error));
      } catch (error) {
        this.#refuse(call, error);
      }
    };
    const reader = { message, ended: endWithoutRequest };
    this.#handlers.set(pathOf(name), (call) => call.readWith(reader));
  }

  #refuse(call: GrpcCall, error: unknown): void {
    endAnswer(call, beginWithStatus(this.#statusOf(error, call)));
  }

  /**
   * Serves the stream for a client's settings and commands. If the settings are refused, the client gets a status, and
   * the stream ends normally. RocketMQ ends it with a gRPC error, which makes Node and Python clients hang.
   */
  #telemetry(call: GrpcCall): void {
    const codec = codecOf<TelemetryCommand>('TelemetryCommand');
    const reply = (command: TelemetryCommand): void => call.write(codec.encode(command));
    let caller: Caller | undefined;
    const read = decoderOf<TelemetryCommand>('TelemetryCommand');
    const message: CallReader['message'] = async (_, ...range) => {
      const command = decode(call, read, ...range);
      if (command === undefined) return;
      try {
        const user = this.#guard && (await admit(this.#guard, call, 'TelemetryCommand', command));
        caller ??= this.#callerOf(call, user);
        caller.session.endStream = end;
        await telemetry(this.#deps, caller, command, reply);
      } catch (error) {
        reply({ status: this.#statusOf(error, call) });
        call.end();
      }
    };
    const gone = (): void => {
      // A newer stream may have taken its place.
      if (caller?.session.command === reply) caller.session.command = undefined;
    };
    const end = (): void => {
      gone();
      call.end();
    };
    const stopping = (): void => {
      // Behind a load balancer, the client then moves to another proxy immediately.
      reply({ reconnectEndpointsCommand: { nonce: 'stop' } });
      end();
    };
    call.readWith({ message, ended: end });
    call.watch({ cancelled: gone, stopping });
  }
}

/**
 * Returns the name of the user.
 * @throws ProxyError if the caller may not send this message, or has gone while the user was looked up.
 */
async function admit(guard: GrpcGuard, call: GrpcCall, type: string, message: object): Promise<string> {
  const decision = await guard.decide(call, type, message);
  if (decision.refusal === undefined && call.isOpen) return decision.username;
  const { refusal = 'the call has ended' } = decision;
  throw new ProxyError(isQuotaRemark(refusal) ? Code.TOO_MANY_REQUESTS : Code.UNAUTHORIZED, refusal);
}

function pathOf(name: string): string {
  return `/${SERVICE_NAME}/${name}`;
}

function decoderOf<T>(type: string): Decoder<T> {
  const codec = codecOf<T>(type);
  return (bytes, start, end) => {
    if (end - start <= MAX_REQUEST_BYTES) return codec.decode(bytes.subarray(start, end));
    const text = `gRPC message exceeds maximum size ${MAX_REQUEST_BYTES}: ${end - start}`;
    throw new StreamFault(GrpcStatus.RESOURCE_EXHAUSTED, text);
  };
}

function decode<T>(call: GrpcCall, read: Decoder<T>, bytes: Buffer, start: number, end: number): T | undefined {
  try {
    return read(bytes, start, end);
  } catch (error) {
    if (error instanceof StreamFault) call.end(undefined, error.status, error.message);
    else call.end(undefined, GrpcStatus.INTERNAL, `Invalid protobuf byte sequence: ${errorText(error)}`);
    return undefined;
  }
}
