// Notices that this name server is cut off from its cluster, and sends its clients to the others.
//
// A client asks one name server for as long as that connection lasts. If the clients reach a name server that the
// brokers don't, they would never learn of a new master. So this one then marks its routes, which makes Gantry's client
// ask the others, and keeps no client's connection for long, which makes RocketMQ's take the next address in its list.
// It still answers every request, since the others may be no better off.
//
// Only brokers that have further name servers hold a lease, so a cluster's only name server never does this.

import { type BaseDependencies, setNewest, type Timer } from '../common/index.ts';
import { type Channel, MASTER_ID, type RemotingServer, type Request, RequestCode } from '../remoting/index.ts';
import type { RouteInfo } from './route-info.ts';

const LOOK_MS = 1000;
/** While it is cut off, a client's connection lasts for one to two times this. */
const DISMISS_MS = 250;
/** A connection in its TLS handshake is left alone for this many of those intervals. */
const HANDSHAKE_ROUNDS = 20;
/** A missing master counts only after this long, which is more than a start or a failover takes. */
const SETTLE_MS = 5000;
/** While other groups have masters here, a silent one is taken for dead after this long. */
const MAX_DOUBT_MS = 600_000;
const MAX_LEASES = 10_000;

interface Lease {
  readonly brokerName: string;
  readonly channel: Channel;
  /** Without another heartbeat, the broker counts as silent from this time on. That is half way through its lease. */
  silentAt: number;
  /** Since when this slave has followed a master that is not known here. */
  readonly knowsMoreSince: number | undefined;
}

export interface CutOffOptions extends BaseDependencies {
  readonly server: RemotingServer;
  readonly routes: RouteInfo;
  /** Whether the settings show that there are other name servers, before any broker says so. */
  readonly hasPeers: boolean;
}

export class CutOff {
  readonly #options: CutOffOptions;
  /** The leases by the brokers' addresses. */
  readonly #leases = new Map<string, Lease>();
  readonly #uses = new WeakMap<Channel, 'broker' | 'routes' | 'other'>();
  readonly #startedAt: number;
  #rounds = new WeakMap<Channel, number>();
  #lookedAt = 0;
  #looks: Timer | undefined;
  #dismissals: Timer | undefined;

