// Says where the dashboard runs: beside one broker, or by itself for a whole cluster. The rest of the dashboard is the
// same in both cases.

import { AccessControl, RemoteAccounts } from '../../../auth/index.ts';
import type { Broker } from '../../../broker/index.ts';
import { AdminRequests, ANSWER_MS, ClusterView } from '../../../client/index.ts';
import {
  type Clock,
  type FailStop,
  type Findings,
  GantryError,
  type Logger,
  type Reporters,
  reportersOf,
} from '../../../common/index.ts';
import {
  type ExtFields,
  type Invoke,
  MASTER_ID,
  RemotingClient,
  type RemotingResponse,
  type Tls,
} from '../../../remoting/index.ts';
import { loopbackFrom } from './changes.ts';
import type { ClusterReach, DashboardOptions } from './dashboard.ts';
import { impatient } from './impatient.ts';

/** Limits a broker's answer. The largest is a message's body, which may unpack to 16 MiB and travels as base64. */
export const MAX_ANSWER_BYTES: number = 64 * 1024 * 1024;

export interface Deployment {
  /** The broker in this process, if there is one. */
  readonly broker: Broker | undefined;
  readonly clusterName: string;
  readonly access: AccessControl;
  readonly tls: Tls;
  readonly logger: Logger;
  readonly findings: Findings;
  readonly failStop: FailStop;
  /** Measures the waits for other servers. */
  readonly peerClock: Clock;
  /**
   * Sends read requests, signed with the credentials that the servers use among themselves. A server that has just let
   * a request time out is not waited for again.
   */
  readonly requests: AdminRequests;
  /** Returns the current time on the brokers' clock. */
  now(): number;
  nameServers(): readonly string[];
  close(): Promise<void>;
}

export function deploymentOf(options: DashboardOptions): Deployment {
  return options.broker === undefined
    ? standalone(options.cluster, reportersOf(options))
    : besideBroker(options.broker);
}

function besideBroker(broker: Broker): Deployment {
  const { clock, config, logger, findings, failStop, peerClock, reach } = broker.internals;
  return {
    broker,
    clusterName: config.brokerClusterName,
    access: broker.access,
    tls: broker.server.tls,
    logger,
    findings,
    failStop,
    peerClock,
    requests: new AdminRequests(withLoopback(broker, impatient(reach.invoke))),
    now: () => clock.now(),
    nameServers: () => reach.nameServers(),
    close: async () => {},
  };
}

function standalone(cluster: ClusterReach, { logger, findings, failStop }: Reporters): Deployment {
  const { auth, clock, clusterName, credentials, nameServers, tls } = cluster;
  const client = new RemotingClient({
    clock,
    logger,
    findings,
    failStop,
    tls,
    credentials,
    limits: { frameLimit: MAX_ANSWER_BYTES },
  });
  const invoke = impatient((...request) => client.invoke(...request));
  const requests = new AdminRequests(invoke);
  const view = new ClusterView({ requests, clock, nameServers });

  // Users are looked up on the first broker of the cluster that answers, and masters are tried first. A proxy without a
  // broker also fetches its users from the cluster.
  const askBroker = async (code: number, ext: ExtFields): Promise<RemotingResponse> => {
    const routes = await view.routes(ANSWER_MS).catch(() => {
      throw new GantryError('NO_ROUTE', 'no name server answers');
    });
    const brokers = routes.brokers.filter((one) => one.cluster === clusterName);
    let failure: unknown = new GantryError('NO_ROUTE', `no broker of ${clusterName} is registered`);
    for (const { address } of brokers.sort(
      (a, b) => Number(a.brokerId !== MASTER_ID) - Number(b.brokerId !== MASTER_ID),
    )) {
      try {
        return await invoke(address, code, ext, null, ANSWER_MS);
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  };
  const accounts = new RemoteAccounts(askBroker, clock, logger);
  return {
    broker: undefined,
    clusterName,
    access: new AccessControl(auth, accounts, { clock, logger }),
    tls,
    logger,
    findings,
    failStop,
    peerClock: clock,
    requests,
    now: () => clock.now(),
    nameServers,
    close: () => client.close(),
  };
}

/**
 * Passes requests for this broker's own address straight to the broker, because that address may be unreachable from
 * here.
 */
export function withLoopback(broker: Broker, invoke: Invoke, from?: { ip: string; port: number }): Invoke {
  return (address, code, ext, body, timeoutMs) => {
    if (address !== broker.address) return invoke(address, code, ext, body, timeoutMs);
    const channel = loopbackFrom(broker, from?.ip ?? '127.0.0.1', from?.port ?? 0);
    return channel.ask(code, ext, body ?? undefined).finally(() => channel.close());
  };
}
