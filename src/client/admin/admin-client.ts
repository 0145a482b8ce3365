// Offers as methods what mqadmin offers as commands. RocketMQ calls this DefaultMQAdminExt.

import {
  checkArgument,
  checkFields,
  errorText,
  GantryError,
  is,
  isRecord,
  type Rules,
  timeText,
} from '../../common/index.ts';
import { decodeMessages, decodeOffsetMessageId, type StoredMessage } from '../../message/index.ts';
import {
  type BrokerQuotas,
  type ClusterQuota,
  type DeadJobList,
  type JobAction,
  type JobChange,
  type JobList,
  type MessageTrace,
  type QueueReset,
  type QuotaChange,
  retryTopic,
} from '../../protocol/index.ts';
import { changedQuota, mergeQuotas, quotaResource } from '../../protocol/quotas/index.ts';
import {
  type ClusterInfo,
  type ExtFields,
  type JsonValue,
  NOT_REPLICATED,
  parseJson,
  type RemotingResponse,
  ResponseCode,
  servingAddress,
  type TopicRoute,
  toJsonBytes,
} from '../../remoting/index.ts';
import { CLOSABLE_RULES, Closable, checkOptions } from '../connection/closable.ts';
import { ReceivedMessage } from '../message/message-types.ts';
import { jsonField, jsonNumber } from '../message/queue-json.ts';
import type { MessageQueue } from '../message/queues.ts';
import { checkGroup, checkTopic, NAME, QUEUE } from '../message/validators.ts';
import { type Boundary, maxOffset, minOffset, offsetByTime } from '../offsets/initial-offset.ts';
import { AdminRequests, type Request } from '../operations/admin-requests.ts';
import { broadcastRisks } from '../operations/broadcast-reset.ts';
import { viewOf } from '../operations/client-view.ts';
import { onEvery } from '../operations/cluster-access.ts';
import { applyGroup, deleteGroup, planGroup } from '../operations/group.ts';
import {
  type AnyActionOptions,
  changeJobs,
  type DeadJobActionOptions,
  type DeadJobListOptions,
  type JobActionOptions,
  type JobListOptions,
  type JobScope,
  listJobs,
} from '../operations/jobs.ts';
import { clusterInfoOf, NO_ROUTES, scopeOf, withoutMaster } from '../operations/masters.ts';
import { deleteQuota, reviewQuota, saveQuota } from '../operations/quota.ts';
import { planReset, previewReset, resetMasters, saveOffset } from '../operations/reset.ts';
import { resetAndDropRetries, retriesText, retryTotals } from '../operations/reset-retries.ts';
import { applyTopic, planTopic } from '../operations/topic.ts';
import { applyTopicDeletion, planTopicDeletion } from '../operations/topic-deletion.ts';
import {
  type AdminClientOptions,
  GROUP_RULES,
  QUERY_RULES,
  type QueryOptions,
  TARGET_RULES,
  type Target,
  TOPIC_RULES,
  type TopicSettings,
} from './admin-options.ts';
import {
  type ConsumerConnection,
  type ConsumerProgress,
  parseConsumerConnection,
  parseConsumerProgress,
  parseTopicStats,
  type QueueStats,
} from './admin-types.ts';
import { BrokerFinder } from './broker-finder.ts';
import { checkJobAction, checkJobList, ofDeadJobs } from './job-options.ts';
import { messagesWithKey } from './key-lookup.ts';
import { traceInCluster } from './message-trace.ts';

const MAX_CLOCK_SKEW_MS = 1000;
const REQUEST_TIMEOUT_MS = 5000;

/**
 * Reads and changes topics, groups, offsets and messages of a cluster. A call that leaves out a broker group because
 * it is down logs a warning. Here `requestTimeoutMs` is 5000 by default.
 *
 * @example
 * const admin = new AdminClient({ namesrvAddr: '127.0.0.1:9876' });
 * await admin.start();
 * await admin.createTopic('invoices', { writeQueueNums: 4, readQueueNums: 4 });
 * console.log((await admin.topicStats('invoices')).length); // → 4
 * await admin.close();
 */
