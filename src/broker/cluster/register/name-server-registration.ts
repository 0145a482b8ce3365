// Registers the broker and its topics with all name servers, so that clients can find it. All topics are sent at
// startup, after 10 s and then periodically; new or changed topics are sent immediately. A stop begins with the
// unregistration. RocketMQ has this in BrokerOuterAPI and BrokerController.
//
// After a failure or a lost connection, RocketMQ registers again only in the next period, and until then clients find
// no route. Gantry registers again immediately when a connection ends. It retries every second while the name server is
// down, and after 1, 2, 4 and then every 5 s while the name server refuses.
//
// Every name server gets heartbeats. One whose machine has restarted resets the old connection only when something is
// written to it, and lacks this broker until then. With several name servers, a registration is also a lease, which the
// heartbeats renew. So a name server that is cut off from the broker drops its route within seconds, and knows that it
// should send its clients to the others.
//
// `compressedRegister` and `enableSplitRegistration` compress and split a broker's registration. If a topic has a
// `topicSysFlag`, the part that contains this topic is sent uncompressed, because the compressed format has no field
// for that flag.
//
// If you turn `deleteTopicWithBrokerRegistration` on while the name server runs, the next change of a topic can remove
// other routes for a moment.

import {
  type BaseDependencies,
  endsWithin,
  errorText,
  type Random,
  splitEntries,
  type Timer,
} from '../../../common/index.ts';
import { type Channel, parseJson, type RemotingResponse } from '../../../remoting/index.ts';
import { type BrokerIdentity, NameServerPeer, type PeerOptions } from './name-server-peer.ts';
import { type MappingTable, RegistrationBodies, type TopicTable } from './registration-body.ts';

export type { TopicTable } from './registration-body.ts';

export interface RegistrationDependencies extends BaseDependencies {
  /** Without it, retries have no jitter. */
  readonly random?: Random;
  /** Opens a connection to `host:port`. Rejects with GantryError REMOTING_CONNECT. */
  readonly connect: (address: string) => Promise<Channel>;
}

export interface RegistrationOptions {
  readonly identity: BrokerIdentity;
  readonly topics: TopicTable;
  /** The table of the broker's static topics. By default there are none. */
  readonly mappings?: MappingTable;
  /** Addresses as in `a:1;b:2`. If empty, nothing happens until `setNameServers`. */
  readonly nameServers: string;
  /**
   * Returns the broker's own permission bits (brokerPermission) at each registration. The default is read and write.
   */
  readonly permission?: () => number;
  /**
   * The broker registers this often, within the limits of 10 and 60 s (registerNameServerPeriod). The default is
   * 30,000.
   */
  readonly periodMs?: number;
  /**
   * For this long after its start, the broker makes no periodic registrations (disappearTimeAfterStart). The default is
   * 0.
   */
  readonly quietMs?: number;
  /** A request may take this long (registerBrokerTimeoutMills). The default is 24,000. */
  readonly requestTimeoutMs?: number;
  /**
   * If false, a periodic registration first asks whether the name server has another version (forceRegister). Default
   * true.
   */
  readonly forceRegister?: boolean;
  /**
   * If true, a name server gets all topics after each change, unless it says that it has no
   * deleteTopicWithBrokerRegistration. RocketMQ needs enableSingleTopicRegister for such name servers. Default false.
   */
  readonly singleTopicRegister?: boolean;
  /** If true, a registration with all topics is compressed (compressedRegister). The default is false. */
  readonly compressed?: boolean;
  /**
   * A full registration is split into parts of this many topics (splitRegistrationSize). By default it is not split.
   */
  readonly partTopics?: number | undefined;
  /** Without this, name servers keep a silent broker for their default of two minutes. */
  readonly lease?: {
    /** How long the registration lasts without a heartbeat (brokerNotActiveTimeoutMillis). */
    readonly ms: number;
    /** The time between two heartbeats (brokerHeartbeatInterval). */
    readonly everyMs: number;
    /** Whether this broker is a slave that follows a master. */
    hasMaster(): boolean;
  };
  /** Called after each failure of a name server. */
  readonly onFailure?: () => void;
  /**
   * Called with the names of ordered topics, if a registration's response contains them. Only one name server
   * is used for this.
   */
  readonly onOrderTopics?: (topics: Iterable<string>) => void;
}

export interface NameServerState {
  readonly address: string;
  readonly registered: boolean;
  /** The reason of the last failure, or undefined after a success. */
  readonly error: string | undefined;
}

