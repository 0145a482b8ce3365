// Protects haListenPort and DLedger's port. They carry the whole CommitLog, and their protocols know no users.

import type { Socket } from 'node:net';
import type { Settings } from '../common/config/index.ts';
import type { Tls } from '../remoting/index.ts';
import { addressMatcher } from './address-ranges.ts';
import { rangesIn } from './auth-config.ts';

export interface ReplicaAccess {
  /** For connections to the master. */
  readonly tls: Tls | undefined;
  /** Whether strangers are kept out, by address or by certificate. */
  readonly isRestricted: boolean;
  /** Closes a connection from an address that is not allowed, and returns false then. */
  readonly admit: (socket: Socket) => boolean;
  /** Hands a new connection to `ready`, or closes it. */
  accept(socket: Socket, ready: (socket: Socket) => void): void;
}

/** `serverTls` is that of the broker's main port. @throws GantryError CONFIG_VALUE or CONFIG_FILE */
export function replicaAccessOf(settings: Settings | undefined, serverTls: Tls): ReplicaAccess {
  const ranges = settings === undefined ? [] : rangesIn(settings, 'gantryHaAllowedAddresses');
  const isAllowed = addressMatcher(ranges);
  const encrypts = settings?.value('gantryHaTlsEnable') ?? serverTls.mode === 'enforcing';
  const tls = encrypts ? serverTls.with({ mode: 'enforcing', outgoing: true }) : undefined;
  const admit = (socket: Socket): boolean => {
    if (ranges.length === 0 || isAllowed(socket.remoteAddress ?? '')) return true;
    serverTls.refuse(socket, 'gantryHaAllowedAddresses does not name it');
    return false;
  };
  return {
    admit,
    tls,
    isRestricted: ranges.length > 0 || (serverTls.mode === 'enforcing' && tls?.config.clientAuth === 'require'),
    accept(socket, ready) {
      if (!admit(socket)) return;
      if (tls === undefined) ready(socket);
      else tls.accept(socket, ready, 'replicas must use TLS; for a Java slave, set gantryHaTlsEnable=false');
    },
  };
}
