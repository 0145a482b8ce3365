// Keeps this broker registered with one name server. Its methods only note what the name server has yet to learn: all
// topics, some topics, a renewal or the broker's departure. One loop, `#run`, connects, sends the next of these requests,
// and tries again after a failure. Changes are kept until the name server has confirmed them.
//
// Each name server has its own connection, with one request at a time, so a failing one doesn't affect the others.
//
// The first request on a new connection always contains all topics, because a name server forgets a broker when the
// connection ends or after its own restart.
//
// A broker with more than 5,000 topics registers them in parts of that many. In each period it then asks for the name
// server's version, which also renews the registration, and sends one part, in turn. It sends all parts only if the
// versions differ. A name server with `deleteTopicWithBrokerRegistration` would keep only the last part. It gets one
// body, which is compressed above 8 MiB.

import {
  BackOff,
  BackOffs,
  type BaseDependencies,
  backOffMs,
  endsWithin,
  errorText,
  GantryError,
  type Random,
  type Timer,
  withJitter,
} from '../../../common/index.ts';
import { ZONE_NAME } from '../../../protocol/index.ts';
import {
  type Channel,
  type ExtFields,
  parseJson,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
  WithdrawnError,
} from '../../../remoting/index.ts';
import { refused } from '../../base/name-servers.ts';
import { PART_TOPICS, type RegistrationBodies, type RegistrationBody, type WholeFormat } from './registration-body.ts';
import type { Seniority } from './seniority.ts';

/** How the broker identifies itself. */
export interface BrokerIdentity {
  readonly clusterName: string;
  readonly brokerName: string;
  /** Clients connect to this `host:port`. */
  readonly brokerAddr: string;
  readonly brokerId: number;
  /** Replicas connect to this `host:port`. */
  readonly haServerAddr: string;
  /** With enableSlaveActingMaster, name servers drop the broker after this many ms without a heartbeat. */
  readonly heartbeatTimeoutMillis?: number | undefined;
  readonly zone?: string | undefined;
  readonly seniority?: Seniority;
}

export interface PeerOptions extends BaseDependencies {
  readonly random: Random | undefined;
  readonly identity: BrokerIdentity;
  readonly term: () => number | undefined;
  /** If this returns a promise, registrations wait for it. */
  readonly pause?: () => Promise<void> | undefined;
  /** Name servers drop the broker after this many ms without a heartbeat. Undefined leaves the time to them. */
  readonly leaseMs: () => number | undefined;
  /** While this is true, the broker stays out of the routes. */
  readonly isWithdrawn: () => boolean;
  readonly bodies: RegistrationBodies;
  /** Opens a connection. Rejects with GantryError REMOTING_CONNECT. */
  readonly connect: (address: string) => Promise<Channel>;
  readonly requestTimeoutMs: number;
  /** Whether a name server is assumed to have deleteTopicWithBrokerRegistration until it says otherwise. */
  readonly assumesDeletions: boolean;
  /** How all topics are sent. */
  readonly format: () => WholeFormat;
  readonly failed: () => void;
  /** Called with the response to each successful registration. */
  readonly registered: (peer: NameServerPeer, response: RemotingResponse) => void;
}

/** Whether all topics must be sent: no, only if the name server has another version, or in any case. */
type Whole = 'no' | 'if changed' | 'yes';

/** A connection that has ended sooner than this counts as a failure. */
const BRIEF_MS = 1_000;
/** How long a stop waits: first for the request in progress, then for the response to the unregistration. */
const UNDER_WAY_MS = 1_000;
const UNREGISTER_TIMEOUT_MS = 2_000;

/** A list of up to this many changed topics is built in one go. With more, a small table is sent whole. */
const MAX_NAMES = 500;
const DELETES_TOPICS = /^deleteTopicWithBrokerRegistration=true\s*$/m;

