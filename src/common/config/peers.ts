// Reads the members of a group, as DLedger's settings list them: n0-host:port;n1-host:port

import { GantryError } from '../index.ts';

const MAX_PEERS = 15;
const PEER = /^([A-Za-z0-9][\w.]{0,63})-((?:\[[^\]\s]+\]|[\w.-]+):(\d{1,5}))$/;

/**
 * Returns the address of each member by its id. `place` names the setting in errors. @throws GantryError CONFIG_VALUE
 */
export function parsePeers(text: string, place: string): Record<string, string> {
  const refusal = (why: string) => new GantryError('CONFIG_VALUE', `${place}: ${why}`);
  const peers = new Map<string, string>();
  const parts = text.split(';').flatMap((part) => part.trim() || []);
  if (parts.length === 0 || parts.length > MAX_PEERS) {
    throw refusal(`list 1 to ${MAX_PEERS} members, as in n0-host:port;n1-host:port`);
  }
  for (const part of parts) {
    const [, id, address, port] = PEER.exec(part) ?? [];
    if (id === undefined || address === undefined || Number(port) > 65_535) {
      throw refusal(`${part} is not a member: use n0-host:port, and a semicolon between two`);
    }
    if (Number(port) === 0 && parts.length > 1) throw refusal(`${part} needs a fixed port, so that the others find it`);
    if (peers.has(id) || [...peers.values()].includes(address)) throw refusal(`${part} repeats a name or an address`);
    peers.set(id, address);
  }
  return Object.fromEntries(peers);
}
