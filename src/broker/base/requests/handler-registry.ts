// Processors register their handlers here. The server implements this interface, and so can a test or an in-process
// proxy.
//
// If a request is refused because of a setting, the refusal has RocketMQ's text, followed by the name of that setting.

import { errorText, GantryError, reportBroken, toJsonBytes } from '../../../common/index.ts';
import { type Request, type RequestHandler, type Responder, ResponseCode } from '../../../remoting/index.ts';

/** A handler that reads no body, and answers with `respond`, needs only this part of a request. */
export type HeaderRequest = Pick<Request, 'channel' | 'defer' | 'header' | 'respond' | 'failStop'>;

export interface HeaderHandlerRegistry {
  register(code: number, handler: (request: HeaderRequest) => void): void;
}

export interface HandlerRegistry {
  /** Sets the handler of a request code. */
  register(code: number, handler: RequestHandler): void;
}

/** RocketMQ sends this remark when a handler sets only a code. Most such responses are successes. */
export const NO_REMARK_SET = 'not set any response code';

/**
 * Answers a request asynchronously. `work` must not read the request after its first await. If it throws, the client
 * gets an error answer.
 */
export function answerLater(request: HeaderRequest, work: (responder: Responder) => Promise<void>): void {
  const { failStop } = request;
  const responder = request.defer();
  work(responder).catch((error: unknown) => {
    if (failStop !== undefined) reportBroken(failStop, error);
    const code = error instanceof GantryError ? (error.responseCode ?? ResponseCode.SYSTEM_ERROR) : undefined;
    responder.respond(code ?? ResponseCode.SYSTEM_ERROR, errorText(error));
  });
}

/**
 * Ends a handler, or the work of `answerLater`, with this answer. Refusals that are frequent, such as those of sends and
 * pops, are written with `respond` instead, which costs less.
 */
export function refuse(responseCode: number, remark: string): never {
  throw new GantryError('RESPONSE', remark, { responseCode });
}

export function answerJson(responder: Responder, body: unknown): void {
  responder.respond(ResponseCode.SUCCESS, null, null, toJsonBytes(body));
}
