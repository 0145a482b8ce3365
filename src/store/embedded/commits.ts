// Appends an atomic list if its conditions hold. The check and the append are one synchronous step, so of two commits
// that name the same message, the second sees what the first has appended.

import { GantryError, isRecord } from '../../common/index.ts';
import type { MessageStore } from '../index.ts';
import type { Appended, Appender } from './appender.ts';
import { type Head, type KeyHeads, type LastOfKey, positionOf } from './key-heads.ts';
import { type NewMessage, refuse, refuseOtherFields } from './new-message.ts';
import { hasExpired } from './reads.ts';

/** The options of `Store.commit`. */
export interface CommitOptions {
  /** The commit stores nothing unless all of these hold. There may be up to 100,000. */
  readonly ifLast?: readonly LastOfKey[] | undefined;
}

const MAX_CONDITIONS = 100_000;
const OPTIONS = new Set(['ifLast']);
const CONDITION_FIELDS = new Set(['topic', 'key', 'id']);

export class Commits {
  readonly #store: MessageStore;
  readonly #appender: Appender;
  readonly #heads: KeyHeads;

  constructor(store: MessageStore, appender: Appender, heads: KeyHeads) {
    this.#store = store;
    this.#appender = appender;
    this.#heads = heads;
  }

  async commit(messages: readonly NewMessage[], options: CommitOptions): Promise<Appended[]> {
    const conditions = conditionsIn(options);
    const list = this.#appender.prepare(messages);
    for (;;) {
      const { generation } = this.#heads;
      const heads = conditions.map((condition) => this.#heads.use(condition));
      try {
        if (heads.some(({ id }) => id === undefined)) await Promise.all(heads.map(({ loading }) => loading));
        if (generation !== this.#heads.generation) continue;
        const broken = conditions.findIndex(({ id }, i) => id !== this.#lastOf(heads[i]!));
        if (broken < 0) return this.#appender.atomically(list);
        const winner = this.#lastOf(heads[broken]!);
        // The caller will read again, and must then find the winner. If the winner's write fails, nobody has won.
        if (winner !== null) await this.#store.whenDispatched(positionOf(winner) + 1);
        if (this.#store.failure !== undefined) throw new GantryError('STORE_UNWRITABLE', this.#store.failure.message);
        if (generation === this.#heads.generation) throw conflict(conditions[broken]!, winner);
      } finally {
        for (const head of heads) head.users--;
      }
    }
  }

  #lastOf({ id }: Head): string | null {
    return id == null || (this.#store.watermarks.minimum > 0 && hasExpired(this.#store, positionOf(id))) ? null : id;
  }
}

function conflict({ topic, key, id }: LastOfKey, actual: string | null): GantryError {
  const found = actual === null ? 'has no message' : `has the last message ${actual}`;
  return new GantryError('CONFLICT', `the key ${key} of ${topic} ${found}, but the commit expects ${id ?? 'none'}`);
}

/** A condition that is not understood must never be ignored. @throws GantryError MESSAGE */
function conditionsIn(options: CommitOptions): LastOfKey[] {
  if (!isRecord(options)) refuse('the options of a commit', options, 'an object, such as { ifLast: [] }');
  refuseOtherFields('an option of a commit', options, OPTIONS);
  const { ifLast = [] } = options as CommitOptions;
  if (!Array.isArray(ifLast)) refuse('ifLast', ifLast, 'an array');
  if (ifLast.length > MAX_CONDITIONS) refuse('the number of conditions', ifLast.length, `at most ${MAX_CONDITIONS}`);
  return Array.from(ifLast, (condition: unknown) => {
    if (!isRecord(condition)) refuse('a condition', condition, 'an object with topic, key and id');
    refuseOtherFields('a field of a condition', condition, CONDITION_FIELDS);
    const { topic, key, id } = condition;
    if (typeof topic !== 'string' || !/^\S+$/.test(topic)) refuse('the topic of a condition', topic, 'a topic');
    if (typeof key !== 'string' || !/^[^ ]+$/.test(key)) refuse('the key of a condition', key, 'one key');
    if (id === null) return { topic, key: key.toWellFormed(), id };
    if (typeof id !== 'string') refuse('the id of a condition', id, 'the id of a message, or null for none');
    positionOf(id);
    return { topic, key: key.toWellFormed(), id: id.toUpperCase() };
  });
}
