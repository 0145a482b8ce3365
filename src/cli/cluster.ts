// Chooses the brokers that a command works on: one (-b), those of a cluster (--cluster), or all that the name servers
// know.

import {
  AdminClient,
  AdminRequests,
  ANSWER_MS,
  type BrokerPlace,
  brokerKeyRisks,
  type Choice,
  ClientInstance,
  type ClusterView,
  chosenRoutes,
  isChosen,
  NO_ROUTES,
  type QueueRange,
  ReceivedMessage,
  type Routes,
  type Scope,
  scopeOf,
  TIMEOUT_MS,
  viewOf,
} from '../client/index.ts';
import type { GroupReport, MoveAccess } from '../client/operations/move/index.ts';
import { type Clock, silentLogger, systemClock } from '../common/index.ts';
import { decodeMessages, type StoredMessage } from '../message/index.ts';
import {
  PROMPT_MS,
  promptReport,
  type Reported,
  reportOf,
  type Survey,
  surveyCluster,
} from '../monitoring/survey/index.ts';
import { TOOLS_GROUP } from '../protocol/index.ts';
import { MAX_TABLE_FRAME_BYTES, NOT_REPLICATED } from '../remoting/index.ts';
import { CommandFailure, failureLine, StatusLines } from '../server/terminal/index.ts';
import {
  type ClientSideOptions,
  clientAddress,
  connectionOptions,
  NotFound,
  quietLogger,
  warn,
  withHint,
  withHints,
} from './client-side.ts';

export type { QueueRange, Reported };

export interface ClusterOptions extends ClientSideOptions {
  broker?: string;
  cluster?: string;
  json?: boolean;
}

const PULL_MESSAGES = 32;
/** A command has all its answers when it closes, so it hardly waits for a server that hangs to close its side. */
const CLOSE_MS = 100;

export class Cluster extends AdminRequests implements MoveAccess {
  readonly view: ClusterView;
  readonly clock: Clock = systemClock;
  readonly admin: AdminClient;
  readonly options: ClusterOptions;
  readonly #status = new StatusLines();
  readonly #client: ClientInstance;
  /** The groups without a master that were reported already. */
  readonly #leftOut = new Set<string>();

  static async use<T>(options: ClusterOptions, act: (cluster: Cluster) => Promise<T>): Promise<T> {
    const cluster = new Cluster(options);
    await cluster.admin.start();
    try {
      return await withHints(clientAddress(options.namesrvAddr), () => act(cluster));
    } finally {
      const { connections } = cluster.#client;
      const timer = systemClock.after(CLOSE_MS, () => connections.destroy());
      await cluster.admin.close();
      timer.cancel();
    }
  }

  private constructor(options: ClusterOptions) {
    const namesrvAddr = clientAddress(options.namesrvAddr);
    // A command prints its failures itself, but would not notice this remark of a success.
    const passOn = (text: string): void => (text.includes(NOT_REPLICATED) ? quietLogger.warn(text) : undefined);
    // An operator's command must see the brokers of all zones.
    const client = new ClientInstance(
      {
        namesrvAddr,
        zoneMode: false,
        logger: { ...silentLogger, warn: passOn },
        requestTimeoutMs: TIMEOUT_MS,
        ...connectionOptions(options),
      },
      { frameLimit: MAX_TABLE_FRAME_BYTES },
    );
    super(async (address, code, ext, body, timeoutMs) => {
      // Connecting has its own limit, so that a slow TLS handshake does not use up the time for the answer.
      await client.connections.get(address);
      const answer = await client.invokeBroker(address, code, ext, body, options.answerMs ?? timeoutMs);
      if (answer.code === 0) passOn(`${address}: ${answer.remark}`);
      return answer;
    });
    this.options = options;
    this.#client = client;
    this.view = viewOf(client, this);
    this.admin = new AdminClient({ namesrvAddr, client });
  }

  /** The address that `-b host:port` names. With it, no name server is needed. */
  get onlyAddress(): string | undefined {
    return this.options.broker?.includes(':') ? this.options.broker : undefined;
  }

  /** Returns at least one address. DNS names and address servers in the list are resolved first. */
  nameServers(): Promise<readonly string[]> {
    return this.#client.nameServers.known();
  }

  warn(text: string): void {
    warn(text);
  }

  showWait(stage: string, text: string): void {
    this.#status.show(stage, text);
  }

  async groupReport(address: string, group: string): Promise<GroupReport | undefined> {
    return (await reportOf(this, address, group)).report?.groups[0];
  }

  /** Returns the chosen brokers, as the name servers together know them. */
  async routes(timeoutMs: number = TIMEOUT_MS, choice: Choice = this.options): Promise<Routes> {
    // A command with a shorter limit diagnoses, and must not wait for brokers to name further name servers.
    const routes = timeoutMs < TIMEOUT_MS ? this.view.routes(timeoutMs) : this.view.allRoutes();
    return chosenRoutes(await routes, choice);
  }

