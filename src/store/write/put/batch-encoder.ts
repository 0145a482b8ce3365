// Turns a client's batch into records of the log. First every member is checked and the total length computed, so that
// a batch is stored whole or not at all. Then the records are written. Long batches do both in several steps. RocketMQ
// does this in MessageExtEncoder#encode and in the append callback of CommitLog#asyncPutMessages.

import {
  BatchMember,
  delayFault,
  MAX_PROPERTIES_BYTES,
  placeRecord,
  propertiesBytes,
  RecordSource,
  readBatchMember,
  recordBytes,
  recordVersion,
  SysFlag,
  sysFlagWithHosts,
  writeRecord,
} from '../../../message/index.ts';
import type { MessageStoreConfig } from '../../store-config.ts';
import { PutMessageStatus, type PutRequest } from './put.ts';

/** In the budget of a step, each member costs this many bytes more than its length. */
const MEMBER_COST = 256;

export class BatchEncoder {
  /** Why the batch is refused. */
  reason = '';
  /** The records that are checked so far have this many bytes. */
  total = 0;
  /** Holds the start of each checked record, relative to the first. */
  readonly starts: number[] = [];

  readonly #config: MessageStoreConfig;
  readonly #member = new BatchMember();
  readonly #source = new RecordSource();
  #body: DataView = this.#source.bodyView;
  #bodyStart = 0;
  #bodyEnd = 0;
  #version: 1 | 2 = 1;
  #sysFlag = 0;
  /** The position of the next member, and its number. */
  #at = 0;
  #next = 0;

  constructor(config: MessageStoreConfig) {
    this.#config = config;
  }

  get count(): number {
    return this.starts.length;
  }

  /**
   * Begins a batch. The bytes that `request` points to must not change until its last step. Returns PUT_OK or a
   * refusal.
   */
  begin(request: PutRequest): PutMessageStatus {
    const { maxMessageSize, autoMessageVersionOnTopicLen } = this.#config;
    this.total = 0;
    this.starts.length = 0;
    const wireBytes = request.bodyEnd - request.bodyStart;
    if (wireBytes > maxMessageSize) {
      return this.#refuse(`the batch has ${wireBytes} bytes, the limit maxMessageSize is ${maxMessageSize}`);
    }
    if ((request.sysFlag & SysFlag.TRANSACTION_MASK) !== 0) return this.#refuse('a batch cannot be transactional');
    const source = this.#source;
    source.topic = request.topic;
    source.topicBytes = request.topicBytes;
    source.queueId = request.queueId;
    source.sysFlag = request.sysFlag;
    source.bornTimestamp = request.bornTimestamp;
    source.bornHost = request.bornHost;
    source.storeHost = request.storeHost;
    source.reconsumeTimes = request.reconsumeTimes;
    source.preparedTransactionOffset = 0;
    source.body = request.body;
    source.properties = request.body;
    this.#body = source.bodyView;
    this.#bodyStart = request.bodyStart;
    this.#bodyEnd = request.bodyEnd;
    this.#at = request.bodyStart;
    this.#version = recordVersion(request.topic, autoMessageVersionOnTopicLen);
    this.#sysFlag = sysFlagWithHosts(request);
    return PutMessageStatus.PUT_OK;
  }

  /** Returns the reason for refusing a batch whose records are longer than a file of the log. */
  get doesNotFit(): string {
    return `the batch's records have ${this.total} bytes and do not fit into a file of ${this.#config.mappedFileSizeCommitLog}`;
  }

  /** Tells whether the last step reached the end of the batch. */
  get isAtEnd(): boolean {
    return this.#at >= this.#bodyEnd;
  }

  /** Checks the next members, until about `budget` bytes are used up. */
  check(budget: number): PutMessageStatus {
    const { enabledAppendPropCRC } = this.#config;
    const member = this.#member;
    const source = this.#source;
    for (let left = budget; left > 0 && this.#at < this.#bodyEnd;) {
      const fault = readBatchMember(this.#body, this.#at, this.#bodyEnd, member) ?? delayFault(source.body, member);
      if (fault !== undefined) return this.#refuse(`batch member ${this.count}: ${fault}`);
      this.#take(member);
      const propertyBytes = propertiesBytes(source, enabledAppendPropCRC, false);
      if (propertyBytes > MAX_PROPERTIES_BYTES) {
        const limit = `beyond the limit of ${MAX_PROPERTIES_BYTES}`;
        return this.#refuse(`batch member ${this.count}: properties of ${propertyBytes} bytes are ${limit}`);
      }
      this.starts.push(this.total);
      this.total += recordBytes(source, this.#version, propertyBytes);
      left -= member.end - this.#at + MEMBER_COST;
      this.#at = member.end;
    }
    if (!this.isAtEnd) return PutMessageStatus.PUT_OK;
    if (this.count === 0) return this.#refuse('the batch has no member');
    return PutMessageStatus.PUT_OK;
  }

  /** Goes back to the first member, so that writing can begin. */
  rewind(): void {
    this.#at = this.#bodyStart;
    this.#next = 0;
  }

  /**
   * Writes the records of the next members, until about `budget` bytes are used up. All members must have been checked.
   * The batch's first record starts at `target[at]` and has this queue offset and physical offset. `view` covers
   * exactly `target`.
   */
  write(
    target: Uint8Array,
    view: DataView,
    at: number,
    queueOffset: number,
    physicalOffset: number,
    storeTimestamp: number,
    budget: number,
  ): void {
    const { enabledAppendPropCRC } = this.#config;
    const member = this.#member;
    const source = this.#source;
    for (let left = budget; left > 0 && this.#at < this.#bodyEnd; this.#next++) {
      readBatchMember(this.#body, this.#at, this.#bodyEnd, member);
      this.#take(member);
      const propertyBytes = propertiesBytes(source, enabledAppendPropCRC, false);
      const start = this.starts[this.#next]!;
      writeRecord(
        target,
        view,
        at + start,
        source,
        this.#sysFlag,
        this.#version,
        recordBytes(source, this.#version, propertyBytes),
        propertyBytes,
        enabledAppendPropCRC,
        queueOffset + this.#next,
        physicalOffset + start,
        storeTimestamp,
      );
      left -= member.end - this.#at + MEMBER_COST;
      this.#at = member.end;
    }
  }

  /** Gives all written records their final offsets and store time. The first record is at the beginning of `target`. */
  place(target: Uint8Array, view: DataView, queueOffset: number, physicalOffset: number, storeTimestamp: number): void {
    const { enabledAppendPropCRC } = this.#config;
    const bornHostBytes = this.#source.bornHost.length;
    for (let i = 0; i < this.starts.length; i++) {
      const start = this.starts[i]!;
      const size = (this.starts[i + 1] ?? this.total) - start;
      const offset = physicalOffset + start;
      placeRecord(
        target,
        view,
        start,
        size,
        bornHostBytes,
        enabledAppendPropCRC,
        queueOffset + i,
        offset,
        storeTimestamp,
      );
    }
  }

  #refuse(reason: string): PutMessageStatus {
    this.reason = reason;
    return PutMessageStatus.MESSAGE_ILLEGAL;
  }

  #take(member: BatchMember): void {
    const source = this.#source;
    source.flag = member.flag;
    source.bodyStart = member.bodyStart;
    source.bodyEnd = member.bodyEnd;
    source.propertiesStart = member.propertiesStart;
    source.propertiesEnd = member.propertiesEnd;
  }
}
