// Notices that this name server is cut off from its cluster, and sends its clients to the others.
//
// A client asks one name server for as long as that connection lasts. If the clients reach a name server that the
// brokers don't, they would never learn of a new master. There are two steps:
//
//   a doubt     a group's master is missing here   its routes are marked, so Gantry's client also asks the others
//   isolation   evidence that the fault is here    it closes clients' connections, so RocketMQ's take the next address
//
// A broker that has vanished causes the same doubt at every name server, so a doubt alone must cost clients nothing.
// Every request is still answered, since the others may be no better off.
//
// Only brokers that have further name servers hold a lease, so a cluster's only name server never does this.
//
// A name server doubts its routes when a broker has been silent for half its lease or has withdrawn, and it hears no
// master of that group. It also does when a slave follows a master that does not register there, or when its own
// controller has peers and no broker registers. The doubt ends when the group has a master again, or after ten minutes
// if another group has one.
//
// A name server in doubt considers itself isolated on this evidence:
//
// - with one of several controllers in its process: That controller has had no leader for three times
//   `jRaftElectionTimeoutMs`. Or the name server hears no master at all, although a slave follows one.
// - any other: A slave follows a master that does not register there. Or it hears no master at all, and at most half of
//   the brokers. Or it hears less than half of them, among which is a slave without its master.

import { type BaseDependencies, setNewest, type Timer } from '../../common/index.ts';
import { type Channel, MASTER_ID, type RemotingServer, type Request, RequestCode } from '../../remoting/index.ts';
import type { RouteInfo } from './route-info.ts';

const CHECK_INTERVAL_MS = 1000;
/** While the name server is cut off, it closes each client's connection after one to two times this interval. */
const DISMISS_MS = 250;
/** A connection in its TLS handshake is left alone for this many of those intervals. */
const HANDSHAKE_ROUNDS = 20;
/** A missing master counts only after this long, which is more than a start or a failover takes. */
const SETTLE_MS = 5000;
/** While other groups have masters here, a silent master is considered dead after this long. */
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
  /** A controller that has had no leader for less than this may only be electing one. */
  readonly electionMs: number;
  /** Whether the controller in this process leads or follows a majority. It is undefined without a controller. */
  readonly hasQuorum?: (() => boolean | undefined) | undefined;
}

/** Says why other name servers may know more than this one. */
interface Doubt {
  readonly reason: string;
  readonly isIsolated: boolean;
}

export class CutOff {
  readonly #options: CutOffOptions;
  /** The leases by the brokers' addresses. */
  readonly #leases = new Map<string, Lease>();
  readonly #uses = new WeakMap<Channel, 'broker' | 'routes' | 'other'>();
  readonly #startedAt: number;
  #rounds = new WeakMap<Channel, number>();
  #checkedAt = 0;
  #quorumAt: number;
  #hasDoubt = false;
  #checks: Timer | undefined;
  #dismissals: Timer | undefined;

