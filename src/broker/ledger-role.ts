// Makes a broker's role follow its DLedger group: the leader is the master, all others are slaves.

import { errorText, GantryError } from '../common/index.ts';
import { LedgerServer, type LedgerServerOptions } from '../dledger/index.ts';
import type { BrokerContext } from './broker-context.ts';
import type { NameServerRegistration } from './register/name-server-registration.ts';
import { MASTER_ID } from './role/role.ts';
import { pause, Rounds } from './role/rounds.ts';
import { type RouteWatchDependencies, watchRoute } from './role/route-watch.ts';

type Dependencies = RouteWatchDependencies & Pick<BrokerContext, 'fs' | 'random' | 'store'>;

const FIND_MASTER_MS = 1000;
/** How long a stopping leader waits for its last entries to be committed, and how often it looks. */
const DRAIN_MS = 1000;
const DRAIN_LOOK_MS = 10;

export class LedgerRole {
  readonly #deps: Dependencies;
  readonly #server: LedgerServer;
  readonly #registration: NameServerRegistration;
  readonly #search: Rounds;
  #endRouteWatch: (() => void) | undefined;
  /** The term in which this broker is master, or becomes it. */
  #masterTerm: number | undefined;
  /** Name servers may still name the old master when a new one is elected, so they are asked a few times. */
  #searchesLeft = 0;

  constructor(
    deps: Dependencies,
    registration: NameServerRegistration,
    port: Pick<LedgerServerOptions, 'tls' | 'access'>,
  ) {
    const { fs, peerClock: clock, logger, random, role, store } = deps;
    this.#deps = deps;
    this.#registration = registration;
    this.#server = new LedgerServer({ fs, clock, logger, random, store, ...port, changed: () => this.#changed() });
    store.config.brokerRole = 'SLAVE';
    role.isolate();
    const { member } = this.#server;
    registration.whenMasterNamed((address) => {
      if (member.isFollowing && address !== deps.brokerAddress) role.follow(address);
    });
    this.#search = new Rounds({
      clock,
      logger,
      failure: 'cannot find the master',
      work: async () => {
        if (member.isFollowing && (this.#searchesLeft-- > 0 || !role.hasMaster)) await registration.registerAll();
      },
      pauseMs: () => FIND_MASTER_MS,
    });
  }

  get replication(): LedgerServer['member']['replication'] {
    return this.#server.member.replication;
  }

  get isFollowing(): boolean {
    return this.#server.member.isFollowing;
  }

  /** @throws GantryError PORT_TAKEN, ADDRESS */
  async start(host: string): Promise<void> {
    await this.#server.listen(host);
    await this.#becomeSlave();
    this.#server.member.start();
    this.#endRouteWatch = watchRoute(this.#deps, this.#registration, true);
    void this.#search.run();
  }

  /** The role changes no more. The log is still copied, because the last answers wait for that. */
  stop(): void {
    this.#search.stop();
    this.#endRouteWatch?.();
  }

  /** Called when nothing is appended any more, before the store closes. */
  async close(): Promise<void> {
    const { peerClock, store } = this.#deps;
    const isWaiting = () => this.#server.member.isMaster && store.ledger!.committedIndex < store.ledger!.endIndex;
    this.stop();
    for (let ms = 0; ms < DRAIN_MS && isWaiting(); ms += DRAIN_LOOK_MS) await pause(peerClock, DRAIN_LOOK_MS);
    await this.#server.close();
  }

  #changed(): void {
    if (this.#search.stopped) return;
    const { isMaster, term } = this.#server.member;
    this.#deps.role.follow(undefined);
    this.#searchesLeft = 5;
    if (this.#masterTerm === (isMaster ? term : undefined)) return;
    this.#masterTerm = isMaster ? term : undefined;
    const change = isMaster ? this.#becomeMaster(term) : this.#becomeSlave();
    change.catch((error) => this.#deps.logger.warn(`the role was not changed: ${errorText(error)}`));
  }

  #becomeMaster(term: number): Promise<void> {
    const { role, store } = this.#deps;
    return role.become({ brokerRole: 'SYNC_MASTER', brokerId: MASTER_ID }, async () => {
      if (this.#masterTerm === term) await store.replication.prepareToLead();
      if (this.#masterTerm !== term) throw new GantryError('STORE_UNWRITABLE', `term ${term} is over`);
      this.#registration.term = term;
    });
  }

  /** As in RocketMQ, the member n2 is the slave with the id 3. */
  #becomeSlave(): Promise<void> {
    const { role, store } = this.#deps;
    store.config.brokerRole = 'SLAVE';
    return role.become({ brokerRole: 'SLAVE', brokerId: Number(store.config.dLegerSelfId!.slice(1)) + 1 });
  }
}
