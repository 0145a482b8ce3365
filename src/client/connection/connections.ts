// Holds the connections of one client. RemotingClient opens and reopens them. This class treats a connection as ready
// only after the client has sent its first heartbeat on it, because a broker must hear of a consumer group before it is
// asked for messages.

import { type Clock, checkArgument, GantryError, is } from '../../common/index.ts';
import {
  type Channel,
  type ExtFields,
  type RemotingClient,
  type RemotingResponse,
  sequenceOf,
} from '../../remoting/index.ts';
import { isNetworkError } from './client-errors.ts';

/**
 * A request fails at once if its connection has had more unsent bytes than this for longer than the request's time-out,
 * and at least for MIN_BEHIND_MS.
 */
const MAX_UNSENT_BYTES = 32 * 1024 * 1024;
const MIN_BEHIND_MS = 3000;

/** The owner of the connections gets these events. */
export interface ConnectionEvents {
  /** Called for a new connection, before anything else is sent over it. It must not reject. */
  connected(address: string, channel: Channel, isReplacement: boolean): Promise<void>;
  /** Called when an address cannot be connected to, or has not answered a request. */
  failed(address: string): void;
}

/** A connection that is being made, or whose first heartbeat is under way. All callers share the promise. */
interface Opening {
  readonly ready: Promise<Channel>;
  giveUp(error: GantryError): void;
}

/** One connection per address, made when it is first needed and again after it was lost. */
export class Connections {
  readonly #remoting: RemotingClient;
  readonly #clock: Clock;
  readonly #events: ConnectionEvents;
  /** Each promise resolves when `events.connected` has finished with its connection. */
  readonly #turns = new WeakMap<Channel, Promise<void>>();
  readonly #ready = new WeakSet<Channel>();
  readonly #opening = new Map<string, Opening>();
  /** The time at which a connection was first seen with more than MAX_UNSENT_BYTES. */
  readonly #behindSince = new WeakMap<Channel, number>();
  /**
   * The number of open requests by address. An entry whose count has dropped to 0 stays until `takeUsed` has reported
   * it.
   */
  readonly #requests = new Map<string, number>();
  /** The callers of `watch`, whose requests go over other connections. Each counts as an open request. */
  readonly #others = new Set<{ address: string; abandoned(): void }>();
  #closed = false;

  constructor(remoting: RemotingClient, clock: Clock, events: ConnectionEvents) {
    this.#remoting = remoting;
    this.#clock = clock;
    this.#events = events;
    remoting.onConnect((address, channel) =>
      this.#turns.set(channel, events.connected(address, channel, remoting.isReplacement(channel))),
    );
  }

