// The operator of a history. All that it knows comes from the requests behind `gantry`'s commands.

import assert from 'node:assert/strict';
import type { Finding, HandoverState } from '../../../src/broker/index.ts';
import { AdminClient, AdminRequests, ClientInstance, type ClientOptions, routesAt } from '../../../src/client/index.ts';
import { errorText, GantryError, newList } from '../../../src/common/index.ts';
import {
  askControllers,
  diagnoseCluster,
  type Survey,
  type SurveyOptions,
  surveyCluster,
} from '../../../src/monitoring/survey/index.ts';
import { type ExtFields, MASTER_ID, RemotingClient, type RemotingResponse } from '../../../src/remoting/index.ts';
import { addressOf, type Cluster } from './cluster.ts';
import { Machine, type ProcessDependencies, type Surroundings } from './machine.ts';
import { ADMIN, BROKER_NAME, CLUSTER_NAME } from './set-up.ts';

export type RequestName = Parameters<AdminRequests['ask']>[1];

/** A finding of `gantry doctor`, with the broker that it is about. */
export interface Problem extends Finding {
  readonly broker: Machine | undefined;
}

/** The method of `AdminClient` for each action on jobs. */
export const ACTION_METHODS = { retry: 'retryJobs', drop: 'dropJobs', 'dead-letter': 'deadLetterJobs' } as const;
export const REQUEST_MS = 2000;
const RETRY_MS = 250;
const PATIENCE_MS = 90_000;
/** These findings are about the applications, or about the last minute. They don't say whether a member could lead. */
const HARMLESS = new Set([
  'messages-lost',
  'transactions-parked',
  'consumers-behind',
  'consumer-stuck',
  'messages-failing',
  'message-keeps-failing',
  'queues-not-read',
  'hanging-transactions',
  // The members of fate.ts may differ for days, and it checks which messages they skip.
  'messages-skipped',
  // Its couriers leave half of the parcels unacknowledged.
  'messages-not-acknowledged',
  // The producer of deliveries.ts contradicts the operator on purpose.
  'transaction-contradicted',
  // The application sends to a retry topic and to deleted ones, so a name server takes it for their consumer.
  'topic-missing',
  'sends-refused',
  'slow-sync',
  'cold-reads',
  'cold-read-failed',
  'store-mended',
  'replica-port-open',
  'unsigned-changes',
  // These are about the past. `namedGroups` has those of the first.
  'consumers-may-skip',
  'unclean-election',
]);

/** Returns undefined if a request fails. Any other error is a fault. */
export async function attempt<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (error) {
    if (error instanceof GantryError && error.code !== 'INVARIANT') return undefined;
    throw error;
  }
}

/** Returns the options of a client on a machine, which leave nothing to the real environment. */
export function defaultClientOptionsOf(cluster: Cluster, machine: Machine, deps: ProcessDependencies): ClientOptions {
  return {
    ...deps,
    ...(cluster.setUp.hasUsers && { credentials: ADMIN }),
    namesrvAddr: cluster.namesrvAddr,
    clientIp: machine.ip,
    zoneMode: false,
    tls: false,
  };
}

/** Returns the options of a client that gives up sooner. */
export function clientOptionsOf(cluster: Cluster, machine: Machine, deps: ProcessDependencies): ClientOptions {
  return {
    ...defaultClientOptionsOf(cluster, machine, deps),
    requestTimeoutMs: REQUEST_MS,
    connectTimeoutMs: REQUEST_MS,
  };
}

export class Operator {
  readonly machine: Machine;
  readonly admin: AdminClient;
  readonly requests: AdminRequests;
  /** The groups of which `doctor` has said that they may skip messages. */
  readonly namedGroups: Set<string> = new Set();
  readonly #confirmations = new Map<string, Array<(finding: Finding) => boolean>>();
  readonly #cluster: Cluster;
  readonly #around: Surroundings;
  readonly #deps: ProcessDependencies;
  /** After each failure, the operator turns to another name server. */
  #failures = 0;

