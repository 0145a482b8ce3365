// Decides which jobs (popped, unfinished messages) a request selects. Every list, preview and action uses this class,
// whichever tool has sent the request.
//
// A job must be in a topic that the user may see, and match every field of the selection. Ids and keys are compared
// with the message itself, and never with the shortened label that a list shows.

import { CHANGE_JOBS } from '../../../auth/index.ts';
import { attempt, innerList, isRecord } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { errorKindOf, isRetryTopic, type JobNames, MAX_SELECTED_NAMES } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { FoundJob } from '../../consume/pending/job-list.ts';
import { keyBitsOf, selectableKeysOf } from '../../consume/popped/key-names.ts';
import type { DelayedRetry } from '../../consume/unordered/job.ts';
import type { Reset } from '../../consume/unordered/recent-resets.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { copyIn, messagesWithOffsetId } from '../trace/copies.ts';
import { messageOf, originOf, type ReadContext } from './found-job.ts';
import { ageOfJob, mayBeOld, resetIn } from './old-jobs.ts';

export type SelectorContext = ReadContext & Pick<BrokerContext, 'clock' | 'pop' | 'rights'>;

/**
 * One message id that the request selects. If it is an offsetMsgId, which encodes a position in the log, `record` is a
 * message that is stored at that offset.
 */
interface NamedId {
  readonly text: string;
  readonly record?: StoredMessage & { readonly sentTo: string };
}

export class JobSelector {
  readonly group: string;
  readonly topic: string | undefined;
  readonly state: 'running' | 'waiting' | undefined;
  /** The offset reset, if the request drops retries as part of such a reset, or previews that drop. */
  readonly reset: Reset | undefined;
  /** Whether a topic of the group was left out, because the user lacks the right to it. */
  hasHiddenTopics = false;
  readonly #context: SelectorContext;
  readonly #error: string | undefined;
  readonly #msgIds: readonly string[];
  readonly #keys: ReadonlySet<string>;
  readonly #keyBits: readonly number[];
  readonly #allows: (topic: string) => boolean;
  readonly #refusalOf: (topic: string) => string | undefined;
  /**
   * The ids that the request asks for, keyed by the message id that the producer has assigned, normalized with
   * `comparable`.
   */
  readonly #byId = new Map<string, NamedId[]>();
  /** The selected jobs that may just as well have been popped after the reset. */
  readonly #unsure = new WeakSet<FoundJob>();
  readonly #matchedIds = new Set<string>();
  readonly #matchedKeys = new Set<string>();

  /**
   * Parses the criteria by which a request selects messages. `isChange` is true for an action (retry, drop or
   * dead-letter) and for its preview, and false for a plain list.
   */
  constructor(context: SelectorContext, request: Request, isChange: boolean) {
    const { rights } = context;
    const { code, header } = request;
    const state = header.get('state');
    if (state !== undefined && state !== 'running' && state !== 'waiting') {
      refuse(ResponseCode.INVALID_PARAMETER, 'state must be running or waiting');
    }
    const { keys, msgIds } = namesIn(request);
    const reset = header.get('resetMs');
    this.#context = context;
    this.group = header.required('group');
    this.topic = reset === undefined ? header.get('topic') : header.required('topic');
    this.state = state;
    this.reset = reset === undefined ? undefined : resetIn(context, request);
    this.#error = header.get('error')?.toLowerCase();
    this.#msgIds = msgIds;
    this.#keys = new Set(keys);
    this.#keyBits = [...new Set(keys.map((key) => keyBitsOf([key])))];

    const actions = isChange ? CHANGE_JOBS : (['Sub', 'Get'] as const);
    const caller = rights.callerOf(request);
    if (this.topic !== undefined) rights.expect(caller, code, this.topic, actions, this.group);
    this.#allows = (topic) => rights.permits(caller, topic, actions, this.group);
    this.#refusalOf = (topic) => rights.refusalOf(caller, code, topic, actions, this.group);
  }

