// Has each broker replay the dead letters of a group, with the action that `gantry jobs retry --state dead` uses.

import { countOf, GantryError, is, type Rules } from '../../common/index.ts';
import { decodeMessages } from '../../message/index.ts';
import { type BrokerJobs, dlqTopic, isRetryTopic, type LetterCopy, retryTopic } from '../../protocol/index.ts';
import type { ClientInstance } from '../connection/client-instance.ts';
import { CLIENT_RULES, type ClientOptions, clientOptionsIn } from '../connection/client-options.ts';
import { checkOptions } from '../connection/closable.ts';
import { ReceivedMessage, type SendResult } from '../message/message-types.ts';
import { checkGroup, checkTopic } from '../message/validators.ts';
import { AdminRequests } from '../operations/admin-requests.ts';
import { replaySomeLetters } from '../operations/jobs.ts';
import { brokersIn, servingBrokers } from '../operations/masters.ts';
import { AdminClient } from './admin-client.ts';
import { replayByClient } from './replay-by-client.ts';

/** The settings of `replayDeadLetters`. */
export interface ReplayOptions extends ClientOptions {
  /** The consumer group that gave up on the messages. */
  group: string;
  /**
   * The messages are sent to this topic, where all its groups get them. By default only the group gets them:
   * through its retry topic, or through their own topic if no other group reads that. A group that reads no retry
   * topic, such as one that pulls in order, needs this option if it shares its topic.
   */
  topic?: string;
  /** At most this many are sent. By default, all that are there at the start are sent. */
  count?: number;
  /** Called for each message that is stored again. */
  onSent?: (message: ReceivedMessage, result: SendResult) => void;
}

const RULES: Rules<ReplayOptions> = {
  ...CLIENT_RULES,
  group: is.required(is.text),
  topic: is.text,
  count: is.number(),
  onSent: is.function,
};

/** Is called for each copy. `letter` fetches the dead letter, which costs a request. */
export type CopyListener = (result: SendResult, letter: () => Promise<ReceivedMessage>) => unknown;

/**
 * Sends the dead letters of a group again, the oldest of each broker first, and returns their number.
 * They stay in their topic, but the next call only sends later ones. Those that an operator has replayed or dropped
 * are left out.
 *
 * @example
 * const count = await replayDeadLetters({ namesrvAddr: '127.0.0.1:9876', group: 'GID_orders' });
 * @throws GantryError CONFIG_VALUE, NO_ROUTE, CLIENT_STATE (some letters stay, such as those of a group that reads no
 * retry topic and so needs `topic`), RESPONSE (a copy is not stored safely, so the next call sends it again),
 * REMOTING_...; BrokerError
 */
export async function replayDeadLetters(given: ReplayOptions): Promise<number> {
  const options = checkOptions('replayDeadLetters', given, RULES);
  const { onSent } = options;
  return await replayLetters(options, onSent && (async (result, letter) => onSent(await letter(), result)));
}

export async function replayLetters(options: ReplayOptions, onCopy: CopyListener | undefined): Promise<number> {
  checkGroup(options.group);
  checkTopic(options.topic ?? retryTopic(options.group));
  const admin = new AdminClient(clientOptionsIn(options));
  await admin.start();
  try {
    return await new Replay(admin, options, onCopy).run();
  } finally {
    await admin.close();
  }
}

class Replay {
  readonly #admin: AdminClient;
  readonly #instance: ClientInstance;
  readonly #requests: AdminRequests;
  readonly #options: ReplayOptions;
  readonly #onCopy: CopyListener | undefined;
  #sent = 0;
  #left: BrokerJobs['left'][number] | undefined;

  constructor(admin: AdminClient, options: ReplayOptions, onCopy: CopyListener | undefined) {
    const { instance } = admin;
    this.#admin = admin;
    this.#instance = instance;
    this.#requests = new AdminRequests((...request) => instance.invokeBroker(...request));
    this.#options = options;
    this.#onCopy = onCopy;
  }

