// Builds the services behind the proxy's port. They are created when the first client connects.

import type { Socket } from 'node:net';
import { errorText } from '../common/index.ts';
import type { RemotingService } from './brokers/brokers.ts';
import type { ProxyDependencies } from './calls/proxy-dependencies.ts';
import { AutoRenewal } from './clients/auto-renewal.ts';
import { ClientSessions } from './clients/client-sessions.ts';
import { MessageWatches } from './clients/message-watches.ts';
import { MessagingService } from './messaging-service.ts';
import { RateLimit } from './rate-limit.ts';
import { GrpcServer } from './transport/grpc-server.ts';

export { prepareCodecs } from './protocol/codec.ts';

export type ServiceDependencies = Omit<ProxyDependencies, 'liteAdds' | 'renewal' | 'sessions' | 'watches'>;

/** The parts that exist from the first connection on. */
export interface Service {
  readonly server: GrpcServer;
  /** Whether a PROXY header from this address is trusted. */
  readonly trustsProxy: (ip: string) => boolean;
  /** Takes a client of the remoting protocol. */
  acceptRemoting(socket: Socket): void;
  /** Calls under way have `graceMs` to end. */
  close(graceMs: number): Promise<void>;
}

export function startService(deps: ServiceDependencies): Service {
  const { brokers, clock, config, logger, failStop } = deps;
  const renewal = new AutoRenewal(deps);
  const sessions = new ClientSessions(deps, (session) => renewal.release(session));
  const liteAdds = new RateLimit(clock, config.maxSyncLiteSubscriptionRate);
  const service = new MessagingService({
    ...deps,
    liteAdds,
    renewal,
    sessions,
    watches: new MessageWatches(clock),
  });
  const server = new GrpcServer({
    clock,
    logger,
    failStop,
    budget: brokers.budget,
    canServe: () => brokers.hasBroker(),
    messageLimit: config.grpcMaxInboundMessageSize,
    callLimit: config.grpcMaxConcurrentCallsPerConnection,
    idleMs: config.grpcClientIdleTimeMills,
    method: (path) => service.handlerOf(path),
  });
  let remoting: Promise<RemotingService> | undefined;
  return {
    server,
    trustsProxy: brokers.access.trustsProxy,
    acceptRemoting(socket) {
      remoting ??= brokers.openRemoting(config);
      remoting.then(
        (relay) => relay.accept(socket),
        (error: unknown) => {
          logger.error(`no client of the remoting protocol can be served: ${errorText(error)}`);
          socket.destroy();
        },
      );
    },
    async close(graceMs) {
      await Promise.all([server.close(graceMs), remoting?.then((relay) => relay.close())]);
      renewal.close();
      await sessions.close();
      await brokers.close();
    },
  };
}