  /** Warns of the chosen groups that have no master. @throws CommandFailure if none has one. */
  async scope(timeoutMs?: number): Promise<Scope> {
    const routes = this.onlyAddress ? this.routes(ANSWER_MS, {}).catch(() => NO_ROUTES) : this.routes(timeoutMs, {});
    const scope = scopeOf(this, await routes, this.options);
    if (scope.masters.length === 0) throw this.noneKnown('master');
    for (const name of scope.leftOut.filter((one) => !this.#leftOut.has(one))) {
      this.#leftOut.add(name);
      warn(`${name} has no master and is left out; repeat this command when it is back`);
    }
    return scope;
  }

  /** Warns of the keys that move when all sends to the chosen brokers stop or resume. */
  async warnOfMovedKeys(choice: Choice): Promise<void> {
    const routes = await this.routes(ANSWER_MS, {}).catch(() => NO_ROUTES);
    for (const risk of await brokerKeyRisks(scopeOf(this, routes, choice))) warn(risk);
  }

  /** Returns the addresses of the chosen brokers. @throws CommandFailure if there is none. */
  async addresses(kind: 'master' | 'broker' = 'master', timeoutMs?: number): Promise<string[]> {
    if (this.onlyAddress !== undefined) return [this.onlyAddress];
    const chosen = kind === 'master' ? (await this.scope(timeoutMs)).masters : (await this.routes(timeoutMs)).brokers;
    if (chosen.length === 0) throw this.noneKnown(kind);
    return chosen.map(({ address }) => address);
  }

  /**
   * Surveys the chosen brokers, and the name servers and controllers that they use.
   * @throws CommandFailure if there is no broker.
   */
  async survey(): Promise<Survey> {
    const broker = this.onlyAddress;
    const start = broker === undefined ? { nameServers: await this.nameServers() } : { broker };
    const covers = (place: BrokerPlace): boolean => isChosen(place, this.options);
    const survey = await surveyCluster({
      requests: this,
      clock: systemClock,
      start,
      covers,
      comparesDefinitions: true,
    });
    if (survey.members.length === 0) {
      const advice = 'a broker that waits for an election is not registered, so ask it with -b HOST:PORT';
      throw new CommandFailure(`${this.noneKnown('broker').message}; ${advice}`);
    }
    return survey;
  }

  noneKnown(kind: 'master' | 'broker'): CommandFailure {
    const { broker, cluster } = this.options;
    const which = [kind, broker && `named ${broker}`, cluster && `in the cluster ${cluster}`].filter(Boolean).join(' ');
    return new CommandFailure(`the name server knows no ${which}`);
  }

  /** Asks all masters in parallel, and joins the results. */
  async fromMasters<T>(ask: (address: string) => Promise<T[]>): Promise<T[]> {
    return (await Promise.all((await this.addresses()).map(ask))).flat();
  }

  /**
   * Runs the look-up of a command that removes something. If that finds nothing, an earlier attempt may have removed it
   * just as the replicas went away, so the failure names the masters that lack replicas.
   */
  async findToRemove<T>(find: () => Promise<T>): Promise<T> {
    try {
      return await find();
    } catch (error) {
      if (!(error instanceof CommandFailure)) throw error;
      const short = (await this.reports().catch(() => [])).filter(({ report }) => {
        const { needed = 0, replicas = [] } = report?.broker.replication ?? {};
        return replicas.filter(({ inSync }) => inSync).length < needed;
      });
      if (short.length === 0) throw error;
      const addresses = short.map(({ address }) => address).join(', ');
      throw new CommandFailure(
        `${error.message}. Replicas of ${addresses} are missing: if an earlier attempt has failed for that reason, it is still unconfirmed, and ${NOT_REPLICATED}`,
        error.exitCode,
      );
    }
  }

  /** Returns the masters that know a consumer group. @throws CommandFailure if there is none. */
  async mastersOf(group: string): Promise<string[]> {
    const masters = await this.fromMasters(async (address) =>
      (await this.groups(address)).has(group) ? [address] : [],
    );
    if (masters.length === 0) throw new NotFound(`there is no group ${group}; see "gantry groups"`);
    return masters;
  }

  /** @throws CommandFailure if there is no such topic. */
  async queues(topic: string, withBytes = false): Promise<QueueRange[]> {
    const queues = await this.fromMasters((address) => this.queuesAt(address, topic, withBytes));
    if (queues.length === 0) throw new NotFound(`there is no topic ${topic}; see "gantry topics"`);
    return queues;
  }

  /** Reads the messages of a queue from the offset `from` up to, but not including, `to`. */
  async read(queue: QueueRange, from: number, to: number): Promise<ReceivedMessage[]> {
    const messages: ReceivedMessage[] = [];
    for await (const message of this.messagesOf(queue, from, to)) messages.push(message);
    return messages;
  }

  /** Works like `read`, but holds only the messages of one pull at a time. */
  async *messagesOf(queue: QueueRange, from: number, to: number): AsyncGenerator<ReceivedMessage, undefined> {
    const { address, topic, queueId } = queue;
    for (let queueOffset = from; queueOffset < to;) {
      const maxMsgNums = Math.min(PULL_MESSAGES, to - queueOffset);
      const fields = { consumerGroup: TOOLS_GROUP, topic, queueId, queueOffset, maxMsgNums };
      const { records, next } = await this.pull(address, fields);
      yield* this.messagesIn(records, queue.brokerName);
      queueOffset = next > queueOffset ? next : to;
    }
  }

  messagesIn(records: Uint8Array, brokerName: string): ReceivedMessage[] {
    return decodeMessages(records).map((stored) => this.received(stored, brokerName));
  }

  received(stored: StoredMessage, brokerName: string): ReceivedMessage {
    return new ReceivedMessage(stored, { queue: { topic: stored.topic, brokerName, queueId: stored.queueId } });
  }

  /** Collects the reports of masters and slaves. A broker that doesn't answer doesn't prevent the other reports. */
  async reports(): Promise<Reported[]> {
    const addresses = await this.addresses('broker', PROMPT_MS);
    return Promise.all(
      addresses.map((address) =>
        promptReport(this, address).catch((error) => ({
          address,
          error: failureLine(withHint(clientAddress(this.options.namesrvAddr), error)),
        })),
      ),
    );
  }
}