  async run(): Promise<number> {
    const { group, topic } = this.#options;
    const letters = dlqTopic(group);
    if (topic !== undefined && !isRetryTopic(topic)) await this.#expectTopic(topic);
    for (const { address, brokerName } of await this.#mastersOf(letters)) {
      if (this.#room === 0) break;
      const canStore = topic === undefined || (await this.#hasTopic(address, topic));
      if (canStore && (await this.#atBroker(address, brokerName))) continue;
      const replay = {
        instance: this.#instance,
        requests: this.#requests,
        group,
        topic,
        wantsMore: () => this.#room > 0,
        onSent: (letter: ReceivedMessage, result: SendResult) => {
          this.#sent++;
          return this.#onCopy?.(result, async () => letter);
        },
      };
      await replayByClient(replay, address, brokerName);
    }
    if (this.#left === undefined || this.#room === 0) return this.#sent;
    const { count, reason } = this.#left;
    throw new GantryError(
      'CLIENT_STATE',
      `${countOf(count, 'dead letter')} of ${group} cannot be replayed, because ${reason}`,
    );
  }

  async #mastersOf(topic: string): Promise<Array<{ address: string; brokerName: string }>> {
    const { routes } = this.#instance;
    await routes.require(topic);
    const queues = new Map(routes.subscribeQueues(topic).map((queue) => [queue.brokerName, queue]));
    return await Promise.all(
      Array.from(queues, async ([brokerName, queue]) => ({
        brokerName,
        address: await this.#instance.masterAddress(queue),
      })),
    );
  }

  /**
   * A send would create a misspelt topic, and the letters would count as replayed. The topic's route is not asked for,
   * since that alone creates it on a trial broker.
   */
  async #expectTopic(topic: string): Promise<void> {
    for (const { address } of servingBrokers(brokersIn(await this.#admin.clusterInfo()))) {
      if (await this.#hasTopic(address, topic)) return;
    }
    throw new GantryError('NO_ROUTE', `there is no topic ${topic}`);
  }

  get #room(): number {
    return Math.max(0, Math.ceil(this.#options.count ?? Number.MAX_SAFE_INTEGER) - this.#sent);
  }

  async #hasTopic(address: string, topic: string): Promise<boolean> {
    return (await this.#requests.topicConfig(address, topic)) !== undefined;
  }

  /** Returns false if the broker runs RocketMQ. */
  async #atBroker(address: string, brokerName: string): Promise<boolean> {
    const { group, topic: targetTopic } = this.#options;
    let resume: string | undefined;
    do {
      const limit = Math.min(this.#room, Number.MAX_SAFE_INTEGER);
      const fields = { group, targetTopic, withCopies: true, limit, resume };
      const part = await replaySomeLetters(this.#requests, address, fields);
      if (part === undefined) return false;
      this.#sent += part.changed;
      this.#left ??= part.left[0];
      for (const copy of part.letters!.copies) await this.#tell(address, brokerName, copy);
      resume = part.resume;
    } while (resume !== undefined && this.#room > 0);
    return true;
  }

  #tell(address: string, brokerName: string, copy: LetterCopy): unknown {
    const { letterOffset: offset, msgId, offsetMsgId, queueId, queueOffset, topic } = copy;
    const place = { queue: { topic, brokerName, queueId }, queueOffset, offsetMsgId };
    const letter = async (): Promise<ReceivedMessage> => {
      const fields = { topic: dlqTopic(this.#options.group), offset };
      const stored = decodeMessages((await this.#requests.ask(address, 'VIEW_MESSAGE_BY_ID', fields)).body)[0]!;
      return new ReceivedMessage(stored, { queue: { topic: stored.topic, brokerName, queueId: stored.queueId } });
    };
    return this.#onCopy?.(
      { status: 'SEND_OK', msgId, ...place, transactionId: undefined, recallHandle: undefined, isDuplicate: false },
      letter,
    );
  }
}
