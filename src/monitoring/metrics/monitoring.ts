// Serves /metrics, /healthz and /readyz, and pushes metrics. The ports open before the store does, so that a long
// recovery does not look like a dead process. The SDK is loaded only if metrics are on.

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import type { Broker } from '../../broker/index.ts';
import { type Clock, errorText, type Logger, SharedRun } from '../../common/index.ts';
import { addressText, listenOn } from '../../remoting/index.ts';
import { withCertificates } from './certificates.ts';
import type { MetricSource } from './family.ts';
import type { MetricsConfig } from './metrics-config.ts';
import { ProcessMetrics } from './process-metrics.ts';

const MAX_CONNECTIONS = 256;
const IDLE_MS = 30_000;

type Answer = readonly [status: number, text: string | Buffer];

export class Monitoring {
  /** Each open port has its `http://host:port` here. */
  readonly urls: { metrics?: string; health?: string } = {};
  readonly #config: MetricsConfig;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #servers: Server[] = [];
  #whyNotReady: () => Promise<string | undefined> | string | undefined = () => 'starting';
  #whyBehind: () => string | undefined = () => undefined;
  #whyNotAlive: () => string | undefined = () => undefined;
  #source: MetricSource | undefined;
  #process: ProcessMetrics | undefined;
  #page: (() => Promise<Buffer>) | undefined;
  /** Scrapes that come at the same time share one collection. */
  readonly #scrape = new SharedRun<Buffer>();
  #stopPush: (() => Promise<void>) | undefined;

