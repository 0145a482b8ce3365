// The answers to one connection's sends in one loop turn. They are encoded as successes at once, and sent together when
// their messages are safe. If the wait fails, which is rare, they are decoded and rewritten with the real status.

import { viewOf } from '../../common/index.ts';
import { type Channel, decodeFrame, FrameWriter, HeaderView, ResponseCode } from '../../remoting/index.ts';
import { type AckTarget, isStored, PutMessageStatus } from '../../store/index.ts';

const KEPT_ACKS = 256;

/** Writes the response for a put that did not succeed. `old` is the success response that it replaces. */
export type Rewrite = (writer: FrameWriter, old: HeaderView, status: PutMessageStatus, reason: string) => void;

/** Makes ConnectionAnswers and takes them back when they have been sent. */
export class ConnectionAnswersPool {
  readonly rewrite: Rewrite;
  readonly #free: ConnectionAnswers[] = [];

  constructor(rewrite: Rewrite = rewriteSend) {
    this.rewrite = rewrite;
  }

  take(channel: Channel): ConnectionAnswers {
    const acks = this.#free.pop() ?? new ConnectionAnswers(this);
    acks.channel = channel;
    acks.writer.slabs = channel.slabs;
    acks.count = 0;
    return acks;
  }

  give(acks: ConnectionAnswers): void {
    if (this.#free.length < KEPT_ACKS) this.#free.push(acks);
  }
}

export class ConnectionAnswers implements AckTarget {
  channel!: Channel;
  readonly writer: FrameWriter = new FrameWriter();
  /** Answers in `writer`. */
  count = 0;
  readonly #pool: ConnectionAnswersPool;

  constructor(pool: ConnectionAnswersPool) {
    this.#pool = pool;
  }

  settle(status: PutMessageStatus, reason: string): void {
    if (status !== PutMessageStatus.PUT_OK) this.#rewrite(status, reason);
    const { bytes, slab } = this.writer.take();
    this.channel.send(bytes, this.count, slab);
    this.#pool.give(this);
  }

  #rewrite(status: PutMessageStatus, reason: string): void {
    const old = this.writer.take().bytes;
    const header = new HeaderView();
    const view = viewOf(old);
    for (let at = 0; at < old.length; ) {
      const end = at + 4 + view.getInt32(at);
      decodeFrame(old, at + 4, end, header);
      this.#pool.rewrite(this.writer, header, status, reason);
      at = end;
    }
  }
}

function rewriteSend(writer: FrameWriter, old: HeaderView, status: PutMessageStatus, reason: string): void {
  // If the message is stored, the response keeps its position.
  const { MSG_REGION, TRACE_ON, ...place } = old.toObject();
  const fields = isStored(status) ? { MSG_REGION, TRACE_ON, ...place } : { MSG_REGION, TRACE_ON };
  writer.response(ackCode(status), old.opaque, reason, fields);
}

/** Whether a record is safe on this broker, but not on enough slaves. Consumers go on then, as with RocketMQ. */
export function lacksOnlyReplicas(status: PutMessageStatus): boolean {
  return status === PutMessageStatus.FLUSH_SLAVE_TIMEOUT || status === PutMessageStatus.SLAVE_NOT_AVAILABLE;
}

/** The code that answers a put's final status. RocketMQ: handlePutMessageResult. */
export function ackCode(status: PutMessageStatus): number {
  switch (status) {
    case PutMessageStatus.PUT_OK:
      return ResponseCode.SUCCESS;
    case PutMessageStatus.FLUSH_DISK_TIMEOUT:
      return ResponseCode.FLUSH_DISK_TIMEOUT;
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
