// Sends a broker's requests to its controllers. Heartbeats go to all of them, everything else to their leader.

import { endsWithin, errorText, GantryError, splitEntries, systemLookup, within } from '../../../../common/index.ts';
import {
  addressText,
  type Channel,
  type ExtFields,
  type RemotingClient,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../../../remoting/index.ts';
import { refused } from '../../../base/name-servers.ts';
import type { Member } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'peerClock'> & { readonly role: Pick<Member['role'], 'electors'> };

const TIMEOUT_MS = 3000;
/** While an answer is overdue, the controllers are asked for their leader after each pause of this length. */
const OVERDUE_MS = 250;

export class ControllerClient {
  readonly #deps: Dependencies;
  readonly #client: RemotingClient;
  /**
   * The oldest open connection to each controller. RocketMQ's controller elects another master when that one closes, so
   * it is kept after a replacement, and gets the heartbeats too.
   */
  readonly #oldest = new Map<string, Channel>();
  /** The controllers that have answered the last question for their leader, and know none. */
  readonly #leaderless = new Set<string>();
  #groupSize = 0;
  #heartbeats = 0;
  #addresses: readonly string[] = [];
  #leader: string | undefined;
  #leaderUntil = 0;
  /** When the first of the requests began that have all failed since the leader last answered. */
  #lostSince: number | undefined;
  #answeredAt = 0;
  #closed = false;

  constructor(deps: Dependencies, client: RemotingClient) {
    this.#deps = deps;
    this.#client = client;
  }

  /**
   * For how many ms no leader has answered, although it was asked. It is 0 while a majority of the controllers answers
   * that there is none, as with full disks, since nothing is then elected behind this broker's back.
   */
  get lostMs(): number {
    if (2 * this.#addresses.filter((address) => this.#leaderless.has(address)).length > this.#groupSize) return 0;
    return this.#lostSince === undefined ? 0 : this.#deps.peerClock.monotonic() - this.#lostSince;
  }

  /** The controllers, as they were last looked up. */
  get addresses(): readonly string[] {
    return this.#addresses;
  }

  /** Returns the leader's answer, whatever its code. @throws GantryError if no leader answers. */
  async invoke(code: number, ext: ExtFields, body: Uint8Array | null = null): Promise<RemotingResponse> {
    const { config, peerClock } = this.#deps;
    const beganAt = peerClock.monotonic();
    try {
      const leader = (peerClock.monotonic() < this.#leaderUntil && this.#leader) || (await this.#findLeader());
      const header = {
        clusterName: config.brokerClusterName,
        brokerName: config.brokerName,
        invokeTime: peerClock.now(),
        ...ext,
      };
      const sent = this.#send(leader, code, header, body);
      const successor = await this.#leaderWhileAwaiting(sent, leader);
      if (successor !== undefined) {
        throw new GantryError('REMOTING_TIMEOUT', `${leader} is silent, and ${successor} leads`);
      }
      const response = await sent;
      if (response.code === ResponseCode.CONTROLLER_NOT_LEADER) throw refused(response, `${leader}: `);
      this.noteContact();
      return response;
    } catch (error) {
      this.#lostSince ??= Math.max(beganAt, this.#answeredAt);
      this.#leader = undefined;
      throw error;
    }
  }

  /** Notes that a leading controller has answered, or has announced an election. */
  noteContact(): void {
    this.#lostSince = undefined;
    this.#answeredAt = this.#deps.peerClock.monotonic();
  }

  /** Works like `invoke`, but throws if the answer is a refusal. */
  async ask(code: number, ext: ExtFields = {}): Promise<RemotingResponse> {
    const response = await this.invoke(code, ext);
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `request ${code} is refused: `);
    return response;
  }

  heartbeat(fields: ExtFields): void {
    const header = { ...fields, gantrySequence: ++this.#heartbeats };
    for (const address of this.#addresses) {
      // The failure is ignored here. Requests that need an answer report a controller that is down.
      this.#heartbeatTo(address, header).catch(() => {});
    }
  }

  async #heartbeatTo(address: string, header: ExtFields): Promise<void> {
    const channel = await this.#client.connect(address);
    channel.sendOneway(RequestCode.BROKER_HEARTBEAT, header);
    const oldest = this.#oldest.get(address);
    if (oldest?.isOpen !== true) {
      this.#oldest.set(address, channel);
      // It is never released.
      channel.onReplaced?.(() => {});
    } else if (oldest !== channel) oldest.sendOneway(RequestCode.BROKER_HEARTBEAT, header);
  }

  /** Calls `fn` whenever a silent connection to a controller has been replaced. */
  onReplaced(fn: () => void): void {
    this.#client.onConnect((address, channel) => {
      if (!this.#closed && this.#addresses.includes(address) && this.#client.isReplacement(channel)) fn();
    });
  }

  /** Closes the connections that carry the heartbeats. The controller then finds the port closed, and elects at once. */
  close(): void {
    this.#closed = true;
    for (const address of this.#addresses) {
      for (const channel of this.#client.channelsTo(address)) channel.close('this broker stops');
    }
  }

  async #send(address: string, code: number, ext: ExtFields, body: Uint8Array | null): Promise<RemotingResponse> {
    if (this.#closed) throw new GantryError('CLIENT_STATE', 'the broker stops');
    return await this.#client.invoke(address, code, ext, body, TIMEOUT_MS);
  }

  async #findLeader(): Promise<string> {
    const { config, peerClock } = this.#deps;
    this.#addresses = await this.#configured();
    const first = this.#askForLeader();
    this.#leader = (await this.#leaderWhileAwaiting(first)) ?? (await first);
    this.#leaderUntil = peerClock.monotonic() + config.syncControllerMetadataPeriod;
    return this.#leader;
  }

  /**
   * Returns a leader other than `known` that appears before `awaited` ends, or else undefined. A controller whose machine
   * has vanished leaves each request open until its time-out, while the others elect a successor.
   */
  async #leaderWhileAwaiting(awaited: Promise<unknown>, known?: string): Promise<string | undefined> {
    const { peerClock } = this.#deps;
    const ended = awaited.then(none, none);
    while (!(await endsWithin(peerClock, OVERDUE_MS, ended))) {
      const found = Promise.race([this.#askForLeader().catch(none), ended]);
      const leader = await within(peerClock, OVERDUE_MS, found, undefined);
      // The address that a follower names may be another spelling of the known one.
      const isOther = known === undefined || [known, leader].every((one) => this.#addresses.includes(one ?? ''));
      if (leader !== undefined && leader !== known && isOther) return leader;
    }
    return undefined;
  }

  /** A follower may still name a leader that is gone. So its word counts only for a controller that is not asked itself. */
  #askForLeader(): Promise<string> {
    const addresses = this.#addresses;
    const questions = addresses.map(async (address) => {
      const asked = this.#send(address, RequestCode.CONTROLLER_GET_METADATA_INFO, {}, null);
      const { ext } = await asked.finally(() => this.#leaderless.delete(address));
      // The controllers' own list, of entries such as n0:host:port, is the same however a broker spells their addresses.
      const peers = splitEntries(ext['peers'] ?? '').map((peer) => peer.slice(peer.indexOf(':') + 1));
      this.#deps.role.electors = [...new Set([...peers, ...this.#addresses])];
      this.#groupSize = Math.max(peers.length, addresses.length);
      if (ext['isLeader'] === 'true') return address;
      const named = ext['controllerLeaderAddress'];
      if (named && !addresses.includes(named)) return named;
      if (!named) this.#leaderless.add(address);
      throw new GantryError('RESPONSE', named ? `${address} follows ${named}` : `${address} knows no leader`);
    });
    return Promise.any(questions).catch(({ errors }: AggregateError) => {
      throw new GantryError('REMOTING_CONNECT', errors.map((error) => errorText(error)).join('; '));
    });
  }

  async #configured(): Promise<string[]> {
    const { controllerAddr, fetchControllerAddrByDnsLookup } = this.#deps.config;
    if (!fetchControllerAddrByDnsLookup) return splitEntries(controllerAddr);
    const colon = controllerAddr.lastIndexOf(':');
    const found = await systemLookup.addresses(controllerAddr.slice(0, colon));
    return found.map(({ address }) => addressText(address, Number(controllerAddr.slice(colon + 1))));
  }
}

function none(): undefined {
  return undefined;
}
