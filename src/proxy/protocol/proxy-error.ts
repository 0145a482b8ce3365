// Defines the errors of calls. The client gets them as a code and a text in the response. RocketMQ calls this
// ResponseBuilder.

import { errorText, GantryError } from '../../common/index.ts';
import { type RemotingResponse, ResponseCode } from '../../remoting/index.ts';
import { Code, codeName } from './codes.ts';
import type { Status } from './types.ts';

/** Ends a call with this code. */
export class ProxyError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.name = 'ProxyError';
    this.code = code;
  }
}

export const OK: Status = { code: Code.OK, message: 'OK' };

/** Codes of brokers that mean something to clients; all others are INTERNAL_SERVER_ERROR. */
const CODES: ReadonlyMap<number, number> = new Map([
  [ResponseCode.SYSTEM_BUSY, Code.TOO_MANY_REQUESTS],
  [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, Code.NOT_IMPLEMENTED],
  [ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, Code.CONSUMER_GROUP_NOT_FOUND],
  [ResponseCode.LMQ_QUOTA_EXCEEDED, Code.LITE_TOPIC_QUOTA_EXCEEDED],
  [ResponseCode.LITE_SUBSCRIPTION_QUOTA_EXCEEDED, Code.LITE_SUBSCRIPTION_QUOTA_EXCEEDED],
]);

export function status(code: number, message: string = codeName(code)): Status {
  return { code, message };
}

/** Converts a broker's refusal to the error that the client gets. */
export function refusalOf({ code, remark }: Pick<RemotingResponse, 'code' | 'remark'>): ProxyError {
  const text = remark ?? String(code);
  if (code === ResponseCode.TOPIC_NOT_EXIST) {
    return new ProxyError(Code.TOPIC_NOT_FOUND, `CODE: ${code}  DESC: ${text}`);
  }
  // The broker has checked the client's user. Its other refusals with this code are about the proxy, or about settings.
  if (code === ResponseCode.NO_PERMISSION && text.startsWith('User:')) return new ProxyError(Code.UNAUTHORIZED, text);
  return new ProxyError(CODES.get(code) ?? Code.INTERNAL_SERVER_ERROR, text);
}

/** @throws ProxyError unless the broker did what it was asked. */
export function expectSuccess(response: RemotingResponse): RemotingResponse {
  if (response.code !== ResponseCode.SUCCESS) throw refusalOf(response);
  return response;
}

/** Returns whether the error is the proxy's own fault, and should be logged. */
export function isUnexpected(error: unknown): boolean {
  return !(error instanceof ProxyError) && !(error instanceof GantryError);
}

export function statusOf(error: unknown): Status {
  if (error instanceof ProxyError) return status(error.code, error.message);
  if (error instanceof GantryError) {
    const isTimeout = error.code === 'REMOTING_TIMEOUT';
    return status(isTimeout ? Code.PROXY_TIMEOUT : Code.INTERNAL_SERVER_ERROR, error.message);
  }
  const name = error instanceof Error ? error.name : typeof error;
  return status(Code.INTERNAL_SERVER_ERROR, `${errorText(error)}. ${name}`);
}
