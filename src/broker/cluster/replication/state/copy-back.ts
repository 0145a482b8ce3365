// A master with a fixed role may start with a shorter log than its slaves: on a new disk, from a backup, or after a
// power failure. It then copies the rest back from the slave with the longest log, before it registers or takes a
// message. By contrast, a RocketMQ master writes new messages at the offsets of the lost ones. start-rules.ts decides,
// and this file asks the slaves and copies.
//
// In the answer to GET_BROKER_HA_STATUS, `gantryProblem` says why a slave does not follow, or why a master last refused
// one.
//
// A slave answers EXCHANGE_BROKER_HA_INFO with `gantryLogEnd` and `gantryHaAddress`, and with `gantryIncomplete=true`
// while it lacks its snapshot. After a request with `gantryLend=true`, it accepts connections on that port for 10 s, so
// that its master can copy the log back.

import type { DefaultHAService } from '../../../../cluster/replication/ha/index.ts';
import {
  type Clock,
  errorText,
  type Findings,
  GantryError,
  pause,
  RETRY_MS,
  Rounds,
} from '../../../../common/index.ts';
import type { Invoke } from '../../../../remoting/index.ts';
import type { BrokerRole } from '../../../../store/index.ts';
import type { BrokerConfig } from '../../../base/broker-config.ts';
import type { DataVersion } from '../../../base/data-version.ts';
import { readInteger, readObject, readText } from '../../../base/json-fields.ts';
import type { ConsumptionTables, PeerDependencies } from '../../../state/dependencies.ts';
import type { NameServerRegistration } from '../../register/name-server-registration.ts';
import { PeerBroker } from '../role/peer-broker.ts';
import { formerMembers, registeredSlaves } from '../role/registered-members.ts';
import type { Role } from '../role/role.ts';
import { isAway } from './copy-status.ts';
import type { PrimaryState } from './primary-state.ts';
import { lossOf, nextStartStep, type StartFacts, type StartStep } from './start-rules.ts';
import type { Pass } from './state-reader.ts';

export interface CopyBackDependencies extends PeerDependencies, ConsumptionTables {
  readonly findings: Findings;
  readonly brokerAddress: string;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly role: Role;
  readonly reach: { readonly invoke: Invoke };
  readonly state: PrimaryState;
}

interface Slave {
  readonly address: string;
  readonly logEnd: number;
  /** Whether it lacks its snapshot. */
  readonly isIncomplete: boolean;
}

/** The start waits no longer than this for each answer. */
const MAX_WAIT_MS = 2000;
/** A copy that makes no progress for this long has failed. */
const MAX_STALL_MS = 10_000;
const POLL_INTERVAL_MS = 20;
const FINDING = 'master-behind-slave';

export class CopyBack {
  lender: string | undefined;
  readonly #deps: CopyBackDependencies;
  readonly #ha: DefaultHAService;
  readonly #registration: NameServerRegistration;
  readonly #invoke: Invoke;
  #rounds: Rounds | undefined;
  /** Gives this broker its configured master role. This function is set only while the broker is held back. */
  #lead: (() => Promise<unknown>) | undefined;
  /** The configured role. The store is a slave while the broker is held back. */
  readonly #brokerRole: BrokerRole;
  /** Where this log ended at the start. */
  readonly #ownEnd: number;
  /** The highest log end that any slave has reported. */
  #goal = 0;
  /** The highest number of slaves that were registered at one time since the start. */
  #mostSlaves = 0;
  /** See `StartFacts.silent`. */
  #silent: number | undefined = 0;

  constructor(deps: CopyBackDependencies, ha: DefaultHAService, registration: NameServerRegistration) {
    this.#deps = deps;
    this.#ha = ha;
    this.#brokerRole = deps.store.config.brokerRole;
    this.#ownEnd = deps.store.watermarks.wrote;
    this.#registration = registration;
    this.#invoke = (address, code, ext, body) => deps.reach.invoke(address, code, ext, body, MAX_WAIT_MS);
  }

  /** Call this before the broker serves. It holds the broker back if a slave has, or may have, a longer log. */
  async check(): Promise<void> {
    const { config, role, state, store } = this.#deps;
    const { step } = await this.#decide();
    if (step.type === 'lead') return this.#beginToLead();
    // A graceful stop during the wait must not make the next start forget the crash.
    if (!store.recovery.clean) state.awaitsSlaves = true;
    this.#ha.beginToBorrow();
    role.awaitRoleFrom('copy-back');
    this.#lead = () =>
      role.become({ brokerRole: this.#brokerRole, brokerId: config.brokerId, by: 'copy-back' }, async () => {
        await this.#ha.endBorrowing();
        this.#beginToLead();
      });
  }

