// A plain model of one group's jobs: a list of what it has yet to finish. It knows from the sent messages alone which
// jobs a selection means, and what an action or a reset does to them.

import type { JobAction, JobSelection } from '../../../src/protocol/index.ts';
import type { Popped } from './raw-pops.ts';

export type Order = 'none' | 'key' | 'queue';

export interface Sent {
  readonly body: string;
  readonly topic: string;
  readonly queueId: number;
  readonly shardingKey?: string;
  readonly keys: readonly string[];
  readonly msgId: string;
  /** The offset message ids of those of its records that the test has seen. */
  readonly offsetIds: Set<string>;
}

/** A delivery that the group must still get. After a rewind without order, a message may have several. */
export interface Job {
  readonly message: Sent;
  /** A `ready` job lies in the retry topic. An ordered job never does: it stays `waiting`, with `isDue`. */
  state: 'unread' | 'running' | 'waiting' | 'ready';
  /** Whether it is a replayed dead letter. That is `ready` in an ordered group too, and precedes the unfinished jobs. */
  isReplay?: boolean;
  isDue: boolean;
  failures: number;
  /** No two failures have the same text, so it identifies a waiting job. A running job keeps its last error. */
  error?: string | undefined;
  /** Its last delivery, unless it waits as a delayed retry. */
  popped?: Popped | undefined;
}

/** A dead letter that nobody has replayed or dropped. */
export type Letter = Pick<Job, 'error' | 'message'>;
type Selection = Omit<JobSelection, 'state'>;
type Names = Record<'keys' | 'msgIds' | 'shardingKeys', string[]>;

export class JobModel {
  readonly order: Order;
  /** The jobs of an ordered group are in the order of their sends. */
  jobs: Job[] = [];
  readonly deadLetters: Sent[] = [];
  letters: Letter[] = [];
  readonly #sent: Sent[] = [];

  constructor(order: Order) {
    this.order = order;
  }

  in(state: Job['state'], topic?: string): Job[] {
    return this.jobs.filter((job) => job.state === state && (topic === undefined || job.message.topic === topic));
  }

