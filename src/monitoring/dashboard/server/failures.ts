// Turns the failure of an operation into the answer of the API.

import { isNetworkError } from '../../../client/index.ts';
import { errorText, GantryError } from '../../../common/index.ts';
import { BrokerError, isOutdated, ResponseCode } from '../../../remoting/index.ts';
import { OUTDATED, Refusal, UNKNOWN } from './input.ts';

export function refuse(error: unknown): never {
  if (!(error instanceof GantryError)) throw error;
  if (error instanceof BrokerError && error.responseCode === ResponseCode.NO_PERMISSION) {
    throw new Refusal(403, error.remark);
  }
  if (isOutdated(error))
    throw new Refusal(OUTDATED, sentence(error instanceof BrokerError ? error.remark : error.message));
  throw new Refusal(
    mayHaveArrived(error) ? UNKNOWN : error.code === 'CONFIG_VALUE' ? 400 : 409,
    `${errorText(error)}.`,
  );
}

/** Returns whether a request has got no answer, although it was sent. */
export function mayHaveArrived(error: unknown): boolean {
  return isNetworkError(error) && (error as GantryError).code !== 'REMOTING_CONNECT';
}

export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}