  #beginToLead(): void {
    this.#deps.state.awaitsSlaves = false;
    this.#ha.beginToLead();
  }

  /**
   * Calls `then` immediately if the broker is not held back. Otherwise `then` is called in the background, once the
   * broker has become master.
   */
  async start(then: () => Promise<void>): Promise<void> {
    const { logger, findings, peerClock: clock } = this.#deps;
    const lead = this.#lead;
    if (lead === undefined) return await then();
    const work = async (): Promise<void> => {
      if (!(await this.#catchUp()) || rounds.stopped) return;
      await lead();
      if (rounds.stopped) return;
      rounds.stop();
      findings.clear(FINDING);
      await then();
    };
    const rounds = new Rounds({ clock, logger, failure: 'cannot copy the log back', work, pauseMs: () => RETRY_MS });
    this.#rounds = rounds;
    void rounds.run();
  }

  stop(): void {
    this.#rounds?.stop();
  }

  /** Asks the slaves, and notes a loss before anything is done about it. */
  async #decide(): Promise<{ step: StartStep; longest: Slave | undefined }> {
    const { store } = this.#deps;
    const slaves = store.config.gantryUncleanElections ? [] : await this.#slaves();
    const facts = this.#facts(slaves.length);
    const cause = lossOf(facts);
    if (cause !== undefined) store.lostEnd.note(cause);
    return { step: nextStartStep(facts), longest: slaves[0] };
  }

  #facts(answering: number): StartFacts {
    const { config, state, store } = this.#deps;
    const { isCopy, isWaitOver, origin } = store.replication.standing;
    const { enableAutoInSyncReplicas, gantryElectionWaitMillis, gantryUncleanElections, inSyncReplicas } = store.config;
    const lastRole = origin && (origin.isMaster ? 'master' : 'slave');
    const waitUnderWay = gantryElectionWaitMillis < 0 ? 'unlimited' : 'running';
    return {
      store: lastRole ?? (isCopy ? 'copy' : 'new'),
      hasCrashed: !store.recovery.clean,
      wasInterrupted: state.awaitsSlaves,
      lacksSnapshot: state.lacksSnapshot,
      ownEnd: this.#ownEnd,
      slaveEnd: this.#goal,
      answering,
      silent: this.#silent,
      configured: Math.max(config.totalReplicas, inSyncReplicas) - 1,
      needed: this.#brokerRole === 'SYNC_MASTER' && !enableAutoInSyncReplicas ? inSyncReplicas - 1 : 0,
      hasNameServers: this.#registration.states().length > 0,
      wait: isWaitOver ? 'over' : waitUnderWay,
      acceptsLoss: gantryUncleanElections,
    };
  }

  /** Returns whether this broker may lead now. @throws GantryError if a copy has failed and must be tried again. */
  async #catchUp(): Promise<boolean> {
    const { logger, store } = this.#deps;
    const { standing } = store.replication;
    const { step, longest } = await this.#decide();
    if (step.type === 'wait') {
      standing.sayWaiting(`${step.slaves} of its slaves`);
      return false;
    }
    standing.endWaiting();
    if (step.type === 'lead') return true;
    try {
      if (longest === undefined || longest.logEnd < this.#goal) {
        throw new GantryError('RESPONSE', `the slave whose log ends at ${this.#goal} does not answer`);
      }
      await this.#copyFrom(longest);
    } catch (error) {
      // After a mere crash, or if the logs differ, this broker leads all the same. The slave then decides whether to
      // cut its own log.
      if (standing.origin === undefined && standing.stopped === undefined) throw error;
      logger.warn(`this master continues without what its slave has: ${errorText(error)}`);
    }
    return true;
  }

  /**
   * Returns the slaves that answer, the longest log first. A Java slave doesn't report the end of its log, so it is
   * treated as empty.
   */
  async #slaves(): Promise<Slave[]> {
    const { brokerAddress, config, store } = this.#deps;
    const servers = { invoke: this.#invoke, nameServers: () => this.#registration.states().map((one) => one.address) };
    // The registration that follows reports name servers that don't answer.
    const members = await registeredSlaves(servers, this.#deps, MAX_WAIT_MS).catch(() => undefined);
    let silent = 0;
    const asked = (members ?? []).map(async (address) => {
      const { ext } = await new PeerBroker(this.#invoke, address)
        .ask('EXCHANGE_BROKER_HA_INFO')
        .catch((error: unknown) => {
          if (isAway(error) || (error as GantryError).code === 'REMOTING_TIMEOUT') silent++;
          throw error;
        });
      return {
        address,
        logEnd: readInteger(ext, 'gantryLogEnd') ?? 0,
        isIncomplete: ext['gantryIncomplete'] === 'true',
      };
    });
    const slaves = (await Promise.allSettled(asked)).flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    this.#mostSlaves = Math.max(this.#mostSlaves, slaves.length + silent);
    const isAlone = this.#mostSlaves === 0;
    const asksFormer = isAlone && members !== undefined && store.replication.standing.origin === undefined;
    const former = asksFormer ? await formerMembers(servers, config.brokerName, MAX_WAIT_MS).catch(() => []) : [];
    const others = former.filter(({ address }) => address !== brokerAddress);
    // For an empty log, a slave that has left is a silent one. Any other may have been this store, at another address.
    const gone = Number(this.#ownEnd === 0 && others.some(({ wasSlave }) => wasSlave));
    const mayHaveSlaves = gone === 0 && others.length > 0 && this.#brokerRole === 'SYNC_MASTER';
    const isUnknown = isAlone && (members === undefined || mayHaveSlaves);
    this.#silent = isUnknown ? undefined : this.#mostSlaves - slaves.length + gone;
    this.#goal = Math.max(this.#goal, ...slaves.map(({ logEnd }) => logEnd));
    return slaves.sort((a, b) => b.logEnd - a.logEnd || Number(a.isIncomplete) - Number(b.isIncomplete));
  }

  async #copyFrom({ address, isIncomplete, logEnd }: Slave): Promise<void> {
    const { findings, state, store } = this.#deps;
    const { wrote } = store.watermarks;
    const slave = state.peer(address);
    const adopt = async (step: 'adoptDefinitions' | 'adoptProgress', pass: Pass): Promise<void> => {
      for (const failure of (await state[step](pass, slave, () => !this.#rounds!.stopped)).values()) throw failure;
    };
    if (wrote < logEnd) {
      findings.raise({
        id: FINDING,
        severity: 'error',
        text:
          `This master's CommitLog ends at offset ${wrote}, but the CommitLog of its slave ` +
          `${address} ends at ${logEnd}. The master is copying the missing messages from the ` +
          'slave, and serves no clients until it has finished.',
        advice:
          'Keep that slave running. To discard the messages that only the slave has ' +
          'instead, set gantryUncleanElections=true on both brokers.',
      });
      state.awaitsSlaves = true;
      // Topics come first, since their settings decide which kind of queue is built from the log.
      if (wrote === 0) {
        state.beginSnapshot();
        await adopt('adoptDefinitions', await state.readFrom(slave));
      }
      await this.#copyLog(slave, logEnd);
    }
    // What a slave on a new disk has not copied yet would be erased here. The journal has what it could add.
    if (isIncomplete && wrote > 0 && !state.lacksSnapshot) return await store.flushLog();
    const pass = await state.readFrom(slave);
    if (this.#hasOlderDefinitions(pass)) await adopt('adoptDefinitions', pass);
    await store.flushLog();
    await adopt('adoptProgress', pass);
  }

  async #copyLog(slave: PeerBroker, logEnd: number): Promise<void> {
    const { peerClock, store } = this.#deps;
    const { ext } = await slave.ask('EXCHANGE_BROKER_HA_INFO', { gantryLend: true });
    this.lender = slave.address;
    this.#ha.setMaster(readText(ext, 'gantryHaAddress'));
    let reached = -1;
    let reachedAt = 0;
    for (; store.watermarks.wrote < logEnd; await pause(peerClock, POLL_INTERVAL_MS)) {
      const { wrote } = store.watermarks;
      if (wrote > reached) [reached, reachedAt] = [wrote, peerClock.monotonic()];
      if (store.replication.standing.stopped !== undefined) throw new GantryError('RESPONSE', 'the logs differ');
      if (this.#rounds!.stopped || peerClock.monotonic() - reachedAt > MAX_STALL_MS) {
        throw new GantryError('REMOTING_TIMEOUT', this.#ha.runtimeInfo().gantryProblem ?? 'the log does not arrive');
      }
    }
    await store.replication.settle();
  }

  /** A master saves topics, groups and users before it answers. So after a mere crash its own are the newest. */
  #hasOlderDefinitions({ journal = 0, parts }: Pass): boolean {
    const { groups, state, store, topics } = this.#deps;
    const isNewer = (field: string, own: DataVersion): boolean =>
      [...parts.values()].some(
        ({ fields = {} }) => (readInteger(readObject(fields, field) ?? {}, 'counter') ?? 0) > own.counter,
      );
    return (
      store.replication.standing.origin === undefined ||
      state.lacksSnapshot ||
      journal > state.journal.applied ||
      isNewer('topicsVersion', topics.dataVersion) ||
      isNewer('groupsVersion', groups.dataVersion)
    );
  }
}
