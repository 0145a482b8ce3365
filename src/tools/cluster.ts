// The brokers that a command works on: one (-b), those of a cluster (--cluster), or all that the name server knows.

import type { BrokerReport } from '../broker/index.ts';
import { AdminClient, BrokerError, ClientInstance, type MessageQueue, ReceivedMessage } from '../client/index.ts';
import { silentLogger } from '../common/index.ts';
import { decodeMessages, type StoredMessage } from '../message/index.ts';
import { type ExtFields, parseJson, type RemotingResponse, RequestCode, ResponseCode } from '../remoting/index.ts';
import { clientAddress, withHints } from './client-side.ts';
import { CommandFailure, failureLine } from './exit.ts';

export interface ClusterOptions {
  namesrvAddr?: string;
  broker?: string;
  cluster?: string;
  json?: boolean;
}

/** A broker's report, or why there is none. A Java broker answers with its table of figures. */
export interface Reported {
  readonly address: string;
  readonly report?: BrokerReport;
  readonly table?: Readonly<Record<string, string>>;
  readonly error?: string;
}

export interface QueueRange extends MessageQueue {
  readonly address: string;
  readonly minOffset: number;
  readonly maxOffset: number;
  readonly lastMs: number | undefined;
}

type Request = keyof typeof RequestCode;
type Fields = ExtFields | null;

const TIMEOUT_MS = 10_000;
const NOT_THERE: readonly number[] = [
  ResponseCode.TOPIC_NOT_EXIST,
  ResponseCode.QUERY_NOT_FOUND,
  ResponseCode.CONSUMER_NOT_ONLINE,
];
const PULL_ANSWERS: readonly number[] = [
  ResponseCode.PULL_NOT_FOUND,
  ResponseCode.PULL_OFFSET_MOVED,
  ResponseCode.PULL_RETRY_IMMEDIATELY,
];
/** The flag 4 says that the subscription comes with the pull. Nothing is committed. */
const PULL = {
  consumerGroup: 'TOOLS_CONSUMER',
  sysFlag: 4,
  commitOffset: 0,
  suspendTimeoutMillis: 0,
  subscription: '*',
  subVersion: 0,
  expressionType: 'TAG',
};
const PULL_MESSAGES = 32;

export class Cluster {
  readonly admin: AdminClient;
  readonly options: ClusterOptions;
  readonly #client: ClientInstance;

  static async use<T>(options: ClusterOptions, act: (cluster: Cluster) => Promise<T>): Promise<T> {
    const cluster = new Cluster(options);
    await cluster.admin.start();
    try {
      return await withHints(clientAddress(options.namesrvAddr), () => act(cluster));
    } finally {
      await cluster.admin.close();
    }
  }

