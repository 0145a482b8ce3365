// Sends RocketMQ's admin requests to one server, Gantry or Java, and returns the answers as plain values. The commands,
// the dashboard and the public AdminClient all ask through this.

import { AUTO_CREATE_TOPIC_KEY_TOPIC, BUILT_IN_GROUP } from '../../protocol/index.ts';
import {
  type ExtFields,
  GROUP_PAGES,
  type Invoke,
  type JsonObject,
  NO_MESSAGES,
  parseJson,
  type RemotingResponse,
  RequestCode,
  type RequestName,
  ResponseCode,
  ServerRequests,
} from '../../remoting/index.ts';
import { queueEntries } from '../message/queue-json.ts';
import { compareQueues, type MessageQueue } from '../message/queues.ts';

export interface QueueRange extends MessageQueue {
  readonly address: string;
  readonly minOffset: number;
  readonly maxOffset: number;
  readonly lastMs: number | undefined;
  /** What the messages take in the log. Only Gantry tells this, and only on request. */
  readonly bytes?: number;
}

/** A queue in the answer to GET_CONSUME_STATS. */
export type QueueProgress = Record<'brokerOffset' | 'consumerOffset' | 'pullOffset', number>;

/** The answer to GET_CONSUMER_CONNECTION_LIST. */
export interface Members {
  readonly connectionSet: ReadonlyArray<{
    readonly clientId: string;
    readonly clientAddr?: string;
    readonly language?: string;
    readonly version?: number;
  }>;
  readonly subscriptionTable?: Readonly<Record<string, { subString: string; expressionType?: string }>>;
  readonly messageModel?: string;
  readonly consumeType?: string;
}

export type Request = RequestName;
type Fields = ExtFields | null;

/** A broker tells this number of bytes if its count takes a further request. */
const STILL_COUNTING = -1;
export const TIMEOUT_MS = 10_000;
/** The time for a simple question whose answer is not essential. */
export const ANSWER_MS = 3000;
const NOT_THERE: readonly number[] = [
  ResponseCode.TOPIC_NOT_EXIST,
  ResponseCode.QUERY_NOT_FOUND,
  ResponseCode.CONSUMER_NOT_ONLINE,
];

/** The flag 4 says that the subscription comes with the pull. The flags for committing and waiting are not set. */
const PULL = {
  sysFlag: 4,
  commitOffset: 0,
  suspendTimeoutMillis: 0,
  subscription: '*',
  subVersion: 0,
  expressionType: 'TAG',
};

/** A topic as GET_TOPIC_CONFIG describes it, without its attributes. */
export interface TopicShape extends Record<'readQueueNums' | 'writeQueueNums' | 'perm' | 'topicSysFlag', number> {
  topicFilterType: string;
  order: boolean;
}

/** Returns the fields of a request that creates or changes a topic. The defaults are those of mqadmin. */
export function topicFields(topic: string, given: Partial<TopicShape> = {}): TopicShape & ExtFields {
  return {
    topic,
    defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC,
    readQueueNums: given.readQueueNums ?? 8,
    writeQueueNums: given.writeQueueNums ?? 8,
    perm: given.perm ?? 6,
    topicFilterType: given.topicFilterType ?? 'SINGLE_TAG',
    topicSysFlag: given.topicSysFlag ?? 0,
    order: given.order ?? false,
  };
}

export class AdminRequests extends ServerRequests {
  constructor(invoke: Invoke, timeoutMs: number = TIMEOUT_MS) {
    super(invoke, timeoutMs);
  }

  /** Returns a copy that has another time limit. */
  within(timeoutMs: number): AdminRequests {
    return new AdminRequests(this.invoke, timeoutMs);
  }

  /** Returns a copy that sends each request only once, and gives the same outcome to all who ask again. */
  remembering(): AdminRequests {
    const outcomes = new Map<string, Promise<RemotingResponse>>();
    return new AdminRequests((...request) => {
      const key = JSON.stringify(request);
      return outcomes.getOrInsertComputed(key, () => this.invoke(...request));
    }, this.timeoutMs);
  }

  /** Returns the answer's body, or undefined if the broker does not have what was asked for. */
  async find(address: string, request: Request, fields: Fields = null): Promise<Uint8Array | undefined> {
    const { code, body } = await this.ask(address, request, fields, { allowed: NOT_THERE });
    return code === ResponseCode.SUCCESS ? body : undefined;
  }

  async json<T>(address: string, request: Request, fields: Fields = null): Promise<T | undefined> {
    const body = await this.find(address, request, fields);
    return body && (parseJson(body) as T);
  }

  /**
   * Reads records from a queue without moving the group's offset. `next` is the offset at which to go on. An answer
   * with one of the `allowed` codes is treated as an answer without records.
   */
  async pull(
    address: string,
    fields: {
      consumerGroup: string;
      topic: string;
      queueId: number;
      queueOffset: number;
      maxMsgNums: number;
    } & ExtFields,
    allowed: readonly number[] = [],
  ): Promise<{ records: Uint8Array; next: number }> {
    const more = { allowed: [...NO_MESSAGES, ...allowed] };
    const { body, ext } = await this.ask(address, 'PULL_MESSAGE', { ...PULL, ...fields }, more);
    return { records: body, next: Number(ext['nextBeginOffset'] ?? fields.queueOffset) };
  }

