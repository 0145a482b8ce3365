// Stores the copies of dead letters for one request, on the way that `planReplay` chooses. The broker stores a copy for
// the retry topic of pops itself. Every other copy is sent like a client's message, so that the rules of its topic hold.

import type { Caller } from '../../../auth/index.ts';
import { applyReplay, planReplay, ReceivedMessage, sendHeader } from '../../../client/index.ts';
import { GantryError } from '../../../common/index.ts';
import { createOffsetMessageId, type StoredMessage } from '../../../message/index.ts';
import {
  AUTO_CREATE_TOPIC_KEY_TOPIC,
  INNER_PRODUCER_GROUP,
  isRetryTopic,
  type LetterCopy,
} from '../../../protocol/index.ts';
import { type LoopbackChannel, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { PutMessageStatus } from '../../../store/index.ts';
import { putInternal } from '../../base/internal-put.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import { popCopyOf, preparePopReplay, type ReplayContext } from '../one-message/pop-replay.ts';
import { originOf, replayTarget } from '../one-message/replay-target.ts';

export interface AskedReplay {
  readonly group: string;
  /** Whether the copies go to the letters' own topics, for all groups. */
  readonly toTopic: boolean;
  /** If it is set, all copies go to this topic. */
  readonly targetTopic: string | undefined;
  /** Whether the request is that of `gantry dead-letters replay`, which selects all letters. */
  readonly isOfAll: boolean;
  /** If it is set, this user needs Pub on each ordinary topic that gets a copy. */
  readonly publisher: Caller | undefined;
  /** Opens a connection to this broker. */
  connect(): LoopbackChannel;
}

/** `left` continues a sentence such as "3 jobs stay as they are, because". */
export type Way = { readonly topic: string; readonly isPopped?: true } | { readonly left: string };
export type Outcome = Omit<LetterCopy, 'letterOffset' | 'msgId'> | { readonly left: string };

const UNKNOWN_WAY =
  'the broker cannot tell whether the group reads a retry topic; start one of its consumers, and repeat this';
const NO_TOPIC = 'they do not say to which topic they were sent';
const TOO_LARGE: readonly number[] = [PutMessageStatus.MESSAGE_ILLEGAL, PutMessageStatus.PROPERTIES_SIZE_EXCEEDED];
const SENDS_ALL = 'that command ignores your selection, so first drop the dead letters that must not run again';

/** These refusals are about one letter or its topic, and must not stop the letters behind it. */
const OF_ONE_LETTER: readonly number[] = [
  ResponseCode.MESSAGE_ILLEGAL,
  ResponseCode.NO_PERMISSION,
  ResponseCode.TOPIC_NOT_EXIST,
];
const NEW_TOPIC_QUEUES = 4;

export class LetterReplay {
  readonly #context: ReplayContext;
  readonly #asked: AskedReplay;
  /** Both have the topic to which letters were sent as their key. */
  readonly #ways = new Map<string, Promise<Way>>();
  readonly #prepared = new Map<string, Promise<string>>();
  #channel: LoopbackChannel | undefined;

  constructor(context: ReplayContext, asked: AskedReplay) {
    this.#context = context;
    this.#asked = asked;
  }

  /** Returns where the copy of a letter goes. It changes nothing. */
  wayOf(letter: StoredMessage): Promise<Way> {
    const origin = originOf(letter, this.#asked.group);
    return this.#ways.getOrInsertComputed(origin, async () => {
      const way = await this.#plan(letter, origin);
      const isOwn = 'topic' in way && isRetryTopic(way.topic) && this.#asked.targetTopic === undefined;
      if ('topic' in way && !way.isPopped && !isOwn) {
        this.#context.rights.expect(this.#asked.publisher, RequestCode.GANTRY_CHANGE_JOBS, way.topic, ['Pub']);
      }
      return way;
    });
  }

  async #plan(letter: StoredMessage, origin: string): Promise<Way> {
    const { group, isOfAll, targetTopic, toTopic } = this.#asked;
    if (targetTopic !== undefined) return { topic: targetTopic };
    if (toTopic) return origin === '' ? { left: NO_TOPIC } : { topic: origin };
    const target = replayTarget(this.#context, group, origin);
    // The letter would count as replayed, and might never run.
    if ((target.topic ?? target.isPopped ?? target.refusal) === undefined) return { left: UNKNOWN_WAY };
    const facts = { targetOf: () => target, isOnlyReader: () => target.isOnlyReader === true };
    const way = await planReplay(group, letter.properties, facts);
    if ('refusal' in way) return { left: isOfAll ? way.refusal : `${way.refusal} (${SENDS_ALL})` };
    const topic = 'isPopped' in way ? origin : way.topic;
    if (topic === '') return { left: NO_TOPIC };
    // A send would create the topic again, and no pop reads the retries of a topic that is missing.
    if (!isRetryTopic(topic) && !this.#context.topics.has(topic)) return { left: `their broker has no topic ${topic}` };
    return 'isPopped' in way ? { topic, isPopped: true } : { topic };
  }

  /**
   * Stores the copies of letters whose way is a topic, in their order. It waits for all of them, and not for each in turn,
   * so that they share their flushes.
   */
  async store(letters: readonly StoredMessage[]): Promise<Array<PromiseSettledResult<Outcome>>> {
    const stores: Array<() => Promise<Outcome>> = [];
    for (const letter of letters) {
      const way = await this.wayOf(letter);
      if ('left' in way) stores.push(async () => way);
      else if (!way.isPopped) stores.push(() => this.#send(letter, way.topic));
      else {
        const prepare = () => preparePopReplay(this.#context, this.#asked.group, way.topic);
        const topic = await this.#prepared.getOrInsertComputed(way.topic, prepare);
        stores.push(() => this.#storeForPops(letter, topic));
      }
    }
    return await Promise.allSettled(stores.map((store) => store()));
  }

  close(): void {
    this.#channel?.close();
  }

  #storeForPops(letter: StoredMessage, topic: string): Promise<Outcome> {
    const { store, storeHost } = this.#context;
    return new Promise((resolve, reject) => {
      putInternal(
        store,
        popCopyOf(letter, this.#asked.group, topic),
        storeHost,
        (status, { queueOffset, wroteOffset }, reason) => {
          const offsetMsgId = createOffsetMessageId(storeHost, wroteOffset);
          if (status === PutMessageStatus.PUT_OK) resolve({ offsetMsgId, topic, queueId: 0, queueOffset });
          else if (TOO_LARGE.includes(status)) resolve({ left: "their copies would exceed the store's size limits" });
          else reject(new GantryError('RESPONSE', `a copy is not stored safely: ${reason}`));
        },
      );
    });
  }

  async #send(letter: StoredMessage, topic: string): Promise<Outcome> {
    const { clock, config, topics } = this.#context;
    const { brokerName } = config;
    this.#channel ??= this.#asked.connect();
    const channel = this.#channel;
    const length = topics.select(topic)?.writeQueueNums ?? 0;
    const queues = Array.from({ length }, (_, queueId) => ({ topic, brokerName, queueId }));
    const dead = new ReceivedMessage(letter, { queue: { topic: letter.topic, brokerName, queueId: letter.queueId } });
    let left = 'send de-duplication has taken their copies for repeated sends; try again later';
    let failure: string | undefined;
    const sending = applyReplay(dead, topic, async (copy, selector) => {
      const queue = (length > 0 && selector?.(queues)) || { topic, brokerName, queueId: -1 };
      const defaults = { defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC, defaultTopicQueueNums: NEW_TOPIC_QUEUES };
      const fields = { ...defaults, producerGroup: INNER_PRODUCER_GROUP, queue, bornTimestamp: clock.now() };
      const { code, ext, remark } = await channel.ask(RequestCode.SEND_MESSAGE_V2, sendHeader(copy, fields), copy.body);
      if (code === ResponseCode.SUCCESS) return { queue, ext, offsetMsgId: ext['msgId']! };
      if (OF_ONE_LETTER.includes(code)) left = `${topic} has refused their copies with code ${code}`;
      else failure = `a copy is not stored safely: ${remark ?? `code ${code}`}`;
      throw new GantryError('RESPONSE', left);
    });
    const stored = sending.then(({ ext, offsetMsgId }) => ({
      offsetMsgId,
      topic,
      queueId: Number(ext['queueId']),
      queueOffset: Number(ext['queueOffset']),
    }));
    return await stored.catch((error: unknown) => {
      if (failure !== undefined) refuse(ResponseCode.SYSTEM_ERROR, failure);
      if (error instanceof GantryError && error.code === 'RESPONSE') return { left };
      throw error;
    });
  }
}
