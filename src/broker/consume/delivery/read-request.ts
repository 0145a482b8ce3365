// The base class of the requests that read a group's messages, from their arrival to their answer. It holds the fields
// that the rules in delivery.ts need, and the request's share of the quotas and of the memory budget.

import type { Caller } from '../../../auth/index.ts';
import type { Clock } from '../../../common/index.ts';
import {
  type AnswerWaiter,
  type ExtFields,
  LACKED_BYTES,
  MAX_ANSWER_BYTES,
  type Request,
  ROOM_BYTES,
} from '../../../remoting/index.ts';
import { TakenRequest } from '../../base/requests/taken-request.ts';
import type { Holder } from '../../state/progress/queue-flow.ts';
import { type Ration, type Reader, settle } from '../../state/quota/delivery-limiter.ts';
import type { AskedRead, ReadRefusal, ReadWay } from './read-permissions.ts';

export abstract class ReadRequest extends TakenRequest implements AnswerWaiter, AskedRead, Reader {
  readonly way: ReadWay;
  /** The authenticated user. Undefined if access control is off. */
  caller: Caller | undefined = undefined;
  ration: Ration | undefined = undefined;
  /**
   * The size of the messages that this request has selected but could not take, because there was no room in the
   * answer, at the proxy or in the memory budget.
   */
  lackedBytes = 0;
  /**
   * The id of the gRPC client for which a proxy sends this request. The connection can't identify the client, because
   * all clients of a proxy share it.
   */
  proxiedClient: string | undefined = undefined;
  /**
   * The connection through which the client is registered in its group. Behind a proxy, this differs from the
   * connection on which the request arrived.
   */
  consumer: Holder;
  /** The number of message bytes for which the requesting proxy has room, or -1 if the request names no limit. */
  readonly #roomBytes: number;
  /** Memory that `reserveLackingRoom` has reserved in advance, and that is not yet assigned to messages. */
  #reservedBytes = 0;

  abstract readonly group: string;
  abstract readonly askedTopic: string;
  abstract readonly queueId: number;
  abstract readonly maxMessages: number;

  constructor(request: Request, way: ReadWay) {
    super(request);
    this.way = way;
    this.consumer = request.channel;
    this.#roomBytes = request.header.intOr(ROOM_BYTES, -1);
  }

  /** Returns the ms until the client expects an answer, or undefined if this request may not wait for messages. */
  abstract leftMs(peerClock: Clock): number | undefined;

  /** Runs the request again after a wait, beginning with `Delivery.readmits`. */
  abstract resume(): void;

  /**
   * Answers without messages, so that the client asks again. The answer includes `roomFields`, which tell a proxy how
   * much memory the next messages need.
   */
  abstract putOff(hasWaited: boolean): void;

  /** Answers a request for which no memory has become free. */
  giveUp(): void {
    this.putOff(true);
  }

  /**
   * Wakes another waiting request, because this request will not take the message that woke it. Only the kinds of
   * request that are woken one at a time need to override this.
   */
  passOn(): void {}

  refuse({ code, fields = this.way.noFields, remark }: ReadRefusal): void {
    this.settle();
    this.answer(code, remark, fields);
  }

  // --- Quotas

  /** Identifies the consumer among all consumers that share a quota. */
  get member(): string {
    return this.proxiedClient ?? this.channel.remoteAddress;
  }

  /** The number of messages that this request may read, once the quotas have admitted it. */
  get allowedMessages(): number {
    return this.ration?.messages ?? this.maxMessages;
  }

  /**
   * Reports to the quotas what this request has actually read: the number of messages, and their records in
   * `bytes[start, end)`.
   */
  settle(messages = 0, bytes?: Uint8Array, start = 0, end = 0): void {
    if (this.ration === undefined) return;
    // A proxy that had no room for the next message asks again immediately. It keeps its turn at the quota, because
    // otherwise requests for smaller messages could keep overtaking it.
    if (messages === 0 && this.exceedsRoom(this.lackedBytes) && this.ration.keep?.()) this.ration = undefined;
    else settle(this, messages, bytes, start, end);
  }

  // --- Memory

  /**
   * The size limit of the answer in bytes. It is lower than usual if the requesting proxy has declared less free
   * memory.
   */
  get maxAnswerBytes(): number {
    return this.#roomBytes < 0 ? MAX_ANSWER_BYTES : Math.min(MAX_ANSWER_BYTES, Math.max(1, this.#roomBytes));
  }

  /** Returns whether this many bytes exceed the free memory that the requesting proxy has declared. */
  exceedsRoom(bytes: number): boolean {
    return this.#roomBytes >= 0 && bytes > this.#roomBytes;
  }

  /**
   * The response fields that tell a proxy how much memory the next messages need. Undefined if the free memory that the
   * proxy declared was sufficient.
   */
  get roomFields(): ExtFields | undefined {
    return this.exceedsRoom(this.lackedBytes) ? { [LACKED_BYTES]: this.lackedBytes } : undefined;
  }

  /**
   * Reserves memory for selected messages before they are read, for an answer that already has `usedBytes`. Returns
   * false if there is no room. The caller then answers with the messages that it already has, or calls `awaitRoom`.
   */
  reserveRoom(bytes: number, usedBytes: number): boolean {
    const fits = usedBytes === 0 ? !this.exceedsRoom(bytes) : usedBytes + bytes <= this.maxAnswerBytes;
    const reserved = this.#reservedBytes;
    if (fits && (bytes <= reserved || this.takeMemory(bytes - reserved))) {
      this.#reservedBytes = Math.max(0, reserved - bytes);
      return true;
    }
    this.lackedBytes = bytes;
    return false;
  }

  /**
   * Reserves the memory that this request has waited for. That memory is set aside for the request only until `resume`
   * returns. So a request that awaits something before `reserveRoom` must call this first.
   */
  reserveLackingRoom(): void {
    this.#reservedBytes = this.lackedBytes > 0 && this.takeMemory(this.lackedBytes) ? this.lackedBytes : 0;
    this.lackedBytes = 0;
  }

  /**
   * Waits until the broker has memory for `lackedBytes`. If it is the proxy that lacks room, the request is answered
   * immediately with the size that is needed.
   */
  awaitRoom(maxMs?: number): void {
    this.releaseMemory();
    if (this.exceedsRoom(this.lackedBytes)) this.putOff(true);
    else this.channel.memory!.wait(this, this.lackedBytes, maxMs);
  }
}