  /** Returns the rows of an answer that has a value for each queue, ordered by topic and queue. */
  async offsetTable<T>(address: string, request: Request, fields: Fields): Promise<Array<[MessageQueue, T]>> {
    const table = (await this.json<JsonObject>(address, request, fields))?.['offsetTable'];
    return (queueEntries(table) as Array<[MessageQueue, T]>).sort(([a], [b]) => compareQueues(a, b));
  }

  /** RocketMQ 4 may answer 0 for a group without an offset. */
  async storedOffset(
    consumerGroup: string,
    { address, queueId, topic }: Pick<QueueRange, 'address' | 'queueId' | 'topic'>,
  ): Promise<number | undefined> {
    const fields = { consumerGroup, topic, queueId, setZeroIfNotFound: false, lo: false };
    const allowed = [...NOT_THERE, ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST];
    const { code, ext } = await this.ask(address, 'QUERY_CONSUMER_OFFSET', fields, { allowed });
    return code === ResponseCode.SUCCESS ? Number(ext['offset']) : undefined;
  }

  /** Whether a broker has `gantryTrialBroker`. It says so in this answer, because every user may ask for it. */
  async isTrial(address: string): Promise<boolean> {
    const { body, code } = await this.invoke(
      address,
      RequestCode.GET_SYSTEM_TOPIC_LIST_FROM_BROKER,
      {},
      null,
      this.timeoutMs,
    );
    return code === ResponseCode.SUCCESS && (parseJson(body) as JsonObject)['gantryTrial'] === true;
  }

  /** Returns undefined if nobody is connected. */
  members(address: string, consumerGroup: string): Promise<Members | undefined> {
    return this.json(address, 'GET_CONSUMER_CONNECTION_LIST', { consumerGroup });
  }

  /** Returns the groups that subscribe to a topic or have offsets in it, without those of the system. */
  async readersOf(address: string, topic: string): Promise<string[]> {
    const found = await this.json<{ groupList?: string[] }>(address, 'QUERY_TOPIC_CONSUME_BY_WHO', { topic });
    return (found?.groupList ?? []).filter((group) => !BUILT_IN_GROUP.test(group) && !group.includes('@')).sort();
  }

  /** Returns the offsets that a group's connected members report, with a row for each member and queue. */
  async memberOffsets(address: string, group: string, topic: string): Promise<Array<[MessageQueue, number]>> {
    const status = await this.json<JsonObject>(address, 'INVOKE_BROKER_TO_GET_CONSUMER_STATUS', { group, topic });
    return Object.values(status?.['consumerTable'] ?? {}).flatMap(queueEntries) as Array<[MessageQueue, number]>;
  }

  /** Returns the settings of all groups. Asking for a single unknown group would make a Java broker create it. */
  async groups(address: string): Promise<Map<string, Record<string, unknown>>> {
    const { subscriptionGroupTable = {} } = await this.table(address, GROUP_PAGES);
    return new Map(Object.entries(subscriptionGroupTable as Record<string, JsonObject>));
  }

  /** Returns the settings of a broker. With another `request`, it returns those of a name server or controller. */
  async settings(
    address: string,
    request: Request = 'GET_BROKER_CONFIG',
    fields: ExtFields | null = null,
  ): Promise<Map<string, string>> {
    return settingsIn((await this.ask(address, request, fields)).body);
  }

  /** Also returns which settings the user has written. That is undefined if the broker does not say. */
  async brokerSettings(address: string): Promise<{ values: Map<string, string>; written: Set<string> | undefined }> {
    const { body, ext } = await this.ask(address, 'GET_BROKER_CONFIG', { gantryWritten: true });
    const names = ext['gantryWritten'];
    return { values: settingsIn(body), written: names === undefined ? undefined : new Set(names.split(',')) };
  }

  /** The result is empty if the broker does not have the topic. The first count of its bytes can take long. */
  async queuesAt(address: string, topic: string, withBytes = false): Promise<QueueRange[]> {
    type Stats = Record<'minOffset' | 'maxOffset' | 'lastUpdateTimestamp', number> & { gantryBytes?: number };
    const fields = { topic, ...(withBytes && { gantryBytes: true }) };
    let rows: Array<[MessageQueue, Stats]>;
    do rows = await this.offsetTable<Stats>(address, 'GET_TOPIC_STATS_INFO', fields);
    while (rows.some(([, { gantryBytes }]) => gantryBytes === STILL_COUNTING));
    return rows.map(([queue, { minOffset, maxOffset, lastUpdateTimestamp: ms, gantryBytes }]) => ({
      ...queue,
      address,
      minOffset,
      maxOffset,
      lastMs: ms > 0 ? ms : undefined,
      ...(gantryBytes !== undefined && { bytes: gantryBytes }),
    }));
  }
}

function settingsIn(body: Uint8Array): Map<string, string> {
  const lines = Buffer.from(body)
    .toString()
    .matchAll(/^([^=\n]+)=(.*)$/gm);
  return new Map([...lines].map(([, key, value]) => [key!, value!]));
}
