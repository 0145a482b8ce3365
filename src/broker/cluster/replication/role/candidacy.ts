// Works out what a broker's heartbeats say about its fitness to lead, beyond the end of its log. The controller's rules
// for these fields are in controller/candidates.ts.

import { Rounds } from '../../../../common/index.ts';
import { lacksOldLog } from '../../../../protocol/index.ts';
import type { ExtFields } from '../../../../remoting/index.ts';
import { messageAt } from '../../../base/store-reads.ts';
import type { Replica } from './elector.ts';
import type { Member } from './member.ts';
import { PeerBroker } from './peer-broker.ts';

export type CandidacyDependencies = Pick<Member, 'config' | 'peerClock' | 'logger' | 'store' | 'role' | 'reach'>;

export interface GroupView {
  /** Whether this broker is a slave that tries to copy its master's log, and fails. */
  isCutOff(): boolean;
  replicas(): Promise<Replica[]>;
}

const LOOK_MS = 1000;
const PROBE_MS = 2000;

export class Candidacy {
  readonly #deps: CandidacyDependencies;
  readonly #group: GroupView;
  readonly #looks: Rounds;
  /** The other slaves that have answered in the last round, while this one is cut off from its master. */
  #reached: number[] = [];
  #short: { epoch: number; since: number } | undefined;
  /** The store time of the record at `begin`, the start of the log. */
  #first = { begin: 0, firstMs: -1 };

  constructor(deps: CandidacyDependencies, group: GroupView) {
    this.#deps = deps;
    this.#group = group;
    this.#looks = new Rounds({
      clock: deps.peerClock,
      logger: deps.logger,
      failure: 'cannot read the first record of the log',
      work: () => this.#probePeers().then(() => this.#readFirst()),
      pauseMs: () => LOOK_MS,
    });
  }

  start(): void {
    this.#looks.start();
  }

  stop(): void {
    this.#looks.stop();
  }

  /** Returns the fields for the next heartbeat. `isShort` says that the sync state set is below its minimum. */
  fields(isShort: boolean): ExtFields {
    const { peerClock, role, store } = this.#deps;
    const { allAckInSyncStateSet, minInSyncReplicas } = store.config;
    const now = peerClock.monotonic();
    if (!isShort || role.isSlave) this.#short = undefined;
    else if (this.#short?.epoch !== role.epoch) this.#short = { epoch: role.epoch, since: now };
    return {
      ...(allAckInSyncStateSet && { gantryMinInSync: minInSyncReplicas }),
      ...(this.#short && { gantryShortMs: Math.floor(now - this.#short.since) }),
      ...(this.#reached.length > 0 && this.#group.isCutOff() && { gantryReaches: this.#reached.join() }),
      gantryLacksBefore: this.#lacksBefore,
    };
  }

  get #lacksBefore(): number {
    const { config, peerClock, store } = this.#deps;
    // With a bucket, a master reads from there what its disk lacks.
    if (config.gantryBucket !== '') return 0;
    const { minimum: begin, wrote: end } = store.watermarks;
    const firstMs = this.#first.begin === begin ? this.#first.firstMs : -1;
    const { fileReservedTime: hours, gantryLocalReservedBytes: bytes } = store.config;
    return lacksOldLog({ begin, end, firstMs }, 0, hours, bytes, peerClock.now()) ? begin : 0;
  }

  async #readFirst(): Promise<void> {
    const { store } = this.#deps;
    const { minimum: begin, wrote } = store.watermarks;
    if (this.#looks.stopped || begin === this.#first.begin || begin === wrote) return;
    const record = await messageAt(store, begin);
    if (record !== undefined) this.#first = { begin, firstMs: record.storeTimestamp };
  }

  async #probePeers(): Promise<void> {
    const { reach, role, store } = this.#deps;
    const mayHelp = store.config.minInSyncReplicas > 1 && !store.config.asyncLearner && this.#group.isCutOff();
    // The requests for this broker's role report a controller that is away.
    const replicas = mayHelp ? await this.#group.replicas().catch(() => []) : [];
    const probes = replicas.map(async ({ id, address }) => {
      if (address === undefined || address === role.masterAddr || this.#looks.stopped) return [];
      const answer = new PeerBroker(reach.invoke, address).ask('GET_BROKER_HA_STATUS', {}, PROBE_MS);
      return await answer.then(
        () => [id],
        () => [],
      );
    });
    this.#reached = (await Promise.all(probes)).flat();
  }
}
