// Finds out which group a controller belongs to, from the settings of either of RocketMQ's two controller types.

import { parseAddressList, parsePeers, type Settings } from '../../common/config/index.ts';
import { GantryError } from '../../common/index.ts';
import type { Members } from '../raft/index.ts';

export interface GroupPlan {
  readonly group: string;
  readonly selfId: string;
  readonly peers: Members;
}

/** @throws GantryError CONFIG_VALUE */
export function planGroup(settings: Settings): GroupPlan {
  const isJRaft = settings.text('controllerType') === 'jRaft';
  const selfKey = isJRaft ? 'jRaftServerId' : 'controllerDLegerSelfId';
  const peers = isJRaft
    ? jRaftPeers(settings)
    : parsePeers(settings.text('controllerDLegerPeers') ?? '', placeOf(settings, 'controllerDLegerPeers'));
  const selfId = settings.text(selfKey) ?? '';
  if (!Object.hasOwn(peers, selfId)) {
    throw new GantryError('CONFIG_VALUE', `${placeOf(settings, selfKey)} must be one of ${namesOf(peers)}`);
  }
  return { group: settings.text(isJRaft ? 'jRaftGroupId' : 'controllerDLegerGroup') ?? 'default', selfId, peers };
}

/** Each member has a folder of its own, so that several on one machine can share a store path. */
export function folderOf(storePath: string, { selfId }: GroupPlan): string {
  return `${storePath}/gantry-${encodeURIComponent(selfId)}`;
}

function jRaftPeers(settings: Settings): Members {
  const list = (key: string) =>
    parseAddressList(settings.text(key)?.replaceAll(',', ';') ?? '', placeOf(settings, key));
  const ids = list('jRaftInitConf');
  const addresses = list('jRaftControllerRPCAddr');
  if (ids.length !== addresses.length) {
    throw new GantryError('CONFIG_VALUE', 'jRaftControllerRPCAddr needs one address for each member of jRaftInitConf');
  }
  return Object.fromEntries(ids.map((id, at) => [id, addresses[at]!]));
}

function placeOf(settings: Settings, key: string): string {
  return `${key} (${settings.origin(key)})`;
}

export function namesOf(members: Members): string {
  return Object.keys(members).join(', ');
}
