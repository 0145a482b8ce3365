// Reports two running brokers that use the same address, name or id, as name servers and controllers have seen them.

import type { Finding } from '../../broker/index.ts';
import type { Conflict, Party } from '../../cluster/namesrv/index.ts';
import { MASTER_ID } from '../../remoting/index.ts';
import type { Survey } from './survey.ts';

const ADVICE = {
  address: 'Give each broker its own combination of brokerIP1 and listenPort, at which clients can reach it.',
  brokerName:
    'A brokerName must be unique among all clusters and broker groups on these name servers. Rename the second group, or give its cluster name servers of its own.',
  brokerId:
    'Stop the second broker. Give it another brokerName if it belongs to another group, or another brokerId if it is a slave with a fixed role.',
};

export function identityFindings({ controllers, nameServers }: Survey): Finding[] {
  const conflicts = nameServers.flatMap(({ routes }) => routes?.conflicts ?? []).map(conflictFinding);
  const rivals = controllers.flatMap(({ sets = {} }) =>
    Object.entries(sets).flatMap(([brokerName, { gantryRivals = [] }]) =>
      gantryRivals.map(({ address, brokerId, from = address, owner }): Finding => {
        const second =
          address === owner ? `another broker at that address, which connects from ${hostOf(from)},` : address;
        return {
          id: 'identity-taken',
          severity: 'warning',
          figures: { first: owner, second: address },
          text: `Both ${owner} and ${second} claim the id ${brokerId} of ${brokerName}. The controller refuses the second.`,
          advice:
            'If its store is a clone, stop the second broker, remove the file brokerIdentity from its store, and give it an address of its own. It then joins as a new replica.',
        };
      }),
    ),
  );
  // Each name server reports the same conflict.
  return [...new Map([...conflicts, ...rivals].map((finding) => [finding.text, finding])).values()];
}

function conflictFinding({ first, isRefused, kind, second }: Conflict): Finding {
  const nameOf = ({ brokerAddr, brokerName, clusterName, from }: Party): string => {
    if (kind === 'address') return `${brokerName} (connecting from ${hostOf(from)})`;
    return kind === 'brokerName' ? `${brokerAddr} of the cluster ${clusterName}` : brokerAddr;
  };
  const isMaster = first.brokerId === MASTER_ID;
  const contested = {
    address: `the address ${first.brokerAddr}`,
    brokerName: `the brokerName ${first.brokerName}`,
    brokerId: isMaster ? `to be the master of ${first.brokerName}` : `the id ${first.brokerId} of ${first.brokerName}`,
  }[kind];
  const outcome = isRefused
    ? "The second broker's registration is refused, so clients do not find it."
    : 'Clients may be routed to either broker.';
  return {
    id: 'identity-taken',
    severity: isMaster && !isRefused ? 'error' : 'warning',
    figures: { first: first.brokerAddr, second: second.brokerAddr },
    text: `Both ${nameOf(first)} and ${nameOf(second)} claim ${contested}. ${outcome}`,
    advice: ADVICE[kind],
  };
}

function hostOf(address: string): string {
  return address.replace(/:\d+$/, '');
}
