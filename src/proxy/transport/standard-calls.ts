// What gRPC's own services, health and reflection, have in common.

import { errorText } from '../../common/index.ts';
import type { Codec } from '../protocol/codec.ts';
import { GrpcStatus } from '../protocol/grpc-status.ts';
import type { GrpcCall } from './grpc-call.ts';

/** The handlers of a service, by the paths of their methods. */
export type Methods = ReadonlyMap<string, (call: GrpcCall) => void>;

/** Their requests hold only names, and anybody may send them. */
const MAX_REQUEST_BYTES = 4096;

/** Hands each request of a call to `handle`. A request that can't be read ends the call. */
export function onRequests<T>(call: GrpcCall, codec: Codec<T>, handle: (request: T) => void): void {
  call.messageLimit = MAX_REQUEST_BYTES;
  call.onMessage = (_, bytes, start, end) => {
    let request: T;
    try {
      request = codec.decode(bytes.subarray(start, end));
    } catch (error) {
      call.abort(GrpcStatus.INTERNAL, `Invalid protobuf byte sequence: ${errorText(error)}`);
      return;
    }
    handle(request);
  };
}
