// Tells from the reason for which a server has not answered whether that server runs. Only a refused connection shows
// that it does not.

/**
 * - `absent`: its machine says that nothing listens on the port.
 * - `unreachable`: nothing has come back, so its machine is down, or the network to it.
 * - `slow`: it has accepted the connection, and not answered in time.
 * - `refusing`: it has answered, or closed the connection, as for want of credentials or TLS.
 */
export type Silence = 'absent' | 'unreachable' | 'slow' | 'refusing';

/** `reason` is the text of an error of remoting. */
export function silenceOf(reason: string): Silence {
  if (/\bECONNREFUSED\b/.test(reason)) return 'absent';
  if (/did not answer request|TLS handshake did not end|no connection to \S+ within|took longer than/.test(reason)) {
    return 'slow';
  }
  return /cannot connect to|nothing has arrived/.test(reason) && !reason.includes('TLS') ? 'unreachable' : 'refusing';
}
