// Answers requests that are not gRPC, such as those of a browser, curl or a load balancer's HTTP check.

import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';
import type { Headers } from './header-decoder.ts';
import type { Http2Output } from './http2-output.ts';

const CONTENT_TYPE = 'application/grpc';
const TEXT = `This port serves RocketMQ's gRPC clients. A request must be a POST of ${CONTENT_TYPE} over HTTP/2.`;
const BODY = Buffer.from(`${TEXT}\n`);
/**
 * Some clients read an answer only after they have sent their whole request. So the refusal waits for the end of the
 * request, but for at most this many bytes.
 */
const MAX_SKIPPED_BYTES = 16 * 1024;

/** The whole answer to an HTTP/1 request. */
export const HTTP1_REFUSAL: string = [
  'HTTP/1.1 415 Unsupported Media Type',
  'content-type: text/plain; charset=utf-8',
  `content-length: ${BODY.length}`,
  'connection: close',
  '',
  BODY,
].join('\r\n');

export function isGrpc(headers: Headers): boolean {
  return headers[':method'] === 'POST' && hasGrpcType(headers);
}

/** A suffix such as `+proto` is allowed, but `application/grpc-web` is another protocol. */
function hasGrpcType({ 'content-type': type = '' }: Headers): boolean {
  return type === CONTENT_TYPE || type.startsWith(`${CONTENT_TYPE}+`) || type.startsWith(`${CONTENT_TYPE};`);
}

/** Answers with 415, or with 405 if only the method is wrong. */
export function refuseAsText(call: GrpcCall, output: Http2Output): void {
  const refuse = (): void => {
    if (!call.isOpen) return;
    output.textHeaders(call.id, hasGrpcType(call.headers) ? 405 : 415);
    call.hasHeaders = true;
    const length = call.headers[':method'] === 'HEAD' ? 0 : BODY.length;
    call.endWith(BODY, length, { status: GrpcStatus.INTERNAL, text: TEXT });
  };
  const skipped = (): void => {
    if (call.received > MAX_SKIPPED_BYTES) refuse();
  };
  call.readWith({ skipped, ended: refuse });
  call.watch({ stopping: refuse });
}