  constructor(config: MetricsConfig, clock: Clock, logger: Logger) {
    this.#config = config;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Opens the ports. Only a failure to open the health port aborts the start, because a container without that port is
   * killed.
   * @throws GantryError PORT_TAKEN or ADDRESS
   */
  async listen(host: string): Promise<void> {
    const { gantryHealthPort, metricsExporterType, metricsPromExporterHost, metricsPromExporterPort } = this.#config;
    const hasPage = metricsExporterType === 'PROM';
    const isShared = hasPage && gantryHealthPort > 0 && gantryHealthPort === metricsPromExporterPort;
    if (gantryHealthPort >= 0 && !isShared) this.urls.health = await this.#listen(host, 'gantryHealthPort');
    if (!hasPage) return;
    try {
      this.urls.metrics = await this.#listen(metricsPromExporterHost || host, 'metricsPromExporterPort');
      this.#logger.info(`metrics are at ${this.urls.metrics}/metrics`);
    } catch (error) {
      if (isShared) throw error;
      this.#logger.warn(`metrics are off: ${errorText(error)}`);
    }
  }

  /** Begins to count what the broker does. */
  async count(broker: Broker): Promise<void> {
    if (this.#config.metricsExporterType === 'DISABLE') return;
    const { brokerSource } = await import('./broker-source.ts');
    this.#source ??= withCertificates(brokerSource(broker, this.#config), broker.server.tls);
  }

  /** The metrics of the broker that was given to `count`, and of this process, unless metrics are off. */
  get source(): MetricSource | undefined {
    return this.#source && this.#withProcess(this.#source);
  }

  #withProcess(source: MetricSource): MetricSource {
    this.#process ??= new ProcessMetrics(this.#clock);
    return this.#process.addTo(source);
  }

  /**
   * Publishes a broker's metrics and readiness. A broker that refuses sends is still ready, since consumers need it.
   * One whose disk hangs is not, but it stays alive, because a restart would not help.
   */
  async watchBroker(broker: Broker, whyUnreachable: () => string | undefined = () => undefined): Promise<void> {
    await this.count(broker);
    const { role, store } = broker.internals;
    const whyNotReady = (): string | undefined => {
      if (store.replication.disk.blockedMs !== undefined) {
        return 'the disk hangs: a write or sync of the log does not end';
      }
      const states = broker.registration.states();
      return states.length > 0 && !states.some(({ registered }) => registered)
        ? 'no name server knows this broker'
        : whyUnreachable();
    };
    this.#whyBehind = () => {
      if (store.config.enableDLegerCommitLog && role.isSlave && !role.isFollowing()) {
        return 'this member follows no leader';
      }
      if (!store.config.enableControllerMode) return undefined;
      if (store.replication.standing.trust !== 'current') {
        return 'this replica has not caught up with a master since its start';
      }
      if (role.isSlave && !role.isFollowing()) return 'this replica follows no master';
      return role.isInSyncSet || store.config.asyncLearner
        ? undefined
        : 'the controller does not count this replica as in sync';
    };
    this.#whyNotReady = whyNotReady;
    this.#whyNotAlive = () => store.failure && `the store takes no writes until a restart: ${store.failure.message}`;
    if (this.#source !== undefined) await this.watch(this.#source, whyNotReady, this.#whyNotAlive);
  }

  /**
   * Publishes the metrics of a server that is ready. If the metrics settings are wrong, the server runs without
   * metrics, as in RocketMQ.
   *
   * The event loop that serves clients also answers /healthz, so a server that hangs gives no answer. A supervisor's own
   * loop says nothing about its brokers, so it passes `whyNotAlive`. So does a server that can fail in a way that only a
   * restart cures.
   */
  async watch(
    source: MetricSource,
    whyNotReady: () => Promise<string | undefined> | string | undefined = () => undefined,
    whyNotAlive: () => string | undefined = () => undefined,
  ): Promise<void> {
    this.#whyNotAlive = whyNotAlive;
    this.#whyNotReady = whyNotReady;
    const type = this.#config.metricsExporterType;
    if (type === 'DISABLE') return;
    try {
      const { SdkProducer } = await import('./sdk-data.ts');
      const producer = new SdkProducer(this.#withProcess(source), this.#config, this.#clock, this.#logger);
      if (type === 'PROM') {
        const { prometheusPage } = await import('./prometheus-page.ts');
        this.#page = () => prometheusPage(producer, this.#clock);
      } else {
        const { startPush } = await import('./push.ts');
        this.#stopPush = await startPush(producer, this.#config, this.#logger);
      }
    } catch (error) {
      this.#logger.error(`metrics are off: ${errorText(error)}`);
    }
  }

  /** Says why /healthz or /readyz?caughtUp would fail. systemd and the image's health check go by this too. */
  async whyUnfit(): Promise<string | undefined> {
    return this.#whyNotAlive() ?? (await this.#whyNotReady()) ?? this.#whyBehind();
  }

  /** Call this before the watched server stops. */
  async unwatch(): Promise<void> {
    this.#whyNotReady = () => 'stopping';
    this.#page = undefined;
    await Promise.allSettled([this.#scrape.current, this.#stopPush?.()]);
    this.#stopPush = undefined;
  }

  close(): void {
    this.#process?.stop();
    for (const server of this.#servers) server.close().closeAllConnections();
  }

  async #listen(host: string, key: 'gantryHealthPort' | 'metricsPromExporterPort'): Promise<string> {
    const { createServer } = await import('node:http');
    const server = createServer(
      (request, response) => void this.#serve(request, response, key === 'metricsPromExporterPort'),
    );
    server.maxConnections = MAX_CONNECTIONS;
    server.timeout = IDLE_MS;
    const port = await listenOn(server, { host, port: this.#config[key], from: key });
    server.on('error', (error) => this.#logger.warn(`${key}: ${errorText(error)}`));
    this.#servers.push(server);
    return `http://${addressText(host, port)}`;
  }

  async #serve(request: IncomingMessage, response: ServerResponse, withMetrics: boolean): Promise<void> {
    const [status, text] = await this.#answer(request, withMetrics).catch(
      (error: unknown): Answer => [500, `${errorText(error)}\n`],
    );
    const zips = text.length > 1024 && /\bgzip\b/.test(request.headers['accept-encoding'] ?? '');
    response.writeHead(status, {
      'content-type': 'text/plain; version=0.0.4; charset=utf-8',
      'x-content-type-options': 'nosniff',
      ...(zips && { 'content-encoding': 'gzip' }),
    });
    response.end(zips ? await promisify(gzip)(text, { level: 1 }) : text);
  }

  async #answer({ method, url = '' }: IncomingMessage, withMetrics: boolean): Promise<Answer> {
    if (method !== 'GET' && method !== 'HEAD') return [405, 'use GET\n'];
    const [path, query] = url.split('?');
    // With `?caughtUp`, readiness is stricter. A rolling restart needs that: the next replica may stop only when this
    // one has caught up.
    const why = (await this.#whyNotReady()) ?? (query === 'caughtUp' ? this.#whyBehind() : undefined);
    const failure = this.#whyNotAlive();
    if (path === '/healthz') return failure === undefined ? [200, 'alive\n'] : [503, `${failure}\n`];
    if (path === '/readyz') return why === undefined ? [200, 'ready\n'] : [503, `${why}\n`];
    if (path !== '/metrics' || !withMetrics) {
      return [404, `try ${withMetrics ? '/metrics, ' : ''}/healthz or /readyz\n`];
    }
    if (this.#page === undefined) return [503, `${why ?? 'metrics are off; the log says why'}\n`];
    return [200, await this.#scrape.run(() => this.#page!())];
  }
}
