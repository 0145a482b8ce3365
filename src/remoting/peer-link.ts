// Holds a client's connections to one address. Silence does not tell a dead connection from one that crosses a slow link
// or waits for a retransmission. So a silent connection is replaced before it is closed, and a wrong guess costs only a
// socket.
//
//   silent ─► a new connection ─► is answered           it takes the new requests, and the old one finishes its own
//                                 is refused            the process has gone, and the old one is closed
//                                 gets no response      new requests try to connect, and the open ones keep waiting
//                                 opens, but is silent  the peer is slow or paused, and nothing changes
//
// request-table.ts says which requests move to the new connection, and which must not overtake those on the old one.
//
// The original of a repeated request may still arrive. For each request that is marked `repeats`, this is why that is
// harmless:
//
// - a pull: Once the client's heartbeat has arrived on the new connection, a pull on the old one commits nothing. If
//   the dropped answer has reported a reset, the client is told again. RocketMQ's broker does neither: there the offset
//   is outdated until the next commit, and such a reset is lost.
// - a notification: It takes nothing. If it is woken, the next one is woken too.
// - a slave's request for changes: It names its page, so an old one does not disturb the copy.
// - a broker's registration: Gantry's name server refuses it. RocketMQ's takes it, so when the old connection has
//   ended, the broker compares versions and sends the topics that have changed meanwhile once more.
// - a DLedger heartbeat: It carries its term, as Raft requires of every message.
// - queries of routes, settings, data versions and controllers: They change nothing, except that a query of the data
//   version counts as a heartbeat.
//
// - Reads move. Open pulls and queries are repeated on the new connection. A pop is not repeated, since it takes
//   messages away from other consumers.
// - Order holds. Ordered sends, locks and commits wait until the old connection has delivered the earlier requests of
//   that kind, or is closed. A send that has timed out may still be stored later.
// - Registrations hold. The old connection stays until the server has read the heartbeat or registration on the new
//   connection. A broker keeps its first connection to each controller for as long as that works, since RocketMQ's
//   controller starts an election when that connection closes.
//
// A silent connection without open requests is closed after a minute. Each new connection resolves the host name again.
// RocketMQ instead closes a connection at each time-out, which makes all clients of a slow server reconnect. All
// connections also have TCP keep-alive after 15 s, and a server closes a connection on which nothing has arrived for
// `serverChannelMaxIdleTimeSeconds`. The replication of the log has heartbeats of its own.

import type { Socket } from 'node:net';
import { durationText, type Timer } from '../common/index.ts';
import type { SocketChannel } from './channel.ts';
import { PROBE_MS, type SilenceListener } from './link-watch.ts';
import { type Dialer, type Open, openConnection } from './open-connection.ts';
import { requestRow, type Sequence } from './request-table.ts';
import { SuccessorSearch } from './successor-search.ts';

/** On a slow link each successor falls silent in its turn. No more are opened while this many are still finishing. */
const MAX_REPLACED = 3;
/** Replaced connections, and the requests that wait for them, are checked this often. */
const CHECK_INTERVAL_MS = 50;
/** DLedger has codes of its own, which are not in the table of requests. */
const DLEDGER_HEART_BEAT = 51_002;

export interface PeerLinkOptions {
  readonly dialer: Dialer;
  readonly address: string;
  readonly connectTimeoutMs: number;
  createChannel(socket: Socket, listener: SilenceListener): SocketChannel;
  /** Called for each connection before it takes requests. */
  adopted(channel: SocketChannel, isReplacement: boolean): void;
  /** Called when there is neither a connection nor an attempt to open one. */
  ended(): void;
}

interface Replaced {
  readonly atMs: number;
  /** The number of listeners to `Channel.onReplaced` that still need it. */
  holds: number;
}

interface Opening {
  readonly promise: Promise<SocketChannel>;
  resolve(channel: SocketChannel): void;
  /** It is undefined once the attempt has ended. */
  fail: ((reason: string) => void) | undefined;
}

interface Turn {
  readonly sequence: Sequence;
  readonly untilMs: number;
  resolve(): void;
}

