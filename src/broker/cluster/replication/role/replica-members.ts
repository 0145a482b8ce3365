// Tells the ports for replicas where the other members of this broker's group are.

import { listedMembers, type MemberSources } from '../../../../auth/index.ts';
import { parsePeers } from '../../../../common/config/index.ts';
import type { Member, Registration } from './member.ts';
import { registeredMembers } from './registered-members.ts';

const TIMEOUT_MS = 3000;

/** DLedger's port can change the log, so there only the settings say who is a member, and no name server. */
export function replicaMembers(
  deps: Pick<Member, 'brokerAddress' | 'config' | 'reach' | 'store'>,
  registration: Pick<Registration, 'states'>,
): MemberSources {
  const { config, reach, store } = deps;
  if (store.ledger !== undefined) {
    return listedMembers(parsePeers(store.config.dLegerPeers ?? '', 'dLegerPeers'), store.config.dLegerSelfId ?? '');
  }
  return {
    sources: () => registration.states().map(({ address }) => address),
    async membersAt(nameServer) {
      const server = { invoke: reach.invoke, nameServers: () => [nameServer] };
      const members = await registeredMembers(server, config, TIMEOUT_MS);
      return [...members.values()].filter((address) => address !== deps.brokerAddress);
    },
  };
}