  /** Returns the connection to an address. @throws GantryError REMOTING_CONNECT, or CLIENT_STATE after `close`. */
  get(address: string): Promise<Channel> {
    if (this.#closed) return Promise.reject(new GantryError('CLIENT_STATE', 'the client is closed'));
    const channel = this.#remoting.channel(address);
    if (channel !== undefined && this.#ready.has(channel)) return Promise.resolve(channel);
    return (this.#opening.get(address) ?? this.#open(address)).ready;
  }

  /** Returns whether there is a connection. */
  has(address: string): boolean {
    return this.#remoting.channel(address) !== undefined;
  }

  /**
   * Sends a request and waits for the answer, whatever its code. With `mayOvertake`, it does not wait for earlier
   * requests on a connection that was replaced.
   * @throws GantryError REMOTING_CONNECT, REMOTING_TIMEOUT, REMOTING_CLOSED, CLIENT_STATE
   */
  async invoke(
    address: string,
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    timeoutMs: number,
    mayOvertake = false,
  ): Promise<RemotingResponse> {
    checkBody(body);
    const deadline = this.#clock.monotonic() + timeoutMs;
    this.#count(address, 1);
    try {
      this.#checkRoom(address, await this.get(address), timeoutMs);
      const left = deadline - this.#clock.monotonic();
      if (left <= 0) {
        throw new GantryError('REMOTING_TIMEOUT', `no connection to ${address} within ${Math.round(timeoutMs)} ms`);
      }
      const sequence = mayOvertake ? undefined : sequenceOf(code);
      return await this.#remoting.invokeInSequence(sequence, address, code, ext, body, Math.ceil(left));
    } catch (error) {
      if (isNetworkError(error)) this.#events.failed(address);
      throw error;
    } finally {
      this.#count(address, -1);
    }
  }

  /** Sends a request that is not answered. @throws GantryError REMOTING_CONNECT, REMOTING_TIMEOUT, CLIENT_STATE */
  async sendOneway(
    address: string,
    code: number,
    ext: ExtFields | null,
    body: Uint8Array | null,
    mayOvertake = false,
  ): Promise<void> {
    checkBody(body);
    this.#count(address, 0);
    this.#checkRoom(address, await this.get(address));
    await this.#remoting.sendInSequence(mayOvertake ? undefined : sequenceOf(code), address, code, ext, body);
  }

  /**
   * Marks an address as in use until the returned function is called. If `abandon` is called for that address in the
   * meantime, the callback `abandoned` runs.
   */
  watch(address: string, abandoned: () => void): () => void {
    const other = { address, abandoned };
    this.#others.add(other);
    return () => void this.#others.delete(other);
  }

  /** Returns the addresses that have open requests, or have had a request since the last call. */
  takeUsed(): string[] {
    const used = new Set(this.#requests.keys());
    for (const { address } of this.#others) used.add(address);
    for (const [address, open] of this.#requests) if (open === 0) this.#requests.delete(address);
    return [...used];
  }

  /** Fails all requests that wait for this address. A former master whose process is paused would never answer them. */
  abandon(address: string, reason: string): void {
    this.#opening.get(address)?.giveUp(new GantryError('REMOTING_CONNECT', `cannot use ${address}: ${reason}`));
    for (const channel of this.#remoting.channelsTo(address)) channel.close(reason);
    for (const other of [...this.#others]) if (other.address === address) other.abandoned();
  }

  /** Closes all connections once their output has been sent. No new connections are opened afterwards. */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#remoting.close();
  }

  /** Makes `close` end now. */
  destroy(): void {
    this.#remoting.destroy();
  }

  #open(address: string): Opening {
    let giveUp: Opening['giveUp'] | undefined;
    const made = new Promise<Channel>((resolve, reject) => {
      giveUp = reject;
      this.#connect(address).then(resolve, reject);
    });
    const opening = { ready: made.finally(() => this.#opening.delete(address)), giveUp: giveUp! };
    this.#opening.set(address, opening);
    return opening;
  }

  async #connect(address: string): Promise<Channel> {
    let channel: Channel;
    try {
      channel = await this.#remoting.connect(address);
    } catch (error) {
      this.#events.failed(address);
      throw error;
    }
    await this.#turns.get(channel);
    this.#ready.add(channel);
    return channel;
  }

  #count(address: string, change: number): void {
    this.#requests.set(address, (this.#requests.get(address) ?? 0) + change);
  }

  /**
   * Throws if too much output waits for the peer. A time-out alone does not bound the memory, because a request's bytes
   * stay in the socket's queue until the peer takes them.
   */
  #checkRoom(address: string, channel: Channel, timeoutMs = 0): void {
    if (channel.unsentBytes <= MAX_UNSENT_BYTES) {
      this.#behindSince.delete(channel);
      return;
    }
    const now = this.#clock.monotonic();
    const since = this.#behindSince.get(channel);
    if (since === undefined) this.#behindSince.set(channel, now);
    else if (now - since > Math.max(MIN_BEHIND_MS, timeoutMs)) {
      const mib = Math.round(channel.unsentBytes / 1024 / 1024);
      throw new GantryError('REMOTING_TIMEOUT', `${address} has yet to take ${mib} MiB of earlier requests`);
    }
  }
}

/** Anything but bytes would leave half a frame in the connection's output, and so break all later requests. */
function checkBody(body: Uint8Array | null): void {
  if (body !== null && body !== undefined) checkArgument('the body of a request', body, is.bytes);
}
