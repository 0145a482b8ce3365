// Lists and ends open transactions, with the requests of ordinary clients.
//
// A transaction is open if its half message has no end record. Both kinds of records are read from the position that
// the broker's own check has saved. A broker writes end records in batches, so a transaction that ended a few seconds
// ago may still be listed.

import { decodeMessages, PropertyName, type StoredMessage, SysFlag } from '../../message/index.ts';
import {
  ROCKSDB_TRANS_HALF_TOPIC,
  ROCKSDB_TRANS_OP_HALF_TOPIC,
  TRANS_CHECK_MAX_TIME_TOPIC,
  TRANS_GROUP,
  TRANS_HALF_TOPIC,
  TRANS_OP_HALF_TOPIC,
} from '../../protocol/index.ts';
import { type ExtFields, ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';

const PULL_MESSAGES = 32;
/** A broker creates some of these system topics only when it first needs them. */
const NO_TOPIC = [ResponseCode.TOPIC_NOT_EXIST];
const OFFSET_ID = /^([\dA-F]{16}|[\dA-F]{40})000[\dA-F]{13}$/;
const UNIQUE_KEY_QUERY = {
  maxNum: 64,
  beginTimestamp: 0,
  endTimestamp: Number.MAX_SAFE_INTEGER,
  indexType: 'U',
  _UNIQUE_KEY_QUERY: true,
};
/** With these answers a look-up has found nothing. */
const NOT_FOUND = {
  allowed: [...NO_TOPIC, ResponseCode.QUERY_NOT_FOUND, ResponseCode.NO_PERMISSION, ResponseCode.SYSTEM_ERROR],
};

/** A half message whose transaction is still open, or was given up by the broker. */
export interface OpenTransaction {
  readonly broker: string;
  readonly message: StoredMessage;
  readonly parked: boolean;
}

/** Reads and ends the transactions of one broker. */
export class BrokerTransactions {
  readonly #requests: Pick<AdminRequests, 'ask' | 'pull'>;
  readonly #broker: string;

  constructor(requests: Pick<AdminRequests, 'ask' | 'pull'>, broker: string) {
    this.#requests = requests;
    this.#broker = broker;
  }

  /** Makes the broker ask a producer again. */
  async recheck(half: StoredMessage): Promise<void> {
    await this.#requests.ask(this.#broker, 'RESUME_CHECK_HALF_MESSAGE', {
      topic: half.properties.get(PropertyName.REAL_TOPIC),
      msgId: half.offsetMessageId,
      gantryMsgId: half.messageId,
    });
  }

  async end(half: StoredMessage, commit: boolean): Promise<void> {
    await this.#requests.ask(this.#broker, 'END_TRANSACTION', {
      producerGroup: half.properties.get(PropertyName.PGROUP),
      tranStateTableOffset: half.queueOffset,
      commitLogOffset: half.physicalOffset,
      commitOrRollback: commit ? SysFlag.TRANSACTION_COMMIT : SysFlag.TRANSACTION_ROLLBACK,
      fromTransactionCheck: true,
      gantryOperator: true,
      msgId: half.messageId,
      transactionId: half.messageId,
    });
  }

  /**
   * Returns the half messages without an end record, or only those with one of `ids`. A check stores a half message
   * again, and only its newest copy is returned.
   */
  open(ids?: ReadonlySet<string>): Promise<OpenTransaction[]> {
    return this.#openAmong((topic, from) => withIds(this.#each(topic, from), ids));
  }

  async parked(ids?: ReadonlySet<string>): Promise<OpenTransaction[]> {
    const messages = await withIds(this.#each(TRANS_CHECK_MAX_TIME_TOPIC, 0), ids);
    return messages.map((message) => ({ broker: this.#broker, message, parked: true }));
  }

  /**
   * Works like `open`, but finds the half messages in the index, and so reads no others. It misses a transaction if the
   * index is off or behind, or if the user may not search it.
   */
  async openInIndex(ids: ReadonlySet<string>): Promise<OpenTransaction[]> {
    return await this.#openAmong(async (topic, from) => {
      const copies: StoredMessage[] = [];
      for (const id of ids) copies.push(...(await this.#copiesOf(topic, id)));
      const unchecked = copies.filter(({ queueOffset }) => queueOffset >= from);
      return unchecked.sort((a, b) => a.queueOffset - b.queueOffset);
    });
  }

  /** Returns the copies of the half message that has this id or offset id. */
  async #copiesOf(topic: string, id: string): Promise<StoredMessage[]> {
    const read = async (request: 'QUERY_MESSAGE' | 'VIEW_MESSAGE_BY_ID', fields: ExtFields) => {
      const { body, code } = await this.#requests.ask(this.#broker, request, { topic, ...fields }, NOT_FOUND);
      return code === ResponseCode.SUCCESS ? decodeMessages(body).filter((one) => one.topic === topic) : [];
    };
    const withId = async (key: string): Promise<StoredMessage[]> => {
      const found = await read('QUERY_MESSAGE', { ...UNIQUE_KEY_QUERY, key });
      // Java's index compares only hashes.
      return found.filter(({ messageId }) => messageId === key);
    };
    const copies = await withId(id);
    if (copies.length > 0 || !OFFSET_ID.test(id)) return copies;
    const [named] = await read('VIEW_MESSAGE_BY_ID', { offset: Number.parseInt(id.slice(-16), 16) });
    return named?.offsetMessageId === id ? await withId(named.messageId) : [];
  }

  /** `halvesIn` returns half messages of a topic from an offset on, in their order. */
  async #openAmong(halvesIn: (topic: string, from: number) => Promise<StoredMessage[]>): Promise<OpenTransaction[]> {
    const ended = new Set<number>();
    for await (const record of this.#each(TRANS_OP_HALF_TOPIC, await this.#position(TRANS_OP_HALF_TOPIC))) {
      for (const text of Buffer.from(record.body).toString('latin1').split(',')) {
        if (/^\d{1,15}$/.test(text)) ended.add(Number(text));
      }
    }
    const halves = await halvesIn(TRANS_HALF_TOPIC, await this.#position(TRANS_HALF_TOPIC));
    const inRows = await halvesIn(ROCKSDB_TRANS_HALF_TOPIC, await this.#position(ROCKSDB_TRANS_HALF_TOPIC));
    // A failover may have lost the record which says that an earlier copy was replaced.
    const newest = new Map(halves.map((half) => [`${half.messageId} ${half.bornTimestamp}`, half]));
    return [...newest.values()]
      .filter(({ queueOffset }) => !ended.has(queueOffset))
      .filter(({ properties }) => !ended.has(Number(properties.get(PropertyName.TRAN_PREPARED_QUEUE_OFFSET) ?? -1)))
      .concat(await this.#openInRows(inRows))
      .map((message) => ({ broker: this.#broker, message, parked: false }));
  }

  /** Does the same for transactions in RocksDB, whose end records name physical offsets. */
  async #openInRows(halves: readonly StoredMessage[]): Promise<StoredMessage[]> {
    if (halves[0] === undefined) return [];
    const since = { topic: ROCKSDB_TRANS_OP_HALF_TOPIC, queueId: 0, timestamp: halves[0].storeTimestamp };
    const { ext } = await this.#requests.ask(this.#broker, 'SEARCH_OFFSET_BY_TIMESTAMP', since);
    const open = new Map(halves.map((half) => [half.physicalOffset, half]));
    for await (const { properties } of this.#each(ROCKSDB_TRANS_OP_HALF_TOPIC, Number(ext['offset']))) {
      open.delete(Number(properties.get(PropertyName.TRANS_OFFSET)));
    }
    return [...open.values()];
  }

  /** Returns the offset up to which the broker has checked a topic, or 0 if it has saved none. */
  async #position(topic: string): Promise<number> {
    const fields = { consumerGroup: TRANS_GROUP, topic, queueId: 0 };
    const allowed = [...NO_TOPIC, ResponseCode.QUERY_NOT_FOUND];
    const saved = await this.#requests.ask(this.#broker, 'QUERY_CONSUMER_OFFSET', fields, { allowed });
    return saved.code === ResponseCode.SUCCESS ? Number(saved.ext['offset']) : 0;
  }

  /** Yields the messages of queue 0 from an offset on. */
  async *#each(topic: string, from: number): AsyncGenerator<StoredMessage> {
    for (let queueOffset = from; ;) {
      const fields = { consumerGroup: TRANS_GROUP, topic, queueId: 0, queueOffset, maxMsgNums: PULL_MESSAGES };
      const { records, next } = await this.#requests.pull(this.#broker, fields, NO_TOPIC);
      yield* decodeMessages(records);
      if (next <= queueOffset) return;
      queueOffset = next;
    }
  }
}

/** Collects the messages that have one of these ids or offset ids, with their later copies. Without ids it collects all. */
async function withIds(messages: AsyncIterable<StoredMessage>, ids?: ReadonlySet<string>): Promise<StoredMessage[]> {
  const wanted = new Set(ids);
  const found: StoredMessage[] = [];
  for await (const message of messages) {
    if (wanted.has(message.offsetMessageId)) wanted.add(message.messageId);
    if (ids === undefined || wanted.has(message.messageId)) found.push(message);
  }
  return found;
}
