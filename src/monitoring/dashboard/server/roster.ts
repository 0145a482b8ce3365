// Finds out the basic state of the cluster, which is called the topology: which brokers there are, which of them
// answer, their roles, and how far their logs go. Unlike a survey it is cheap however many topics and groups there are,
// so the page can follow a failover by the second.

import { type AdminRequests, ANSWER_MS, type BrokerPlace, type Routes, routesAt } from '../../../client/index.ts';
import { type Clock, errorText, isSlaveRole } from '../../../common/index.ts';
import { MASTER_ID } from '../../../remoting/index.ts';
import { askControllerGroups, byKey, type ReplicaSet, replicaPlaces, reportOf } from '../../survey/index.ts';
import type { BrokerGroup, ClusterMap, Copy } from '../api.ts';
import type { Deployment } from './deployment.ts';
import { Latest } from './latest.ts';

export type Topology = ClusterMap;

const MAX_KEEP_MS = 900;
/**
 * A broker that the name servers no longer list is still shown for this long. Gantry's name server remembers lost
 * brokers for the same time.
 */
const REMEMBER_MS = 24 * 3_600_000;
/**
 * Reports are requested for this consumer group, which does not exist. So the reports contain no groups, which keeps
 * them cheap.
 */
const NO_GROUP = 'gantry-dashboard';
export const STOPPED = 'it was shut down gracefully';

/** What a broker has said of itself. */
interface Heard extends BrokerPlace, Omit<Copy, 'address' | 'role'> {
  readonly isMaster: boolean;
  readonly settings: ReadonlyMap<string, string>;
}

export class Roster {
  readonly #deployment: Deployment;
  readonly #clock: Clock;
  readonly #requests: AdminRequests;
  readonly #latest: Latest<Topology>;
  readonly #changed: () => void;
  /** Holds the brokers that have answered, by address. Their settings are asked for again only after a restart. */
  readonly #met = new Map<string, BrokerPlace & Pick<Heard, 'settings'> & { boot: unknown; at: number }>();
  #signature: string | undefined;

  /** `changed` is called when a broker has come or gone, or has another role. */
  constructor(deployment: Deployment, clock: Clock, changed: () => void) {
    this.#deployment = deployment;
    this.#clock = clock;
    this.#changed = changed;
    this.#requests = deployment.requests.within(ANSWER_MS);
    this.#latest = new Latest(clock, () => this.#call(), { maxKeepMs: MAX_KEEP_MS });
  }

  get(): Promise<Topology> {
    return this.#latest.get();
  }