export class AdminClient extends Closable {
  #running = false;
  /** A time limit of 0 means that the time limit of the client's settings applies. */
  readonly #requests = new AdminRequests(async (address, code, ext, body, timeoutMs) => {
    const response = await this.instance.invokeBroker(address, code, ext, body, timeoutMs || undefined);
    if (response.code === ResponseCode.SUCCESS && response.remark?.includes(NOT_REPLICATED)) {
      this.instance.logger.warn(`${address}: ${response.remark}`);
    }
    return response;
  }, 0);
  readonly #view = viewOf(this.instance, this.#requests);
  readonly #finder = new BrokerFinder(this.instance, this.#requests, this.#view, () => this.clusterInfo());

  /** @throws GantryError CONFIG_VALUE */
  constructor(options: AdminClientOptions = {}) {
    super({ requestTimeoutMs: REQUEST_TIMEOUT_MS, ...checkOptions('an AdminClient', options, CLOSABLE_RULES) });
  }

  /** Starts the client. It connects at its first request. A second call does nothing. */
  async start(): Promise<void> {
    if (this.#running) return;
    this.noteStart();
    this.#running = true;
    this.instance.acquire();
  }

  /** Closes the connections. It may be called twice. */
  override async close(): Promise<void> {
    if (!this.#running) return;
    this.#running = false;
    this.noteClose();
    await this.instance.release();
  }

  /**
   * Returns the brokers by name, and the broker names of each cluster.
   * @throws BrokerError, GantryError REMOTING_..., CLIENT_STATE
   */
  async clusterInfo(): Promise<ClusterInfo> {
    return clusterInfoOf((await this.#view.routes()).brokers);
  }

  /** Returns all topics that a name server knows. @throws as `clusterInfo` */
  async topicList(): Promise<string[]> {
    return this.#view.topics();
  }

  /** Returns the route of a topic, or undefined if no name server knows one. @throws as `clusterInfo` */
  async topicRoute(topic: string): Promise<TopicRoute | undefined> {
    checkArgument('topic', topic, is.text);
    return this.#view.topicRoute(topic);
  }

  /** Returns the queues that a topic's consumers read. @throws GantryError NO_ROUTE, and as `clusterInfo` */
  async topicQueues(topic: string): Promise<readonly MessageQueue[]> {
    await this.instance.routes.require(checkArgument('topic', topic, is.text));
    return this.instance.routes.subscribeQueues(topic);
  }

  /**
   * Creates a topic, or changes the named settings of one. The risks of a change are logged. The broker refuses to
   * remove read queues in which messages wait, unless `discard` is true.
   * @throws GantryError MESSAGE (illegal name), NO_ROUTE (no such cluster); as `clusterInfo`
   */
  async createTopic(topic: string, given: TopicSettings = {}): Promise<void> {
    checkTopic(topic);
    const settings = this.#check('the settings of a topic', given, TOPIC_RULES);
    const attributes = Object.entries(settings.attributes ?? {}).map(([name, value]) => `+${name}=${value}`);
    const { discard, order, perm, readQueueNums, writeQueueNums } = settings;
    const desired = { fields: { order, perm, readQueueNums, writeQueueNums }, attributes, discard, mayBeHidden: true };
    const { changes, risks } = await planTopic(
      await this.#finder.scope(settings),
      topic,
      desired,
      this.instance.clock.now(),
    );
    this.#warnOf(risks);
    for (const change of changes) await applyTopic(this.#requests, change);
  }

  /** Deletes a topic from the chosen brokers, and those from its route on all name servers. @throws as `createTopic` */
  async deleteTopic(topic: string, where: Target = {}): Promise<void> {
    checkTopic(topic);
    const target = this.#check('the target', where, TARGET_RULES);
    const plan = await planTopicDeletion(await this.#finder.scope(target), this.#view, topic, target.cluster);
    this.#warnOf(plan.risks);
    await applyTopicDeletion(this.#requests, plan, { warn: this.instance.warn });
  }

  /**
   * Creates or changes a consumer group. `config` holds fields of RocketMQ's SubscriptionGroupConfig.
   * The further field `order` makes it orderly by `'queue'`, or by `'key'`, which only Gantry's brokers accept.
   * Fields that are left out go back to their defaults. If that ends the group's order, a warning is logged.
   * @throws as `createTopic`
   */
  async createSubscriptionGroup(
    group: string,
    config: Readonly<Record<string, unknown>> = {},
    where: Target = {},
  ): Promise<void> {
    checkGroup(group);
    const target = this.#check('the target', where, TARGET_RULES);
    const fields = this.#check('the settings of a group', config ?? {}, GROUP_RULES);
    // A field that we don't know is passed on, since a newer broker may know it.
    const unknown = Object.entries(isRecord(config) ? config : {}).filter(
      ([name]) => !Object.hasOwn(GROUP_RULES, name),
    );
    const { attributes, order, ...settings } = { ...Object.fromEntries(unknown), ...fields };
    checkJson(settings);
    const pairs = attributes instanceof Map ? [...attributes] : Object.entries(attributes ?? {});
    const desired = { fields: settings, isWhole: true, attributes: pairs.map((pair) => pair.join('=')) };
    const kind = order === 'key' || order === 'queue' ? order : undefined;
    const { brokerAddr: broker } = target;
    const scope =
      broker === undefined ? await this.#finder.scope(target) : scopeOf(this.#requests, NO_ROUTES, { broker });
    const { changes, risks } = await planGroup(scope, group, { ...desired, order: kind });
    this.#warnOf(risks);
    for (const change of changes) await applyGroup(this.#requests, change);
  }

  /** Deletes a consumer group, and its offsets unless `cleanOffset` is false. @throws as `createTopic` */
  async deleteSubscriptionGroup(group: string, where: Target & { cleanOffset?: boolean } = {}): Promise<void> {
    checkArgument('group', group, is.text);
    const target = this.#check('the target', where, { ...TARGET_RULES, cleanOffset: is.boolean });
    await onEvery(await this.#finder.targets(target), (address) =>
      deleteGroup(this.#requests, address, group, target.cleanOffset ?? true),
    );
  }

  /**
   * Changes limits of the quota of `Topic:NAME`, `Group:NAME` or `User:NAME`. Each holds for each broker. The name `*`
   * is the default for each of that kind. Only Gantry's brokers have quotas.
   * @example await admin.setQuota('Group:billing', { deliverMessages: 200 });
   * @throws GantryError CONFIG_VALUE; as `createTopic`
   */
  async setQuota(resource: string, limits: QuotaChange, where: Target = {}): Promise<void> {
    changedQuota(quotaResource(resource).kind, {}, limits);
    const addresses = await this.#finder.targets(this.#check('the target', where, TARGET_RULES));
    await onEvery(addresses, (address) => saveQuota(this.#requests, address, resource, limits));
    this.#warnOf((await reviewQuota(this.#requests, addresses, quotaResource(resource).resource)).risks);
  }

  /** Deletes a quota, if there is one. @throws as `setQuota` */
  async deleteQuota(resource: string, where: Target = {}): Promise<void> {
    quotaResource(resource);
    const addresses = await this.#finder.targets(this.#check('the target', where, TARGET_RULES));
    await onEvery(addresses, (address) => deleteQuota(this.#requests, address, resource));
  }

  /** Returns the quotas of the masters, each with its sum over them. @throws as `createTopic` */
  async listQuotas(where: Target = {}): Promise<ClusterQuota[]> {
    const addresses = await this.#finder.targets(this.#check('the target', where, TARGET_RULES));
    const asked = addresses.map((address) => this.#requests.json<BrokerQuotas>(address, 'GANTRY_GET_QUOTAS'));
    return mergeQuotas((await Promise.all(asked)).filter((answer) => answer !== undefined));
  }

  /** Returns the first offset that a queue holds. @throws GantryError NO_ROUTE, REMOTING_...; BrokerError */
  minOffset(queue: MessageQueue): Promise<number> {
    return minOffset(this.instance, queue);
  }

  /** Returns the offset that the next message of a queue will get. @throws as `minOffset` */
  maxOffset(queue: MessageQueue): Promise<number> {
    return maxOffset(this.instance, queue);
  }

  /**
   * Returns the offset of the first message stored at `timestamp` (ms since the Unix epoch) or later.
   * @throws as `minOffset`
   */
  offsetByTime(queue: MessageQueue, timestamp: number, boundary: Boundary = 'LOWER'): Promise<number> {
    return offsetByTime(this.instance, queue, timestamp, boundary);
  }

  /** Returns the first offset, the next offset and the last store time of each queue. @throws as `topicQueues` */
  async topicStats(topic: string): Promise<QueueStats[]> {
    const stats: QueueStats[] = [];
    for (const address of await this.#finder.serving(topic)) {
      const response = await this.#broker(`the state of ${topic}`, address, 'GET_TOPIC_STATS_INFO', {
        topic,
      });
      stats.push(...parseTopicStats(json(response)));
    }
    return stats;
  }

  /**
   * Returns how far a group is behind in each queue, for one topic or for all that it has consumed. `lag` is the number
   * of `gantry lag`, which includes the jobs that run or wait for a retry.
   * @throws as `topicQueues`
   */
  async consumerProgress(group: string, topic?: string): Promise<ConsumerProgress> {
    checkArgument('group', group, is.text);
    const queues: ConsumerProgress['queues'] = [];
    let consumeTps = 0;
    let lag = 0;
    for (const address of await this.#finder.serving(topic ?? retryTopic(group))) {
      const header = { consumerGroup: group, topic, gantryLag: true };
      const response = await this.#broker(`the progress of ${group}`, address, 'GET_CONSUME_STATS', header);
      const answer = json(response);
      const progress = parseConsumerProgress(answer);
      lag += jsonNumber(jsonField(answer, 'gantryLag'), Number.NaN);
      queues.push(...progress.queues);
      consumeTps += progress.consumeTps;
    }
    const diffTotal = queues.reduce((sum, queue) => sum + queue.diff, 0);
    return { queues, consumeTps, diffTotal, ...(!Number.isNaN(lag) && { lag }) };
  }

  /**
   * Returns one page of the jobs of a group that pops: the messages that run or wait for a retry. Only Gantry's brokers
   * can tell. A broker that is not running may have been retired, so it is left out, and `notes` names it.
   * @example const { waiting, errors, jobs } = await admin.listJobs('mailer', { error: 'ECONNREFUSED' });
   * @throws GantryError CONFIG_VALUE (an unknown or empty field), RESPONSE (no such group, or it only pulls), NO_ROUTE
   * (a broker has only slaves); BrokerError (it is still counting its jobs, or another action runs); as `clusterInfo`
   */
  async listJobs(group: string, options: JobListOptions = {}): Promise<JobList> {
    const checked = checkJobList(group, options);
    return (await listJobs(await this.#jobScope(group), checked)) as JobList;
  }

  /**
   * Makes waiting jobs run now. Each keeps its attempts, and does not come again at its old time. Running jobs are left
   * alone, and `left` in the result names any others that stay.
   * @example await admin.retryJobs('mailer', { error: 'ECONNREFUSED' });
   * @throws as `listJobs`
   */
  retryJobs(group: string, options: JobActionOptions = {}): Promise<JobChange> {
    return this.#changeJobs(group, 'retry', options);
  }

  /**
   * Gives waiting jobs up, without a dead letter. Otherwise it works like `retryJobs`. @throws as `listJobs`
   */
  dropJobs(group: string, options: JobActionOptions = {}): Promise<JobChange> {
    return this.#changeJobs(group, 'drop', options);
  }

  /** Moves waiting jobs to the group's dead letters. Otherwise it works like `retryJobs`. @throws as `listJobs` */
  deadLetterJobs(group: string, options: JobActionOptions = {}): Promise<JobChange> {
    return this.#changeJobs(group, 'dead-letter', options);
  }

  /**
   * Returns one page of a group's dead letters that nobody has replayed or dropped. The group may pop or pull.
   * @example const { dead, errors } = await admin.listDeadJobs('mailer');
   * @throws as `listJobs`
   */
  async listDeadJobs(group: string, options: DeadJobListOptions = {}): Promise<DeadJobList> {
    const checked = ofDeadJobs(checkJobList(group, options));
    return (await listJobs(await this.#jobScope(group), checked)) as DeadJobList;
  }

  /**
   * Replays selected dead letters to their group.
   * @example await admin.retryDeadJobs('mailer', { error: 'ECONNREFUSED' });
   * @throws as `listJobs`
   */
  async retryDeadJobs(group: string, options: DeadJobActionOptions = {}): Promise<JobChange> {
    return this.#changeJobs(group, 'retry', ofDeadJobs(checkJobAction(group, options)));
  }

  /** Marks selected dead letters as done, so that no replay sends them. @throws as `listJobs` */
  async dropDeadJobs(group: string, options: DeadJobActionOptions = {}): Promise<JobChange> {
    return this.#changeJobs(group, 'drop', ofDeadJobs(checkJobAction(group, options)));
  }

  async #changeJobs(group: string, action: JobAction, options: AnyActionOptions): Promise<JobChange> {
    const checked = checkJobAction(group, options);
    return changeJobs(await this.#jobScope(group), action, checked);
  }

  /**
   * A broker group whose master is being elected may have jobs, so the call fails. A broker group that is down may have
   * been retired, and causes only a warning.
   */
  async #jobScope(group: string): Promise<JobScope> {
    const { leftOut, masters } = await this.#finder.scope({});
    const [leaderless] = withoutMaster({ ...NO_ROUTES, brokers: (await this.#view.routes()).brokers });
    if (leaderless !== undefined)
      throw new GantryError('NO_ROUTE', `${leaderless} has no master now, and may have jobs`);
    return { requests: this.#requests, masters: masters.map(({ address }) => address), group, leftOut };
  }

  /**
   * Returns the members of a group and its subscriptions, or undefined if nobody is online.
   * @throws as `topicQueues`
   */
  async consumerConnection(group: string): Promise<ConsumerConnection | undefined> {
    checkArgument('group', group, is.text);
    for (const address of await this.#finder.serving(retryTopic(group))) {
      const more = { what: `the members of ${group}`, allowed: [ResponseCode.CONSUMER_NOT_ONLINE] };
      const answer = await this.#requests.ask(address, 'GET_CONSUMER_CONNECTION_LIST', { consumerGroup: group }, more);
      if (answer.code === ResponseCode.SUCCESS) return parseConsumerConnection(json(answer));
    }
    return undefined;
  }

  /**
   * Moves a group to a time in all queues of a topic, and returns the new offsets. The time -1 means the end. With
   * `dryRun` nothing is changed.
   *
   * With `force` false, offsets only move back.
   *
   * Retries stay and will still run, which is logged. With `dropsRetries`, a group that pops loses the retries of the
   * jobs that it has popped before the reset.
   * @throws as `topicQueues`; GantryError RESPONSE if the time is before a queue of a static topic has moved
   */
  async resetOffset(
    group: string,
    topic: string,
    timestamp: number,
    force = true,
    dryRun = false,
    dropsRetries = false,
  ): Promise<Array<[MessageQueue, number]>> {
    checkArgument('group', group, is.text);
    const spec = { group, topic, to: checkArgument('timestamp', timestamp, is.number(), this.instance.warn) };
    const isForce = checkArgument('force', force ?? true, is.required(is.boolean), this.instance.warn);
    const isDryRun = checkArgument('dryRun', dryRun ?? false, is.required(is.boolean), this.instance.warn);
    const drops = checkArgument('dropsRetries', dropsRetries ?? false, is.required(is.boolean), this.instance.warn);
    if (spec.to > this.instance.clock.now() + MAX_CLOCK_SKEW_MS) {
      this.instance.warn(`the reset of ${group} to ${timeText(spec.to)}, which is in the future, skips all that waits`);
    }
    const masters = await this.#finder.masters(topic);
    const plan = await planReset(this.#requests, masters, spec, { isLenient: true });
    const warnOfRetries = (steps: readonly QueueReset[]): void =>
      this.#warnOf([retriesText(retryTotals(steps), 'The argument dropsRetries') ?? []].flat());
    if (isDryRun) {
      const steps = await Promise.all(masters.map((address) => previewReset(this.#requests, address, spec)));
      if (!drops) warnOfRetries(steps.flat());
      return steps
        .flat()
        .map(({ brokerName, from, queueId, to }) => [
          { topic, brokerName, queueId },
          isForce ? to : Math.min(from, to),
        ]);
    }
    this.#warnOf([...plan.risks, ...broadcastRisks(plan)]);
    if (!drops) warnOfRetries(plan.moves);
    const { done, remarks } = drops
      ? await resetAndDropRetries(this.#requests, plan, isForce)
      : { done: await resetMasters(this.#requests, plan, isForce), remarks: [] };
    this.#warnOf(remarks);
    return [...done.values()].flatMap(({ offsets }) => offsets);
  }

  /** Sets one offset of a group. @throws as `minOffset` */
  async updateConsumerOffset(group: string, given: MessageQueue, offset: number): Promise<void> {
    checkArgument('group', group, is.text);
    const queue = checkArgument('queue', given, QUEUE, this.instance.warn);
    const commitOffset = checkArgument('offset', offset, is.whole(-1), this.instance.warn);
    const address = await this.instance.masterAddress(queue);
    const { brokerName, queueId, topic } = queue;
    await saveOffset(this.#requests, group, { address, brokerName, queueId, topic }, commitOffset);
  }

  /**
   * Finds a message by the id that a broker gave it. With `topic`, the id that its producer gave it (UNIQ_KEY) works
   * too.
   * @throws GantryError MESSAGE (no such id), REMOTING_...; BrokerError (no such message)
   */
  async viewMessage(id: string, topic?: string): Promise<ReceivedMessage> {
    checkArgument('id', id, is.text);
    if (topic !== undefined) {
      const found = await this.queryMessageByUniqueKey(topic, id);
      if (found[0] !== undefined) return found[0];
    }
    const { address, offset } = decodeOffsetMessageId(id);
    const response = await this.#broker(`message ${id}`, address, 'VIEW_MESSAGE_BY_ID', { offset, topic });
    const [message] = decodeMessages(response.body);
    if (message === undefined) {
      throw new GantryError('FRAME', `${address} answered message ${id} with something that is none`);
    }
    return received(message, '');
  }

  /**
   * Finds messages by one of their keys: all of them, or the newest `maxNum` of each broker.
   * @throws as `topicQueues`; GantryError RESPONSE if a broker cannot return them all, or they exceed 256 MiB
   */
  async queryMessage(topic: string, wanted: string, given: QueryOptions = {}): Promise<ReceivedMessage[]> {
    const key = checkArgument('key', wanted, NAME, this.instance.warn);
    const options = this.#check('the options of a query', given, QUERY_RULES);
    return this.#query(topic, key, options, false);
  }

  /**
   * Finds messages by the id that their producer gave them. There may be several after a repeated send.
   * @throws as `topicQueues`
   */
  async queryMessageByUniqueKey(topic: string, msgId: string, options: QueryOptions = {}): Promise<ReceivedMessage[]> {
    return this.#query(
      topic,
      checkArgument('msgId', msgId, is.text),
      this.#check('the options of a query', options, QUERY_RULES),
      true,
    );
  }

  /**
   * Tells what has happened to the messages with a key or id, on all brokers and for each group. Clients need no
   * tracing for it. Without `topic`, all topics are searched. A broker that fails is named in `notes`.
   * @throws as `clusterInfo`
   */
  async traceMessage(key: string, topic?: string): Promise<MessageTrace> {
    checkArgument('key', key, is.text);
    if (topic !== undefined) checkArgument('topic', topic, is.text);
    return traceInCluster(this.#requests, await this.#view.routes(), key, topic);
  }

  /**
   * Returns the state and statistics of a broker, by RocketMQ's names.
   * @throws BrokerError, GantryError REMOTING_...
   */
  async brokerRuntimeInfo(brokerAddr: string): Promise<Record<string, string>> {
    checkArgument('brokerAddr', brokerAddr, is.text);
    const response = await this.#broker('runtime info', brokerAddr, 'GET_BROKER_RUNTIME_INFO', null);
    const table = jsonField(json(response), 'table') ?? {};
    const entries = table instanceof Map ? [...table] : Object.entries(table as Record<string, JsonValue>);
    return Object.fromEntries(entries.map(([key, value]) => [String(key), String(value)]));
  }

  #check<T extends object>(what: string, given: T, rules: Rules<T>): T {
    const { warn } = this.instance;
    return checkFields(checkArgument(what, given, is.orUnset(is.object), warn) ?? ({} as T), rules, { what, warn });
  }

  async #query(topic: string, key: string, options: QueryOptions, unique: boolean): Promise<ReceivedMessage[]> {
    const query = { ...options, topic, key, isId: unique };
    const messages: ReceivedMessage[] = [];
    for (const broker of await this.#finder.brokersOf(topic)) {
      const address = servingAddress(broker);
      if (address === undefined) {
        throw new GantryError('REMOTING_CONNECT', `${broker.brokerName} is not running, and may have such messages`);
      }
      for (const message of await messagesWithKey(this.#requests, address, query)) {
        messages.push(received(message, broker.brokerName));
      }
    }
    return messages;
  }

  #warnOf(risks: readonly string[]): void {
    for (const risk of risks) this.instance.logger.warn(risk);
  }

  async #broker(what: string, address: string, request: Request, ext: ExtFields | null): Promise<RemotingResponse> {
    return this.#requests.ask(address, request, ext, { what });
  }
}

/** @throws GantryError CONFIG_VALUE */
function checkJson(config: object): void {
  try {
    toJsonBytes(config);
  } catch (error) {
    throw new GantryError('CONFIG_VALUE', `the settings of a group cannot be written as JSON: ${errorText(error)}`);
  }
}

function received(message: StoredMessage, brokerName: string): ReceivedMessage {
  return new ReceivedMessage(message, { queue: { topic: message.topic, brokerName, queueId: message.queueId } });
}

/** @throws GantryError JSON, FRAME (no body) */
function json(response: RemotingResponse): JsonValue {
  if (response.body.length === 0) throw new GantryError('FRAME', 'the answer has no body');
  return parseJson(response.body);
}
