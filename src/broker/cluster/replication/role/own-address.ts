// Finds a second way to the log of another broker of the group.
//
// Without brokerIP2, a broker advertises brokerIP1 for replication, whereas RocketMQ advertises the machine's own
// address. In a container, brokerIP1 is often the Docker host, where only the ports for clients are published. So a
// broker that cannot replicate from the advertised address asks its peer for the addresses of the peer's machine.
//
// Such an address may belong to another broker here, as the containers of two Docker hosts have the same addresses. So
// the peer also names a random id of its process, and an address counts only if a request to it gets the same id.
//
// A slave checks that again whenever it reconnects.

import { GantryError, type Random } from '../../../../common/index.ts';
import { addressText, type ExtFields, type Invoke, type Request, splitAddress } from '../../../../remoting/index.ts';
import { PeerBroker } from './peer-broker.ts';

const MAX_HOSTS = 8;

export interface OwnAddressDependencies {
  readonly config: { readonly brokerIP2: string | null };
  readonly random: Random;
  readonly reach: { readonly invoke: Invoke };
}

export class OwnAddresses {
  readonly #deps: OwnAddressDependencies;
  readonly #hosts: () => readonly string[];
  readonly #processId: string;

  /** `hosts` returns the addresses of this machine that are worth a try if brokerIP1 fails. */
  constructor(deps: OwnAddressDependencies, hosts: () => readonly string[]) {
    this.#deps = deps;
    this.#hosts = hosts;
    this.#processId = [1, 2, 3].map(() => deps.random.int(2 ** 30).toString(36)).join('-');
  }

  /** Returns the fields for an answer to EXCHANGE_BROKER_HA_INFO. */
  fieldsFor({ channel, header }: Request): ExtFields {
    if (!header.bool('gantryAskOwnHosts', false) || this.#deps.config.brokerIP2) return {};
    return {
      gantryProcessId: this.#processId,
      gantryOwnHosts: this.#hosts().join(),
      gantryOwnPort: splitAddress(channel.localAddress).port,
    };
  }

  /** Returns another address of the replication port that `peer` advertises as `haAddress`, if one leads to that peer. */
  async find(peer: string, haAddress: string): Promise<string | undefined> {
    const told = await this.#ask(peer);
    const { gantryOwnHosts: hosts, gantryOwnPort: port, gantryProcessId: id } = told;
    if (!hosts || !id || (told['masterHaAddress'] ?? told['gantryHaAddress']) !== haAddress) return undefined;
    const confirm = async (host: string): Promise<string> => {
      const { gantryProcessId } = await this.#ask(addressText(host, Number(port)));
      if (gantryProcessId !== id) throw new GantryError('RESPONSE', `${host} does not lead to ${peer}`);
      return addressText(host, splitAddress(haAddress).port);
    };
    return await Promise.any(hosts.split(',', MAX_HOSTS).map(confirm)).catch(() => undefined);
  }

  /** A broker that does not answer tells nothing. The follower reports that it cannot replicate. */
  async #ask(address: string): Promise<Partial<Record<string, string>>> {
    try {
      const broker = new PeerBroker(this.#deps.reach.invoke, address);
      return (await broker.ask('EXCHANGE_BROKER_HA_INFO', { gantryAskOwnHosts: true })).ext;
    } catch (error) {
      if (!(error instanceof GantryError)) throw error;
      return {};
    }
  }
}
