// Decides who owns an address, a broker name and the master's id, when two running brokers register the same address,
// name or id.
//
// A broker that has restarted or moved differs from a second candidate only in that its earlier process is gone. So the
// owner is asked over its connection, and loses what it has if it doesn't answer. Unlike RocketMQ, where the latest
// registration wins and the route flips between the two, the second candidate is refused with the reason.
//
// A name server that has restarted may hear the second broker first. It gives the route to the one that has been
// registered with any name server for longer, and keeps a broker that it had refused waiting for a minute. A
// `brokerName` stays closed to a refused broker of another cluster for two minutes after its owner has left. Restart
// that broker to end either wait.
//
// A master that was replaced while it reached no controller does not get the route back when its successor fails. The
// name server remembers the higher epoch for two minutes.

import type { Clock } from '../../common/index.ts';
import { type Channel, MASTER_ID, RequestCode } from '../../remoting/index.ts';
import type { BrokerIdentity } from './route-info.ts';

/** What a registration says about its sender. Only a Gantry broker sends the optional fields. */
export interface Candidate extends BrokerIdentity {
  readonly channel: Channel;
  /** The epoch or term of its election. */
  readonly epoch: number;
  /** A random number that the broker draws at each start. */
  readonly runId?: number | undefined;
  /** Whether the broker's role is fixed by its settings, so that no election can replace the broker. */
  readonly hasFixedRole?: boolean | undefined;
  /** The addresses of the broker's controllers, or of the members of its DLedger group. */
  readonly electors?: readonly string[] | undefined;
  /** For how long the broker has been registered with any name server. */
  readonly heldMs?: number | undefined;
  /** Whether the broker's last registration at this address was refused for a conflict. */
  readonly wasRefused?: boolean | undefined;
}

type Kind = 'address' | 'brokerName' | 'brokerId';

/** `from` is the other end of the broker's connection, which tells two brokers with one address apart. */
export type Party = BrokerIdentity & { readonly from: string };

export interface Conflict {
  /** What both have registered. */
  readonly kind: Kind;
  readonly first: Party;
  readonly second: Party;
  /** If this is false, neither broker is refused, and each registration takes the route from the other broker. */
  readonly isRefused: boolean;
}

export interface OwnershipDependencies {
  readonly clock: Pick<Clock, 'monotonic'>;
  isRouted(who: BrokerIdentity): boolean;
  /** Removes the brokers of this connection from the routes, and closes it. */
  evict(channel: Channel, reason: string): void;
}

interface Candidacy {
  who: Candidate;
  /** When the broker first registered here under its present id, and when it last showed that it runs. */
  firstAt: number;
  seenAt: number;
  /** Since when the broker has been registered with any name server. It is Infinity if it never was. */
  since: number;
  isAdmitted: boolean;
  /**
   * A broker of another cluster stays refused for a while after the owner has gone, since the owner may only be
   * restarting.
   */
  barred?: { readonly reason: string; readonly until: number };
}

const PROBE_MS = 3000;
/** Two times of first registration that differ by less say nothing about who was first. */
const SAME_AGE_MS = 1000;
/** After its start, a name server has heard from all running brokers within this time. */
const SETTLE_MS = 60_000;
const KEEP_MS = 120_000;

export class Ownership {
  readonly #deps: OwnershipDependencies;
  readonly #candidacies = new Map<string, Candidacy>();
  /** The elected master with the highest epoch, by broker name. It is kept when that master has gone. */
  readonly #newest = new Map<string, Pick<Candidacy, 'who' | 'firstAt' | 'seenAt'>>();
  readonly #startedAt: number;

  constructor(deps: OwnershipDependencies) {
    this.#deps = deps;
    this.#startedAt = deps.clock.monotonic();
  }

  /**
   * Calls `decided` once, with the reason if the registration is refused. Without a conflict, that happens immediately.
   */
  admit(who: Candidate, decided: (refusal: string | undefined) => void): void {
    this.#decide(this.#note(who), who, decided);
  }