  constructor(cluster: Cluster, around: Surroundings) {
    this.#cluster = cluster;
    this.#around = around;
    this.machine = new Machine('operator', '10.0.3.1', around);
    this.#deps = this.machine.boot();
    const client = new ClientInstance(clientOptionsOf(cluster, this.machine, this.#deps));
    this.admin = new AdminClient({ client });
    this.requests = new AdminRequests(async (...request) => {
      const answer = await client.invokeBroker(...request);
      // While replicas are missing, a topic or group is created with this warning. That does not count as done.
      if (answer.remark?.includes('a failover may undo it')) throw new GantryError('RESPONSE', answer.remark);
      return answer;
    }, REQUEST_MS);
  }

  /** Returns the address that a name server gives for the master. @throws GantryError */
  findMaster(): Promise<string> {
    return this.atMaster(async (address) => address);
  }

  get mayLose(): boolean {
    return this.#cluster.setUp.mayLose;
  }

  /** The address of the master that takes the messages of an acting master, if the cluster has one. */
  get secondMaster(): string | undefined {
    const { secondMaster } = this.#cluster;
    return secondMaster && addressOf(secondMaster);
  }

  get #nameServer(): string {
    const addresses = this.#cluster.nameServerAddresses;
    return addresses[this.#failures % addresses.length]!;
  }

  async #membersAt(nameServer: string): Promise<Array<{ brokerId: number; address: string }>> {
    const { brokers } = await routesAt(this.requests, nameServer);
    return brokers.filter(({ brokerName }) => brokerName === BROKER_NAME);
  }

  async #masterAt(nameServer: string): Promise<string> {
    const brokers = await this.#membersAt(nameServer);
    const master = brokers.find(({ brokerId }) => brokerId === MASTER_ID)?.address;
    if (master === undefined) throw new GantryError('NO_ROUTE', 'the name server knows no master');
    return master;
  }

  /** Returns whether a name server knows a master and all other members. @throws GantryError */
  async areAllRouted(): Promise<boolean> {
    const brokers = await this.#membersAt(this.#nameServer);
    return brokers.length >= this.#cluster.members.length && brokers.some(({ brokerId }) => brokerId === MASTER_ID);
  }

