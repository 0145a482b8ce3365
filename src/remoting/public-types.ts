// What a program sees of the remoting server and client. All their other members can change with any release.

import type { Clock, Logger } from '../common/index.ts';
import type { Credentials } from './signing.ts';
import type { ExtFields, RemotingResponse } from './types.ts';

/** The fields of a request. A missing or malformed field throws GantryError HEADER, which the peer gets as its answer. */
export interface RequestHeader {
  /** Returns undefined if the field is absent. */
  get(name: string): string | undefined;
  required(name: string): string;
  /** Reads a field as an i32. */
  int(name: string): number;
  intOr(name: string, fallback: number): number;
  /** Reads a field as an i64. Beyond 2^53 it is rounded. */
  long(name: string): number;
  longOr(name: string, fallback: number): number;
  /** As in RocketMQ, any text but `true` is false. */
  bool(name: string, fallback: boolean): boolean;
  /** Returns a copy of all fields. */
  toObject(): Record<string, string>;
}

/** Answers one request, once, now or later. Answering a one-way request, or a peer that has gone, does nothing. */
export interface RequestResponder {
  /** `body` is taken over: it must not change afterwards. */
  respond(code: number, remark?: string | null, ext?: ExtFields | null, body?: Uint8Array | null): void;
}

/**
 * A request, valid until the handler returns: the server reuses the object and its bytes. Copy what must outlive the
 * call (`bodyCopy`, `header.get`), and use `defer` to respond later.
 */
export interface IncomingRequest extends RequestResponder {
  readonly code: number;
  readonly oneway: boolean;
  readonly header: RequestHeader;
  bodyCopy(): Uint8Array;
  /** Returns a responder that outlives the call. The handler may then return without responding. */
  defer(): RequestResponder;
}

/**
 * Handles one request. If it throws, the answer is SYSTEM_ERROR with the error's text, or the `responseCode` of a
 * GantryError. If it returns without answering or deferring, that is a bug, and the answer is SYSTEM_ERROR too.
 */
export type IncomingRequestHandler = (request: IncomingRequest) => void;

export interface RequestServerOptions {
  /** The default is the real clock. */
  clock?: Clock;
  /** By default, nothing is logged. */
  logger?: Logger;
}

/** Serves any number of addresses with one table of handlers. */
export interface RequestServer {
  /** Sets the handler of a request code. A code without one is answered REQUEST_CODE_NOT_SUPPORTED. */
  register(code: number, handler: IncomingRequestHandler): void;
  /**
   * Listens on one more address; port 0 takes a free one. Resolves with the port.
   * @throws GantryError PORT_TAKEN or ADDRESS.
   */
  listen(host: string, port: number): Promise<number>;
  /**
   * Stops accepting, waits up to `graceMs` (default 5000) for requests in flight, and ends all connections. Requests
   * that arrive meanwhile are still answered.
   */
  close(graceMs?: number): Promise<void>;
}

export interface RequestClientOptions extends RequestServerOptions {
  /** An attempt to connect fails after this many ms. The default is 3000. */
  connectTimeoutMs?: number;
  /** Signs every request. */
  credentials?: Credentials | undefined;
}

/** A client of any number of servers. It keeps one connection for each address, and opens it on demand. */
export interface RequestClient {
  /**
   * Sends a request and waits for its answer; `timeoutMs` includes connecting. If the peer answers that it is shutting
   * down (GO_AWAY), this reconnects and sends the request once more.
   * @throws GantryError REMOTING_CONNECT, REMOTING_TIMEOUT, REMOTING_CLOSED or ADDRESS; RESPONSE if one of Gantry's own
   * requests would go to a release that is too old.
   */
  invoke(
    address: string,
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    timeoutMs: number,
  ): Promise<RemotingResponse>;
  /** Sends a one-way request; resolves once it is on its way. @throws GantryError REMOTING_CONNECT or ADDRESS. */
  invokeOneway(address: string, code: number, ext: ExtFields | null, body: Uint8Array | null): Promise<void>;
  /** Closes all connections once their output has been sent; open calls are rejected. */
  close(): Promise<void>;
}
