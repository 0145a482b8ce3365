// Makes a broker's role follow its DLedger group: the leader is the master, all others are slaves.

import { LedgerCode, LedgerServer, type LedgerServerOptions } from '../../../../cluster/replication/dledger/index.ts';
import { parsePeers } from '../../../../common/config/index.ts';
import { errorText, GantryError, RateLimitedWarning, Rounds, waitFor } from '../../../../common/index.ts';
import { MASTER_ID } from '../../../../remoting/index.ts';
import type { Elector, Replica } from './elector.ts';
import type { Member, Registration } from './member.ts';
import { OwnLogStart } from './own-log-start.ts';
import { registeredMembers } from './registered-members.ts';
import { type RouteWatchDependencies, watchRoute } from './route-watch.ts';

type Dependencies = RouteWatchDependencies & Pick<Member, 'fs' | 'heldLog' | 'random' | 'store'>;

const FIND_MASTER_MS = 1000;
/** How long a stopping leader waits for its last entries to be committed, and how often it checks. */
const DRAIN_MS = 1000;
const DRAIN_POLL_MS = 10;
const MEMBERS_MS = 3000;
/**
 * If a transfer of leadership is answered with one of these codes, its outcome is unknown: the successor may still win
 * its election.
 */
const OPEN_OUTCOMES: readonly number[] = [LedgerCode.NETWORK_ERROR, LedgerCode.TAKE_LEADERSHIP_FAILED];

export class LedgerRole implements Elector {
  readonly kind = 'dledger';
  readonly #deps: Dependencies;
  readonly #server: LedgerServer;
  readonly #registration: Registration;
  readonly #search: Rounds;
  readonly #warnings: RateLimitedWarning;
  readonly #logStart: OwnLogStart;
  #endRouteWatch: (() => void) | undefined;
  /** The term in which this broker is master, or is becoming master. */
  #masterTerm: number | undefined;
  /**
   * How many more times the name servers are asked for the master. After an election they may still name the old one
   * for a while, so a single answer is not enough.
   */
  #searchesLeft = 0;

  constructor(
    deps: Dependencies,
    registration: Registration,
    port: Pick<LedgerServerOptions, 'tls' | 'access' | 'network'>,
  ) {
    const { fs, peerClock: clock, logger, findings, failStop, random, role, store } = deps;
    this.#deps = deps;
    this.#registration = registration;
    this.#warnings = new RateLimitedWarning(clock, logger);
    this.#logStart = new OwnLogStart(deps);
    const options = {
      fs,
      clock,
      logger,
      findings,
      failStop,
      random,
      store,
      hasBucket: deps.config.gantryBucket !== '',
      logStart: () => this.#logStart.value,
    };
    this.#server = new LedgerServer({ ...options, ...port, changed: () => this.#changed() });
    role.awaitRoleFrom('election');
    role.electors = Object.values(parsePeers(store.config.dLegerPeers ?? '', 'dLegerPeers'));
    const { member } = this.#server;
    registration.whenMasterNamed((address) => {
      if (member.isFollowing && address !== deps.brokerAddress) role.follow(address);
    });
    this.#search = new Rounds({
      clock,
      logger,
      failure: 'cannot find the master',
      work: async () => {
        this.#obey();
        if (member.isFollowing && (this.#searchesLeft-- > 0 || !role.hasMaster)) await registration.registerAll();
      },
      pauseMs: () => FIND_MASTER_MS,
    });
  }

  get replication(): LedgerServer['member']['replication'] {
    return this.#server.member.replication;
  }

  get hasSlaves(): boolean {
    return this.#server.member.others.some(({ inSync }) => inSync);
  }

  get isFollowing(): boolean {
    return this.#server.member.isFollowing;
  }

  /** @throws GantryError PORT_TAKEN, ADDRESS */
  async start(host: string): Promise<void> {
    await this.#server.listen(host);
    await this.#become(undefined);
    this.#logStart.start();
    this.#server.member.start();
    this.#endRouteWatch = watchRoute(this.#deps, this.#registration, true);
    void this.#search.run();
  }

  /** Stops reacting to elections. The log is still replicated, because the answers to the last sends wait for that. */
  stop(): void {
    this.#search.stop();
    this.#logStart.stop();
    this.#endRouteWatch?.();
  }

  /** Called when nothing is appended any more, before the store closes. */
  async close(): Promise<void> {
    const { peerClock, store } = this.#deps;
    const isCommitted = () => !this.#server.member.isMaster || store.ledger!.committedIndex >= store.ledger!.endIndex;
    this.stop();
    await waitFor(peerClock, isCommitted, { limitMs: DRAIN_MS, everyMs: DRAIN_POLL_MS });
    await this.#server.close();
  }

  async replicas(): Promise<Replica[]> {
    const addresses = await registeredMembers(this.#deps.reach, this.#deps.config, MEMBERS_MS);
    return this.#server.member.others.map(({ id, inSync }) => {
      return { id: slaveIdOf(id), address: addresses.get(slaveIdOf(id)), inSync };
    });
  }

  neededReplicas(): number {
    return this.replication.needed + 1;
  }

  async elect(slaveId: number): Promise<string | undefined> {
    const { member } = this.#server;
    const to = member.others.find(({ id }) => slaveIdOf(id) === slaveId)?.id ?? '';
    const code = await new Promise<number | undefined>((resolve) => member.handOver(to, ({ code }) => resolve(code)));
    if (code === undefined || code === LedgerCode.SUCCESS) return undefined;
    const name = Object.entries(LedgerCode).find(([, known]) => known === code)?.[0] ?? `code ${code}`;
    if (OPEN_OUTCOMES.includes(code)) throw new GantryError('RESPONSE', name);
    return name;
  }

  #changed(): void {
    if (this.#search.stopped) return;
    this.#deps.role.follow(undefined);
    this.#searchesLeft = 5;
    this.#obey();
  }

  #obey(): void {
    const { member } = this.#server;
    const term = member.isMaster ? member.term : undefined;
    if (term === this.#masterTerm) return;
    this.#masterTerm = term;
    this.#become(term).catch((error: unknown) => {
      this.#warnings.warn('role', `the role was not changed: ${errorText(error)}; trying again`);
      // The others follow this leader, so no election would end that state.
      if (this.#masterTerm === term) this.#masterTerm = undefined;
    });
  }

  /** Becomes the master of `term`, or a slave without one. */
  #become(term: number | undefined): Promise<boolean> {
    const { role, store } = this.#deps;
    if (term === undefined) {
      return role.become({ brokerRole: 'SLAVE', brokerId: slaveIdOf(store.config.dLegerSelfId!), by: 'election' });
    }
    return role.become({ brokerRole: 'SYNC_MASTER', brokerId: MASTER_ID, by: 'election' }, async () => {
      if (store.config.gantryUncleanElections) store.lostEnd.note('unclean-election');
      await store.replication.prepareToLead();
      if (this.#masterTerm === term) this.#registration.term = term;
    });
  }
}

/** As in RocketMQ, the member n2 is the slave with the id 3. */
function slaveIdOf(member: string): number {
  return Number(member.slice(1)) + 1;
}
