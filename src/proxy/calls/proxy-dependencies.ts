// Defines what the handlers of calls are given.

import type { BaseDependencies, FailStop, Random } from '../../common/index.ts';
import type { Brokers } from '../brokers/brokers.ts';
import type { AutoRenewal } from '../clients/auto-renewal.ts';
import type { ClientSession } from '../clients/client-session.ts';
import type { ClientSessions } from '../clients/client-sessions.ts';
import type { MessageWatches } from '../clients/message-watches.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import type { RateLimit } from '../rate-limit.ts';
import type { GrpcCall } from '../transport/grpc-call.ts';

export interface ProxyDependencies extends BaseDependencies {
  readonly failStop: FailStop;
  readonly config: ProxyConfig;
  readonly random: Random;
  readonly brokers: Brokers;
  /** See `ProxyOptions.pushPollMs`. */
  readonly pushPollMs: number;
  readonly sessions: ClientSessions;
  readonly renewal: AutoRenewal;
  readonly watches: MessageWatches;
  /** Limits the calls that add lite subscriptions, for all clients together. */
  readonly liteAdds: RateLimit;
}

/** Holds a call, and the session of the client that made it. */
export interface Caller {
  readonly session: ClientSession;
  readonly call: GrpcCall;
}
