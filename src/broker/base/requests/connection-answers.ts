// The answers to one connection's sends in one loop turn. They are encoded as successes immediately, and sent together
// when their messages are safe. If the wait fails, which is rare, they are decoded and rewritten with the real status.
// Answers to a client in this process are kept as fields.

import { viewOf } from '../../../common/index.ts';
import {
  type AnswerWriter,
  type Channel,
  decodeFrame,
  type ExtFields,
  FrameWriter,
  HeaderView,
  ResponseCode,
} from '../../../remoting/index.ts';
import { type AckTarget, isConfirmedByOthers, type MessageStore, PutMessageStatus } from '../../../store/index.ts';

/** The pool keeps enough objects for a turn in which this many connections send. */
const MAX_KEPT = 1024;

/** Writes the response for a put that did not succeed. `old` is the success response that it replaces. */
export type Rewrite = (writer: AnswerWriter, old: HeaderView, status: PutMessageStatus, reason: string) => void;

/** Makes ConnectionAnswers and takes them back when they have been sent. */
export class ConnectionAnswersPool {
  readonly rewrite: Rewrite;
  readonly #free: ConnectionAnswers[] = [];

  constructor(rewrite: Rewrite) {
    this.rewrite = rewrite;
  }

  take(channel: Channel): ConnectionAnswers {
    const acks = this.#free.pop() ?? new ConnectionAnswers(this, channel);
    acks.channel = channel;
    acks.writer.slabs = channel.slabs;
    acks.count = 0;
    return acks;
  }

  give(acks: ConnectionAnswers): void {
    if (this.#free.length < MAX_KEPT) this.#free.push(acks);
  }
}

interface LocalAnswer {
  readonly code: number;
  readonly opaque: number;
  readonly remark: string | null | undefined;
  readonly ext: ExtFields | null | undefined;
}

export class ConnectionAnswers implements AckTarget {
  channel: Channel;
  readonly writer: FrameWriter = new FrameWriter();
  count = 0;
  #local: LocalAnswer[] = [];
  readonly #pool: ConnectionAnswersPool;

  constructor(pool: ConnectionAnswersPool, channel: Channel) {
    this.channel = channel;
    this.#pool = pool;
  }

  /** Adds an answer in the form that the connection takes. */
  response(code: number, opaque: number, remark?: string | null, ext?: ExtFields | null): void {
    if (this.channel.local === undefined) this.writer.response(code, opaque, remark, ext);
    else this.#local.push({ code, opaque, remark, ext });
  }

  settle(status: PutMessageStatus, reason: string): void {
    if (this.#local.length > 0) this.#settleLocal(this.channel.local!, status, reason);
    if (this.count > 0) {
      if (status !== PutMessageStatus.PUT_OK) this.#rewrite(status, reason);
      this.channel.sendAll(this.writer, this.count);
    }
    this.#pool.give(this);
  }

  #settleLocal(peer: AnswerWriter, status: PutMessageStatus, reason: string): void {
    const answers = this.#local;
    this.#local = [];
    this.count -= answers.length;
    if (status === PutMessageStatus.PUT_OK) {
      for (const { code, ext, opaque, remark } of answers) peer.response(code, opaque, remark, ext);
      return;
    }
    const old = new HeaderView();
    for (const { code, ext, opaque } of answers) {
      this.#pool.rewrite(peer, Object.assign(old, { code, opaque, parsed: ext ?? {} }), status, reason);
    }
  }

  #rewrite(status: PutMessageStatus, reason: string): void {
    const old = this.writer.take().bytes;
    const header = new HeaderView();
    const view = viewOf(old);
    for (let at = 0; at < old.length;) {
      const end = at + 4 + view.getInt32(at);
      decodeFrame(old, at + 4, end, header);
      this.#pool.rewrite(this.writer, header, status, reason);
      at = end;
    }
  }
}

/** Immediately answers a request that its handler has taken over from the server. `body` must not change afterwards. */
export function sendAnswer(
  channel: Channel,
  code: number,
  opaque: number,
  remark: string,
  ext?: ExtFields,
  body?: Uint8Array,
): void {
  if (channel.local !== undefined) {
    channel.local.response(code, opaque, remark, ext, body);
    return;
  }
  // A new buffer for each of thousands of refusals would cause a full garbage collection twice a second.
  const writer = new FrameWriter(channel.slabs);
  writer.response(code, opaque, remark, ext, body);
  const { bytes, slab } = writer.take();
  channel.send(bytes, 1, slab);
}

/** Tells whether a record lacks only slaves, and this master has a fixed role, so that no election can drop the record. */
export function lacksFixedSlaves(store: MessageStore, status: PutMessageStatus): boolean {
  const lacksSlaves =
    status === PutMessageStatus.FLUSH_SLAVE_TIMEOUT || status === PutMessageStatus.SLAVE_NOT_AVAILABLE;
  return lacksSlaves && !isConfirmedByOthers(store.config);
}

/**
 * Returns the code that answers a put's final status. RocketMQ calls this handlePutMessageResult. Unlike there, a late
 * sync is an error, because most clients do not raise the code FLUSH_DISK_TIMEOUT.
 */
export function ackCode(status: PutMessageStatus): number {
  switch (status) {
    case PutMessageStatus.PUT_OK:
      return ResponseCode.SUCCESS;
    case PutMessageStatus.FLUSH_SLAVE_TIMEOUT:
      return ResponseCode.FLUSH_SLAVE_TIMEOUT;
    case PutMessageStatus.SLAVE_NOT_AVAILABLE:
      return ResponseCode.SLAVE_NOT_AVAILABLE;
    case PutMessageStatus.SERVICE_NOT_AVAILABLE:
      return ResponseCode.SERVICE_NOT_AVAILABLE;
    case PutMessageStatus.MESSAGE_ILLEGAL:
    case PutMessageStatus.PROPERTIES_SIZE_EXCEEDED:
    case PutMessageStatus.WHEEL_TIMER_MSG_ILLEGAL:
      return ResponseCode.MESSAGE_ILLEGAL;
    case PutMessageStatus.OS_PAGE_CACHE_BUSY:
      return ResponseCode.SYSTEM_BUSY;
    case PutMessageStatus.LMQ_CONSUME_QUEUE_NUM_EXCEEDED:
      return ResponseCode.LMQ_QUOTA_EXCEEDED;
    default:
      return ResponseCode.SYSTEM_ERROR;
  }
}