  /** Looks up the messages to which the request's offsetMsgIds refer. Must be called once before `select`. */
  async resolveIds(): Promise<void> {
    const add = (id: string, named: NamedId): void => void innerList(this.#byId, comparable(id)).push(named);
    for (const text of this.#msgIds) {
      add(text, { text });
      for (const message of await messagesWithOffsetId(this.#context.store, text)) {
        const record = copyIn(message);
        add(record.messageId, { text, record });
      }
    }
  }

  get isByName(): boolean {
    return this.#msgIds.length + this.#keys.size > 0;
  }

  /** The requested message ids and keys that have matched an unfinished message so far. */
  get matched(): JobNames {
    return { msgIds: [...this.#matchedIds], keys: [...this.#matchedKeys] };
  }

  /**
   * The requested ids that have matched no unfinished message so far. For an offsetMsgId, the list also has the id that
   * the producer gave the message.
   */
  get unmatchedIds(): string[] {
    const open = [...this.#byId.values()].flat().filter(({ text }) => !this.#matchedIds.has(text));
    return [...new Set(open.map(({ record, text }) => record?.messageId ?? text))];
  }

  /** If the user may see none of the topics of these queues, returns the refusal that names the first missing right. */
  refusalOfAll(queues: readonly GroupQueue[]): string | undefined {
    const topics = [...new Set(queues.map(originOf))].filter((topic) => !isRetryTopic(topic)).sort();
    const areAllHidden = this.topic === undefined && topics.length > 0 && !topics.some(this.#allows);
    return areAllHidden ? this.#refusalOf(topics[0]!) : undefined;
  }

  includesQueue(queue: GroupQueue): boolean {
    const origin = originOf(queue);
    if (origin !== (this.topic ?? origin)) return false;
    const isAllowed = this.#allows(origin);
    this.hasHiddenTopics ||= !isAllowed;
    return isAllowed;
  }

  /**
   * Returns the unfinished messages that match the request's criteria. Their queues must already have passed
   * `includesQueue`.
   * @throws if a message can't be read now
   */
  async select(jobs: readonly FoundJob[]): Promise<FoundJob[]> {
    const likely = jobs.filter((job) => this.matchesStatus(job));
    if (!this.isByName && this.reset === undefined) return likely;
    const selected: FoundJob[] = [];
    for (const job of likely) {
      const age = this.reset && (await ageOfJob(this.#context, this.reset, job));
      if (age === 'unsure') this.#unsure.add(job);
      if (age !== 'new' && (!this.isByName || (await this.#hasNames(job)))) selected.push(job);
    }
    return selected;
  }

  /** Returns whether the broker can't tell if a selected job is from before the reset. */
  isUnsure(job: FoundJob): boolean {
    return this.#unsure.has(job);
  }

  /**
   * Checks an unfinished message's state, last error and delivery time against the request's criteria. Unlike ids and
   * keys, these can change, so an action checks them again just before it acts on the message.
   */
  matchesStatus(job: FoundJob): boolean {
    if (this.state !== undefined && (this.state === 'waiting') !== (job.state === 'waiting')) return false;
    return this.#matchesError(job.lastError) && (this.reset === undefined || mayBeOld(this.reset, job));
  }

  /**
   * Returns whether a message's last error contains the text that the request asks for. `gantry jobs` combines errors
   * that differ only in their numbers into one pattern, with "#" for each number. Such a pattern matches all errors
   * that it stands for.
   */
  #matchesError(lastError: string | undefined): boolean {
    const error = this.#error;
    if (error === undefined || lastError === undefined) return error === undefined;
    return (
      lastError.toLowerCase().includes(error) || (error.includes('#') && errorKindOf(lastError).toLowerCase() === error)
    );
  }

  async #hasNames(job: FoundJob): Promise<boolean> {
    if (job.kind === 'delayed' && !this.#mayHaveNames(job.retry)) return false;
    const message = await messageOf(this.#context, job);
    return message !== undefined && this.#matchesMessage(message, originOf(job.queue));
  }

  /**
   * Returns false if a waiting retry can't have the requested ids or keys, judging by its ids and the Bloom filter of
   * its keys, which are in memory. That saves reading most messages.
   */
  #mayHaveNames({ keyBits, msgId = '', timerId = '' }: DelayedRetry): boolean {
    const mayHaveId = this.#msgIds.length === 0 || this.#byId.has(comparable(msgId)) || this.#byId.has(timerId);
    return mayHaveId && (this.#keys.size === 0 || this.#keyBits.some((bits) => (keyBits & bits) === bits));
  }

  /** Returns whether the request's criteria match a retry that is due and already in its retry topic. */
  matchesReadyRetry(retry: StoredMessage, sentTo: string): boolean {
    const lastError = retry.properties.get(PropertyName.LAST_ERROR);
    return this.state !== 'running' && this.#matchesError(lastError) && this.#matchesMessage(retry, sentTo);
  }

  /**
   * Returns whether a message matches the selected ids and keys, and records which of them it has matched. `sentTo` is
   * the topic to which the message was sent.
   */
  #matchesMessage(message: StoredMessage, sentTo: string): boolean {
    const candidates = [message.messageId, message.properties.get(PropertyName.TIMER_ID) ?? []].flat();
    const ids = candidates
      .flatMap((id) => this.#byId.get(comparable(id)) ?? [])
      .filter(({ record }) => record === undefined || (record.sentTo === sentTo && isSameMessage(record, message)));
    const keys = selectableKeysOf(message.properties).filter((key) => this.#keys.has(key));
    if ((this.#msgIds.length > 0 && ids.length === 0) || (this.#keys.size > 0 && keys.length === 0)) return false;
    for (const { text } of ids) this.#matchedIds.add(text);
    for (const key of keys) this.#matchedKeys.add(key);
    return true;
  }
}

/**
 * Reads the selected ids and keys from a request. A single id or key is in the header, where release 0.9.0 expects it.
 * Lists of ids or keys are in the body.
 */
function namesIn(request: Request): JobNames {
  const body = request.bodyCopy().toString() || '{}';
  const lists: unknown = attempt(() => JSON.parse(body));
  const listOf = (name: keyof JobNames, single: string): string[] => {
    const list: unknown = isRecord(lists) ? (lists[name] ?? []) : undefined;
    if (!Array.isArray(list) || list.length > MAX_SELECTED_NAMES || list.some((one) => typeof one !== 'string')) {
      refuse(
        ResponseCode.INVALID_PARAMETER,
        `${name} in the body must be a list of at most ${MAX_SELECTED_NAMES} strings`,
      );
    }
    return [...list, request.header.get(single) ?? []].flat();
  };
  return { msgIds: listOf('msgIds', 'msgId'), keys: listOf('keys', 'key') };
}

/**
 * Normalizes an id for comparison. A generated id is hexadecimal, so its case is ignored. An id that the application
 * has chosen must match exactly.
 */
function comparable(id: string): string {
  return /^[\da-f]{32,}$/i.test(id) ? id.toUpperCase() : id;
}

/**
 * Returns whether two records with the same id are the same message, since a producer may give one id to several
 * messages. Two originals are compared by their position in the log. A retry has another position, so it is compared by
 * born time and body.
 */
function isSameMessage(a: StoredMessage, b: StoredMessage): boolean {
  if (a.topic === b.topic && !isRetryTopic(a.topic)) return a.physicalOffset === b.physicalOffset;
  return a.bornTimestamp === b.bornTimestamp && Buffer.compare(a.body, b.body) === 0;
}
