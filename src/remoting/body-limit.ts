// Limits the size of request bodies that are parsed. Parsing blocks the event loop: up to a second for 16 MiB of JSON.

import { ResponseCode } from './codes.ts';
import type { Request, RequestHandler } from './types.ts';

/** Responds with SYSTEM_ERROR and returns true if the body is longer than `limit` bytes. */
export function refuseBody(request: Request, limit: number): boolean {
  const bytes = request.bodyEnd - request.bodyStart;
  if (bytes <= limit) return false;
  request.respond(
    ResponseCode.SYSTEM_ERROR,
    `the body of request ${request.code} has ${bytes} bytes, the limit is ${limit}`,
  );
  return true;
}

/** Returns the handler for bodies of up to `limit` bytes; longer ones are refused. */
export function withBodyLimit(handler: RequestHandler, limit: number): RequestHandler {
  return (request) => {
    if (!refuseBody(request, limit)) handler(request);
  };
}
