// Creates new topics on one other broker (see topic-spread.ts). It sends one request at a time, and asks before it
// creates anything: an existing topic keeps its settings. A broker that doesn't answer doesn't delay the others. The
// requests are those of mqadmin, so Java brokers understand them too.

import { decodeProperties, parseProperties } from '../../../common/config/index.ts';
import { type BaseDependencies, errorText, type RateLimitedWarning } from '../../../common/index.ts';
import { AUTO_CREATE_TOPIC_KEY_TOPIC } from '../../../protocol/index.ts';
import {
  type ExtFields,
  type Invoke,
  type RemotingResponse,
  RequestCode,
  ResponseCode,
} from '../../../remoting/index.ts';
import { refused } from '../../base/name-servers.ts';
import type { TopicConfig } from '../../state/topic/topic-config.ts';
import { MAX_WAITING, TwoTries } from './two-tries.ts';

export interface SpreadDependencies extends BaseDependencies {
  readonly invoke: Invoke;
}

export type TopicNow = (topic: string) => TopicConfig | undefined;

/** A request may take this long. */
const TIMEOUT_MS = 3_000;

export class SpreadPeer {
  /** The other broker's `host:port`, as reported by the name server. */
  address = '';
  readonly #name: string;
  readonly #select: TopicNow;
  readonly #deps: SpreadDependencies;
  readonly #warnings: RateLimitedWarning;
  readonly #waiting: TwoTries;
  #stopped = false;

  constructor(name: string, select: TopicNow, deps: SpreadDependencies, warnings: RateLimitedWarning) {
    this.#name = name;
    this.#select = select;
    this.#deps = deps;
    this.#warnings = warnings;
    this.#waiting = new TwoTries(deps.clock, (topics) => this.#give(topics));
  }

  get isIdle(): boolean {
    return this.#waiting.isIdle;
  }

  add(topics: readonly TopicConfig[]): void {
    for (const topic of topics) {
      if (this.#waiting.add(topic)) continue;
      this.#warn(`${MAX_WAITING} of them wait already, and ${topic.topicName} came after them`);
      return;
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#waiting.stop();
  }

  /** Creates missing topics one after the other. Returns those that failed. Never rejects. */
  async #give(topics: readonly TopicConfig[]): Promise<readonly TopicConfig[]> {
    const failed: TopicConfig[] = [];
    let next = 0;
    let made = 0;
    try {
      if (!(await this.#createsTopics())) {
        this.#deps.logger.debug(`new topics do not spread to ${this.#name}: sends create none there`);
        return [];
      }
      for (; next < topics.length; next++) {
        const topic = topics[next]!;
        if (!this.#isToSpread(topic) || (await this.#has(topic)) || !this.#isToSpread(topic)) continue;
        const response = await this.#create(topic);
        if (response.code === ResponseCode.SUCCESS) {
          made++;
          continue;
        }
        failed.push(topic);
        this.#warn(`${topic.topicName}: ${refused(response).message}`);
      }
    } catch (error) {
      failed.push(...topics.slice(next));
      this.#warn(errorText(error));
    }
    if (made > 0) {
      this.#deps.logger.info(`${made === 1 ? 'a new topic' : `${made} new topics`} spread to ${this.#name}`);
    }
    return failed;
  }

  /** A topic that was changed or deleted meanwhile is not spread, because an administrator has taken charge of it. */
  #isToSpread(topic: TopicConfig): boolean {
    return !this.#stopped && this.#select(topic.topicName) === topic;
  }

  /** Tells whether that broker would create topics for sends, too. */
  async #createsTopics(): Promise<boolean> {
    const response = await this.#ask(RequestCode.GET_BROKER_CONFIG, {});
    if (response.code !== ResponseCode.SUCCESS) throw refused(response);
    const settings = parseProperties(decodeProperties(response.body).text, `the settings of ${this.#name}`);
    return settings.some(({ key, value }) => key === 'autoCreateTopicEnable' && value === 'true');
  }

  async #has(topic: TopicConfig): Promise<boolean> {
    const response = await this.#ask(RequestCode.GET_TOPIC_CONFIG, { topic: topic.topicName });
    if (response.code === ResponseCode.SUCCESS) return true;
    if (response.code === ResponseCode.TOPIC_NOT_EXIST) return false;
    throw refused(response);
  }

  #create(topic: TopicConfig): Promise<RemotingResponse> {
    return this.#ask(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic: topic.topicName,
      defaultTopic: AUTO_CREATE_TOPIC_KEY_TOPIC,
      readQueueNums: topic.readQueueNums,
      writeQueueNums: topic.writeQueueNums,
      perm: topic.perm,
      topicFilterType: topic.topicFilterType,
      topicSysFlag: topic.topicSysFlag,
      order: topic.order,
      attributes: '',
      force: false,
      // The topic may have been created since the check. Java brokers ignore this field.
      gantryOnlyIfAbsent: true,
    });
  }

  #ask(code: number, ext: ExtFields): Promise<RemotingResponse> {
    return this.#deps.invoke(this.address, code, ext, null, TIMEOUT_MS);
  }

  #warn(text: string): void {
    if (this.#stopped) return;
    this.#warnings.warn(this.#name, `new topics do not spread to ${this.#name} at ${this.address}: ${text}`);
  }
}
