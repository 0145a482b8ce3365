// Maps each gRPC method to its decoder, handler and encoder. RocketMQ: GrpcMessagingApplication.

import { GrpcGuard } from '../auth/index.ts';
import { errorText } from '../common/index.ts';
import { ackMessage, changeInvisibleDuration, forwardMessageToDeadLetterQueue } from './calls/acks.ts';
import { heartbeat, notifyClientTermination, telemetry } from './calls/clients.ts';
import { syncLiteSubscription } from './calls/lite.ts';
import { getOffset, pullMessage, queryOffset, updateOffset } from './calls/pulls.ts';
import { recallMessage } from './calls/recall.ts';
import { receiveMessage } from './calls/receive-message.ts';
import { queryAssignment, queryRoute } from './calls/routes.ts';
import { sendMessage } from './calls/send-message.ts';
import { endTransaction } from './calls/transactions.ts';
import { type Codec, codecOf } from './protocol/codec.ts';
import { Code } from './protocol/codes.ts';
import { SERVICE_NAME } from './protocol/definition.ts';
import type { Status, StatusResponse, TelemetryCommand } from './protocol/types.ts';
import { isUnexpected, ProxyError, statusOf } from './proxy-error.ts';
import type { Caller, ProxyParts } from './proxy-parts.ts';
import { callerOf, clientIdOf } from './transport/caller.ts';
import type { GrpcCall } from './transport/grpc-call.ts';
import { GrpcStatus } from './transport/grpc-status.ts';

export type CallHandler = (call: GrpcCall) => void;

/** Gives one answer. What it throws becomes the answer's status. */
type Unary<Request, Response extends StatusResponse> = (
  parts: ProxyParts,
  caller: Caller,
  request: Request,
) => Promise<Response>;

/** Gives any number of answers, errors among them. */
type Streaming<Request, Response> = (
  parts: ProxyParts,
  caller: Caller,
  request: Request,
  send: (response: Response) => void,
) => Promise<void>;

export class MessagingService {
  readonly #parts: ProxyParts;
  readonly #guard: GrpcGuard | undefined;
  readonly #handlers = new Map<string, CallHandler>();

  constructor(parts: ProxyParts) {
    this.#parts = parts;
    this.#guard = parts.brokers.access.enabled ? new GrpcGuard(parts.brokers.access) : undefined;
    this.#unary('QueryRoute', queryRoute);
    this.#unary('QueryAssignment', queryAssignment);
    this.#unary('SendMessage', sendMessage);
    this.#unary('EndTransaction', endTransaction);
    this.#unary('RecallMessage', recallMessage);
    this.#streaming('ReceiveMessage', receiveMessage);
    this.#unary('AckMessage', ackMessage);
    this.#unary('ChangeInvisibleDuration', changeInvisibleDuration);
    this.#unary('ForwardMessageToDeadLetterQueue', forwardMessageToDeadLetterQueue);
    this.#streaming('PullMessage', pullMessage);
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

  #callerOf(call: GrpcCall): Caller {
    const session = this.#parts.sessions.of(clientIdOf(call), () => callerOf(call));
    session.lastCall = call;
    return { call, session };
  }

  #statusOf(error: unknown, call: GrpcCall): Status {
    if (isUnexpected(error)) {
      const stack = error instanceof Error ? error.stack : undefined;
      this.#parts.logger.error(`a gRPC call failed: ${errorText(error)}`, { peer: call.peer.remoteAddress, stack });
    }
    return statusOf(error);
  }

  #unary<Request, Response extends StatusResponse>(name: string, handle: Unary<Request, Response>): void {
    const request = codecOf<Request>(`${name}Request`);
    const response = codecOf<StatusResponse>(`${name}Response`);
    this.#handlers.set(pathOf(name), (call) => {
      call.onMessage = async (bytes) => {
        const message = decode(call, request, bytes);
        if (message === undefined) return;
        let answer: StatusResponse;
        try {
          if (this.#guard !== undefined) await admit(this.#guard, call, `${name}Request`, message as object);
          answer = await handle(this.#parts, this.#callerOf(call), message);
        } catch (error) {
          answer = { status: this.#statusOf(error, call) };
        }
        call.end(response.encode(answer));
      };
    });
  }

  #streaming<Request, Response>(name: string, handle: Streaming<Request, Response>): void {
    const request = codecOf<Request>(`${name}Request`);
    const response = codecOf<Response | StatusResponse>(`${name}Response`);
    this.#handlers.set(pathOf(name), (call) => {
      call.onMessage = async (bytes) => {
        const message = decode(call, request, bytes);
        if (message === undefined) return;
        try {
          if (this.#guard !== undefined) await admit(this.#guard, call, `${name}Request`, message as object);
          await handle(this.#parts, this.#callerOf(call), message, (answer) => call.write(response.encode(answer)));
        } catch (error) {
          call.write(response.encode({ status: this.#statusOf(error, call) }));
        }
        call.end();
      };
    });
  }

  /**
   * The stream for a client's settings and commands. Refused settings get a status and a normal end. RocketMQ: ends it
   * with a gRPC error, which makes Node and Python clients hang.
   */
  #telemetry(call: GrpcCall): void {
    const codec = codecOf<TelemetryCommand>('TelemetryCommand');
    const reply = (command: TelemetryCommand): void => call.write(codec.encode(command));
    let caller: Caller | undefined;
    call.onMessage = async (bytes) => {
      const command = decode(call, codec, bytes);
      if (command === undefined) return;
      try {
        if (this.#guard !== undefined) await admit(this.#guard, call, 'TelemetryCommand', command);
        caller ??= this.#callerOf(call);
        caller.session.endStream = end;
        await telemetry(this.#parts, caller, command, reply);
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
    call.onEnd = end;
    call.onStop = () => {
      // Behind a load balancer, the client then moves to another proxy at once.
      reply({ reconnectEndpointsCommand: { nonce: 'stop' } });
      end();
    };
    call.onCancel = gone;
  }
}

/** @throws ProxyError if the caller may not send this message, or has gone while the user was looked up. */
async function admit(guard: GrpcGuard, call: GrpcCall, type: string, message: object): Promise<void> {
  const refusal = await guard.refusal(call, type, message);
  if (refusal !== undefined || !call.isOpen) throw new ProxyError(Code.UNAUTHORIZED, refusal ?? 'the call has ended');
}

function pathOf(name: string): string {
  return `/${SERVICE_NAME}/${name}`;
}

function decode<T>(call: GrpcCall, codec: Codec<T>, bytes: Uint8Array): T | undefined {
  try {
    return codec.decode(bytes);
  } catch (error) {
    call.end(undefined, GrpcStatus.INTERNAL, `Invalid protobuf byte sequence: ${errorText(error)}`);
    return undefined;
  }
}
