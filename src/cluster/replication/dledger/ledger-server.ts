// Puts a member of a DLedger group on the network, with its port and one connection to each peer.
//
// DLedger's own `append` and `get` requests are not served.

import type { ReplicaAccess } from '../../../auth/index.ts';
import { parsePeers } from '../../../common/config/index.ts';
import { errorText, type Findings } from '../../../common/index.ts';
import {
  type Channel,
  confirmExit,
  type Network,
  RemotingClient,
  RemotingServer,
  type Request,
  splitAddress,
  WithdrawnError,
} from '../../../remoting/index.ts';
import type { Members } from '../../raft/index.ts';
import { LedgerMember, type MemberOptions } from './ledger-member.ts';
import { LedgerCode, LedgerRequest, type Packet, type Reply } from './protocol.ts';
import { decodePacket, encodePacket } from './wire.ts';

/** A request waits this much longer than gantryDLedgerElectionTimeoutMillis. */
const ANSWER_MARGIN_MS = 1000;
const MAX_PUSH_FACTOR = 16;
const NO_ANSWER: Packet = { code: LedgerCode.NETWORK_ERROR };

export interface LedgerServerOptions extends MemberOptions {
  readonly findings: Findings;
  readonly tls: RemotingServer['tls'];
  readonly access?: ReplicaAccess;
  readonly network?: Network | undefined;
}

export class LedgerServer {
  readonly member: LedgerMember;
  readonly #address: string;
  readonly #peers: Members;
  readonly #server: RemotingServer;
  readonly #client: RemotingClient;
  /**
   * These connections lead to Gantry brokers. That is noted for each connection, since a member can come back as a Java
   * broker.
   */
  readonly #toGantry = new WeakSet<Channel>();
  /** The connection on which each peer's log was compared. Entries stay on it, even if another has replaced it. */
  readonly #streams = new Map<string, Channel>();
  /**
   * The time limit for pushing entries to each peer, as a multiple of the usual limit. It adapts to the time that the
   * peer's link and disk have needed.
   */
  readonly #pushFactors = new Map<string, number>();
  readonly #options: LedgerServerOptions;

  /** @throws GantryError CONFIG_VALUE, STORE_DAMAGED, IO */
  constructor(options: LedgerServerOptions) {
    const { access, store, clock, logger, findings, failStop, network, tls } = options;
    this.#options = options;
    this.#peers = parsePeers(store.config.dLegerPeers ?? '', 'dLegerPeers');
    this.#address = this.#peers[store.config.dLegerSelfId ?? ''] ?? '';
    this.member = new LedgerMember(options, this.#peers, (to, code, packet, done) =>
      this.#send(to, code, packet, done),
    );
    this.#server = new RemotingServer({ clock, logger, findings, failStop, network, tls, admit: access?.admit });
    if (access !== undefined) this.#server.setGuard(access);
    this.#client = new RemotingClient({
      clock,
      logger,
      findings,
      failStop,
      network,
      tls,
      credentials: access?.credentials,
      connectTimeoutMs: 1_000,
    });
    for (const code of Object.values(LedgerRequest)) this.#server.register(code, (request) => this.#receive(request));
    this.#server.onTurnEnd(() => store.endTurn());
    this.#server.onDisconnect((channel) => void this.#disconnected(channel.id));
  }

  /** Listens on this member's port in dLegerPeers. @throws GantryError PORT_TAKEN, ADDRESS */
  async listen(host: string): Promise<void> {
    await this.#server.listen(host, splitAddress(this.#address).port);
  }

  async close(): Promise<void> {
    await this.member.stop();
    await Promise.all([this.#server.close(0), this.#client.close()]);
  }

  async #disconnected(connection: number): Promise<void> {
    const { member } = this;
    const address = this.#peers[member.leaderId ?? ''] ?? '';
    if (await confirmExit(this.#client, this.#options.clock, address, () => member.isLeaderOn(connection))) {
      member.disconnected(connection);
    }
  }

  #receive(request: Request): void {
    const { buffer, bodyStart, bodyEnd, header, code, channel } = request;
    const packet = decodePacket(buffer.subarray(bodyStart, bodyEnd), header.get('gantryPacket'));
    const responder = request.defer();
    this.member.receive(code, packet, channel.id, (answer) => {
      responder.respond(LedgerCode.SUCCESS, null, null, encodePacket(answer, false).body);
    });
  }

  #send(to: string, code: number, packet: Packet, done: Reply): void {
    const address = this.#peers[to]!;
    const stream = code === LedgerRequest.PUSH && packet.type !== 'COMPARE' ? this.#streams.get(to) : undefined;
    const open = stream?.isOpen ? stream : this.#client.channel(address);
    if (open !== undefined) return this.#request(to, open, code, packet, done);
    // The peer may have restarted, so a push fails here, and the logs must be compared again. Any other request is sent
    // once the connection is made.
    const connected = this.#client.connect(address).catch(() => undefined);
    void connected.then((channel) => {
      if (channel === undefined || code === LedgerRequest.PUSH) return done(NO_ANSWER);
      this.#request(to, channel, code, packet, done);
    });
  }

  #request(to: string, channel: Channel, code: number, packet: Packet, done: Reply): void {
    const { ext, body } = encodePacket(packet, this.#toGantry.has(channel));
    const { clock, store } = this.#options;
    if (packet.type === 'COMPARE') this.#streams.set(to, channel);
    const hasEntries = packet.entries !== undefined;
    const factor = hasEntries ? (this.#pushFactors.get(to) ?? 1) : 1;
    const limitMs = factor * (store.config.gantryDLedgerElectionTimeoutMillis + ANSWER_MARGIN_MS);
    const sentAt = clock.monotonic();
    channel.request(code, ext, body, limitMs, (error, response) => {
      if (error instanceof WithdrawnError) return this.#send(to, code, packet, done);
      const share = (clock.monotonic() - sentAt) / limitMs;
      if (hasEntries && share > 1 / 2) this.#pushFactors.set(to, Math.min(MAX_PUSH_FACTOR, 2 * factor));
      else if (packet.type === 'APPEND' && factor > 1 && share < 1 / 8) this.#pushFactors.set(to, factor / 2);
      let answer = NO_ANSWER;
      try {
        if (response?.code === LedgerCode.SUCCESS) {
          answer = decodePacket(response.body);
        } else if (error === undefined && (code === LedgerRequest.HEART_BEAT || code === LedgerRequest.VOTE)) {
          channel.close('it is no DLedger member');
        }
      } catch (fault) {
        channel.close(errorText(fault));
      }
      if (answer.gantry === true) this.#toGantry.add(channel);
      done(answer);
    });
  }
}