  #decide(candidacy: Candidacy, who: Candidate, decided: (refusal: string | undefined) => void): void {
    const now = candidacy.seenAt;
    const owners = this.#ownersOf(candidacy);
    if (owners.length === 0 || owners.every(({ since }) => candidacy.since < since - SAME_AGE_MS)) {
      // A name server that has restarted may have heard the second candidate first.
      for (const owner of owners) this.#evict(owner, `${nameOf(who)} has been registered for longer`);
      return decided(this.#unlessBarred(candidacy, now));
    }
    candidacy.isAdmitted = false;
    void Promise.all(owners.map((owner) => this.#probe(owner))).then(() => {
      const [owner] = this.#ownersOf(candidacy);
      if (!who.channel.isOpen) return decided('its connection has ended');
      if (owner === undefined) return decided(this.#unlessBarred(candidacy, now));
      // A candidate that was admitted during the probes may have died since it registered.
      if (!owners.includes(owner)) return this.#decide(candidacy, who, decided);
      const kind = clashOf(owner.who, who)!;
      const elsewhere = mayShareElectors(owner.who, who) ? '' : ` and is elected by ${owner.who.electors!.join(';')}`;
      const reason = `${subjectOf(kind, who)} belongs to ${nameOf(owner.who)}, which still runs${elsewhere}`;
      if (kind === 'brokerName') candidacy.barred = { reason, until: now + KEEP_MS };
      decided(reason);
    });
  }

  /**
   * Notes an admitted master, and tells whether a later one was elected while it ran. Such a master is cut off from its
   * electors. If it got the route back when its successor fails, clients would use a log that is about to be truncated.
   */
  isReplaced(who: Candidate): boolean {
    if (who.brokerId !== MASTER_ID || who.runId === undefined || who.hasFixedRole) return false;
    const now = this.#deps.clock.monotonic();
    const newest = this.#newest.get(who.brokerName);
    // A group that was set up again begins with low epochs, but its brokers have started since.
    const hasOutlived = newest !== undefined && now - (who.heldMs ?? 0) < newest.firstAt;
    if (hasOutlived && who.epoch < newest.who.epoch && clashOf(newest.who, who) === 'brokerId') return true;
    const firstAt = newest?.who.epoch === who.epoch ? newest.firstAt : now;
    this.#newest.set(who.brokerName, { who, firstAt, seenAt: now });
    return false;
  }

  /** Probes the other Gantry brokers of a group. Resolves with whether one was silent, and so has been evicted. */
  async evictSilent({ brokerAddr, brokerName }: BrokerIdentity): Promise<boolean> {
    const others = [...this.#candidacies.values()].filter(
      ({ who }) => who.brokerName === brokerName && who.brokerAddr !== brokerAddr && who.runId !== undefined,
    );
    return (await Promise.all(others.map((other) => this.#probe(other)))).includes(false);
  }

  /**
   * Ends the candidacy of a broker that unregisters. Returns false if it was refused, and so has no route to remove.
   */
  release(who: BrokerIdentity, channel: Channel): boolean {
    const isIt = (one: Candidate): boolean => one.channel === channel && one.brokerAddr === who.brokerAddr;
    return this.#drop(({ who }) => isIt(who)).every(({ isAdmitted }) => isAdmitted);
  }

  /**
   * Closes the connection of a Gantry broker that another peer has unregistered, so that it registers again. A Java
   * broker is left to its next period, since the brokers of a container share one connection.
   */
  notifyHolder({ brokerAddr, clusterName }: BrokerIdentity): void {
    for (const { isAdmitted, who } of [...this.#candidacies.values()]) {
      if (isAdmitted && who.runId !== undefined && who.brokerAddr === brokerAddr && who.clusterName === clusterName) {
        who.channel.close('another peer has unregistered its broker');
      }
    }
  }

  channelClosed(channel: Channel): void {
    this.#drop(({ who }) => who.channel === channel);
  }

  /** Forgets the brokers that have no route and no longer ask for one. */
  expire(): void {
    const before = this.#deps.clock.monotonic() - KEEP_MS;
    this.#drop((candidacy) => candidacy.seenAt < before && !this.#owns(candidacy));
    for (const [name, { seenAt }] of this.#newest) if (seenAt < before) this.#newest.delete(name);
  }

  /**
   * Lists the pairs of brokers that have registered the same address, name or id, and have both been seen running since
   * the second came.
   */
  conflicts(): Conflict[] {
    const candidacies = [...this.#candidacies.values()].sort((a, b) => a.firstAt - b.firstAt);
    return candidacies.flatMap((later, at) =>
      candidacies.slice(0, at).flatMap((earlier) => {
        const kind = clashOf(earlier.who, later.who);
        if (kind === undefined || earlier.seenAt < later.firstAt || !(earlier.isAdmitted || later.isAdmitted)) {
          return [];
        }
        if (kind === 'brokerId' && isSuccession(earlier.who, later.who)) return [];
        const [first, second] = earlier.isAdmitted ? [earlier, later] : [later, earlier];
        return { kind, first: partyOf(first.who), second: partyOf(second.who), isRefused: !second.isAdmitted };
      }),
    );
  }

  #note(who: Candidate): Candidacy {
    const now = this.#deps.clock.monotonic();
    const key = [who.clusterName, who.brokerName, who.brokerAddr, who.runId].join('\n');
    const candidacy = this.#candidacies.get(key) ?? {
      who,
      firstAt: now,
      seenAt: now,
      since: Infinity,
      isAdmitted: false,
    };
    if (candidacy.who.brokerId !== who.brokerId) candidacy.firstAt = now;
    candidacy.who = who;
    candidacy.seenAt = now;
    if (who.heldMs !== undefined) candidacy.since = now - who.heldMs;
    else if (!candidacy.isAdmitted) candidacy.since = Infinity;
    this.#candidacies.set(key, candidacy);
    return candidacy;
  }

  #unlessBarred(candidacy: Candidacy, now: number): string | undefined {
    const isEarly = candidacy.who.wasRefused === true && candidacy.firstAt === now && now < this.#startedAt + SETTLE_MS;
    if (isEarly) {
      const reason = 'this name server has just started, and waits for the broker that it preferred before';
      candidacy.barred = { reason, until: this.#startedAt + SETTLE_MS };
    }
    candidacy.isAdmitted = candidacy.barred === undefined || candidacy.barred.until <= now;
    if (!candidacy.isAdmitted) return candidacy.barred!.reason;
    candidacy.since = Math.min(candidacy.since, now);
    return undefined;
  }

  #ownersOf(candidacy: Candidacy): Candidacy[] {
    return [...this.#candidacies.values()].filter((one) => excludes(one.who, candidacy.who) && this.#owns(one));
  }

  #owns({ isAdmitted, who }: Candidacy): boolean {
    return isAdmitted && this.#deps.isRouted(who);
  }

  /**
   * Returns whether the owner still runs. Any answer shows that, including the error with which a broker refuses
   * requests on this connection.
   */
  async #probe(owner: Candidacy): Promise<boolean> {
    const { channel } = owner.who;
    try {
      await channel.invoke(RequestCode.BROKER_HEARTBEAT, null, null, PROBE_MS);
      owner.seenAt = this.#deps.clock.monotonic();
      return true;
    } catch {
      if (owner.who.channel === channel) this.#evict(owner, 'it does not answer, and another broker takes its place');
      return false;
    }
  }

  #evict({ who: { channel } }: Candidacy, reason: string): void {
    this.channelClosed(channel);
    this.#deps.evict(channel, reason);
  }

  #drop(test: (candidacy: Candidacy) => boolean): Candidacy[] {
    const dropped = [...this.#candidacies].filter(([, candidacy]) => test(candidacy));
    for (const [key] of dropped) this.#candidacies.delete(key);
    return dropped.map(([, candidacy]) => candidacy);
  }
}

/** Returns what two registrations both ask for, unless they may come from the same process. */
function clashOf(a: Candidate, b: Candidate): Kind | undefined {
  const isSameName = a.brokerName === b.brokerName;
  const isSameGroup = isSameName && a.clusterName === b.clusterName && mayShareElectors(a, b);
  if (a.brokerAddr === b.brokerAddr) {
    // Without a run id, a broker with the same names counts as restarted.
    const isSameRun = a.runId === b.runId || a.runId === undefined || b.runId === undefined;
    return a.channel === b.channel || (isSameGroup && isSameRun) ? undefined : 'address';
  }
  if (!isSameGroup) return isSameName ? 'brokerName' : undefined;
  return a.brokerId === b.brokerId && a.brokerId >= MASTER_ID ? 'brokerId' : undefined;
}

/**
 * Two clusters may both have the default name. Two brokers count as members of one cluster if their electors have one
 * address in common, since controllers come and go.
 */
function mayShareElectors({ electors: ours }: Candidate, { electors: theirs }: Candidate): boolean {
  return ours === undefined || theirs === undefined || ours.some((address) => theirs.includes(address));
}

/** Tells whether only one of the two may be registered. */
function excludes(a: Candidate, b: Candidate): boolean {
  const kind = clashOf(a, b);
  if (kind !== 'brokerId') return kind !== undefined;
  // Two slaves with one id both copy their master, and need the answer that names it.
  if (a.brokerId !== MASTER_ID) return false;
  // An elected master replaces one that still runs. Of a Java broker, it is not known whether it was elected.
  return (
    a.hasFixedRole === true ||
    b.hasFixedRole === true ||
    (a.runId !== undefined && b.runId !== undefined && a.epoch === b.epoch)
  );
}

/**
 * Tells whether two masters of a group were elected one after the other. The master with the later epoch then keeps the
 * route.
 */
function isSuccession(a: Candidate, b: Candidate): boolean {
  return a.brokerId === MASTER_ID && a.runId !== undefined && b.runId !== undefined && !excludes(a, b);
}

function subjectOf(kind: Kind, { brokerAddr, brokerName }: BrokerIdentity): string {
  if (kind === 'address') return `the address ${brokerAddr}`;
  return kind === 'brokerName' ? `the brokerName ${brokerName}` : `the master's role in ${brokerName}`;
}

function partyOf({ brokerAddr, brokerId, brokerName, channel, clusterName }: Candidate): Party {
  return { clusterName, brokerName, brokerAddr, brokerId, from: channel.remoteAddress };
}

export function nameOf(who: BrokerIdentity): string {
  return `broker ${who.brokerName} (${who.brokerAddr}, id ${who.brokerId}, cluster ${who.clusterName})`;
}