  async #call(): Promise<Topology> {
    const asked = await Promise.all(
      this.#deployment.nameServers().map((address) =>
        routesAt(this.#requests, address).then(
          (routes) => ({ address, routes, error: undefined }),
          (error) => ({ address, routes: undefined, error: errorText(error) }),
        ),
      ),
    );
    const routes = asked.flatMap((one) => one.routes ?? []);
    const heard = await this.#askAll(this.#placesIn(routes));
    const controllers = await askControllerGroups(this.#requests, heard).catch(() => []);
    const known = new Set(heard.map(({ address }) => address));
    heard.push(...(await this.#askAll(replicaPlaces(controllers, heard).filter(({ address }) => !known.has(address)))));

    const sets = new Map(controllers.flatMap(({ sets }) => Object.entries(sets ?? {})));
    const groups = byKey(heard, ({ brokerName }) => brokerName)
      .map((members) => groupOf(members, routes, sets.get(members[0]!.brokerName)))
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    const signature = JSON.stringify(
      groups.map(({ copies }) => copies.map((one) => [one.address, one.role, one.inSync])),
    );
    if (signature !== (this.#signature ?? signature)) this.#changed();
    this.#signature = signature;
    const members = onePerAddress(controllers.flatMap((group) => group.members));
    return {
      groups,
      controllers: members.map(({ address, isLeader, error }) => ({ address, leader: isLeader, error })),
      nameServers: asked.map(({ address, error }) => ({ address, error })),
    };
  }

  #placesIn(routes: readonly Routes[]): BrokerPlace[] {
    const own = this.#deployment.broker?.internals;
    const places: BrokerPlace[] = routes.flatMap(({ brokers, lost }) => [...brokers, ...lost]);
    const routed = new Set(places.map(({ brokerName }) => brokerName));
    if (own !== undefined) {
      places.push({
        cluster: this.#deployment.clusterName,
        brokerName: own.config.brokerName,
        address: own.brokerAddress,
      });
    }
    for (const [address, { at }] of this.#met) {
      if (this.#clock.monotonic() - at > REMEMBER_MS) this.#met.delete(address);
    }
    const gone = [...routes.flatMap(({ stopped }) => stopped), ...this.#met.values()];
    return [...places, ...gone.filter(({ brokerName }) => !routed.has(brokerName))];
  }

  #askAll(places: readonly BrokerPlace[]): Promise<Heard[]> {
    return Promise.all(onePerAddress(places).map((place) => this.#ask(place)));
  }

  async #ask({ address, brokerName, cluster }: BrokerPlace): Promise<Heard> {
    const met = this.#met.get(address);
    try {
      const { report, table = {} } = await reportOf(this.#requests, address, NO_GROUP);
      const own = report?.broker;
      const boot = own?.bootMs ?? table['bootTimestamp'];
      // A Java broker reveals its role only in its settings.
      const settings =
        own !== undefined && met !== undefined && met.boot === boot
          ? met.settings
          : await this.#requests.settings(address);
      const place = { address, brokerName: own?.name ?? brokerName, cluster: own?.cluster ?? cluster, settings };
      this.#met.set(address, { ...place, boot, at: this.#clock.monotonic() });
      return {
        ...place,
        isMaster: !isSlaveRole(own?.replication.role ?? settings.get('brokerRole')),
        gantry: own !== undefined,
        logEnd: own?.log.watermarks.wrote ?? numberIn(table['commitLogMaxOffset']),
        following: own?.replication.master?.connected,
        diskUsed: own === undefined ? numberIn(table['commitLogDiskRatio']) : own.disk?.used,
      };
    } catch (error) {
      return {
        address,
        brokerName,
        cluster,
        settings: met?.settings ?? new Map(),
        isMaster: false,
        error: errorText(error),
      };
    }
  }
}

function numberIn(text: string | undefined): number | undefined {
  return Number(text) >= 0 ? Number(text) : undefined;
}

function replicasOf(set: ReplicaSet | undefined): ReplicaSet['inSyncReplicas'] {
  return [...(set?.inSyncReplicas ?? []), ...(set?.notInSyncReplicas ?? [])];
}

/**
 * Describes one broker group. Its brokers are sorted by id or address and not by role, so that they keep their places
 * on the page in a failover.
 */
function groupOf(members: readonly Heard[], routes: readonly Routes[], set: ReplicaSet | undefined): BrokerGroup {
  const { brokerName: name, cluster } = members[0]!;
  const routed = routes.flatMap(({ brokers }) => brokers).filter(({ brokerName }) => brokerName === name);
  // A master that is cut off does not know that it has been replaced. So the controller is trusted to name the master,
  // or else the name servers are.
  const named = set?.masterAddress || routed.find(({ brokerId }) => brokerId === MASTER_ID)?.address;
  const masters = members.filter(({ isMaster }) => isMaster);
  const master = masters.find(({ address }) => address === named) ?? (set?.masterAddress ? undefined : masters[0]);
  const copies = members.map((member): Copy => {
    const { address, diskUsed, error, following, gantry, isMaster, logEnd } = member;
    const isAt = (one: { address: string }): boolean => one.address === address;
    const wasStopped = !routed.some(isAt) && routes.some(({ stopped }) => stopped.some(isAt));
    const behind = member === master ? Number.NaN : (master?.logEnd ?? Number.NaN) - (logEnd ?? Number.NaN);
    return {
      address,
      id:
        set === undefined
          ? routed.find(isAt)?.brokerId
          : replicasOf(set).find((one) => one.brokerAddress === address)?.brokerId,
      role: error !== undefined ? 'unknown' : member === master ? 'master' : isMaster ? 'replaced' : 'slave',
      inSync: set && (set.inSyncReplicas ?? []).some(({ brokerAddress }) => brokerAddress === address),
      following,
      logEnd,
      behindBytes: Number.isNaN(behind) ? undefined : Math.max(0, behind),
      diskUsed,
      gantry,
      error: error !== undefined && wasStopped ? STOPPED : error,
    };
  });
  copies.sort((a, b) => (set === undefined ? 0 : (a.id ?? 0) - (b.id ?? 0)) || (a.address < b.address ? -1 : 1));
  return { name, cluster, epoch: set?.masterEpoch, copies };
}

function onePerAddress<T extends { address: string }>(all: readonly T[]): T[] {
  return byKey(all, ({ address }) => address).map(([first]) => first!);
}