const SECOND_REGISTRATION_MS = 10_000;
const MIN_PERIOD_MS = 10_000;
const MAX_PERIOD_MS = 60_000;
/** The longest wait for name servers: in `registerTopics`, and before a replaced name server is dropped. */
const TOPIC_WAIT_MS = 3_000;
/** A lease lasts for at least this many heartbeats, whatever the settings say. */
const MIN_LEASE_HEARTBEATS = 4;
const READ_WRITE = 6;

export class NameServerRegistration {
  readonly #masterListeners: Array<(masterAddr: string, haServerAddr: string) => void> = [];
  /**
   * The last DLedger term in which this broker was master. If two brokers claim to be master, a name server trusts the
   * later term.
   */
  term: number | undefined;
  readonly #options: RegistrationOptions;
  readonly #deps: RegistrationDependencies;
  readonly #peerOptions: PeerOptions;
  #peers: NameServerPeer[] = [];
  #timers: Timer[] = [];
  #started = false;
  /** Periodic registrations begin at this time, by the monotonic clock. */
  #periodsFrom = 0;
  #stopped = false;
  #isWithdrawn = false;
  #pause: Promise<void> | undefined;

  constructor(options: RegistrationOptions, deps: RegistrationDependencies) {
    this.#options = options;
    this.#deps = deps;
    this.#peerOptions = {
      random: deps.random,
      identity: options.identity,
      term: () => this.term,
      pause: () => this.#pause,
      leaseMs: () => this.#leaseMs,
      isWithdrawn: () => this.#isWithdrawn,
      bodies: new RegistrationBodies(
        options.topics,
        options.permission ?? (() => READ_WRITE),
        deps.clock,
        options.mappings,
      ),
      connect: deps.connect,
      clock: deps.clock,
      logger: deps.logger,
      get requestTimeoutMs() {
        return options.requestTimeoutMs ?? 24_000;
      },
      get assumesDeletions() {
        return options.singleTopicRegister ?? false;
      },
      format: () => ({ compressed: options.compressed ?? false, partTopics: options.partTopics }),
      failed: () => options.onFailure?.(),
      registered: (peer, response) => this.#registered(peer, response),
    };
    this.setNameServers(options.nameServers);
  }

  /** See `RegistrationView`. */
  whenMasterNamed(listener: (masterAddr: string, haServerAddr: string) => void): void {
    this.#masterListeners.push(listener);
  }

  /**
   * Registers with all name servers, and starts the periodic registrations. Resolves when each has succeeded or failed.
   */
  async start(): Promise<void> {
    if (this.#started || this.#stopped) return this.registerAll();
    this.#started = true;
    const { clock } = this.#deps;
    this.#periodsFrom = clock.monotonic() + (this.#options.quietMs ?? 0);
    const period = Math.min(MAX_PERIOD_MS, Math.max(MIN_PERIOD_MS, this.#options.periodMs ?? 30_000));
    this.#timers.push(
      clock.after(SECOND_REGISTRATION_MS, () => {
        this.#registerPeriodically();
        if (!this.#stopped) this.#timers.push(clock.every(period, () => this.#registerPeriodically()));
      }),
    );
    const { lease } = this.#options;
    if (lease !== undefined) this.#timers.push(clock.every(lease.everyMs, () => this.#renewLeases(lease.hasMaster())));
    await this.registerAll();
  }

  /** Unregisters the broker until this is called with false, which registers it again. */
  setWithdrawn(isWithdrawn: boolean): void {
    this.#isWithdrawn = isWithdrawn;
    void this.registerAll();
  }

  /** Puts off all registrations until the returned function is called. */
  pause(): () => void {
    let resume: () => void;
    this.#pause = new Promise((resolve) => {
      resume = resolve;
    });
    return () => {
      this.#pause = undefined;
      resume();
    };
  }

  /** Sends all topics to every name server. Resolves when each has succeeded or failed. */
  async registerAll(): Promise<void> {
    await Promise.all(this.#peers.map((peer) => peer.registerWhole(false)));
  }

  /** Does the same as `registerAll`, for one name server of the list. */
  async registerAt(address: string): Promise<void> {
    await this.#peers.find((peer) => peer.address === address)?.registerWhole(false);
  }

  /**
   * Sends new or changed topics to every name server. Resolves when all that are not failing have confirmed them, at
   * the latest after 3 s. Unconfirmed topics are sent again. Calls made while a request is in progress are combined
   * into the next request.
   */
  async registerTopics(names: Iterable<string>): Promise<void> {
    if (!this.#started || this.#stopped) return;
    const list = [...names];
    const work = Promise.all(this.#peers.map((peer) => peer.registerTopics(list)));
    await endsWithin(this.#deps.clock, TOPIC_WAIT_MS, work);
  }

  /**
   * Replaces the list of name servers, as in `a:1;b:2`. Resolves when the registration with new ones has succeeded or
   * failed. The connections to removed ones are closed, so those name servers forget the broker.
   */
  async setNameServers(list: string): Promise<void> {
    const addresses = [...new Set(splitEntries(list))];
    const known = new Map(this.#peers.map((peer) => [peer.address, peer]));
    this.#peers = addresses.map((address) => known.get(address) ?? new NameServerPeer(address, this.#peerOptions));
    // A name server must learn that the broker now holds a lease, or no longer does.
    if (this.#started && known.size > 1 !== this.#peers.length > 1) {
      for (const peer of this.#peers) if (known.has(peer.address)) void peer.registerWhole(false);
    }
    const fresh = this.#peers.filter((peer) => !known.has(peer.address));
    const removed = [...known.values()].filter((peer) => !addresses.includes(peer.address));
    // Register with the new name servers before dropping the old ones, so that clients always find the broker
    // somewhere. Also, a new address may lead to the same server as an old one, and that server forgets a broker when
    // the connection of its last registration ends.
    const registered = Promise.all(
      fresh.map((peer) => (this.#started && !this.#stopped ? peer.registerWhole(false) : undefined)),
    );
    if (fresh.length > 0 && removed.length > 0) await endsWithin(this.#deps.clock, TOPIC_WAIT_MS, registered);
    for (const peer of removed) peer.drop();
    await registered;
  }

  heartbeat(isOld: boolean): void {
    for (const peer of this.#peers) peer.heartbeat(isOld);
  }

  /** Returns the registration state of every name server. */
  states(): NameServerState[] {
    return this.#peers.map((peer) => ({ address: peer.address, registered: peer.isRegistered, error: peer.error }));
  }

  /** Returns the name servers that currently know this broker, in the order of the list. */
  knownAt(): string[] {
    return this.#peers.filter((peer) => peer.isRegistered).map((peer) => peer.address);
  }

  /**
   * Unregisters from all name servers, so that clients use other brokers. Takes at most about 3 s, and never rejects.
   */
  async stop(): Promise<void> {
    this.#stopped = true;
    for (const timer of this.#timers) timer.cancel();
    await Promise.all(this.#peers.map((peer) => peer.stop()));
  }

  /** A lease is of no use with one name server, since its clients have no other to turn to. */
  get #leaseMs(): number | undefined {
    const { lease } = this.#options;
    if (lease === undefined || this.#peers.length < 2) return undefined;
    return Math.max(lease.ms, MIN_LEASE_HEARTBEATS * lease.everyMs);
  }

  #renewLeases(hasMaster: boolean): void {
    for (const peer of this.#peers) peer.renewLease(hasMaster);
  }

  #registerPeriodically(): void {
    if (this.#deps.clock.monotonic() < this.#periodsFrom) return;
    const isForced = this.#options.forceRegister !== false;
    for (const peer of this.#peers) {
      // A registration that has failed is repeated anyway.
      if (peer.error === undefined) void peer.renew(isForced);
    }
  }

  #registered(peer: NameServerPeer, response: RemotingResponse): void {
    const { masterAddr, haServerAddr } = response.ext;
    if (masterAddr && haServerAddr) for (const listener of this.#masterListeners) listener(masterAddr, haServerAddr);
    if (this.#options.onOrderTopics === undefined || response.body.length === 0) return;
    // Name servers may have different lists of ordered topics. Only the first one that knows this broker is used, so
    // that the result doesn't alternate.
    const first = this.#peers.find((other) => other === peer || other.isRegistered);
    if (first !== peer) return;
    try {
      this.#options.onOrderTopics(orderTopics(response.body));
    } catch (error) {
      this.#deps.logger.warn(`the ordered topics of the name server ${peer.address} are ignored: ${errorText(error)}`);
    }
  }
}

/** Returns the keys of a KVTable: `{"table":{topic:"broker-a:4;broker-b:4"}}`. */
function orderTopics(body: Uint8Array): string[] {
  const root = parseJson(body);
  const table = typeof root === 'object' && root !== null && 'table' in root ? root['table'] : undefined;
  return typeof table === 'object' && table !== null ? Object.keys(table) : [];
}
