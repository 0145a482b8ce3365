// All errors of the client are GantryErrors: match on `code`.

import { GantryError } from '../../common/index.ts';
import { BrokerError, type RemotingResponse, ResponseCode } from '../../remoting/index.ts';

export { BrokerError } from '../../remoting/index.ts';

/** Returns the response if its code is SUCCESS. @throws BrokerError for any other code. */
export function expectSuccess(what: string, address: string, response: RemotingResponse): RemotingResponse {
  if (response.code !== ResponseCode.SUCCESS) throw new BrokerError(what, address, response);
  return response;
}

/** Returns whether a peer answered with this response code. */
export function isResponse(error: unknown, responseCode: number): boolean {
  return error instanceof BrokerError && error.responseCode === responseCode;
}

/** Returns whether a broker has refused a queue's number, as it does after a topic's queues were reduced. */
export function isQueueGone(error: unknown): boolean {
  // The response code is a general one, and differs between RocketMQ's versions.
  return error instanceof BrokerError && /queueId\[\d+\] is illegal/.test(error.remark);
}

/**
 * Returns whether an operator has closed the group, the topic or the broker for reading. Access control answers with
 * the same code, but with another text. The texts are RocketMQ's.
 */
export function isSuspended(error: unknown): boolean {
  return (
    isResponse(error, ResponseCode.NO_PERMISSION) &&
    /^subscription group no permission|^the (broker|topic)\[.*\] .* is forbidden(?! because)/.test(
      (error as BrokerError).remark,
    )
  );
}

/** Returns whether the peer could not be reached or did not answer. */
export function isNetworkError(error: unknown): boolean {
  return (
    error instanceof GantryError &&
    (error.code === 'REMOTING_CONNECT' || error.code === 'REMOTING_TIMEOUT' || error.code === 'REMOTING_CLOSED')
  );
}

/** Returns whether a connection could not be opened because the network drops or delays packets, which may pass. */
export function isLinkDown(error: unknown): boolean {
  if (!(error instanceof GantryError) || error.code !== 'REMOTING_CONNECT') return false;
  return / in \d+ ms$|\bE(HOST|NET)UNREACH\b/.test(error.message);
}

/** Returns whether a failed request could succeed once its broker has another master. */
export function isMasterAway(error: unknown): boolean {
  return isNetworkError(error) || isFromSlave(error) || (error instanceof GantryError && error.code === 'NO_ROUTE');
}

/** Returns whether a broker is known to be down or without a master, rather than silent. The request was not read. */
export function isNobodyServing(error: unknown): boolean {
  if (!(error instanceof GantryError)) return false;
  const isRefused = error.code === 'REMOTING_CONNECT' && /\bE(CONNREFUSED|CONNRESET|NOTFOUND)\b/.test(error.message);
  return isRefused || error.code === 'NO_ROUTE' || isFromSlave(error);
}

const PASSING_CODES = [
  ResponseCode.SYSTEM_ERROR,
  ResponseCode.SYSTEM_BUSY,
  ResponseCode.SERVICE_NOT_AVAILABLE,
  ResponseCode.FLOW_CONTROL,
  ResponseCode.TOPIC_NOT_EXIST,
];

/** Returns whether the same request of a consumer may succeed later. */
export function isTemporary(error: unknown): boolean {
  return isMasterAway(error) || isSuspended(error) || PASSING_CODES.some((code) => isResponse(error, code));
}

/** Returns whether a former master has refused a request unread. RocketMQ's code for that also means overload. */
export function isFromSlave(error: unknown): boolean {
  return error instanceof BrokerError && isSlaveRefusal(error.responseCode, error.remark);
}

/** Brokers tell this refusal from others with the same code only by their remark. */
export function isSlaveRefusal(code: number | undefined, remark: string | undefined): boolean {
  return code === ResponseCode.SYSTEM_BUSY && remark?.includes('this broker is a slave') === true;
}
