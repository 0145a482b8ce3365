// Answers mqadmin's getControllerConfig and updateControllerConfig. A new list of peers changes the members of the
// group.

import { parsePeers, parseProperties } from '../../common/config/index.ts';
import { ResponseCode } from '../../remoting/index.ts';
import type { NamesrvSettings } from '../namesrv/index.ts';
import { differingMembers } from '../raft/index.ts';
import { type Decision, refusal } from './controller-core.ts';
import { NOT_LEADER } from './decision-queue.ts';
import type { GroupMember } from './group-member.ts';

const PEERS = 'controllerDLegerPeers';
const DONE: Decision = { code: ResponseCode.SUCCESS };

export function listConfig(settings: NamesrvSettings, member: GroupMember): string {
  const peers = Object.entries(member.members).map(([id, address]) => `${id}-${address}`);
  settings.show({ [PEERS]: peers.join(';') });
  return settings.list(['controller', 'signatures']);
}

/** @throws GantryError CONFIG_FILE or CONFIG_VALUE for text that cannot be read. */
export async function updateConfig(
  properties: string,
  settings: NamesrvSettings,
  member: GroupMember,
  isReachable: (address: string) => Promise<boolean>,
): Promise<Decision> {
  const [first, ...others] = parseProperties(properties, 'the request');
  const isForbidden = settings.config.configBlackList.split(';').includes(PEERS);
  if (first?.key !== PEERS || others.length > 0 || isForbidden) return settings.change(properties, true);
  const members = parsePeers(first.value, PEERS);
  if (!(await member.catchUp())) return NOT_LEADER;
  if (differingMembers(member.members, members).length > 1) {
    return refusal('CONTROLLER_INVALID_REQUEST', 'add or remove one controller at a time');
  }
  // A change that left the group without a majority could not even be undone.
  const reachable = await Promise.all(Object.values(members).map(isReachable));
  if (2 * reachable.filter(Boolean).length <= reachable.length) {
    return refusal('CONTROLLER_INVALID_REQUEST', 'no quorum of these controllers can be reached; start them first');
  }
  return (await member.changeMembers(members))
    ? DONE
    : refusal('SYSTEM_ERROR', 'the change was not confirmed; try again');
}
