// Sends an administrator's requests to test brokers without a socket, so that they are saved and replicated like any other.

import type { Broker } from '../broker/index.ts';
import { AdminRequests } from '../client/index.ts';
import { hostBytes, LanguageCode, MQ_VERSION } from '../remoting/index.ts';

export function requestsTo(masters: readonly Broker[]): AdminRequests {
  return new AdminRequests((address, code, ext, body) => {
    const channel = masters
      .find((master) => master.address === address)!
      .connectLoopback({
        remoteAddress: '127.0.0.1:0',
        remoteHost: hostBytes('127.0.0.1', 0),
        localAddress: address,
        languageCode: LanguageCode.OTHER,
        version: MQ_VERSION,
        asked: () => undefined,
      });
    return channel.ask(code, ext ?? {}, body ?? undefined).finally(() => channel.close());
  });
}
