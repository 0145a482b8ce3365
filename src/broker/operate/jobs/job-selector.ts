// Decides which jobs a request means. Every list, preview and action goes through this, whichever tool has sent it.
//
// A job must be in a topic that the user may see, and match every field of the selection. Ids and keys are compared with
// the message itself, and never with the shortened label that a list shows.

import { attempt, innerList, isRecord } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { errorKindOf, isRetryTopic, type JobNames, MAX_SELECTED_NAMES } from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import type { FoundJob } from '../../consume/pending/job-list.ts';
import { keyBitsOf, selectableKeysOf } from '../../consume/popped/key-names.ts';
import type { DelayedRetry } from '../../consume/unordered/job.ts';
import { MAX_AHEAD_MS } from '../../consume/unordered/revive-put.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { copyIn, messagesWithOffsetId } from '../trace/copies.ts';
import { messageOf, originOf, type ReadContext } from './found-job.ts';

export type SelectorContext = ReadContext & Pick<BrokerContext, 'clock' | 'rights'>;

/** One id of the selection. If it is an offset id, `record` is a message of the record that it names. */
interface NamedId {
  readonly text: string;
  readonly record?: StoredMessage & { readonly sentTo: string };
}

export class JobSelector {
  readonly group: string;
  readonly topic: string | undefined;
  readonly state: 'running' | 'waiting' | undefined;
  /** If this is set, the request drops the retries for a reset that was made at this time, or previews that. */
  readonly resetMs: number | undefined;
  /** Whether a topic of the group was left out, because the user lacks the right to it. */
  hasHiddenTopics = false;
  readonly #context: SelectorContext;
  readonly #error: string | undefined;
  readonly #msgIds: readonly string[];
  readonly #keys: ReadonlySet<string>;
  readonly #keyBits: readonly number[];
  readonly #allows: (topic: string) => boolean;
  /** The keys are the ids that producers have given, in their `comparable` form. */
  readonly #byId = new Map<string, NamedId[]>();
  readonly #matchedIds = new Set<string>();
  readonly #matchedKeys = new Set<string>();

  /** Reads the selection of a request. `isChange` is also true for the preview of an action. */
  constructor(context: SelectorContext, request: Request, isChange: boolean) {
    const { clock, rights } = context;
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
    this.resetMs = reset === undefined ? undefined : reset === 'now' ? clock.now() + 1 : header.long('resetMs');
    this.#error = header.get('error')?.toLowerCase();
    this.#msgIds = msgIds;
    this.#keys = new Set(keys);
    this.#keyBits = [...new Set(keys.map((key) => keyBitsOf([key])))];

    // The most specific rule for any of these actions decides, so a user who is denied Update on a topic changes no job.
    const actions = isChange ? (['Sub', 'Get', 'Update'] as const) : (['Sub', 'Get'] as const);
    const caller = rights.callerOf(request);
    if (this.topic !== undefined) rights.expect(caller, code, this.topic, actions, this.group);
    this.#allows = (topic) => rights.permits(caller, topic, actions, this.group);
  }

  /** Must be called once before `select`. It finds the messages that offset ids name. */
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

