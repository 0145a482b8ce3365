// Sends a broker's requests to its controllers. Heartbeats go to all of them, everything else to their leader.

import { errorText, GantryError, splitEntries, systemLookup } from '../../../common/index.ts';
import {
  addressText,
  type ExtFields,
  type RemotingClient,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../../remoting/index.ts';
import { refused } from '../../name-servers.ts';
import type { Member } from './member.ts';

type Dependencies = Pick<Member, 'config' | 'peerClock'>;

const TIMEOUT_MS = 3000;

export class ControllerClient {
  readonly #deps: Dependencies;
  readonly #client: RemotingClient;
  #addresses: readonly string[] = [];
  #leader: string | undefined;
  #leaderUntil = 0;
  #closed = false;

  constructor(deps: Dependencies, client: RemotingClient) {
    this.#deps = deps;
    this.#client = client;
  }

  /** Returns the leader's answer, whatever its code. @throws GantryError if no leader answers. */
  async invoke(code: number, ext: ExtFields, body: Uint8Array | null = null): Promise<RemotingResponse> {
    const { config, peerClock } = this.#deps;
    try {
      const leader = (peerClock.monotonic() < this.#leaderUntil && this.#leader) || (await this.#findLeader());
      const header = {
        clusterName: config.brokerClusterName,
        brokerName: config.brokerName,
        invokeTime: peerClock.now(),
        ...ext,
      };
      const response = await this.#send(leader, code, header, body);
      if (response.code === ResponseCode.CONTROLLER_NOT_LEADER) throw refused(response, `${leader}: `);
      return response;
    } catch (error) {
      this.#leader = undefined;
      throw error;
    }
  }

  /** Works like `invoke`, but throws if the answer is a refusal. */
  async ask(code: number, ext: ExtFields = {}): Promise<RemotingResponse> {
    const response = await this.invoke(code, ext);
    if (response.code !== ResponseCode.SUCCESS) throw refused(response, `request ${code} is refused: `);
    return response;
  }

  heartbeat(header: ExtFields): void {
    for (const address of this.#addresses) {
      // The failure is ignored here. Requests that need an answer report a controller that is down.
      this.#client.invokeOneway(address, RequestCode.BROKER_HEARTBEAT, header, null).catch(() => {});
    }
  }

  /** Closes the connections that carry the heartbeats, which makes the controller elect another master immediately. */
  close(): void {
    this.#closed = true;
    for (const address of this.#addresses) this.#client.channel(address)?.close('this broker stops');
  }

  async #send(address: string, code: number, ext: ExtFields, body: Uint8Array | null): Promise<RemotingResponse> {
    if (this.#closed) throw new GantryError('CLIENT_STATE', 'the broker stops');
    return await this.#client.invoke(address, code, ext, body, TIMEOUT_MS);
  }

  async #findLeader(): Promise<string> {
    const { config, peerClock } = this.#deps;
    this.#addresses = await this.#configured();
    const questions = this.#addresses.map(async (address) => {
      const { ext } = await this.#send(address, RequestCode.CONTROLLER_GET_METADATA_INFO, {}, null);
      const leader = ext['isLeader'] === 'true' ? address : ext['controllerLeaderAddress'];
      if (!leader) throw new GantryError('RESPONSE', `${address} knows no leader`);
      return leader;
    });
    this.#leader = await Promise.any(questions).catch(({ errors }: AggregateError) => {
      throw new GantryError('REMOTING_CONNECT', errors.map((error) => errorText(error)).join('; '));
    });
    this.#leaderUntil = peerClock.monotonic() + config.syncControllerMetadataPeriod;
    return this.#leader;
  }

  async #configured(): Promise<string[]> {
    const { controllerAddr, fetchControllerAddrByDnsLookup } = this.#deps.config;
    if (!fetchControllerAddrByDnsLookup) return splitEntries(controllerAddr);
    const colon = controllerAddr.lastIndexOf(':');
    const found = await systemLookup.addresses(controllerAddr.slice(0, colon));
    return found.map(({ address }) => addressText(address, Number(controllerAddr.slice(colon + 1))));
  }
}
