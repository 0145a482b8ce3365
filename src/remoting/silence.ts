// Tells from the error of a request that got no answer whether the server runs. Only a refused connection shows that it
// does not.

import { errorText, GantryError } from '../common/index.ts';
import { isVersionRefusal } from './peer-protocol.ts';
import { WithdrawnError } from './pending-calls.ts';

/**
 * - `absent`: its machine says that nothing listens on the port.
 * - `unreachable`: nothing has come back, so its machine is down, or the network to it.
 * - `slow`: it has accepted the connection, and not answered in time.
 * - `refusing`: it has answered, or closed the connection, as for want of credentials or TLS.
 * - `incompatible`: it runs a release that can't work with this one.
 */
export type Silence = 'absent' | 'unreachable' | 'slow' | 'refusing' | 'incompatible';

export function silenceOf(error: unknown): Silence {
  if (namesRefusal(errorText(error))) return 'absent';
  if (isVersionRefusal(error)) return 'incompatible';
  if (!(error instanceof GantryError)) return 'refusing';
  const { code, detail } = error;
  if (code === 'REMOTING_TIMEOUT' || detail === 'tls-timeout') return 'slow';
  const isUnanswered = detail === 'connect-failed' || detail === 'connect-timeout' || error instanceof WithdrawnError;
  return isUnanswered ? 'unreachable' : 'refusing';
}

/** Returns whether the text of an error has the operating system's code for a refused connection. */
export function namesRefusal(reason: string): boolean {
  return /\bECONNREFUSED\b/.test(reason);
}
