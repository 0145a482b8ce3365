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
import { ResponseCode } from '../../remoting/index.ts';
import type { AdminRequests } from './admin-requests.ts';

const PULL_MESSAGES = 32;
/** A broker creates some of these system topics only when it first needs them. */
const NO_TOPIC = [ResponseCode.TOPIC_NOT_EXIST];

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
   * Returns the half messages without an end record. A check stores a half message again, and only its newest copy
   * is returned.
   */
  async open(): Promise<OpenTransaction[]> {
    const ended = new Set<number>();
    for (const record of await this.#all(TRANS_OP_HALF_TOPIC, await this.#position(TRANS_OP_HALF_TOPIC))) {
      for (const text of Buffer.from(record.body).toString('latin1').split(',')) {
        if (/^\d{1,15}$/.test(text)) ended.add(Number(text));
      }
    }
    const halves = await this.#all(TRANS_HALF_TOPIC, await this.#position(TRANS_HALF_TOPIC));
    // A failover may have lost the record which says that an earlier copy was replaced.
    const newest = new Map(halves.map((half) => [`${half.messageId} ${half.bornTimestamp}`, half]));
    return [...newest.values()]
      .filter(({ queueOffset }) => !ended.has(queueOffset))
      .filter(({ properties }) => !ended.has(Number(properties.get(PropertyName.TRAN_PREPARED_QUEUE_OFFSET) ?? -1)))
      .concat(await this.#openInRows())
      .map((message) => ({ broker: this.#broker, message, parked: false }));
  }

  /** Does the same for transactions in RocksDB, whose end records name physical offsets. */
  async #openInRows(): Promise<StoredMessage[]> {
    const halves = await this.#all(ROCKSDB_TRANS_HALF_TOPIC, await this.#position(ROCKSDB_TRANS_HALF_TOPIC));
    if (halves[0] === undefined) return [];
    const since = { topic: ROCKSDB_TRANS_OP_HALF_TOPIC, queueId: 0, timestamp: halves[0].storeTimestamp };
    const { ext } = await this.#requests.ask(this.#broker, 'SEARCH_OFFSET_BY_TIMESTAMP', since);
    const ends = await this.#all(ROCKSDB_TRANS_OP_HALF_TOPIC, Number(ext['offset']));
    const ended = new Set(ends.map(({ properties }) => Number(properties.get(PropertyName.TRANS_OFFSET))));
    return halves.filter(({ physicalOffset }) => !ended.has(physicalOffset));
  }

  async parked(): Promise<OpenTransaction[]> {
    const messages = await this.#all(TRANS_CHECK_MAX_TIME_TOPIC, 0);
    return messages.map((message) => ({ broker: this.#broker, message, parked: true }));
  }

  /** Returns the offset up to which the broker has checked a topic, or 0 if it has saved none. */
  async #position(topic: string): Promise<number> {
    const fields = { consumerGroup: TRANS_GROUP, topic, queueId: 0 };
    const allowed = [...NO_TOPIC, ResponseCode.QUERY_NOT_FOUND];
    const saved = await this.#requests.ask(this.#broker, 'QUERY_CONSUMER_OFFSET', fields, { allowed });
    return saved.code === ResponseCode.SUCCESS ? Number(saved.ext['offset']) : 0;
  }

  /** Reads the messages of queue 0 from an offset on. */
  async #all(topic: string, from: number): Promise<StoredMessage[]> {
    const all: StoredMessage[] = [];
    for (let queueOffset = from; ; ) {
      const fields = { consumerGroup: TRANS_GROUP, topic, queueId: 0, queueOffset, maxMsgNums: PULL_MESSAGES };
      const { records, next } = await this.#requests.pull(this.#broker, fields, NO_TOPIC);
      all.push(...decodeMessages(records));
      if (next <= queueOffset) return all;
      queueOffset = next;
    }
  }
}
