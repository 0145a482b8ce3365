// A request that reads the messages of a group, between its arrival and its answer. It has what the rules of delivery need
// to know, and holds its share of the quotas and of the memory budget.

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
  /** It is undefined without access control. */
  caller: Caller | undefined = undefined;
  ration: Ration | undefined = undefined;
  /** The size of the messages that it has left in a queue for lack of room, in its answer, its proxy or the memory. */
  lackedBytes = 0;
  /** A proxy names its gRPC client, since all of them share the proxy's connection. */
  proxiedClient: string | undefined = undefined;
  /** The connection by which its client is a member of the group. Behind a proxy, that is not the one of the request. */
  consumer: Holder;
  /** A proxy takes at most this many bytes of messages. It is -1 if the request names no limit. */
  readonly #roomBytes: number;
  /** Memory that `claimRoom` has taken, and no message uses yet. */
  #claimedBytes = 0;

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

  /** Returns the ms until its client expects an answer, or undefined if it may not wait for messages. */
  abstract leftMs(peerClock: Clock): number | undefined;

  /** Runs the request again after a wait, beginning with `Delivery.readmits`. */
  abstract resume(): void;

  /** Answers without messages, so that the client asks again. The answer includes `roomFields`. */
  abstract putOff(hasWaited: boolean): void;

  /** Answers a request for which no memory has become free. */
  giveUp(): void {
    this.putOff(true);
  }

  /** Wakes another request for the message that may have woken this one. Only a kind that wakes one at a time needs it. */
  passOn(): void {}

  refuse({ code, fields = this.way.noFields, remark }: ReadRefusal): void {
    this.settle();
    this.answer(code, remark, fields);
  }

  // --- Quotas

  /** Tells the consumers that share a quota apart. */
  get member(): string {
    return this.proxiedClient ?? this.channel.remoteAddress;
  }

  /** The number of messages that it may read, once it is admitted. */
  get allowedMessages(): number {
    return this.ration?.messages ?? this.maxMessages;
  }

  /** Tells the quotas what it has got: `messages`, as the records in `bytes[start, end)`. */
  settle(messages = 0, bytes?: Uint8Array, start = 0, end = 0): void {
    if (this.ration === undefined) return;
    // A proxy that lacks room asks again at once, and must not lose its turn to shorter messages.
    if (messages === 0 && this.exceedsRoom(this.lackedBytes) && this.ration.keep?.()) this.ration = undefined;
    else settle(this, messages, bytes, start, end);
  }

  // --- Memory

  /** The answer takes no further message beyond this size. */
  get maxAnswerBytes(): number {
    return this.#roomBytes < 0 ? MAX_ANSWER_BYTES : Math.min(MAX_ANSWER_BYTES, Math.max(1, this.#roomBytes));
  }

  /** Whether a proxy must find more room before it gets this many bytes. */
  exceedsRoom(bytes: number): boolean {
    return this.#roomBytes >= 0 && bytes > this.#roomBytes;
  }

  /** Tells a proxy how much room it needs, if it has too little. */
  get roomFields(): ExtFields | undefined {
    return this.exceedsRoom(this.lackedBytes) ? { [LACKED_BYTES]: this.lackedBytes } : undefined;
  }

  /**
   * Reserves room for selected messages before they are read, in an answer that has `usedBytes` so far. If there is none,
   * the request answers with what it has, or calls `awaitRoom`.
   */
  reserveRoom(bytes: number, usedBytes: number): boolean {
    const fits = usedBytes === 0 ? !this.exceedsRoom(bytes) : usedBytes + bytes <= this.maxAnswerBytes;
    const claimed = this.#claimedBytes;
    if (fits && (bytes <= claimed || this.takeMemory(bytes - claimed))) {
      this.#claimedBytes = Math.max(0, claimed - bytes);
      return true;
    }
    this.lackedBytes = bytes;
    return false;
  }

  /**
   * Begins a run that awaits something before it reserves room. The room that a request has waited for is kept for it only
   * until `resume` returns, so this takes it now.
   */
  claimRoom(): void {
    this.#claimedBytes = this.lackedBytes > 0 && this.takeMemory(this.lackedBytes) ? this.lackedBytes : 0;
    this.lackedBytes = 0;
  }

  /** Waits for room for `lackedBytes`. If it is the proxy that has none, the proxy is told so. */
  awaitRoom(maxMs?: number): void {
    this.releaseMemory();
    if (this.exceedsRoom(this.lackedBytes)) this.putOff(true);
    else this.channel.memory!.wait(this, this.lackedBytes, maxMs);
  }
}
