// Knows the IP addresses of the other members of a group. They admit a peer that can give no other proof.
//
// Under access control, the ports for replicas admit these addresses:
// - on `haListenPort`, those that a name server lists for the other brokers of the group;
// - on DLedger's port, those of the other members in `dLegerPeers`;
// - on both, an address from which a slave is logged in on the broker's main port, as a Java slave with inner
//   credentials is.

import { isIP } from 'node:net';
import { type Clock, endsWithin } from '../common/index.ts';
import { type LookupNetwork, nodeLookupNetwork } from '../remoting/discovery/index.ts';
import { addressMatcher, isAddressRange, splitAddress } from '../remoting/index.ts';

export interface MemberSources {
  /** The places that know members, such as name servers. */
  sources(): readonly string[];
  /** Returns each member that a source knows, as host:port. If it rejects, its last answer stays in force. */
  membersAt(source: string): Promise<readonly string[]>;
}

/** A connection waits at most this long for the sources. A later answer counts for the next connection. */
const LOOKUP_MS = 500;

export class MemberAddresses {
  readonly #members: MemberSources;
  readonly #clock: Clock;
  readonly #network: LookupNetwork;
  readonly #known = new Map<string, (ip: string) => boolean>();
  /** Each source is asked one question at a time, however many peers connect. */
  readonly #lookups = new Map<string, Promise<void>>();

  constructor(members: MemberSources, deps: { clock: Clock; lookupNetwork?: LookupNetwork | undefined }) {
    this.#members = members;
    this.#clock = deps.clock;
    this.#network = deps.lookupNetwork ?? nodeLookupNetwork;
  }

  /** Looks the members up in the background. */
  refresh(): void {
    this.#lookUp();
  }

  /** Answers from what is known, and looks the members up again for the next question. */
  has(ip: string): boolean {
    this.refresh();
    return this.#isKnown(ip);
  }

  /** Looks the members up first. It never rejects. */
  async find(ip: string): Promise<boolean> {
    await endsWithin(this.#clock, LOOKUP_MS, Promise.all(this.#lookUp()));
    return this.#isKnown(ip);
  }

  #isKnown(ip: string): boolean {
    return [...this.#known.values()].some((matches) => matches(ip));
  }

  #lookUp(): Array<Promise<void>> {
    const sources = this.#members.sources();
    for (const source of this.#known.keys()) if (!sources.includes(source)) this.#known.delete(source);
    return sources.map((source) => {
      const lookup = this.#lookups.get(source) ?? this.#ask(source).finally(() => this.#lookups.delete(source));
      this.#lookups.set(source, lookup);
      return lookup;
    });
  }

  async #ask(source: string): Promise<void> {
    try {
      const hosts = (await this.#members.membersAt(source)).map((address) => splitAddress(address).host);
      // One member whose name has no address must not keep the others out.
      const ips = await Promise.all(
        hosts.map(async (host) => (isIP(host) === 0 ? await this.#network.resolve(host).catch(() => []) : [host])),
      );
      this.#known.set(source, addressMatcher(ips.flat().filter(isAddressRange)));
    } catch {
      // The registration reports a name server that does not answer.
    }
  }
}

/** Returns the sources of a group whose members are listed in the settings, by their ids. */
export function listedMembers(peers: Readonly<Record<string, string>>, selfId: string): MemberSources {
  const others = Object.entries(peers).flatMap(([id, address]) => (id === selfId ? [] : address));
  return { sources: () => others, membersAt: async (address) => [address] };
}
