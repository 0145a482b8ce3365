// Opens the dashboard's port. HTTP, the API and the page are loaded at the first connection, so a broker that nobody
// watches does not pay for them.

import { type AddressInfo, createServer, type Socket } from 'node:net';
import type { AuthConfig } from '../../../auth/index.ts';
import type { Broker } from '../../../broker/index.ts';
import { type BaseDependencies, type Clock, errorText, type SharedReporters } from '../../../common/index.ts';
import { addressText, type Credentials, listenOn, type Tls } from '../../../remoting/index.ts';
import { RateHistory } from './rate-history.ts';
import type { Site } from './site.ts';

/** Tells a dashboard without a broker of its own how to reach the cluster. */
export interface ClusterReach {
  readonly clusterName: string;
  readonly nameServers: () => readonly string[];
  /** Says whether users log in as users of the brokers. */
  readonly auth: AuthConfig;
  /** These sign the requests that are not made in a user's name. */
  readonly credentials: Credentials | undefined;
  /** Used for the connections to the servers, and for the dashboard's own port. */
  readonly tls: Tls;
  /** Measures the waits for the servers. */
  readonly clock: Clock;
}

/** The dashboard runs beside a broker, or by itself, where it outlives every broker. */
export type DashboardOptions = PortOptions &
  ({ readonly broker: Broker } | { readonly broker?: undefined; readonly cluster: ClusterReach });

export interface PortOptions extends BaseDependencies, SharedReporters {
  readonly host: string;
  readonly port: number;
  /** Browsers may use these host names, besides IP addresses and localhost. */
  readonly hostNames: readonly string[];
  /** Users log in with this password while ACL is off. */
  readonly password: string;
}

const MAX_CONNECTIONS = 256;

export class Dashboard {
  readonly #options: DashboardOptions;
  readonly #tls: Tls;
  readonly #history: RateHistory | undefined;
  readonly #server = createServer({ noDelay: true }, (socket) => void this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  #site: Promise<Site> | undefined;

  private constructor(options: DashboardOptions) {
    this.#options = options;
    this.#tls = options.broker === undefined ? options.cluster.tls : options.broker.server.tls;
    this.#history = options.broker && new RateHistory(options.broker.internals.stats, options.clock);
    this.#server.maxConnections = MAX_CONNECTIONS;
  }

  /** @throws GantryError PORT_TAKEN or ADDRESS */
  static async start(options: DashboardOptions): Promise<Dashboard> {
    const dashboard = new Dashboard(options);
    const { host, port } = options;
    try {
      await listenOn(dashboard.#server, { host, port, from: 'gantryDashboardPort' });
      return dashboard;
    } catch (error) {
      await dashboard.close();
      throw error;
    }
  }

  /** Where a browser on this machine finds the page. */
  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo;
    const scheme = this.#tls.mode === 'enforcing' ? 'https' : 'http';
    return `${scheme}://${addressText(address === '0.0.0.0' || address === '::' ? '127.0.0.1' : address, port)}`;
  }

  async close(): Promise<void> {
    this.#history?.stop();
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
    await (await this.#site?.catch(() => undefined))?.close();
  }

  async #accept(socket: Socket): Promise<void> {
    const options = this.#options;
    this.#sockets.add(socket);
    socket.on('close', () => this.#sockets.delete(socket)).on('error', () => socket.destroy());
    try {
      this.#site ??= import('./site.ts').then(({ Site }) => new Site(options, this.#history));
      const site = await this.#site;
      if (!socket.destroyed) this.#tls.accept(socket, (ready) => site.serve(ready));
    } catch (error) {
      options.logger.error(`the dashboard cannot be loaded: ${errorText(error)}`);
      socket.destroy();
    }
  }
}