  constructor(options: CutOffOptions) {
    this.#options = options;
    this.#startedAt = options.clock.monotonic();
    this.#quorumAt = this.#startedAt;
    options.server.onDisconnect((channel) => this.#disconnected(channel));
  }

  get hasDoubt(): boolean {
    return this.#hasDoubt;
  }

  start(): void {
    if (this.#options.hasPeers) this.#beginChecking();
  }

  stop(): void {
    this.#checks?.cancel();
    this.#dismissals?.cancel();
  }

  /** Sees each request before it is answered. */
  note({ channel, code, header }: Request): void {
    const use = this.#uses.get(channel);
    if (code === RequestCode.REGISTER_BROKER) this.#uses.set(channel, 'broker');
    else if (code === RequestCode.GET_ROUTEINFO_BY_TOPIC && use !== 'broker') this.#uses.set(channel, 'routes');
    else if (use === undefined) this.#uses.set(channel, 'other');
    if (use !== 'broker' || (code !== RequestCode.BROKER_HEARTBEAT && code !== RequestCode.UNREGISTER_BROKER)) return;
    const address = header.get('brokerAddr') ?? '';
    const brokerName = header.get('brokerName') ?? '';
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
    this.#beginChecking();
  }

  #beginChecking(): void {
    if (this.#checks !== undefined) return;
    this.#checkedAt = this.#options.clock.monotonic();
    this.#checks = this.#options.clock.every(CHECK_INTERVAL_MS, () => this.#check());
  }

  /** A connection that ends before its broker is silent shows that the process has ended, and the network works. */
  #disconnected(channel: Channel): void {
    if (this.#uses.get(channel) !== 'broker') return;
    const now = this.#options.clock.monotonic();
    for (const [address, lease] of this.#leases) {
      if (lease.channel === channel && now < lease.silentAt) this.#leases.delete(address);
    }
  }

  #hasMaster(brokerName: string, now: number): boolean {
    const master = this.#options.routes.brokerMemberGroup(undefined, brokerName).brokerAddrs[MASTER_ID];
    return master !== undefined && now < (this.#leases.get(master)?.silentAt ?? Number.POSITIVE_INFINITY);
  }

  /** Returns undefined if there is no group of controllers to go by. */
  #hasQuorum(now: number): boolean | undefined {
    const { electionMs, hasPeers, hasQuorum } = this.#options;
    const has = hasPeers ? hasQuorum?.() : undefined;
    if (has === true) this.#quorumAt = now;
    return has === undefined ? undefined : now - this.#quorumAt <= electionMs;
  }

  #doubt(now: number): Doubt | undefined {
    const { hasPeers, routes } = this.#options;
    const hasQuorum = this.#hasQuorum(now);
    const hasAnyMaster = Object.keys(routes.clusterInfo().brokerAddrTable).some((name) => this.#hasMaster(name, now));
    let lost: string | undefined;
    let witness: string | undefined;
    for (const [address, { brokerName, knowsMoreSince = now, silentAt }] of this.#leases) {
      if (hasAnyMaster && now - silentAt > MAX_DOUBT_MS) this.#leases.delete(address);
      else if (this.#hasMaster(brokerName, now)) continue;
      else if (now >= silentAt) lost = `it has lost touch with ${address}, and hears no master of ${brokerName}`;
      else if (now - knowsMoreSince >= SETTLE_MS) witness = `${address} follows a master that does not register here`;
    }
    // Even with a quorum, this name server is of no use to any client while it hears no master, although a slave shows
    // that a master is alive.
    if (witness !== undefined) return { reason: witness, isIsolated: hasQuorum !== true || !hasAnyMaster };
    const isAlone = hasPeers && !hasAnyMaster && this.#leases.size === 0 && now - this.#startedAt >= SETTLE_MS;
    const reason = isAlone ? 'no master registers here' : lost;
    if (reason === undefined) return undefined;
    return { reason, isIsolated: hasQuorum === undefined ? this.#isInMinority(hasAnyMaster, now) : !hasQuorum };
  }

  /** Whether the brokers that it hears look like the smaller side of a partition. */
  #isInMinority(hasAnyMaster: boolean, now: number): boolean {
    const heard = [...this.#leases.values()].filter(({ silentAt }) => now < silentAt);
    if (!hasAnyMaster) return 2 * heard.length <= this.#leases.size;
    // If whole groups fall silent while other groups work, those groups have more likely stopped than been cut off,
    // however many they are.
    return 2 * heard.length < this.#leases.size && heard.some(({ brokerName }) => !this.#hasMaster(brokerName, now));
  }

  #check(): void {
    const { clock, logger } = this.#options;
    const now = clock.monotonic();
    const wasPaused = now - this.#checkedAt > 2 * CHECK_INTERVAL_MS;
    this.#checkedAt = now;
    // The heartbeats that arrived during a pause of this process have yet to be read.
    if (wasPaused) return;
    const doubt = this.#doubt(now);
    this.#hasDoubt = doubt !== undefined;
    const reason = doubt?.isIsolated ? doubt.reason : undefined;
    if ((reason === undefined) === (this.#dismissals === undefined)) return;
    if (reason === undefined) {
      this.#dismissals?.cancel();
      this.#dismissals = undefined;
      return logger.info('this name server keeps its clients again');
    }
    // Name servers are started before their brokers, so having none is no cause for a warning.
    logger[this.#leases.size > 0 ? 'warn' : 'info'](`this name server sends its clients to the others: ${reason}`);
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