  /** The ids and keys that have matched a job so far. */
  get matched(): JobNames {
    return { msgIds: [...this.#matchedIds], keys: [...this.#matchedKeys] };
  }

  /** The ids that producers have given the messages of the selection's ids that have matched no job so far. */
  get unmatchedIds(): string[] {
    const open = [...this.#byId.values()].flat().filter(({ text }) => !this.#matchedIds.has(text));
    return [...new Set(open.map(({ record, text }) => record?.messageId ?? text))];
  }

  includesQueue(queue: GroupQueue): boolean {
    const origin = originOf(queue);
    if (origin !== (this.topic ?? origin)) return false;
    const isAllowed = this.#allows(origin);
    this.hasHiddenTopics ||= !isAllowed;
    return isAllowed;
  }

  /** Returns the selected ones among some jobs of included queues. @throws if a message can't be read now */
  async select(jobs: readonly FoundJob[]): Promise<FoundJob[]> {
    const likely = jobs.filter((job) => this.matchesStatus(job));
    if (!this.isByName) return likely;
    const selected: FoundJob[] = [];
    for (const job of likely) if (await this.#hasNames(job)) selected.push(job);
    return selected;
  }

  /** Checks the fields that can change while a job keeps its place. */
  matchesStatus(job: Pick<FoundJob, 'kind' | 'lastError' | 'sinceMs' | 'state'>): boolean {
    if (this.state !== undefined && (this.state === 'waiting') !== (job.state === 'waiting')) return false;
    return this.#matchesError(job.lastError) && this.#isFromBeforeReset(job);
  }

  /** A list shows errors that differ only in their numbers as one kind, and that text selects exactly this kind. */
  #matchesError(lastError: string | undefined): boolean {
    const error = this.#error;
    if (error === undefined || lastError === undefined) return error === undefined;
    return (
      lastError.toLowerCase().includes(error) || (error.includes('#') && errorKindOf(lastError).toLowerCase() === error)
    );
  }

  /**
   * The reset itself has forgotten the ordered heads. Dropping one would release its successors. A job that was popped
   * after the reset is a new failure, which must keep its retry.
   */
  #isFromBeforeReset({ kind, sinceMs }: Pick<FoundJob, 'kind' | 'sinceMs'>): boolean {
    if (this.resetMs === undefined) return true;
    // A time in the future is from before the clock was set back.
    return kind !== 'head' && (sinceMs < this.resetMs || sinceMs > this.#context.clock.now() + MAX_AHEAD_MS);
  }

  async #hasNames(job: FoundJob): Promise<boolean> {
    if (job.kind === 'delayed' && !this.#mayHaveNames(job.retry)) return false;
    const message = await messageOf(this.#context, job);
    return message !== undefined && this.#matchesMessage(message, originOf(job.queue));
  }

  /** Rules out most copies by what the table knows of them, so that they need not be read. */
  #mayHaveNames({ keyBits, msgId = '', timerId = '' }: DelayedRetry): boolean {
    const mayHaveId = this.#msgIds.length === 0 || this.#byId.has(comparable(msgId)) || this.#byId.has(timerId);
    return mayHaveId && (this.#keys.size === 0 || this.#keyBits.some((bits) => (keyBits & bits) === bits));
  }

  /** Checks a retry that is due and waits in its retry topic. */
  matchesReadyRetry(retry: StoredMessage, sentTo: string): boolean {
    const lastError = retry.properties.get(PropertyName.LAST_ERROR);
    return this.state !== 'running' && this.#matchesError(lastError) && this.#matchesMessage(retry, sentTo);
  }

  /** Checks the ids and keys, and notes those that match. `sentTo` is the topic to which the message was sent. */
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

/** A single id or key is in the header, where version 0.9.0 expects it. Lists of them are in the body. */
function namesIn(request: Request): JobNames {
  const body = request.bodyCopy().toString() || '{}';
  const lists: unknown = attempt(() => JSON.parse(body));
  const listOf = (name: keyof JobNames, single: string): string[] => {
    const list: unknown = isRecord(lists) ? (lists[name] ?? []) : undefined;
    if (!Array.isArray(list) || list.length > MAX_SELECTED_NAMES || list.some((one) => typeof one !== 'string')) {
      refuse(
        ResponseCode.INVALID_PARAMETER,
        `${name} in the body must be a list of at most ${MAX_SELECTED_NAMES} texts`,
      );
    }
    return [...list, request.header.get(single) ?? []].flat();
  };
  return { msgIds: listOf('msgIds', 'msgId'), keys: listOf('keys', 'key') };
}

/** A generated id is hexadecimal, and may be typed in either case. An id of the application's own must match exactly. */
function comparable(id: string): string {
  return /^[\da-f]{32,}$/i.test(id) ? id.toUpperCase() : id;
}

/** A producer may give several messages one id. Their offset ids tell them apart. */
function isSameMessage(a: StoredMessage, b: StoredMessage): boolean {
  if (a.topic === b.topic && !isRetryTopic(a.topic)) return a.physicalOffset === b.physicalOffset;
  return a.bornTimestamp === b.bornTimestamp && Buffer.compare(a.body, b.body) === 0;
}