  private constructor(options: ClusterOptions) {
    const namesrvAddr = clientAddress(options.namesrvAddr);
    this.options = options;
    this.#client = new ClientInstance({ namesrvAddr, logger: silentLogger, requestTimeoutMs: TIMEOUT_MS });
    this.admin = new AdminClient({ namesrvAddr, client: this.#client });
  }

  /** @throws CommandFailure if there is none. */
  async addresses(kind: 'master' | 'broker' = 'master'): Promise<string[]> {
    const { broker, cluster } = this.options;
    if (broker?.includes(':')) return [broker];
    const addresses = Object.values((await this.admin.clusterInfo()).brokers)
      .filter((one) => one.cluster === (cluster ?? one.cluster) && one.brokerName === (broker ?? one.brokerName))
      .sort((a, b) => (a.brokerName < b.brokerName ? -1 : 1))
      .flatMap(({ brokerAddrs }) => (kind === 'master' ? (brokerAddrs['0'] ?? []) : Object.values(brokerAddrs)));
    if (addresses.length > 0) return addresses;
    const which = [kind, broker && `named ${broker}`, cluster && `in the cluster ${cluster}`].filter(Boolean).join(' ');
    throw new CommandFailure(`the name server knows no ${which}`);
  }

  /** Asks all masters at once, and joins the results. */
  async fromMasters<T>(ask: (address: string) => Promise<T[]>): Promise<T[]> {
    return (await Promise.all((await this.addresses()).map(ask))).flat();
  }

  /** @throws BrokerError for an answer that is neither a success nor `allowed`. */
  async ask(
    address: string,
    request: Request,
    fields: Fields,
    more: { body?: string; allowed?: readonly number[] } = {},
  ): Promise<RemotingResponse> {
    const body = more.body === undefined ? null : Buffer.from(more.body);
    const answer = await this.#client.invokeBroker(address, RequestCode[request], fields, body);
    if (answer.code === ResponseCode.SUCCESS || more.allowed?.includes(answer.code)) return answer;
    throw new BrokerError(request, address, answer);
  }

  /** The answer's body; undefined if the broker does not have what was asked for. */
  async find(address: string, request: Request, fields: Fields = null): Promise<Uint8Array | undefined> {
    const { code, body } = await this.ask(address, request, fields, { allowed: NOT_THERE });
    return code === ResponseCode.SUCCESS ? body : undefined;
  }

  async json<T>(address: string, request: Request, fields: Fields = null): Promise<T | undefined> {
    const body = await this.find(address, request, fields);
    return body && (parseJson(body) as T);
  }

  /** The rows of an answer that has a value for each queue, by topic and queue. */
  async offsetTable<T>(address: string, request: Request, fields: Fields): Promise<Array<[MessageQueue, T]>> {
    const table = (await this.json<{ offsetTable: unknown }>(address, request, fields))?.offsetTable;
    const rows: Array<[MessageQueue, T]> = table instanceof Map ? [...table] : [];
    return rows.sort(([a], [b]) => (a.topic === b.topic ? a.queueId - b.queueId : a.topic < b.topic ? -1 : 1));
  }

  /** The settings of all groups. A Java broker that is asked for one unknown group would create it. */
  async groups(address: string): Promise<Map<string, Record<string, unknown>>> {
    const all = await this.json<{ subscriptionGroupTable: object }>(address, 'GET_ALL_SUBSCRIPTIONGROUP_CONFIG');
    return new Map(Object.entries(all?.subscriptionGroupTable ?? {}));
  }

  async settings(address: string): Promise<Map<string, string>> {
    const { body } = await this.ask(address, 'GET_BROKER_CONFIG', null);
    const lines = Buffer.from(body)
      .toString()
      .matchAll(/^([^=\n]+)=(.*)$/gm);
    return new Map([...lines].map(([, key, value]) => [key!, value!]));
  }

  /** The masters that have a group. @throws CommandFailure if there is none. */
  async mastersOf(group: string): Promise<string[]> {
    const masters = await this.fromMasters(async (address) =>
      (await this.groups(address)).has(group) ? [address] : [],
    );
    if (masters.length === 0) throw new CommandFailure(`there is no group ${group}; see "gantry groups"`);
    return masters;
  }

  async queuesAt(address: string, topic: string): Promise<QueueRange[]> {
    type Stats = Record<'minOffset' | 'maxOffset' | 'lastUpdateTimestamp', number>;
    const rows = await this.offsetTable<Stats>(address, 'GET_TOPIC_STATS_INFO', { topic });
    return rows.map(([queue, { minOffset, maxOffset, lastUpdateTimestamp: ms }]) => ({
      ...queue,
      address,
      minOffset,
      maxOffset,
      lastMs: ms > 0 ? ms : undefined,
    }));
  }

  /** @throws CommandFailure if there is no such topic. */
  async queues(topic: string): Promise<QueueRange[]> {
    const queues = await this.fromMasters((address) => this.queuesAt(address, topic));
    if (queues.length === 0) throw new CommandFailure(`there is no topic ${topic}; see "gantry topics"`);
    return queues;
  }

  /** The messages of a queue in [from, to). */
  async read(queue: QueueRange, from: number, to: number): Promise<ReceivedMessage[]> {
    const { address, topic, queueId } = queue;
    const messages: ReceivedMessage[] = [];
    for (let queueOffset = from; queueOffset < to; ) {
      const fields = { ...PULL, topic, queueId, queueOffset, maxMsgNums: Math.min(PULL_MESSAGES, to - queueOffset) };
      const { body, ext } = await this.ask(address, 'PULL_MESSAGE', fields, { allowed: PULL_ANSWERS });
      messages.push(...this.messagesIn(body, queue.brokerName));
      const next = Number(ext['nextBeginOffset']);
      queueOffset = next > queueOffset ? next : to;
    }
    return messages;
  }

  messagesIn(records: Uint8Array | undefined, brokerName: string): ReceivedMessage[] {
    const queueOf = ({ topic, queueId }: StoredMessage): MessageQueue => ({ topic, brokerName, queueId });
    return records === undefined
      ? []
      : decodeMessages(records).map((stored) => new ReceivedMessage(stored, { queue: queueOf(stored) }));
  }

  /** With `group`, the report has only that group, and all its queues. */
  async report(address: string, group?: string): Promise<Reported> {
    const { body } = await this.ask(address, 'GET_BROKER_RUNTIME_INFO', { gantryReport: true, consumerGroup: group });
    const answer = parseJson(body) as unknown as BrokerReport | { table: Record<string, string> };
    return 'table' in answer ? { address, table: answer.table } : { address, report: answer };
  }

  /** Reports from masters and slaves. A broker that doesn't answer doesn't prevent the other reports. */
  async reports(): Promise<Reported[]> {
    const addresses = await this.addresses('broker');
    return Promise.all(
      addresses.map((address) => this.report(address).catch((error) => ({ address, error: failureLine(error) }))),
    );
  }
}