export class NameServerPeer {
  readonly address: string;
  readonly #options: PeerOptions;
  #channel: Channel | undefined;
  /** These release the replaced connections, to one of which the name server may still tie the registration. */
  readonly #releases = new Map<Channel, () => void>();
  /**
   * The topics that have changed since each replaced connection last took a request. On RocketMQ's name server, a late
   * registration undoes those changes, so they are sent again when that connection has ended.
   */
  readonly #changedSince = new Map<Channel, Set<string>>();
  #connectedAt = 0;
  #whole: Whole = 'yes';
  /** The changed topics that are not confirmed yet. */
  readonly #owed = new Set<string>();
  /** The version of the topics that the name server has last confirmed on this connection. */
  #version: string | undefined;
  /** It is undefined until `#takesParts` has asked. */
  #hasRefusedParts: boolean | undefined;
  /** Counts the periods in which one part of a large table was sent. */
  #round = 0;
  #owesPart = false;
  #running: Promise<void> | undefined;
  readonly #waiting: Array<() => void> = [];
  readonly #backOff: BackOff;
  /** Whether a registration was sent since the last withdrawal. */
  #isListed = false;
  /** The address by which the name server knows this broker. */
  #listedAddress: string | undefined;
  #error: string | undefined;
  #everRegistered = false;
  #retry: Timer | undefined;
  #closed = false;

  constructor(address: string, options: PeerOptions) {
    this.address = address;
    this.#options = options;
    this.#backOff = new BackOff(BackOffs.STEADY, options.random);
  }

  /** Tells whether the name server currently knows this broker. */
  get isRegistered(): boolean {
    return this.#channel !== undefined && this.error === undefined && this.#everRegistered;
  }

  /** Returns the reason of the last failure, or undefined after a success. */
  get error(): string | undefined {
    const isUnreachable = this.#channel?.isUnreachable === true;
    return this.#error ?? (isUnreachable ? `cannot connect to ${this.address}: no answer` : undefined);
  }

