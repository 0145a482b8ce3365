// Decides which jobs (popped, unfinished messages) a request selects. Every list, preview and action uses this class,
// whichever tool has sent the request.
//
// A job must be in a topic that the user may see, and match every field of the selection. Ids and keys are compared
// with the message itself, and never with the shortened label that a list shows.

import { CHANGE_JOBS } from '../../../auth/index.ts';
import { attempt, isRecord, TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import {
  isRetryOrDeadLetterTopic,
  isRetryTopic,
  JOB_STATES,
  type JobNames,
  type JobState,
  type KeyUses,
  MAX_SELECTED_NAMES,
  matcherOfKind,
  type PreviewMoment,
  TIMER_TOPIC,
} from '../../../protocol/index.ts';
import { type Request, ResponseCode } from '../../../remoting/index.ts';
import { expectedIn } from '../../base/requests/expected.ts';
import { refuse } from '../../base/requests/handler-registry.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { messageOf, originOf, type ReadContext } from '../../consume/pending/found-job.ts';
import { type FoundJob, mayHaveEarlierError, withEarlierError } from '../../consume/pending/job-list.ts';
import type { Reset } from '../../consume/unordered/recent-resets.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { ageOfJob, mayBeOld, resetIn } from './old-jobs.ts';
import { SelectedIds } from './selected-ids.ts';
import { SelectedKeys } from './selected-keys.ts';

export type SelectorContext = ReadContext & Pick<BrokerContext, 'clock' | 'pop' | 'rights'>;

export class JobSelector {
  readonly group: string;
  readonly topic: string | undefined;
  readonly state: JobState | undefined;
  /** The offset reset, if the request drops retries as part of such a reset, or previews that drop. */
  readonly reset: Reset | undefined;
  /** When the preview of the action was made, if the request carries that. */
  readonly previewed: PreviewMoment | undefined;
  /** Whether the request has keys, and neither ids nor sharding keys that say which use of a key it means. */
  readonly isOnlyByKey: boolean;
  /** Whether a topic of the group was left out, because the user lacks the right to it. */
  hasHiddenTopics = false;
  readonly #context: SelectorContext;
  /** It is undefined if the request does not select by error. */
  readonly #isSelectedError: ((error: string) => boolean) | undefined;
  readonly #ids: SelectedIds;
  readonly #keys: SelectedKeys;
  readonly #slice: TimeSlice;
  readonly #allows: (topic: string) => boolean;
  readonly #refusalOf: (topic: string) => string | undefined;
  /** The selected jobs that may just as well have been popped after the reset. */
  readonly #unsure = new WeakSet<FoundJob>();

  /**
   * Parses the criteria by which a request selects messages. `isChange` is true for an action (retry, drop or
   * dead-letter) and for its preview, and false for a plain list.
   */
  constructor(context: SelectorContext, request: Request, isChange: boolean) {
    const { rights } = context;
    const { code, header } = request;
    const state = JOB_STATES.find((one) => one === header.get('state'));
    if (state !== header.get('state')) refuse(ResponseCode.INVALID_PARAMETER, 'state must be running, waiting or dead');
    const { keys, msgIds, shardingKeys } = namesIn(request);
    const reset = header.get('resetMs');
    this.#context = context;
    this.group = header.required('group');
    this.topic = reset === undefined ? header.get('topic') : header.required('topic');
    this.state = state;
    this.reset = reset === undefined ? undefined : resetIn(context, request);
    this.previewed = expectedIn(request).moment;
    this.isOnlyByKey = keys.length > 0 && msgIds.length + shardingKeys.length === 0;
    this.#isSelectedError = errorMatcherOf(header.get('error'), header.get('kind'));
    this.#ids = new SelectedIds(context.store, msgIds);
    this.#keys = new SelectedKeys(keys, shardingKeys);
    this.#slice = new TimeSlice(context.clock);

    const actions = isChange ? CHANGE_JOBS : (['Sub', 'Get'] as const);
    const caller = rights.callerOf(request);
    if (this.topic !== undefined) rights.expect(caller, code, this.topic, actions, this.group);
    this.#allows = (topic) => rights.permits(caller, topic, actions, this.group);
    this.#refusalOf = (topic) => rights.refusalOf(caller, code, topic, actions, this.group);
  }

  /** Looks up the messages to which the request's offsetMsgIds refer. Must be called once before `select`. */
  resolveIds(): Promise<void> {
    return this.#ids.resolve(this.#context.clock);
  }

  get isByName(): boolean {
    return !(this.#ids.isEmpty && this.#keys.isEmpty);
  }

  /** The requested ids, keys and sharding keys that have matched a message so far. */
  get matched(): JobNames {
    return { msgIds: this.#ids.matched, ...this.#keys.matched };
  }

  get keyUses(): KeyUses {
    return this.isOnlyByKey ? this.#keys.uses : { asShardingKey: [], besideShardingKey: [] };
  }

  /** Yields the requested ids that have matched nothing so far, and the ids of the messages that offsetMsgIds name. */
  unmatchedIds(): AsyncIterable<string> {
    return this.#ids.unmatched();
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
    const likely = jobs.filter((job) => this.mayMatch(job));
    const needsMore = (job: FoundJob): boolean => this.isByName || this.reset !== undefined || this.#needsError(job);
    if (!likely.some(needsMore)) return likely;
    const selected: FoundJob[] = [];
    for (const found of likely) {
      if (this.#slice.step()) await this.#slice.next();
      const job = needsMore(found) ? await this.#selectByMessage(found) : found;
      if (job !== undefined) selected.push(job);
    }
    return selected;
  }

  /** Returns the job with the error that a list shows for it, or undefined if it does not match. */
  async #selectByMessage(found: FoundJob): Promise<FoundJob | undefined> {
    const age = this.reset && (await ageOfJob(this.#context, this.reset, found));
    if (age === 'new') return undefined;
    const needsError = this.#needsError(found);
    const read = this.isByName || needsError ? messageOf(this.#context, found) : undefined;
    // A mere count goes on without the error of a message that can't be read.
    const message = await (this.isByName || this.#isSelectedError ? read : read?.catch(() => undefined));
    const job = needsError && message !== undefined ? withEarlierError(found, message) : found;
    if (!this.#matchesError(job.lastError)) return undefined;
    if (this.isByName && !(message && (await this.#matchesNames(message, originOf(job.queue))))) return undefined;
    if (age === 'unsure') this.#unsure.add(job);
    return job;
  }

  /**
   * Returns whether a job's message must be read for its error. A job whose delivery has reported no error is listed,
   * counted and selected by the error of its previous attempt, which only its message has.
   */
  #needsError(job: FoundJob): boolean {
    if (!mayHaveEarlierError(job)) return false;
    return (
      this.#isSelectedError !== undefined || (job.state === 'waiting' && isRetryOrDeadLetterTopic(job.queue.topic))
    );
  }

  /** Returns whether the broker can't tell if a selected job is from before the reset. */
  isUnsure(job: FoundJob): boolean {
    return this.#unsure.has(job);
  }

  /** Must be called before the delayed retries of a queue are selected. */
  async prepareFor(queue: GroupQueue): Promise<void> {
    await this.#ids.resolveTimerIds(this.#context, queue);
  }

  /** Returns false for a job that can't match, judging by what is in memory. */
  mayMatch(job: FoundJob): boolean {
    if (!this.#matchesDelivery(job) || !(this.#matchesError(job.lastError) || this.#needsError(job))) return false;
    if (job.kind !== 'delayed' || !this.isByName) return true;
    return this.#keys.mayName(job.retry.keyBits) && (this.#ids.isEmpty || this.#ids.mayName(job.retry));
  }

  /**
   * Checks an unfinished message's state, last error and delivery time against the request's criteria. Unlike ids and
   * keys, these can change, so an action checks them again just before it acts on the message.
   */
  matchesStatus(job: FoundJob, message: StoredMessage | undefined): boolean {
    const lastError = job.lastError ?? message?.properties.get(PropertyName.LAST_ERROR);
    return this.#matchesDelivery(job) && this.#matchesError(lastError);
  }

  #matchesDelivery(job: FoundJob): boolean {
    if (this.state !== undefined && (this.state === 'waiting') !== (job.state === 'waiting')) return false;
    return !this.#isAfterPreview(job) && (this.reset === undefined || mayBeOld(this.reset, job));
  }

  /**
   * Returns whether a job has failed for the first time after the preview. A job that fails again and again stays selected,
   * or a short retry delay would let it escape every action.
   */
  #isAfterPreview(job: FoundJob): boolean {
    if (this.previewed === undefined || job.state === 'running') return false;
    const { atMs, logEnd } = this.previewed;
    if (job.kind !== 'delayed') return job.popTime > atMs && job.attempts <= 1 && !isRetryTopic(job.queue.topic);
    const { failures, level, queueOffset } = job.retry;
    return failures <= 1 && level === 0 && queueOffset >= this.#context.store.offsetAtPosition(TIMER_TOPIC, 0, logEnd);
  }

  #matchesError(lastError: string | undefined): boolean {
    return this.#isSelectedError === undefined || (lastError !== undefined && this.#isSelectedError(lastError));
  }

  /**
   * Returns whether a record that no table tracks, such as a retry that is due, has the selected error, ids and keys.
   * The caller checks the state and the topic. `sentTo` is the topic to which the message was sent.
   */
  async matchesRecord(record: StoredMessage, sentTo: string): Promise<boolean> {
    if (!this.#matchesError(record.properties.get(PropertyName.LAST_ERROR))) return false;
    return !this.isByName || (await this.#matchesNames(record, sentTo));
  }

  /** Returns whether a message has the selected ids and keys, and records which of them it has matched. */
  async #matchesNames(message: StoredMessage, sentTo: string): Promise<boolean> {
    if (!this.#keys.names(message.properties)) return false;
    const ids = this.#ids.isEmpty ? undefined : await this.#ids.naming(message, sentTo);
    if (ids?.length === 0) return false;
    this.#ids.noteMatched(ids ?? []);
    this.#keys.noteMatched(message.properties);
    return true;
  }
}

/**
 * An error matches `part` if it contains that text in either case, or is of that kind in either case. Scripts pass the
 * entries of the counts by error as `part`.
 */
function errorMatcherOf(part: string | undefined, kind: string | undefined): ((error: string) => boolean) | undefined {
  const isOfKind = kind === undefined ? undefined : matcherOfShownKind(kind);
  if (part === undefined) return isOfKind;
  const lowerPart = part.toLowerCase();
  const isOfPart = matcherOfKind(lowerPart);
  return (error) => {
    const lower = error.toLowerCase();
    return (lower.includes(lowerPart) || isOfPart(lower)) && (isOfKind?.(error) ?? true);
  };
}

/** A command prints the line breaks and tabs of an error as escapes, and the user may copy a kind from there. */
function matcherOfShownKind(kind: string): (error: string) => boolean {
  const isOfKind = matcherOfKind(kind);
  if (!kind.includes('\\')) return isOfKind;
  const escaped = (control: string): string => JSON.stringify(control).slice(1, -1);
  return (error) => isOfKind(error) || isOfKind(error.replace(/[\n\r\t]/g, escaped));
}

/**
 * Reads the selected ids and keys from a request. A single id or key is in the header, and lists of them are in the body.
 */
function namesIn(request: Request): Record<keyof JobNames, string[]> {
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
  return {
    msgIds: listOf('msgIds', 'msgId'),
    keys: listOf('keys', 'key'),
    shardingKeys: listOf('shardingKeys', 'shardingKey'),
  };
}
