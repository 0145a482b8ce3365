// Lets a command reach the broker of its own container, if that advertises a mapped port.

import { createConnection } from 'node:net';
import { dial, type Network, splitAddress, systemNetwork } from '../remoting/index.ts';
import type { PortMapping } from '../server/health/port-mapping.ts';

export function networkWith({ advertised, host, port }: PortMapping): Network {
  const outer = splitAddress(advertised);
  return {
    ...systemNetwork,
    dial(options, tls, connected) {
      const isOwn = options.host === outer.host && options.port === outer.port && options.socket === undefined;
      if (!isOwn) return dial(options, tls, connected);
      // A certificate is still compared with the advertised host.
      const way = tls?.clientOptions() === undefined ? { host, port } : { socket: createConnection(port, host) };
      return dial({ ...options, ...way }, tls, connected);
    },
  };
}
