// Holds what gRPC's own services, health and reflection, have in common.

import { errorText } from '../../common/index.ts';
import type { Codec } from '../protocol/codec.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';

/** The handlers of a service, by the paths of their methods. */
export type Methods = ReadonlyMap<string, (call: GrpcCall) => void>;

/** The limit is low, because these requests hold only names, and anybody may send them. */
const MAX_REQUEST_BYTES = 4096;

/** Hands each request of a call to `handle`. A request that can't be read ends the call. */
export function onRequests<T>(
  call: GrpcCall,
  codec: Codec<T>,
  handle: (request: T) => void,
  ended: (call: GrpcCall) => void = endWithoutRequest,
): void {
  call.messageLimit = MAX_REQUEST_BYTES;
  const message = (_: GrpcCall, bytes: Buffer, start: number, end: number): void => {
    let request: T;
    try {
      request = codec.decode(bytes.subarray(start, end));
    } catch (error) {
      call.abort(GrpcStatus.INTERNAL, `Invalid protobuf byte sequence: ${errorText(error)}`);
      return;
    }
    handle(request);
  };
  call.readWith({ message, ended });
}

/** Ends a call that needs a request, and whose client has sent none. */
export function endWithoutRequest(call: GrpcCall): void {
  call.end(undefined, GrpcStatus.INTERNAL, 'Half-closed without a request');
}