  /**
   * Sends all topics; with `ifChanged` only if the name server has another version. Resolves after success or failure.
   */
  registerWhole(ifChanged: boolean): Promise<void> {
    if (this.#whole !== 'yes') this.#whole = ifChanged ? 'if changed' : 'yes';
    return this.#workAndWait();
  }

  /**
   * Renews the registration. A large table is sent only if the name server has another version, even with `isForced`.
   * Otherwise one part of it is, so that a route which was deleted at the name server still comes back in time.
   */
  renew(isForced: boolean): Promise<void> {
    const isInParts = this.#options.bodies.isLarge && !this.#hasRefusedParts;
    this.#owesPart = isForced && isInParts;
    return this.registerWhole((!isForced || isInParts) && this.#releases.size === 0);
  }

  /** Sends changed topics. Resolves after success or failure, or immediately if this name server is already failing. */
  registerTopics(names: Iterable<string>): Promise<void> {
    for (const name of names) {
      this.#owed.add(name);
      for (const changed of this.#changedSince.values()) changed.add(name);
    }
    if (this.#error !== undefined) return Promise.resolve();
    const done = this.#workAndWait();
    return this.#channel?.isUnreachable ? Promise.resolve() : done;
  }

  /**
   * Tells the name server that the broker is alive. Name servers before version 5.0 (`isOld`) don't support heartbeats,
   * so they get a query of the data version instead.
   */
  heartbeat(isOld: boolean): void {
    if (!this.isRegistered || this.#closed) return;
    const code = isOld ? RequestCode.QUERY_DATA_VERSION : RequestCode.BROKER_HEARTBEAT;
    const body = isOld ? Buffer.from(this.#options.bodies.dataVersion()) : null;
    this.#channel?.sendOneway(code, this.#names(), body);
  }

  /** Sends a heartbeat, which renews the broker's lease if it has one. `hasMaster` says that this slave follows a master. */
  renewLease(hasMaster: boolean): void {
    if (!this.isRegistered || this.#closed) return;
    const fields = { ...this.#names(), gantryLeaseMs: this.#options.leaseMs(), gantryHasMaster: hasMaster };
    this.#channel?.sendOneway(RequestCode.BROKER_HEARTBEAT, fields, null);
  }

  /** Unregisters the broker within 3 s, and closes the connection. Never rejects. */
  async stop(): Promise<void> {
    this.#closed = true;
    this.#retry?.cancel();
    const { clock, logger } = this.#options;
    // A registration in progress must finish first, so that it can't arrive after the unregistration.
    await endsWithin(clock, UNDER_WAY_MS, this.#running ?? Promise.resolve());
    const channel = this.#channel;
    if (channel === undefined) return;
    try {
      const response = await channel.invoke(RequestCode.UNREGISTER_BROKER, this.#names(), null, UNREGISTER_TIMEOUT_MS);
      if (response.code !== ResponseCode.SUCCESS) throw refused(response);
      logger.info(`unregistered from the name server ${this.address}`);
    } catch (error) {
      logger.warn(`cannot unregister from the name server ${this.address}: ${errorText(error)}`);
    }
    this.#channel = undefined;
    channel.close('this broker stops');
  }

  /** Closes the connection without unregistering; the name server notices it. */
  drop(): void {
    this.#closed = true;
    this.#retry?.cancel();
    const channel = this.#channel;
    this.#channel = undefined;
    this.#releaseReplaced();
    channel?.close('this name server is no longer in the list');
  }

  /** Returns the header fields by which a request names this broker. */
  #names(): ExtFields {
    const { brokerAddr, brokerId, brokerName, clusterName } = this.#options.identity;
    return { brokerAddr: this.#listedAddress ?? brokerAddr, brokerId, brokerName, clusterName };
  }

  #workAndWait(): Promise<void> {
    if (this.#closed) return Promise.resolve();
    const done = new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#work();
    return done;
  }

  #work(): void {
    if (this.#running !== undefined) return;
    if (this.#closed) return this.#release(this.#waiting.splice(0));
    this.#retry?.cancel();
    this.#retry = undefined;
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
      // Changes may have arrived after the last check.
      if (this.#waiting.length > 0) this.#work();
    });
  }

  async #run(): Promise<void> {
    while (!this.#closed && (this.#whole !== 'no' || this.#owed.size > 0)) {
      if (this.#options.isWithdrawn()) {
        this.#error = 'this master has withdrawn from the routes';
        if (!this.#isListed) break;
        await this.#withdraw();
        continue;
      }
      const pause = this.#options.pause?.();
      if (pause !== undefined) {
        await pause;
        continue;
      }
      const served = this.#waiting.splice(0);
      try {
        const channel = this.#channel ?? (await this.#connect());
        const { brokerAddr } = this.#options.identity;
        if ((this.#listedAddress ?? brokerAddr) !== brokerAddr) {
          await channel.invoke(RequestCode.UNREGISTER_BROKER, this.#names(), null, UNREGISTER_TIMEOUT_MS);
          this.#whole = 'yes';
          this.#version = undefined;
        }
        this.#listedAddress = brokerAddr;
        this.#isListed = true;
        await this.#step(channel);
        this.#succeeded();
        if (this.#options.assumesDeletions) this.#watchDeletions(channel);
      } catch (error) {
        if (error instanceof WithdrawnError && !this.#channel?.isUnreachable) continue;
        this.#failed(error);
        return this.#release(this.#waiting.splice(0));
      } finally {
        this.#release(served);
      }
    }
    this.#release(this.#waiting.splice(0));
  }

  /** If the request fails, the connection is closed, which also makes the name server forget the broker. */
  async #withdraw(): Promise<void> {
    const channel = this.#channel;
    const fields = { ...this.#names(), gantryLeaseMs: this.#options.leaseMs(), gantryWithdrawn: true };
    this.#isListed = false;
    this.#whole = 'yes';
    this.#version = undefined;
    const sent = channel?.invoke(RequestCode.UNREGISTER_BROKER, fields, null, UNREGISTER_TIMEOUT_MS);
    this.#releaseReplaced();
    if ((await sent?.catch(() => undefined))?.code !== ResponseCode.SUCCESS) channel?.close('this master withdraws');
  }

  #release(waiting: Array<() => void>): void {
    for (const resolve of waiting) resolve();
  }

  async #connect(): Promise<Channel> {
    this.#whole = 'yes';
    const channel = await this.#options.connect(this.address);
    if (this.#closed) {
      channel.close('this broker stops');
      throw new GantryError('CLIENT_STATE', 'the broker stops');
    }
    this.#use(channel);
    return channel;
  }

  #use(channel: Channel): void {
    this.#channel = channel;
    this.#version = undefined;
    this.#connectedAt = this.#options.clock.monotonic();
    channel.onClose(() => this.#connectionEnded(channel));
    channel.onReplaced?.((successor, release) => this.#replaced(channel, successor, release));
  }

  /**
   * Heartbeats take the new connection at once. A registration that is under way is repeated there, or ends on the old
   * one. None is added to it: the silence may be its transfer over a slow link, and each would cause another replacement.
   */
  #replaced(old: Channel, successor: Channel, release: () => void): void {
    if (this.#channel !== old) return release();
    this.#releases.set(old, release);
    this.#changedSince.set(old, new Set(this.#owed));
    this.#use(successor);
    old.onClose(() => {
      this.#releases.delete(old);
      for (const name of this.#changedSince.get(old)!) this.#owed.add(name);
      this.#changedSince.delete(old);
      void this.registerWhole(true);
    });
    if (this.#running === undefined) void this.registerWhole(false);
  }

  #releaseReplaced(): void {
    for (const release of this.#releases.values()) release();
    this.#releases.clear();
  }

  #connectionEnded(channel: Channel): void {
    if (this.#channel !== channel) return;
    this.#channel = undefined;
    this.#whole = 'yes';
    if (this.#closed || this.#running !== undefined) return;
    const { clock, logger } = this.#options;
    logger.warn(`the connection to the name server ${this.address} ended; registering again`);
    // Register again immediately, unless the connection lasted only briefly: the peer may close every connection.
    const lasted = clock.monotonic() - this.#connectedAt;
    this.#retryAfter(lasted < BRIEF_MS ? this.#firstPauseMs() : 0);
  }

  /** Sends one request, possibly after asking for the version. If it succeeds, the changes in it are done. */
  async #step(channel: Channel): Promise<void> {
    const whole = this.#whole;
    const names = [...this.#owed];
    this.#whole = 'no';
    this.#owed.clear();
    try {
      const { assumesDeletions, bodies } = this.#options;
      // A large table is worth sending whole only if much of it has changed.
      const maxNames = bodies.isLarge ? PART_TOPICS : MAX_NAMES;
      if (whole === 'yes' || names.length > maxNames || (whole === 'if changed' && (await this.#isChanged(channel)))) {
        return await this.#registerAll(channel);
      }
      if (whole === 'if changed' && this.#owesPart) await this.#registerPart(channel);
      if (names.length === 0) return;
      if (this.#hasRefusedParts ?? assumesDeletions) return await this.#registerAll(channel);
      const body =
        names.length > MAX_NAMES ? await bodies.many(names, this.#version) : bodies.some(names, this.#version);
      // A body that arrived after the unregistration would bring the broker back.
      if (this.#closed && names.length > MAX_NAMES) return;
      const response = await this.#register(channel, body);
      if (response.code === ResponseCode.SUCCESS) return this.#options.registered(this, response);
      // The name server no longer knows this broker, so the next round sends all topics.
      if (whole !== 'no') throw refused(response);
      this.#whole = 'yes';
    } catch (error) {
      this.#whole = 'yes';
      for (const name of names) this.#owed.add(name);
      throw error;
    }
  }

  async #registerPart(channel: Channel): Promise<void> {
    this.#owesPart = false;
    // A part with a newer version would make the name server look up to date, although it lacks the change.
    const version = this.#options.bodies.dataVersion();
    if (version !== this.#version || !(await this.#takesParts(channel))) return;
    const part = await this.#options.bodies.part(this.#round++);
    if (this.#closed || part.dataVersion !== version) return;
    const response = await this.#register(channel, part);
    if (response.code !== ResponseCode.SUCCESS) throw refused(response);
    this.#options.registered(this, response);
  }

  async #registerAll(channel: Channel): Promise<void> {
    const { bodies } = this.#options;
    let format = this.#options.format();
    if (bodies.isLarge) format = { ...format, partTopics: Math.min(format.partTopics ?? PART_TOPICS, PART_TOPICS) };
    if (format.partTopics !== undefined && !(await this.#takesParts(channel))) {
      format = { ...format, partTopics: undefined };
    }
    let response: RemotingResponse | undefined;
    for (const part of await bodies.whole(format, this.#version)) {
      // A part that arrived after the unregistration would bring the broker back.
      if (this.#closed && response !== undefined) return;
      response = await this.#register(channel, part);
      if (response.code !== ResponseCode.SUCCESS) throw refused(response);
    }
    this.#options.registered(this, response!);
  }

  /**
   * Tells whether a body may hold only some of the topics. A name server with deleteTopicWithBrokerRegistration takes
   * each body for the complete list, and deletes all other topics. Unlike RocketMQ, we ask for that setting.
   */
  async #takesParts(channel: Channel): Promise<boolean> {
    const { assumesDeletions, logger, requestTimeoutMs } = this.#options;
    const { body, code } = await channel.invoke(RequestCode.GET_NAMESRV_CONFIG, null, null, requestTimeoutMs);
    const deletes =
      code === ResponseCode.SUCCESS ? DELETES_TOPICS.test(Buffer.from(body).toString()) : assumesDeletions;
    if (deletes && !this.#hasRefusedParts && this.#options.format().partTopics !== undefined) {
      logger.warn(
        `the name server ${this.address} gets all topics at once despite enableSplitRegistration: with deleteTopicWithBrokerRegistration it would keep only the last part`,
      );
    }
    this.#hasRefusedParts = deletes;
    return !deletes;
  }

  /**
   * Asks after a registration, and is not awaited, because clients look for a topic's route right after creating it. If
   * the name server has just begun to delete, that registration may have cost it the other topics.
   */
  #watchDeletions(channel: Channel): void {
    const tookParts = this.#hasRefusedParts === false;
    this.#takesParts(channel).then(
      (takesParts) => {
        if (tookParts && !takesParts) void this.registerWhole(false);
      },
      // The next registration asks again.
      () => {},
    );
  }

  async #register(channel: Channel, body: RegistrationBody): Promise<RemotingResponse> {
    const { haServerAddr, heartbeatTimeoutMillis, seniority, zone } = this.#options.identity;
    const timeoutMs = heartbeatTimeoutMillis ?? this.#options.leaseMs();
    const gantryTerm = this.#options.term();
    const ext: ExtFields = {
      bodyCrc32: body.crc,
      ...this.#names(),
      compressed: body.compressed,
      enableActingMaster: heartbeatTimeoutMillis !== undefined,
      haServerAddr,
      ...seniority?.fields(this.address),
      ...(gantryTerm === undefined ? {} : { gantryTerm }),
      ...(timeoutMs === undefined ? {} : { heartbeatTimeoutMillis: timeoutMs }),
      ...(zone === undefined ? {} : { [ZONE_NAME]: zone }),
    };
    const response = await channel.invoke(RequestCode.REGISTER_BROKER, ext, body.bytes, this.#options.requestTimeoutMs);
    seniority?.answered(this.address, response);
    this.#version = response.code === ResponseCode.SUCCESS ? body.dataVersion : undefined;
    if (response.code === ResponseCode.SUCCESS && channel === this.#channel) this.#releaseReplaced();
    return response;
  }

  async #isChanged(channel: Channel): Promise<boolean> {
    const ext = this.#names();
    const mine = this.#options.bodies.dataVersion();
    const body = Buffer.from(mine, 'utf8');
    const response = await channel.invoke(RequestCode.QUERY_DATA_VERSION, ext, body, this.#options.requestTimeoutMs);
    if (response.code !== ResponseCode.SUCCESS || response.ext['changed'] !== 'false') return true;
    return response.body.length > 0 && !sameVersion(parseJson(response.body), parseJson(mine));
  }

  #succeeded(): void {
    const { logger } = this.#options;
    if (!this.#everRegistered) logger.info(`registered with the name server ${this.address}`);
    else if (this.#error !== undefined) logger.info(`registered with the name server ${this.address} again`);
    this.#everRegistered = true;
    this.#backOff.succeeded();
    this.#error = undefined;
  }

  #failed(error: unknown): void {
    const text = errorText(error);
    if (this.#closed) return;
    // Logs the first failure and each new reason, not every attempt.
    if (text !== this.#error) {
      this.#options.logger.warn(`cannot register with the name server ${this.address}: ${text}; trying again`);
    }
    this.#error = text;
    const pause = this.#backOff.failed();
    this.#options.failed();
    // A failed connection is retried without back-off. An attempt costs little, and a restarted name server has no
    // route to this broker until one succeeds.
    this.#retryAfter(this.#channel === undefined ? this.#firstPauseMs() : pause);
  }

  #firstPauseMs(): number {
    return withJitter(backOffMs(1, BackOffs.STEADY), this.#options.random);
  }

  #retryAfter(pauseMs: number): void {
    this.#retry?.cancel();
    this.#retry = this.#options.clock.after(pauseMs, () => this.#work());
  }
}

function sameVersion(a: unknown, b: unknown): boolean {
  return ['counter', 'stateVersion', 'timestamp'].every((field) => fieldOf(a, field) === fieldOf(b, field));
}

function fieldOf(value: unknown, field: string): number {
  return typeof value === 'object' && value !== null ? Number((value as Record<string, unknown>)[field] ?? 0) : 0;
}