  constructor(options: CutOffOptions) {
    this.#options = options;
    this.#startedAt = options.clock.monotonic();
    options.server.onDisconnect((channel) => this.#disconnected(channel));
  }

  get isCutOff(): boolean {
    return this.#dismissals !== undefined;
  }

  start(): void {
    if (this.#options.hasPeers) this.#beginLooking();
  }

  stop(): void {
    this.#looks?.cancel();
    this.#dismissals?.cancel();
  }

  /** Sees each request before it is answered. */
  note({ channel, code, header }: Request): void {
    const use = this.#uses.get(channel);
    if (code === RequestCode.REGISTER_BROKER) this.#uses.set(channel, 'broker');
    else if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC && use !== 'broker') this.#uses.set(channel, 'routes');
    else if (use === undefined) this.#uses.set(channel, 'other');
    if (use !== 'broker' || (code !== RequestCode.BROKER_HEARTBEAT && code !== RequestCode.UNREGISTER_BROKER)) return;
    const [address, brokerName] = [header.get('brokerAddr') ?? '', header.get('brokerName') ?? ''];
    const now = this.#options.clock.monotonic();
    const leaseMs = header.intOr('gantryLeaseMs', 0);
    if (code === RequestCode.UNREGISTER_BROKER) {
      if (!header.bool('gantryWithdrawn', false)) this.#leases.delete(address);
      else if (leaseMs > 0) this.#put(address, { brokerName, channel, silentAt: now, knowsMoreSince: undefined });
    } else if (leaseMs > 0) {
      const knowsMore = header.bool('gantryHasMaster', false) && !this.#hasMaster(brokerName, now);
      const knowsMoreSince = knowsMore ? (this.#leases.get(address)?.knowsMoreSince ?? now) : undefined;
      this.#put(address, { brokerName, channel, silentAt: now + leaseMs / 2, knowsMoreSince });
    }
  }

  #put(address: string, lease: Lease): void {
    setNewest(this.#leases, address, lease, MAX_LEASES);
    this.#beginLooking();
  }

  #beginLooking(): void {
    if (this.#looks !== undefined) return;
    this.#lookedAt = this.#options.clock.monotonic();
    this.#looks = this.#options.clock.every(LOOK_MS, () => this.#look());
  }

  /** A connection that ends before its broker is silent shows that the process has ended, and the network works. */
  #disconnected(channel: Channel): void {
    if (this.#uses.get(channel) !== 'broker') return;
    const now = this.#options.clock.monotonic();
    for (const [address, lease] of this.#leases)
      if (lease.channel === channel && now < lease.silentAt) this.#leases.delete(address);
  }

  #hasMaster(brokerName: string, now: number): boolean {
    const master = this.#options.routes.brokerMemberGroup(undefined, brokerName).brokerAddrs[MASTER_ID];
    return master !== undefined && now < (this.#leases.get(master)?.silentAt ?? Number.POSITIVE_INFINITY);
  }

  /** Returns why other name servers may know more than this one, or undefined. */
  #doubt(now: number): string | undefined {
    const { hasPeers, routes } = this.#options;
    const hasAnyMaster = Object.keys(routes.clusterInfo().brokerAddrTable).some((name) => this.#hasMaster(name, now));
    let doubt: string | undefined;
    for (const [address, { brokerName, knowsMoreSince = now, silentAt }] of this.#leases) {
      if (hasAnyMaster && now - silentAt > MAX_DOUBT_MS) this.#leases.delete(address);
      else if (this.#hasMaster(brokerName, now)) continue;
      else if (now >= silentAt) doubt = `it has lost touch with ${address}, and hears no master of ${brokerName}`;
      else if (now - knowsMoreSince >= SETTLE_MS) doubt = `${address} follows a master that does not register here`;
    }
    const isAlone = hasPeers && !hasAnyMaster && this.#leases.size === 0 && now - this.#startedAt >= SETTLE_MS;
    return isAlone ? 'no master registers here' : doubt;
  }

  #look(): void {
    const { clock, logger } = this.#options;
    const now = clock.monotonic();
    const wasPaused = now - this.#lookedAt > 2 * LOOK_MS;
    this.#lookedAt = now;
    // The heartbeats that arrived during a pause of this process have yet to be read.
    if (wasPaused) return;
    const doubt = this.#doubt(now);
    if ((doubt !== undefined) === this.isCutOff) return;
    if (doubt === undefined) {
      this.#dismissals?.cancel();
      this.#dismissals = undefined;
      return logger.info('this name server keeps its clients again');
    }
    // Name servers are started before their brokers, so having none is no cause for a warning.
    logger[this.#leases.size > 0 ? 'warn' : 'info'](`this name server sends its clients to the others: ${doubt}`);
    this.#rounds = new WeakMap();
    this.#dismissals = clock.every(DISMISS_MS, () => this.#dismissClients());
  }

  /** RocketMQ's client connects to all name servers every three seconds, so unused connections must end too. */
  #dismissClients(): void {
    const { server } = this.#options;
    const traffic = server.traffic();
    for (const channel of server.channels) {
      const use = this.#uses.get(channel);
      if (use === 'broker' || use === 'other') continue;
      const rounds = this.#rounds.get(channel) ?? 0;
      const isShakingHands = use === undefined && (traffic.get(channel.remoteAddress)?.bytesIn ?? 0) > 0;
      this.#rounds.set(channel, rounds + 1);
      if (rounds >= (isShakingHands ? HANDSHAKE_ROUNDS : 1)) server.dismiss(channel);
    }
  }
}
