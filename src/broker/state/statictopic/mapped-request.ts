// Wraps a request for a logic queue of a static topic, so that the ordinary handler sees a request for a physical
// queue. Some fields are replaced, and the response is translated back.

import { type ExtFields, HeaderView, type Request, type Responder } from '../../../remoting/index.ts';
import type { HeaderRequest } from '../../base/requests/handler-registry.ts';

/** Changes the fields of a successful response. */
export type AnswerChange = (ext: ExtFields) => ExtFields;

export function mappedRequest(request: Request, fields: Record<string, string>, change: AnswerChange): HeaderRequest {
  const { code, opaque, flag, version, languageCode } = request.header;
  const header = Object.assign(new HeaderView(), { code, opaque, flag, version, languageCode, count: -1 });
  header.parsed = { ...request.header.toObject(), ...fields };
  const translating = (responder: Responder): Responder => ({
    channel: responder.channel,
    opaque: responder.opaque,
    respond: (status, remark, ext, body) => responder.respond(status, remark, ext && change(ext), body),
  });
  return { ...translating(request), header, failStop: request.failStop, defer: () => translating(request.defer()) };
}
