// Chooses the address that clients are told to connect to. A wrong one is a common problem with RocketMQ, so every
// start prints the address and the reason for it. The first of these that exists is chosen:
//
//   1. the value of brokerIP1 (from a file, --advertise or GANTRY_ADVERTISE), if clients could connect to it
//   2. the address that the port listens on, if that is a single address
//   3. the machine's only address, or the one towards the default route; bridges and containers are skipped
//   4. the loopback address, with a warning
//
// A server that listens on `0.0.0.0` also accepts IPv6 connections in two cases: if its advertised address is an IPv6
// address of the machine, or if no address is set and the machine has only IPv6 addresses.

import { lookup } from 'node:dns/promises';
import { existsSync, readFileSync } from 'node:fs';
import { isIP, SocketAddress } from 'node:net';
import { networkInterfaces } from 'node:os';
import { attempt, GantryError } from '../common/index.ts';
import { isLoopback } from '../remoting/index.ts';

/** An address of this machine. */
export interface LocalAddress {
  readonly name: string;
  readonly address: string;
  readonly internal: boolean;
  readonly bridge: boolean;
  /** Whether the default route goes through this interface. */
  readonly defaultRoute: boolean;
}

export interface AddressQuestion {
  /** What the port listens on: an address or a host name. */
  readonly listen: string;
  /** The value of brokerIP1, and where it was set. */
  readonly configured: { readonly host: string; readonly from: string } | undefined;
  readonly local: readonly LocalAddress[];
  /** Looks up the address of a host name. Rejects if there is none. */
  readonly resolve: (host: string) => Promise<string>;
}

export interface AdvertisedAddress {
  /** The advertised IP address or host name. */
  readonly host: string;
  /** The IP address of `host`. It is written into every record. */
  readonly ip: string;
  /** The reason for the choice. The banner prints it after "clients connect to HOST,". */
  readonly why: string;
  readonly warning: string | undefined;
}

/** @throws GantryError ADDRESS when what is configured cannot be dialled. */
export async function chooseAdvertisedAddress(question: AddressQuestion): Promise<AdvertisedAddress> {
  const { configured, listen } = question;
  if (configured !== undefined) {
    const ip = await resolveOrRefuse(configured.host, configured.from, question);
    if (isWildcard(ip)) {
      throw new GantryError(
        'ADDRESS',
        `brokerIP1=${configured.host} (${configured.from}) is not an address that clients can connect to; use an IP address or host name by which they reach this machine`,
      );
    }
    // As in RocketMQ, a name is advertised as it is, since it may stand for another address where the clients are.
    // Only localhost is not: some clients would take it for ::1, where the broker may not listen.
    return {
      host: /^(\[.*\]|localhost)$/i.test(configured.host) ? ip : configured.host,
      ip,
      why: `as ${configured.from} says`,
      warning: undefined,
    };
  }
  const listenIp = await resolveOrRefuse(listen, 'bindAddress', question);
  if (!isWildcard(listenIp)) {
    const why = isLoopback(listenIp)
      ? 'because this broker listens on this machine only'
      : 'because this broker listens only there';
    return { host: listenIp, ip: listenIp, why, warning: undefined };
  }
  return chooseLocal(question.local);
}

async function resolveOrRefuse(host: string, from: string, question: AddressQuestion): Promise<string> {
  const bare = host.startsWith('[') && host.endsWith(']') ? host.slice(1, -1) : host;
  if (isIP(bare) !== 0) return bare;
  try {
    return await question.resolve(bare);
  } catch (error) {
    throw new GantryError(
      'ADDRESS',
      `the host name ${host} (${from}) has no address; correct it, or use an IP address`,
      {
        cause: error,
      },
    );
  }
}

/**
 * Returns the addresses on which a broker listens if its advertised `ip` belongs to another machine, such as the host of
 * its container. Otherwise the result is empty.
 */
export function hostsBehind(
  ip: string,
  listen: string,
  local: readonly LocalAddress[] = attempt(localAddresses) ?? [],
): string[] {
  // In a container, brokerIP1=127.0.0.1 means the Docker host.
  if (!isLoopback(ip) && local.some(({ address }) => address === ip)) return [];
  const own = local.filter(isUsable).map(({ address }) => address);
  return isWildcard(listen) ? own : own.filter((address) => address === listen);
}