export class PeerLink {
  readonly #options: PeerLinkOptions;
  readonly #replaced = new Map<SocketChannel, Replaced>();
  /** The requests that wait for earlier ones on a replaced connection, the oldest first. */
  readonly #turns = new Set<Turn>();
  #current: SocketChannel | undefined;
  /** The opaque of the probe that follows the first requests on the current connection. */
  #greeting: number | undefined;
  #opening: Opening | undefined;
  #search: SuccessorSearch | undefined;
  #checks: Timer | undefined;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
  }

  /** The connection that takes new requests. */
  get channel(): SocketChannel | undefined {
    const channel = this.#current;
    return channel?.isOpen === true && !channel.isUnreachable ? channel : undefined;
  }

  get channels(): SocketChannel[] {
    return [...this.#replaced.keys(), ...(this.#current === undefined ? [] : [this.#current])];
  }

  get connecting(): Promise<SocketChannel> | undefined {
    return this.#opening?.promise;
  }

  /** Opens a connection, or joins the attempt that is under way. @throws GantryError REMOTING_CONNECT or ADDRESS. */
  connect(): Promise<SocketChannel> {
    if (this.#opening !== undefined) return this.#opening.promise;
    const { promise, resolve, reject } = Promise.withResolvers<SocketChannel>();
    const opening: Opening = { promise, resolve, fail: undefined };
    const opened = (channel: SocketChannel): void => {
      opening.fail = undefined;
      this.#adopt(channel);
    };
    const failed = (error: unknown): void => {
      this.#opening = undefined;
      reject(error);
      this.#check();
    };
    this.#opening = opening;
    try {
      opening.fail = this.#open({ opened, failed });
    } catch (error) {
      failed(error);
    }
    return promise;
  }

  /**
   * Returns a promise if a request must wait, because it could overtake one of its sequence. It resolves at `untilMs` at
   * the latest.
   */
  turnOf(sequence: Sequence, untilMs: number): Promise<void> | undefined {
    if (this.#checks === undefined) return undefined;
    if (!this.#isBlocked(sequence) && ![...this.#turns].some((turn) => turn.sequence === sequence)) return undefined;
    return new Promise((resolve) => this.#turns.add({ sequence, untilMs, resolve }));
  }

  destroy(): void {
    this.#endSearch();
    this.#opening?.fail?.('the client is closed');
    for (const channel of this.channels) channel.destroy();
  }

  /** Ends all connections once their output has been sent, and resolves when they have gone. */
  async end(): Promise<void> {
    this.#endSearch();
    const gone = this.channels.map((channel) => {
      channel.end();
      return new Promise<void>((resolve) => channel.onClose(resolve));
    });
    await Promise.all(gone);
  }

  readonly #open: Open = (events) => {
    const { address, connectTimeoutMs, dialer } = this.#options;
    const createChannel = (socket: Socket): SocketChannel => {
      const channel: SocketChannel = this.#options.createChannel(socket, {
        silent: (ms) => this.#silent(channel, ms),
        heard: () => this.#heard(channel),
      });
      return channel;
    };
    return openConnection(dialer, address, { ...events, timeoutMs: connectTimeoutMs, createChannel });
  };

  #silent(channel: SocketChannel, ms: number): void {
    const { requests } = channel;
    const silence = `nothing has arrived for ${durationText(ms)}`;
    // Output that the system has not taken yet is judged by its progress, in the channel's `sweep`.
    const isUnused = requests.pending.size === 0 && channel.unsentBytes === 0;
    if (isUnused && ms >= this.#options.dialer.hub.limits.stallMs) return channel.giveUp(silence);
    if (channel !== this.#current || !channel.isOpen) return;
    this.#search ??= new SuccessorSearch(this.#open, requests.watch!.probeCode, {
      found: (successor) => (this.#mayReplace(channel) ? this.#adopt(successor) : successor.destroy()),
      refused: () => channel.giveUp('it is silent, and a new connection is refused (ECONNREFUSED)'),
      unreachable: () => {
        requests.isUnreachable = true;
        requests.pending.withdraw(isRepeatableOnce);
      },
    });
    this.#search.advance(ms);
  }

  #mayReplace(channel: SocketChannel): boolean {
    return channel.isUnreachable || this.#replaced.size < MAX_REPLACED;
  }

  #heard(channel: SocketChannel): void {
    channel.requests.isUnreachable = false;
    if (channel === this.#current) this.#settleOn(channel);
  }

  /** Ends all attempts to connect. Those who wait for one get `channel`. */
  #settleOn(channel: SocketChannel): void {
    const opening = this.#opening;
    this.#opening = undefined;
    this.#endSearch();
    opening?.resolve(channel);
    opening?.fail?.('it is no longer needed');
  }

  #endSearch(): void {
    this.#search?.stop();
    this.#search = undefined;
  }

  #adopt(channel: SocketChannel): void {
    const old = this.#current?.isOpen === true ? this.#current : undefined;
    this.#current = channel;
    this.#greeting = undefined;
    this.#settleOn(channel);
    channel.onClose(() => this.#closed(channel));
    this.#options.adopted(channel, old !== undefined);
    if (old !== undefined) this.#retire(old, channel);
  }

  #retire(old: SocketChannel, successor: SocketChannel): void {
    const { clock, logger } = this.#options.dialer.hub;
    const { requests } = old;
    const { probeCode } = requests.watch!;
    const replaced: Replaced = { atMs: clock.monotonic(), holds: 0 };
    logger.info(`the connection to ${this.#options.address} is silent, so new requests take another`);
    this.#replaced.set(old, replaced);
    this.#checks ??= clock.every(CHECK_INTERVAL_MS, () => this.#check());
    // The answer to this probe shows that the one-way requests before it have arrived.
    requests.probe(probeCode);
    for (const listener of requests.replacedListeners.splice(0)) {
      replaced.holds++;
      listener(successor, () => replaced.holds--);
    }
    this.#greeting = successor.requests.probe(probeCode);
    const mayBeSlowLink = this.#replaced.size > 1 && !old.isUnreachable && !requests.pending.hasCarriedLong;
    requests.pending.withdraw(mayBeSlowLink ? isRepeatable : isRepeatableOnce);
  }

  #closed(channel: SocketChannel): void {
    this.#replaced.delete(channel);
    if (channel === this.#current) {
      this.#current = undefined;
      this.#greeting = undefined;
      this.#endSearch();
    }
    this.#check();
  }

  #check(): void {
    const now = this.#options.dialer.hub.clock.monotonic();
    // A server drops a client from its groups with its last connection, so it must first have read the heartbeat on the
    // new one. RocketMQ may handle that after the probe, in another thread, and gets a moment for it.
    const isGreeted = this.#greeting === undefined || this.#current!.requests.pending.hasArrived(this.#greeting);
    for (const [channel, { atMs, holds }] of this.#replaced) {
      const isNeeded = holds > 0 || channel.inFlight > 0 || channel.requests.hasUnfinished;
      if (!isNeeded && isGreeted && now - atMs >= PROBE_MS) channel.giveUp('another has replaced it');
    }
    const blocked = new Map<Sequence, boolean>();
    for (const turn of this.#turns) {
      const isBlocked = blocked.getOrInsertComputed(turn.sequence, () => this.#isBlocked(turn.sequence));
      if (isBlocked && now < turn.untilMs) continue;
      this.#turns.delete(turn);
      turn.resolve();
    }
    if (this.#replaced.size > 0) return;
    this.#checks?.cancel();
    this.#checks = undefined;
    if (this.#current === undefined && this.#opening === undefined) this.#options.ended();
  }

  #isBlocked(sequence: Sequence): boolean {
    return [...this.#replaced.keys()].some((channel) => channel.isOpen && channel.requests.isUnderWay(sequence));
  }
}

function isRepeatable(code: number): boolean {
  return requestRow(code).repeats === 'always' || code === DLEDGER_HEART_BEAT;
}

function isRepeatableOnce(code: number): boolean {
  return isRepeatable(code) || requestRow(code).repeats === 'once';
}
