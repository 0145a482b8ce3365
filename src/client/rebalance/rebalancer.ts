// Decides which queues this member has. It asks a broker for all members of the group, computes its share
// (allocate-averagely.ts), drops the queues that belong to others now and takes new ones. RocketMQ calls this
// RebalanceImpl.

import { errorText, RETRY_MS } from '../../common/index.ts';
import { isRetryTopic, retryTopic } from '../../protocol/index.ts';
import { parseJson, RequestCode, ResponseCode } from '../../remoting/index.ts';
import { expectSuccess } from '../connection/client-errors.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import type { RebalancedEvent } from '../connection/events.ts';
import type { MessageModel } from '../connection/heartbeat.ts';
import { noRouteWarning } from '../connection/route-warnings.ts';
import { ProcessQueue } from '../fetch/process-queue.ts';
import { jsonField } from '../message/queue-json.ts';
import { type MessageQueue, queueKey, queueText } from '../message/queues.ts';
import { allocateAveragely } from './allocate-averagely.ts';
import { UnsharedTopics } from './unshared-topics.ts';

/**
 * If a queue has not been pulled from for this long, its pull loop has died, so the queue is dropped and taken again.
 * RocketMQ calls this pull.pullMaxIdleTime.
 */
const PULL_IDLE_MS = 120_000;
/** This many rounds follow each other quickly while the group's retry topic is all that is missing. */
const RETRY_TOPIC_ROUNDS = 10;

export interface RebalanceOwner {
  readonly group: string;
  readonly messageModel: MessageModel;
  topics(): Iterable<string>;
  /** Returns the queues that the program chose, or undefined if the group shares them. */
  fixedQueues?(topic: string): readonly MessageQueue[] | undefined;
  /**
   * Asks a broker which queues this member has; undefined if it does not know yet.
   * Without this function, the members share the queues by themselves.
   */
  readonly assignedQueues?: ((topic: string) => Promise<readonly MessageQueue[] | undefined>) | undefined;
  /** Returns the offset at which to begin in a new queue. If it rejects, the next round tries again. */
  initialOffset(queue: MessageQueue): Promise<number>;
  /** Locks a queue before it is taken. Returns false if another member still has it. */
  readonly lockQueue?: ((queue: MessageQueue) => Promise<boolean>) | undefined;
  /**
   * Saves the offset of a queue that was dropped. Returns false if the queue cannot be given up yet. This method is
   * then called again later.
   */
  queueRemoved(taken: ProcessQueue): Promise<boolean>;
  /** Called when the queues of a topic have changed, before the first pull from new ones. */
  queuesChanged(topic: string): Promise<void>;
  /** Called at the end of a round, for each topic whose queues differ from those that were last reported. */
  rebalanced(event: RebalancedEvent): void;
  /** Returns the queues that are being read, by pulls or pops. */
  assignment(): MessageQueue[];
  /** Starts to pull from a queue. */
  queueAdded(taken: ProcessQueue): void;
}

export class Rebalancer {
  readonly #client: ClientInstance;
  readonly #owner: RebalanceOwner;
  readonly #taken = new Map<string, ProcessQueue>();
  /** Dropped queues that could not be given up yet. */
  readonly #unreleased = new Set<ProcessQueue>();
  /** Has an entry for each topic whose share is known, with the queues that the program was last told of. */
  readonly #reported = new Map<string, readonly MessageQueue[] | undefined>();
  readonly #unshared: UnsharedTopics;
  #retryTopicRounds = 0;

  constructor(client: ClientInstance, owner: RebalanceOwner) {
    this.#client = client;
    this.#owner = owner;
    this.#unshared = new UnsharedTopics(client, owner.group);
  }

