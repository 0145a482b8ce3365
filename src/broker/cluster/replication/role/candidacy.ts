// Works out what a broker's heartbeats say about its fitness to lead, beyond the end of its log. The controller's rules
// for these fields are in controller/candidates.ts.

import { Rounds } from '../../../../common/index.ts';
import type { ExtFields } from '../../../../remoting/index.ts';
import type { Replica } from './elector.ts';
import type { Member } from './member.ts';
import { OwnLogStart } from './own-log-start.ts';
import { PeerBroker } from './peer-broker.ts';

export type CandidacyDependencies = Pick<
  Member,
  'config' | 'heldLog' | 'peerClock' | 'logger' | 'store' | 'role' | 'reach'
>;

export interface GroupView {
  /** Whether this broker is a slave that tries to copy its master's log, and fails. */
  isCutOff(): boolean;
  replicas(): Promise<Replica[]>;
}

const CHECK_INTERVAL_MS = 1000;
const PROBE_MS = 2000;

export class Candidacy {
  readonly #deps: CandidacyDependencies;
  readonly #group: GroupView;
  readonly #checks: Rounds;
  /** The other slaves that have answered in the last round, while this one is cut off from its master. */
  #reached: number[] = [];
  #short: { epoch: number; since: number } | undefined;
  readonly #logStart: OwnLogStart;

  constructor(deps: CandidacyDependencies, group: GroupView) {
    this.#deps = deps;
    this.#group = group;
    this.#logStart = new OwnLogStart(deps);
    this.#checks = new Rounds({
      clock: deps.peerClock,
      logger: deps.logger,
      failure: 'cannot probe the other slaves',
      work: () => this.#probePeers(),
      pauseMs: () => CHECK_INTERVAL_MS,
    });
  }

  start(): void {
    this.#checks.start();
    this.#logStart.start();
  }

  stop(): void {
    this.#checks.stop();
    this.#logStart.stop();
  }

  /** Returns the fields for the next heartbeat. `isShort` says that the sync state set is below its minimum. */
  fields(isShort: boolean): ExtFields {
    const { peerClock, role, store } = this.#deps;
    const { allAckInSyncStateSet, minInSyncReplicas } = store.config;
    const now = peerClock.monotonic();
    if (!isShort || role.isSlave) this.#short = undefined;
    else if (this.#short?.epoch !== role.epoch) this.#short = { epoch: role.epoch, since: now };
    const start = this.#logStart.value;
    return {
      ...(allAckInSyncStateSet && { gantryMinInSync: minInSyncReplicas }),
      ...(this.#short && { gantryShortMs: Math.floor(now - this.#short.since) }),
      ...(this.#reached.length > 0 && this.#group.isCutOff() && { gantryReaches: this.#reached.join() }),
      gantryLacksBefore: start?.isPartial ? start.begin : 0,
      gantryLogBegin: start?.begin,
    };
  }

  async #probePeers(): Promise<void> {
    const { reach, role, store } = this.#deps;
    const mayHelp = store.config.minInSyncReplicas > 1 && !store.config.asyncLearner && this.#group.isCutOff();
    // The requests for this broker's role report a controller that is away.
    const replicas = mayHelp ? await this.#group.replicas().catch(() => []) : [];
    const probes = replicas.map(async ({ id, address }) => {
      if (address === undefined || address === role.masterAddr || this.#checks.stopped) return [];
      const answer = new PeerBroker(reach.invoke, address).ask('GET_BROKER_HA_STATUS', {}, PROBE_MS);
      return await answer.then(
        () => [id],
        () => [],
      );
    });
    this.#reached = (await Promise.all(probes)).flat();
  }
}
