// Holds all clients by id. A client is forgotten after `channelExpiredTimeout` of silence. RocketMQ calls this
// GrpcChannelManager.

import { type Clock, InTurns, type Logger, type Timer, TimeSlice } from '../../common/index.ts';
import type { Brokers } from '../brokers/brokers.ts';
import { Code } from '../protocol/codes.ts';
import { ProxyError } from '../protocol/proxy-error.ts';
import type { ProxyConfig } from '../proxy-config.ts';
import { callerOf, clientIdOf } from '../transport/caller.ts';
import type { GrpcCall } from '../transport/grpc-call.ts';
import { ClientSession } from './client-session.ts';

const SWEEP_MS = 5_000;
/** A client without a connection stays in its groups for this long. Clients send a heartbeat every ten seconds. */
const CUT_OFF_MS = 15_000;
/** The number of sessions is limited, because a client can make up any number of ids. */
const MAX_SESSIONS = 100_000;

export type ClientsDependencies = { brokers: Brokers; config: ProxyConfig; clock: Clock; logger: Logger };

export class ClientSessions {
  readonly #deps: ClientsDependencies;
  readonly #sessions = new Map<string, ClientSession>();
  readonly #sweeper: Timer;
  readonly #sweeping: InTurns;
  readonly #gone: (session: ClientSession) => unknown;

  /** `gone` is called for each client that has signed off or is presumed gone. */
  constructor(deps: ClientsDependencies, gone: (session: ClientSession) => unknown) {
    this.#gone = gone;
    this.#deps = deps;
    this.#sweeping = new InTurns(deps.clock);
    this.#sweeper = deps.clock.every(SWEEP_MS, () => this.#sweeping.isBusy || this.#sweeping.run(this.#sweep()));
  }

  /**
   * Returns the client's session, which begins with its first call. Under access control each user has sessions of
   * its own, or one could take over the stream of another by using its client id.
   * @throws ProxyError CLIENT_ID_REQUIRED, TOO_MANY_REQUESTS
   */
  of(call: GrpcCall, username?: string): ClientSession {
    const clientId = clientIdOf(call);
    const key = keyOf(clientId, username);
    let session = this.#sessions.get(key);
    if (session === undefined) {
      if (this.#sessions.size >= MAX_SESSIONS) throw new ProxyError(Code.TOO_MANY_REQUESTS, 'too many clients');
      const answerMs = this.#deps.config.grpcProxyRelayRequestTimeoutInSeconds * 1000;
      session = new ClientSession(
        clientId,
        { ...callerOf(call), username },
        this.#deps.brokers,
        this.#deps.clock,
        answerMs,
      );
      this.#sessions.set(key, session);
    }
    session.heard();
    return session;
  }

  /** Ends a session, because the client has signed off or is presumed gone. */
  end(session: ClientSession): void {
    const key = keyOf(session.clientId, session.username);
    if (this.#sessions.get(key) !== session) return;
    this.#sessions.delete(key);
    // Closing the link fails its open requests, and `gone` may need the answer to a renewal.
    void Promise.resolve(this.#gone(session)).then(() => session.close());
  }

  async close(): Promise<void> {
    this.#sweeper.cancel();
    const slice = new TimeSlice(this.#deps.clock);
    for (const [key, session] of this.#sessions) {
      this.#sessions.delete(key);
      session.close();
      if (slice.step()) await slice.next();
    }
  }

  *#sweep(): Generator<void, void> {
    for (const session of this.#sessions.values()) {
      if (session.isCutOff && session.silentMs >= CUT_OFF_MS) session.link.leave();
      if (session.silentMs >= this.#deps.config.channelExpiredTimeout) this.#expire(session);
      yield;
    }
  }

  #expire(session: ClientSession): void {
    this.#deps.logger.info(`the gRPC client ${session.clientId} is gone: nothing was heard of it`, {
      peer: session.remoteAddress,
    });
    // A Java client may reopen its stream while shutting down. It then waits until we end that stream.
    session.endStream();
    this.end(session);
  }
}

/** A header can't hold a line break, so no two pairs have the same key. */
function keyOf(clientId: string, username: string | undefined): string {
  return username === undefined ? clientId : `${clientId}\n${username}`;
}