  /** Has the effect of a deposed master's late registration and departure at a Java name server. @throws GantryError */
  async unregisterMaster(): Promise<void> {
    const names = { clusterName: CLUSTER_NAME, brokerName: BROKER_NAME, brokerId: MASTER_ID };
    await this.requests.ask(this.#nameServer, 'UNREGISTER_BROKER', {
      ...names,
      brokerAddr: await this.findMaster(),
    });
  }

  async master(): Promise<Machine> {
    return this.#cluster.brokerAt(await this.insist('finding the master', () => this.findMaster()))!;
  }

  /** Runs a command against the master once. */
  async atMaster<T>(command: (address: string) => Promise<T>): Promise<T> {
    const failures = this.#failures;
    try {
      return await command(await this.#masterAt(this.#nameServer));
    } catch (error) {
      if (this.#failures === failures) this.#failures++;
      throw error;
    }
  }

  /** Repeats a command until it succeeds. Only then has the operator been told that it is done. */
  async insist<T>(what: string, command: (master: string) => Promise<T>): Promise<T> {
    const { network, time, trace } = this.#around;
    for (const end = time.elapsed + PATIENCE_MS; ; await time.sleep(RETRY_MS)) {
      try {
        return await this.atMaster(command);
      } catch (error) {
        if (!(error instanceof GantryError)) throw error;
        trace?.(`${what} fails: ${errorText(error)}`);
        assert.ok(time.elapsed < end, `${what} never succeeds: ${errorText(error)}`);
        // Otherwise a request that has timed out could take effect after the next one, even at a single broker.
        if (error.code === 'REMOTING_TIMEOUT') network.reset(this.machine);
        else network.resetAbandoned(this.machine);
      }
    }
  }

  /**
   * Insists on a change that a slave accepts too, for itself alone, as it does with users and settings. So the change
   * is done only if the broker has been the master before and after it.
   */
  change(what: string, command: (master: string) => Promise<unknown>): Promise<void> {
    return this.insist(what, async (master) => {
      const expectMaster = async (): Promise<void> => {
        const state = await this.requests.json<HandoverState>(master, 'GANTRY_GET_HANDOVER');
        if (!state?.isMaster) throw new GantryError('RESPONSE', `${master} is a slave`);
      };
      await expectMaster();
      await command(master);
      await expectMaster();
    });
  }

  /** Insists on one request. An object as the body is sent as JSON. */
  ask(name: RequestName, fields: ExtFields | null, body?: object | string): Promise<RemotingResponse> {
    const more = body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) };
    return this.insist(name, (master) => this.requests.ask(master, name, fields, more));
  }

  /** Works like `ask`, at the second master. It does nothing in a cluster without one. */
  async askSecondMaster(name: RequestName, fields: ExtFields | null, body?: object): Promise<void> {
    const address = this.secondMaster;
    if (address === undefined) return;
    const more = body === undefined ? {} : { body: JSON.stringify(body) };
    await this.insist(name, () => this.requests.ask(address, name, fields, more));
  }

  /** Sends one request over a new connection, as another user. */
  async askAs(
    credentials: { accessKey: string; secretKey: string },
    ask: (requests: AdminRequests) => Promise<RemotingResponse>,
  ): Promise<RemotingResponse> {
    const client = new RemotingClient({ ...this.#deps, credentials });
    try {
      return await ask(new AdminRequests((...request) => client.invoke(...request), REQUEST_MS));
    } finally {
      void client.close();
    }
  }

  /** A finding is no problem of the group if `isCaused` says that the application has really caused it. */
  expect(id: string, isCaused: (finding: Finding) => boolean): void {
    this.#confirmations.getOrInsertComputed(id, newList).push(isCaused);
  }

  /** Returns the errors and warnings of `gantry doctor`. The group is healthy if there is none. */
  async doctor(): Promise<Problem[]> {
    const cluster = this.#cluster;
    const surveyFrom = (start: SurveyOptions['start']): Promise<Survey | undefined> =>
      attempt(surveyCluster({ requests: this.requests, clock: this.#deps.clock, start }));
    let survey = await surveyFrom({ nameServers: cluster.nameServerAddresses });
    // `doctor` then advises to ask a broker.
    const isUnrouted = survey?.members.length === 0;
    if (isUnrouted) survey = await surveyFrom({ broker: addressOf(cluster.members[0]!) });
    if (survey === undefined || (isUnrouted && survey.members.every(({ isMaster }) => isMaster))) {
      const text = 'The name server does not answer, or knows no broker.';
      return [{ id: 'no-report', severity: 'error', figures: {}, text, advice: '', broker: undefined }];
    }
    return diagnoseCluster(survey).flatMap(({ subject, findings }) => {
      const broker = cluster.brokers.find((one) => subject.endsWith(addressOf(one)));
      for (const { id, text } of findings) if (id === 'consumers-may-skip') this.namedGroups.add(text.split(' ')[1]!);
      const problems = findings.filter(
        ({ id, isPast, severity }) => severity !== 'note' && !isPast && !HARMLESS.has(id),
      );
      return problems
        .filter((finding) => !this.#confirmations.get(finding.id)?.some((isCaused) => isCaused(finding)))
        .map((finding) => ({ ...finding, broker }));
    });
  }

  /** Does one try of `gantry cluster handover`, and returns whether the master has moved. @throws GantryError */
  async handOver(to: Machine | undefined): Promise<boolean> {
    const master = await this.findMaster();
    const ask = async (name: RequestName): Promise<HandoverState> => {
      const { body } = await this.requests.ask(master, name, { to: to && addressOf(to), holdMs: 1500 });
      return JSON.parse(Buffer.from(body).toString()) as HandoverState;
    };
    let state = await ask('GANTRY_HAND_OVER');
    while (state.attempt !== undefined && state.attempt.phase !== 'done' && state.attempt.phase !== 'failed') {
      await this.#around.time.sleep(100);
      state = await ask('GANTRY_GET_HANDOVER');
    }
    this.#around.trace?.(`handover: ${state.plan?.obstacle ?? state.attempt?.error ?? 'done'}`);
    return !state.isMaster;
  }

  /** Hands over to a broker, unless it is the master already. @throws GantryError if that fails. */
  async leadAt(broker: Machine, master: string): Promise<void> {
    if (master === addressOf(broker) || (await this.handOver(broker))) return;
    throw new GantryError('RESPONSE', `${master} stays the master`);
  }

  /**
   * Does `gantry replicas elect`. Without a living master that command may lose messages, so it is then left out unless
   * `isForced` is set. @throws GantryError
   */
  async elect(broker: Machine, isForced = false): Promise<void> {
    const { members, sets } = await askControllers(this.requests, this.#cluster.controllerAddresses, [BROKER_NAME]);
    const { inSyncReplicas = [], notInSyncReplicas = [], masterBrokerId } = sets?.[BROKER_NAME] ?? {};
    if (!isForced && !inSyncReplicas.some(({ brokerId, alive }) => alive && brokerId === masterBrokerId)) return;
    const replicas = [...inSyncReplicas, ...notInSyncReplicas];
    const brokerId = replicas.find(
      ({ brokerAddress, alive }) => alive && brokerAddress === addressOf(broker),
    )?.brokerId;
    const leader = members.find(({ isLeader }) => isLeader);
    if (leader === undefined || brokerId === undefined) throw new GantryError('RESPONSE', 'no such replica');
    const fields = { clusterName: CLUSTER_NAME, brokerName: BROKER_NAME, brokerId, designateElect: true };
    await this.requests.ask(leader.address, 'CONTROLLER_ELECT_MASTER', fields);
  }

  /** Tries every broker, since the controller refuses those that are not in sync. */
  async electAnyInSync(): Promise<void> {
    for (const broker of this.#cluster.brokers) if (await attempt(this.elect(broker, true).then(() => true))) return;
  }

  /**
   * Does `gantry replicas delete` for the replicas at addresses that no machine has any more, if every broker is listed
   * under another id. @throws GantryError
   */
  async deleteLostReplicas(): Promise<void> {
    const cluster = this.#cluster;
    const { members, sets } = await askControllers(this.requests, cluster.controllerAddresses, [BROKER_NAME]);
    const { inSyncReplicas = [], notInSyncReplicas = [] } = sets?.[BROKER_NAME] ?? {};
    const replicas = [...inSyncReplicas, ...notInSyncReplicas];
    const lost = replicas.filter(({ brokerAddress }) => cluster.brokerAt(brokerAddress) === undefined);
    const leader = members.find(({ isLeader }) => isLeader);
    if (leader === undefined || lost.length === 0 || replicas.length - lost.length < cluster.brokers.length) return;
    await this.requests.ask(leader.address, 'CLEAN_BROKER_DATA', {
      clusterName: CLUSTER_NAME,
      brokerName: BROKER_NAME,
      brokerControllerIdsToClean: lost.map(({ brokerId }) => brokerId).join(';'),
      isCleanLivingBroker: false,
    });
  }

  /** Sets enableElectUncleanMaster on all controllers. @throws GantryError */
  async allowUnclean(isAllowed: boolean): Promise<void> {
    const body = `enableElectUncleanMaster=${isAllowed}\n`;
    for (const address of this.#cluster.controllerAddresses) {
      await this.requests.ask(address, 'UPDATE_CONTROLLER_CONFIG', null, { body });
    }
  }

  /** Does `gantry config set` at one broker. @throws GantryError */
  async set(broker: Machine, key: string, value: string): Promise<void> {
    await this.requests.ask(addressOf(broker), 'UPDATE_BROKER_CONFIG', null, { body: `${key}=${value}\n` });
  }
}