  /** Returns the queues of this member, without the dropped ones. */
  queues(): ProcessQueue[] {
    return [...this.#taken.values()].filter((taken) => !taken.dropped);
  }

  /** Returns the queues of this member, with the dropped ones that are not given up yet. */
  held(): ProcessQueue[] {
    return [...this.#taken.values()];
  }

  get(queue: MessageQueue): ProcessQueue | undefined {
    return this.#taken.get(queueKey(queue));
  }

  /** Returns whether the member has ever learned which queues of a topic it has, even if those are none. */
  knowsShareOf(topic: string): boolean {
    return this.#reported.has(topic);
  }

  /** Returns false if some queue could not be taken or given up yet. It never rejects. */
  async rebalance(): Promise<boolean> {
    let balanced = true;
    const topics = new Set(this.#owner.topics());
    this.#unshared.beginRound();
    await Promise.all(Array.from(this.#unreleased, (taken) => this.drop(taken)));
    await Promise.all(this.queues().map((taken) => (topics.has(taken.queue.topic) ? undefined : this.drop(taken))));
    for (const topic of topics) {
      try {
        balanced = (await this.#rebalanceTopic(topic)) && balanced;
      } catch (error) {
        this.#warn(topic, `the queues of ${topic} could not be shared out: ${errorText(error)}`);
        if (!isRetryTopic(topic)) balanced = false;
      }
    }
    this.#report(topics);
    return balanced && this.#unreleased.size === 0 && !this.#unshared.isInDoubt && !this.#awaitsRetryTopic(topics);
  }

  /**
   * A broker creates the retry topic of a new group at its first heartbeat, so the first round finds no route. The first
   * retries would wait for the next regular round, whatever their delay. The search ends, since no route may ever come.
   */
  #awaitsRetryTopic(topics: ReadonlySet<string>): boolean {
    const topic = retryTopic(this.#owner.group);
    return topics.has(topic) && !this.knowsShareOf(topic) && this.#retryTopicRounds++ < RETRY_TOPIC_ROUNDS;
  }

  #report(topics: ReadonlySet<string>): void {
    const byTopic = Map.groupBy(this.#owner.assignment(), ({ topic }) => topic);
    for (const [topic, before] of this.#reported) {
      const queues = byTopic.get(topic) ?? [];
      const added = without(queues, before ?? []);
      const removed = without(before ?? [], queues);
      if (topics.has(topic)) this.#reported.set(topic, queues);
      else this.#reported.delete(topic);
      if (isRetryTopic(topic) || (before !== undefined && added.length + removed.length === 0)) continue;
      this.#owner.rebalanced({ topic, queues: [...queues], added, removed });
    }
  }

  /**
   * Gives a queue up. It stays in the table until its offset is saved. Otherwise this member could take the queue again
   * meanwhile, and begin at an older offset.
   */
  async drop(taken: ProcessQueue): Promise<void> {
    taken.dropped = true;
    if (!(await this.#owner.queueRemoved(taken))) {
      this.#unreleased.add(taken);
      return;
    }
    this.#unreleased.delete(taken);
    if (this.#taken.get(queueKey(taken.queue)) === taken) this.#taken.delete(queueKey(taken.queue));
  }

  /** Restarts reading a queue at another offset. Any lock on the queue is kept. */
  restart(taken: ProcessQueue, offset: number): void {
    taken.dropped = true;
    const fresh = new ProcessQueue(taken.queue, offset, this.#client);
    fresh.locked = taken.locked;
    fresh.lastLockAt = taken.lastLockAt;
    taken.locked = false;
    this.#taken.set(queueKey(taken.queue), fresh);
    this.#owner.queueAdded(fresh);
  }

  /** Gives all queues up without saving offsets. */
  dropAll(): void {
    for (const taken of this.#taken.values()) taken.dropped = true;
    this.#taken.clear();
    this.#unreleased.clear();
  }

  async #rebalanceTopic(topic: string): Promise<boolean> {
    let all = this.#client.routes.subscribeQueues(topic);
    if (all.length === 0) {
      await this.#client.routes.refreshIfOlder(topic, RETRY_MS);
      all = this.#client.routes.subscribeQueues(topic);
    }
    if (all.length === 0) {
      if (!isRetryTopic(topic)) this.#warn(topic, noRouteWarning(this.#owner.group, topic));
      return isRetryTopic(topic);
    }
    const mine = await this.#share(topic, all);
    if (mine === undefined) return false;
    this.#client.repeated.clear(this.#subject(topic));
    this.#reported.getOrInsert(topic, undefined);
    return this.#apply(topic, mine);
  }

  /** Returns the queues of this member, or undefined if that is not known yet. */
  async #share(topic: string, all: readonly MessageQueue[]): Promise<readonly MessageQueue[] | undefined> {
    const fixed = this.#owner.fixedQueues?.(topic);
    if (fixed !== undefined) return fixed;
    if (this.#owner.messageModel === 'BROADCASTING') return all;
    if (this.#owner.assignedQueues !== undefined) {
      const assigned = await this.#owner.assignedQueues(topic);
      if (assigned === undefined) {
        await this.#warnOfNoShare(topic, all, `no broker says yet what ${this.#owner.group} has of ${topic}`);
      }
      return assigned;
    }
    const clientIds = await this.#memberIds(topic);
    if (clientIds === undefined || clientIds.length === 0) {
      await this.#warnOfNoShare(topic, all, `no broker of ${topic} knows a member of ${this.#owner.group} yet`);
      return undefined;
    }
    return allocateAveragely(this.#client.clientId, all, clientIds);
  }

  /**
   * A broker answers a heartbeat with success even if it refuses the group. A peek changes nothing, and is refused with
   * the reason.
   */
  async #warnOfNoShare(topic: string, [queue]: readonly MessageQueue[], text: string): Promise<void> {
    // The group's other topics have the same trouble, and are the ones that the program knows.
    if (isRetryTopic(topic)) return;
    const { group } = this.#owner;
    const header = { consumerGroup: group, topic, queueId: 0, maxMsgNums: 1, bname: queue!.brokerName };
    const answer = await this.#client
      .readAddress(queue!)
      .then((address) => this.#client.invokeBroker(address, RequestCode.PEEK_MESSAGE, header))
      .catch(() => undefined);
    const isMissing = answer?.code === ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST;
    this.#warn(topic, isMissing ? `${group} gets no messages from ${queue!.brokerName}: ${answer.remark}` : text);
  }

  /** Any broker of the topic can list the members, since every member sends heartbeats to all those brokers. */
  async #memberIds(topic: string): Promise<string[] | undefined> {
    const address = this.#client.routes.someBroker(topic, this.#client.random);
    if (address === undefined) return undefined;
    const response = await this.#client.invokeBroker(address, RequestCode.GET_CONSUMER_LIST_BY_GROUP, {
      consumerGroup: this.#owner.group,
    });
    if (response.code === ResponseCode.SYSTEM_ERROR) return undefined;
    expectSuccess(`the members of ${this.#owner.group}`, address, response);
    this.#unshared.note(response.ext['gantryUnsharedTopic']);
    if (response.body.length === 0) return undefined;
    const ids = jsonField(parseJson(response.body), 'consumerIdList');
    if (!Array.isArray(ids)) return undefined;
    const { clientId } = this.#client;
    // RocketMQ's broker lists a shared id twice. Gantry's lists it once, and tells the older of its connections.
    if (response.ext['gantryIdShared'] === 'true' || ids.indexOf(clientId) !== ids.lastIndexOf(clientId)) {
      this.#warn(
        'client id',
        `${this.#owner.group} has several members with the client id ${clientId}, so they read the same queues, and ` +
          'others may stay unread; unless this is an old connection of this client, give each its own instanceName',
      );
    }
    return ids.map(String);
  }

  async #apply(topic: string, mine: readonly MessageQueue[]): Promise<boolean> {
    const wanted = new Map(mine.map((queue) => [queueKey(queue), queue]));
    const removed = await this.#removeOthers(topic, wanted);
    const added: ProcessQueue[] = [];
    let settled = true;
    for (const queue of wanted.values()) {
      const present = this.get(queue);
      if (present !== undefined) {
        if (present.dropped) settled = false;
        continue;
      }
      const taken = await this.#take(queue);
      if (taken === undefined) settled = false;
      else added.push(taken);
    }
    if (removed || added.length > 0) {
      this.#client.logger.info(`${this.#owner.group} now has ${mine.length} queues of ${topic}`);
      await this.#owner.queuesChanged(topic);
    }
    for (const taken of added) if (!taken.dropped) this.#owner.queueAdded(taken);
    return settled;
  }

  async #removeOthers(topic: string, wanted: ReadonlyMap<string, MessageQueue>): Promise<boolean> {
    const now = this.#client.clock.monotonic();
    const gone: ProcessQueue[] = [];
    for (const [key, taken] of this.#taken) {
      if (taken.queue.topic !== topic || taken.dropped) continue;
      const idle = now - taken.lastPullAt > PULL_IDLE_MS;
      if (idle) {
        this.#client.logger.error(`${queueText(taken.queue)} was not pulled for ${PULL_IDLE_MS} ms; it is taken again`);
      }
      if (idle || !wanted.has(key)) gone.push(taken);
    }
    await Promise.all(gone.map((taken) => this.drop(taken)));
    return gone.length > 0;
  }

  async #take(queue: MessageQueue): Promise<ProcessQueue | undefined> {
    let offset: number;
    const lockedAt = this.#client.clock.monotonic();
    try {
      if (this.#owner.lockQueue !== undefined && !(await this.#owner.lockQueue(queue))) {
        this.#client.logger.debug(`${queueText(queue)} is still locked by another member of ${this.#owner.group}`);
        return undefined;
      }
      offset = await this.#owner.initialOffset(queue);
    } catch (error) {
      this.#warn(queueKey(queue), `where to begin in ${queueText(queue)} cannot be known yet: ${errorText(error)}`);
      return undefined;
    }
    this.#client.repeated.clear(this.#subject(queueKey(queue)));
    const taken = new ProcessQueue(queue, offset, this.#client);
    if (this.#owner.lockQueue !== undefined) {
      taken.locked = true;
      taken.lastLockAt = lockedAt;
    }
    this.#taken.set(queueKey(queue), taken);
    return taken;
  }

  #subject(what: string): string {
    return `rebalance ${this.#owner.group} ${what}`;
  }

  #warn(what: string, text: string): void {
    if (this.#client.isRunning) this.#client.repeated.warn(this.#subject(what), text);
  }
}

function without(queues: readonly MessageQueue[], others: readonly MessageQueue[]): MessageQueue[] {
  const keys = new Set(others.map(queueKey));
  return queues.filter((queue) => !keys.has(queueKey(queue)));
}