function isUsable({ address, bridge, internal }: LocalAddress): boolean {
  return !internal && !bridge && !isLinkLocal(address);
}

function chooseLocal(local: readonly LocalAddress[]): AdvertisedAddress {
  const usable = local.filter(isUsable);
  const v4 = usable.filter((a) => isIP(a.address) === 4);
  const candidates = v4.length > 0 ? v4 : usable;
  const chosen = candidates.find((a) => a.defaultRoute) ?? candidates[0];
  if (chosen === undefined) {
    return {
      host: '127.0.0.1',
      ip: '127.0.0.1',
      why: 'because this machine has no network address of its own',
      warning: 'clients on other machines cannot connect: set brokerIP1 to an address by which they reach this machine',
    };
  }
  const others = candidates.filter((a) => a !== chosen).map((a) => `${a.address} (${a.name})`);
  const name = `the address of ${chosen.name}`;
  const reach = chosen.defaultRoute ? `${name}, which has the default route` : name;
  const why =
    others.length === 0
      ? `the only address of this machine (${chosen.name})`
      : `${reach}; others: ${others.join(', ')}`;
  return { host: chosen.address, ip: chosen.address, why, warning: undefined };
}

/**
 * Returns the address to listen on. 0.0.0.0 takes no IPv6 connections, so it becomes :: if clients are to come by IPv6:
 * the advertised address is such an address of this machine, or none is set and the machine has no other kind.
 */
export function listenAddress(host: string, advertised?: string, given?: readonly LocalAddress[]): string {
  if (host !== '0.0.0.0') return host;
  const local = given ?? attempt(localAddresses) ?? [];
  const ip = advertised?.replace(/^\[|\]$/g, '') ?? chooseLocal(local).ip;
  if (isIP(ip) !== 6) return host;
  const wanted = new SocketAddress({ address: ip, family: 'ipv6' }).address;
  return local.some(({ address, internal }) => address === wanted && !internal) ? '::' : host;
}

export function isWildcard(ip: string): boolean {
  return ip === '0.0.0.0' || ip === '::' || /^[0:]+$/.test(ip);
}

function isLinkLocal(ip: string): boolean {
  return ip.startsWith('169.254.') || /^fe[89ab]/i.test(ip);
}

/**
 * Matches the names that Docker, Podman, Kubernetes, libvirt and VMware give to their interfaces. Clients on other
 * machines can't reach those.
 */
const BRIDGE_NAMES = /^(docker|br-|virbr|veth|cni|flannel|cali|podman|lxc|lxd|vmnet|vboxnet|kube-|tunl|weave|cilium)/;

/** The addresses of this machine. */
export function localAddresses(): LocalAddress[] {
  const routes = defaultRouteNames();
  return Object.entries(networkInterfaces()).flatMap(([name, list = []]) => {
    const bridge = BRIDGE_NAMES.test(name) || existsSync(`/sys/class/net/${name}/bridge`);
    return list.map(({ address, internal }) => ({ name, address, internal, bridge, defaultRoute: routes.has(name) }));
  });
}

/** Returns the interfaces of the IPv4 default route. Only Linux reports them. */
function defaultRouteNames(): Set<string> {
  // Other systems do not have this file; then the order of the interfaces decides.
  const lines = attempt(() => readFileSync('/proc/net/route', 'utf8').split('\n')) ?? [];
  const routes = lines.slice(1).map((line) => line.split('\t'));
  return new Set(routes.filter(([, destination]) => destination === '00000000').map(([name]) => name!));
}

/** Asks the system's resolver. It prefers an IPv4 address, because old clients know no other kind. */
export async function resolveHost(host: string): Promise<string> {
  const all = await lookup(host, { all: true });
  return (all.find((entry) => entry.family === 4) ?? all[0]!).address;
}

/** Returns host:port, with brackets around an IPv6 address. */
export function formatAddress(host: string, port: number): string {
  return host.includes(':') && !host.startsWith('[') ? `[${host}]:${port}` : `${host}:${port}`;
}
