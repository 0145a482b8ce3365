// Decides which messages the ids of a selection name. An id is either the id that a producer has given to a message, or
// an offset id, which encodes the position of a record in the log. An offset id also names the retries and the dead
// letter of that record's message.
//
// A selection may have 10,000 offset ids, each of a large record or of a batch. So only a few numbers are kept for each.

import { type Clock, newList, ownText, TimeSlice } from '../../../common/index.ts';
import { PropertyName, type StoredMessage } from '../../../message/index.ts';
import { isRetryTopic } from '../../../protocol/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import { isBatchAt, membersIn } from '../../base/batch-members.ts';
import type { BrokerContext } from '../../broker-context.ts';
import { comparableId, idHashOf } from '../../consume/popped/key-names.ts';
import type { DelayedRetry } from '../../consume/unordered/job.ts';
import type { GroupQueue } from '../../state/unconsumed/unconsumed-messages.ts';
import { copyIn, messagesWithOffsetId, recordWithOffsetId } from '../trace/copies.ts';

/** The record that an offset id names. Every copy of its message keeps the born time. */
interface NamedRecord extends Pick<StoredMessage, 'bornTimestamp' | 'physicalOffset' | 'topic'> {
  readonly offsetId: string;
  readonly sentTo: string;
  /** The `identityOf` its message. It is undefined for a batch, whose members are read again when they are needed. */
  readonly identity: string | undefined;
}

export class SelectedIds {
  readonly #store: MessageStore;
  /** The ids as the request has them, by their `comparableId`. */
  readonly #given = new Map<string, string[]>();
  /** The named records that hold a single message, by the `comparableId` of that message. */
  readonly #singles = new Map<string, NamedRecord[]>();
  /** The named records that hold a batch, by the born time that its members share. */
  readonly #batches = new Map<number, NamedRecord[]>();
  /** The `idHashOf` the id of every message that may be named. */
  readonly #idHashes = new Set<number>();
  readonly #matched = new Set<string>();
  #lastBatch: { readonly record: NamedRecord; readonly identities: ReadonlySet<string> } | undefined;

  constructor(store: MessageStore, ids: readonly string[]) {
    this.#store = store;
    for (const id of new Set(ids)) this.#given.getOrInsertComputed(comparableId(id), newList).push(id);
  }

  get isEmpty(): boolean {
    return this.#given.size === 0;
  }

  /** The ids that `noteMatched` has been given. */
  get matched(): string[] {
    return [...this.#matched];
  }

  /** Looks up the records that the offset ids name. Must be called once before the other methods. */
  async resolve(clock: Clock): Promise<void> {
    const slice = new TimeSlice(clock);
    for (const offsetId of this.#given.keys()) {
      if (slice.step()) await slice.next();
      const bytes = await recordWithOffsetId(this.#store, offsetId);
      if (bytes === undefined) continue;
      const first = copyIn(membersIn(bytes, { offset: 0, maxMessages: 1 })[0]!);
      const { bornTimestamp, messageId, physicalOffset, topic } = first;
      const record = { offsetId, bornTimestamp, physicalOffset, topic, sentTo: ownText(first.sentTo) };
      if (isBatchAt(bytes, 0))
        this.#batches.getOrInsertComputed(bornTimestamp, newList).push({ ...record, identity: undefined });
      else
        this.#singles
          .getOrInsertComputed(ownText(comparableId(messageId)), newList)
          .push({ ...record, identity: identityOf(first) });
    }
    for (const id of [...this.#given.keys(), ...this.#singles.keys()]) this.#idHashes.add(idHashOf(id));
  }

  /** An id may also be the timer id of a delayed retry. This looks up such retries in a queue, for `mayName`. */
  async resolveTimerIds({ clock, pop }: Pick<BrokerContext, 'clock' | 'pop'>, queue: GroupQueue): Promise<void> {
    const slice = new TimeSlice(clock);
    for (const id of this.#given.keys()) {
      for (const { idHash } of pop.pending.queries.delayedRetriesWithTimerId(queue, id)) this.#idHashes.add(idHash);
      if (slice.step()) await slice.next();
    }
  }

  /** Returns false if no id can name a delayed retry, judging by what is in memory. That saves reading most messages. */
  mayName({ bornMs, idHash }: DelayedRetry): boolean {
    return this.#idHashes.has(idHash) || this.#batches.has(bornMs);
  }

  /** Returns the ids that name a message, as the request has them. `sentTo` is the topic to which it was sent. */
  async naming(message: StoredMessage, sentTo: string): Promise<string[]> {
    const { bornTimestamp, messageId, properties } = message;
    const ids = [messageId, properties.get(PropertyName.TIMER_ID) ?? []].flat().map(comparableId);
    const records = [...(this.#singles.get(ids[0]!) ?? []), ...(this.#batches.get(bornTimestamp) ?? [])];
    for (const record of records) {
      if (record.sentTo === sentTo && (await this.#holds(record, message))) ids.push(record.offsetId);
    }
    return ids.flatMap((id) => this.#given.get(id) ?? []);
  }

  noteMatched(ids: readonly string[]): void {
    for (const id of ids) this.#matched.add(id);
  }

  /** Yields the ids that have matched nothing so far, and for such an offset id also the ids of its messages. */
  async *unmatched(): AsyncGenerator<string> {
    const isOpen = (id: string): boolean => !this.#given.get(id)!.some((given) => this.#matched.has(given));
    const ids = new Set([...this.#given.keys()].filter(isOpen));
    for (const [id, records] of this.#singles) if (records.some(({ offsetId }) => isOpen(offsetId))) ids.add(id);
    const batches = [...this.#batches.values()].flat().filter(({ offsetId }) => isOpen(offsetId));
    yield* ids;
    for (const { offsetId } of batches) {
      const members = await messagesWithOffsetId(this.#store, offsetId);
      yield* new Set(members.map(({ messageId }) => comparableId(messageId)).filter((id) => !ids.has(id)));
    }
  }

  /** Two originals are compared by their position in the log. A copy has another position, but the same identity. */
  async #holds(record: NamedRecord, message: StoredMessage): Promise<boolean> {
    if (record.topic === message.topic && !isRetryTopic(record.topic)) {
      return record.physicalOffset === message.physicalOffset;
    }
    if (record.bornTimestamp !== message.bornTimestamp) return false;
    if (record.identity !== undefined) return record.identity === identityOf(message);
    if (this.#lastBatch?.record !== record) {
      const members = await messagesWithOffsetId(this.#store, record.offsetId);
      this.#lastBatch = { record, identities: new Set(members.map(identityOf)) };
    }
    return this.#lastBatch.identities.has(identityOf(message));
  }
}

/** Together with the born time, this tells a message from others, even if a producer has given them the same id. */
function identityOf({ body, bodyCrc, messageId }: StoredMessage): string {
  return ownText(`${body.length} ${bodyCrc} ${comparableId(messageId)}`);
}
