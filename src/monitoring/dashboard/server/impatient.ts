// Keeps a server that is paused or cut off from holding up every page. After one request to it has timed out, later
// requests fail immediately with the same error. They are still sent in the background, one at a time, to find out when
// the server is back.

import { GantryError } from '../../../common/index.ts';
import type { Invoke } from '../../../remoting/index.ts';

const MAX_SILENT = 1000;

/** Use this only for requests that change nothing: a request that is reported as failed may still be carried out. */
export function impatient(invoke: Invoke): Invoke {
  const silent = new Map<string, { error: unknown; isProbing: boolean }>();
  const watched: Invoke = async (address, ...request) => {
    try {
      const response = await invoke(address, ...request);
      silent.delete(address);
      return response;
    } catch (error) {
      if (!isTimeout(error)) silent.delete(address);
      else if (silent.size < MAX_SILENT || silent.has(address)) silent.set(address, { error, isProbing: false });
      throw error;
    }
  };
  return (address, ...request) => {
    const known = silent.get(address);
    if (known === undefined) return watched(address, ...request);
    if (!known.isProbing) watched(address, ...request).catch(() => {});
    known.isProbing = true;
    return Promise.reject(known.error);
  };
}

/**
 * A REMOTING_CONNECT error without a `cause` is a timeout. A refused connection has a cause, and fails immediately
 * anyway.
 */
function isTimeout(error: unknown): boolean {
  if (!(error instanceof GantryError)) return false;
  return error.code === 'REMOTING_TIMEOUT' || (error.code === 'REMOTING_CONNECT' && error.cause === undefined);
}