  /** Returns the jobs that a pop may deliver now. */
  deliverable(topic: string): Job[] {
    const jobs = this.jobs.filter(({ message }) => message.topic === topic);
    const isFirstInLine = (job: Job): boolean =>
      this.order === 'none' ||
      (job.isReplay
        ? this.runningWithKeyOf(job) === undefined
        : jobs.find((one) => !one.isReplay && this.#lineOf(one) === this.#lineOf(job)) === job);
    return jobs.filter((job) => (job.state === 'unread' || job.state === 'ready' || job.isDue) && isFirstInLine(job));
  }

  /** In order by key, a replayed letter waits for the running job of its key, so that the two never run at once. */
  runningWithKeyOf({ message: { shardingKey, topic } }: Job): Job | undefined {
    if (this.order !== 'key' || shardingKey === undefined) return undefined;
    return this.in('running', topic).find(({ message }) => message.shardingKey === shardingKey);
  }

  #lineOf({ message }: Job): string | number {
    return (this.order === 'key' ? message.shardingKey : undefined) ?? message.queueId;
  }

  /** Returns the running and waiting jobs that a selection means. */
  select(selection: JobSelection): Job[] {
    return [...this.in('running'), ...this.in('waiting')].filter((job) => matches(job, selection));
  }

  selectLetters(selection: Selection): Letter[] {
    return this.letters.filter((letter) => matchesMessage(letter, selection));
  }

  /** No action changes a ready retry. It is reported as left if an id of the selection means no other job. */
  readyById(selection: JobSelection): Job[] {
    const selected = this.select(selection);
    const ids = namesIn(selection).msgIds.filter((id) => !selected.some((job) => hasId(job, id)));
    return this.in('ready').filter((job) => matches(job, selection) && ids.some((id) => hasId(job, id)));
  }

  /** Returns the ids and keys of a selection that none of its jobs has. */
  unmatched(
    selection: Selection,
    jobs: readonly Letter[] = [...this.select(selection), ...this.readyById(selection)],
  ): Names {
    const { keys, msgIds, shardingKeys } = namesIn(selection);
    return {
      msgIds: msgIds.filter((id) => !jobs.some((job) => hasId(job, id))),
      keys: keys.filter((key) => !jobs.some((job) => hasKey(job, key))),
      shardingKeys: shardingKeys.filter((key) => !jobs.some(({ message }) => message.shardingKey === key)),
    };
  }

  /** Returns whether a key alone means one job by its sharding key, and another that has an unnamed sharding key. */
  isAmbiguous(selection: Selection, jobs: readonly Letter[] = this.select(selection)): boolean {
    const { keys, msgIds, shardingKeys } = namesIn(selection);
    if (msgIds.length + shardingKeys.length > 0) return false;
    const strangers = jobs.filter(({ message }) => message.shardingKey && !keys.includes(message.shardingKey));
    return keys.some(
      (key) => jobs.some(({ message }) => message.shardingKey === key) && strangers.some((job) => hasKey(job, key)),
    );
  }

  send(message: Sent): void {
    this.#sent.push(message);
    this.jobs.push({ message, state: 'unread', isDue: false, failures: 0 });
  }

  deliver(job: Job, popped: Popped): void {
    Object.assign(job, { state: 'running', isDue: false, popped });
  }

  fail(job: Job, error: string): void {
    Object.assign(job, { state: 'waiting', error, failures: job.failures + 1 });
  }

  end(job: Job): void {
    this.jobs = this.jobs.filter((one) => one !== job);
  }

  makeDue(job: Job): void {
    if (this.order === 'none') job.state = 'ready';
    else job.isDue = true;
  }

  act(action: JobAction, job: Job): void {
    if (action === 'retry') this.makeDue(job);
    else this.end(job);
    if (action !== 'dead-letter') return;
    this.deadLetters.push(job.message);
    this.letters.push({ message: job.message, error: job.error });
  }

  /** A replayed letter begins again with its first attempt. */
  settle(action: 'retry' | 'drop', letter: Letter): void {
    this.letters = this.letters.filter((one) => one !== letter);
    if (action === 'drop') return;
    this.jobs.push({ message: letter.message, state: 'ready', isReplay: true, isDue: false, failures: 0 });
  }

  /** An ordered group forgets all its jobs of the topic. Another keeps those that run, and its retries unless told. */
  reset(topic: string, to: 'start' | 'end', dropsRetries: boolean): void {
    const stays = ({ state }: Job): boolean =>
      this.order === 'none' && (state === 'running' || (state !== 'unread' && !dropsRetries));
    this.jobs = this.jobs.filter((job) => job.message.topic !== topic || stays(job));
    for (const message of to === 'start' ? this.#sent : []) {
      if (message.topic === topic) this.jobs.push({ message, state: 'unread', isDue: false, failures: 0 });
    }
  }
}

function matches(job: Job, selection: JobSelection): boolean {
  const { state } = selection;
  return (
    (state === undefined || state === (job.state === 'running' ? 'running' : 'waiting')) &&
    matchesMessage(job, selection)
  );
}

function matchesMessage(job: Letter, selection: Selection): boolean {
  const { error, kind, topic } = selection;
  const { keys, msgIds, shardingKeys } = namesIn(selection);
  if (topic !== undefined && job.message.topic !== topic) return false;
  if (error !== undefined && !job.error?.toLowerCase().includes(error.toLowerCase())) return false;
  if (kind !== undefined && kind !== job.error && kind !== job.error?.replace(/\d+$/, '#')) return false;
  if (shardingKeys.length > 0 && !shardingKeys.includes(job.message.shardingKey ?? '')) return false;
  if (msgIds.length > 0 && !msgIds.some((id) => hasId(job, id))) return false;
  return keys.length === 0 || keys.some((key) => hasKey(job, key));
}

function namesIn({ key, keys = [], msgId, msgIds = [], shardingKey, shardingKeys = [] }: Selection): Names {
  const all = (one: string | undefined, more: readonly string[]) => [...new Set([one ?? [], more].flat())];
  return { msgIds: all(msgId, msgIds), keys: all(key, keys), shardingKeys: all(shardingKey, shardingKeys) };
}

function hasId({ message }: Letter, id: string): boolean {
  return message.msgId === id || message.offsetIds.has(id);
}

/** Keys are stored as one text with spaces. So that whole text counts as a key too, as a Java producer may mean it. */
function hasKey({ message }: Letter, key: string): boolean {
  return message.shardingKey === key || message.keys.includes(key) || message.keys.join(' ') === key;
}
