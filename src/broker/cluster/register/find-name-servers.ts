// Turns the broker's settings into its list of name servers, and keeps the list in step when they change.
//
// A DNS name that has IPv4 and IPv6 addresses is used by its IPv4 addresses.
//
// DNS names and address servers are queried again every 2 minutes (`updateNameServerAddrPeriod` on a broker), or every
// `fetchNamesrvAddrInterval` (10 s) with `fetchNamesrvAddrByAddressServer`. After a failure, the next look-up comes in
// 5 s, or in 1 s while no name server is known.
//
// A broker starts even if it finds no name server, and keeps trying. Its startup message then says `but no name server
// knows this broker` and gives the reason, which `--json` has in `whyUnregistered`. A client that knows no name server
// fails its calls with `REMOTING_CONNECT` and the reason.
//
// Unlike RocketMQ, a broker ignores `ROCKETMQ_ZONE_MODE`, since it must find its replicas and the other brokers of a
// topic in every zone. The commands that examine or change a cluster ignore it too, such as `gantry doctor`.

import { addressServerUrl, lookupOf, splitEntries } from '../../../common/index.ts';
import { type LookupNetwork, NameServerList } from '../../../remoting/discovery/index.ts';
import type { BrokerContext } from '../../broker-context.ts';

export type FindNameServersDependencies = Pick<
  BrokerContext,
  'config' | 'logger' | 'peerClock' | 'settings' | 'findings'
>;

const FINDING = 'no-name-server';

/**
 * Returns the list without having looked anything up. `given` is used until a request changes namesrvAddr. `hasOwn`
 * says that the broker also registers with a name server in its own process, and so needs no other.
 */
export function findNameServers(
  deps: FindNameServersDependencies,
  options: { given: string; hasOwn: boolean; network: LookupNetwork | undefined },
): NameServerList {
  const { config, logger, findings, peerClock, settings } = deps;
  let named = splitEntries(options.given);
  const entries = (): string[] => nameServerEntries(config, named);
  const list = new NameServerList(entries(), {
    clock: peerClock,
    logger,
    findings,
    network: options.network,
    periodMs: () => (named.length === 0 ? config.fetchNamesrvAddrInterval : config.updateNameServerAddrPeriod),
  });
  settings.onChange(['namesrvAddr'], () => {
    named = splitEntries(String(settings.value('namesrvAddr') ?? ''));
  });
  settings.onChange(['namesrvAddr', 'fetchNameSrvAddrByDnsLookup'], () => {
    void list.replace(entries());
    if (entries().length > 0 || options.hasOwn) return findings.clear(FINDING);
    findings.raise({
      id: FINDING,
      severity: 'error',
      text: 'The setting namesrvAddr has been emptied, so clients cannot find this broker.',
      advice: 'Set it again with "gantry config set namesrvAddr HOST:PORT -b BROKER".',
    });
  });
  return list;
}

/** Returns what is looked up to find the name servers. */
export function nameServerEntries(config: BrokerContext['config'], named: string[]): string[] {
  // As in RocketMQ, the address server is asked only if no name server is named.
  if (named.length === 0 && config.fetchNamesrvAddrByAddressServer) {
    return [addressServerUrl(config.rmqAddressServerDomain, config.rmqAddressServerSubGroup)];
  }
  return config.fetchNameSrvAddrByDnsLookup ? named.map(asDnsName) : named;
}

/** An entry that can't be a DNS name, such as an IPv6 address, stays as it is. */
function asDnsName(entry: string): string {
  return lookupOf(`dns://${entry}`) === undefined ? entry : `dns://${entry}`;
}
