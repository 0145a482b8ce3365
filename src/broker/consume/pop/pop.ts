// One pop request: what it asks for, and what it has found so far. A pop visits queues one by one, and may wait and run
// again.

import type { Clock } from '../../../common/index.ts';
import type { GroupOrderKind } from '../../../protocol/index.ts';
import { type Request, RequestCode, ResponseCode } from '../../../remoting/index.ts';
import { MAX_SCAN_MS, type TagFilter } from '../../../store/index.ts';
import type { SubscriptionGroupConfig } from '../../state/subscription/subscription-group-config.ts';
import type { WantedStart } from '../delivery/read-offsets.ts';
import type { ReadWay } from '../delivery/read-permissions.ts';
import { ReadRequest } from '../delivery/read-request.ts';
import type { Handout } from '../popped/open-message.ts';
import type { WaitingPop } from './pop-long-polling.ts';

/** The fields of the request. */
export interface PopWants {
  readonly group: string;
  readonly topic: string;
  /** The queue that the client asked for, or -1 for any queue of the topic. */
  readonly queueId: number;
  readonly maxMessages: number;
  readonly invisibleTimeMs: number;
  readonly pollTimeMs: number;
  /** When the request was made, in ms since 1970, by the client's clock. */
  readonly bornTime: number;
  readonly start: WantedStart;
  readonly isOrder: boolean;
  /**
   * The kind of order that the client asks for. If this is set, the answer has at most one message of each sharding key
   * or queue.
   */
  readonly order: GroupOrderKind | undefined;
  /** Whether the client keeps extending the invisible time of the messages while it handles them (leases.ts). */
  readonly isLease: boolean;
  readonly attemptId: string | undefined;
  readonly filter: TagFilter;
}

/** The queues of one topic to visit. */
export interface PopStage {
  readonly topic: string;
  readonly isRetry: boolean;
  /** The number of queues of the topic. */
  readonly queues: number;
  /** The one queue that the client asked for, or -1 if all are visited. */
  readonly only: number;
  /** If this is true, the topic is visited only if the pop has found no message in the topics before it. */
  readonly isLast?: boolean;
  /**
   * Set for the stages whose messages are ordered by sharding key. A `prepare` stage only determines the group's offset
   * in each queue. The `take` stage that follows takes messages from all those queues, in key order.
   */
  readonly keys?: 'prepare' | 'take';
}

export interface PopRunner {
  resume(pop: Pop): void;
  giveUp(pop: Pop): void;
  passOn(pop: Pop): void;
  putOff(pop: Pop, hasWaited: boolean): void;
}

/**
 * If a pop has this `initMode`, a new group starts at the first message. With any other value it starts at the end.
 * RocketMQ calls this ConsumeInitMode.
 */
export const INIT_MIN = 0;

/**
 * A body above this size uses a pooled buffer from the server's memory budget, instead of a buffer of the pop's own.
 */
export const MAX_OWN_BODY_BYTES: number = 1024 * 1024;

export const POP: ReadWay = {
  code: RequestCode.POP_MESSAGE,
  kind: 'pop',
  isLite: false,
  unknownGroup: 'create',
  noFields: { popTime: 0, invisibleTime: 0, reviveQid: 0, restNum: 0 },
  checkBroker({ brokerIP1, timerWheelEnable }) {
    if (timerWheelEnable) return undefined;
    const remark = `the broker[${brokerIP1}] pop message is forbidden because timerWheelEnable is false`;
    return { code: ResponseCode.SYSTEM_ERROR, remark };
  },
};

export class Pop extends ReadRequest implements WaitingPop {
  readonly wants: PopWants;
  readonly #runner: PopRunner;
  /** The serial number of this pop. Pops are numbered in the order of their arrival. */
  serial = 0;
  /** Whether the pop is ordered by sharding key. Like `maxRetries`, this comes from the group's settings. */
  isByKey = false;
  /**
   * The group's settings, if the pop is a lease (its consumer keeps renewing the invisible time). The answer then tells
   * the client whether the group is ordered, and its retry policy.
   */
  leasingGroup: SubscriptionGroupConfig | undefined = undefined;
  maxRetries = 0;

  // A run is one pass over the queues. The following fields hold the progress and the results of the current run.
  popTime = 0;
  reviveQueueId = 0;
  /** The rotation of a topic's queues for this pop, which decides the queue that is visited first. */
  turn = 0;
  stages: PopStage[] = [];
  stage = 0;
  visit = 0;
  /** `count` is the number of messages found. `rest` is the number of messages that remain in the visited queues. */
  count = 0;
  rest = 0;
  /**
   * Whether the pop has stopped before the end of a queue, for example after its filter skipped many messages, so that
   * another pass may find messages.
   */
  hasMore = false;
  /** Whether this pass over the queues had to wait for the disk or a lock, and so may have missed new messages. */
  hasWaited = false;
  /** Whether the answer contains a message on its last attempt. Such a message is delivered alone. */
  hasLastAttempt = false;
  /**
   * Whether an earlier ordered pop blocks one of the queues. A sharding key is ordered across all queues, so this pop
   * can then take no message that is ordered by key.
   */
  areKeysBlocked = false;
  /** The number of consecutive passes over the queues that had to wait and then found no message. */
  emptyRuns = 0;
  /**
   * How long the pop has waited for the disk, in the current pass over the queues and in the preceding passes that
   * found nothing.
   */
  diskWaitMs = 0;
  /** These three become the answer's fields startOffsetInfo, msgOffsetInfo and orderCountInfo. */
  starts = '';
  offsets = '';
  orderCounts = '';
  /** The records found, back to back. */
  body: Buffer = EMPTY;
  bodyBytes = 0;
  /**
   * The end of the pop's check points in the log, or 0 if it stored none. The response is sent only once the log is
   * durable up to here.
   */
  logEnd = 0;
  /** Why a check point could not be stored. */
  refused: string | undefined;

  constructor(runner: PopRunner, request: Request, wants: PopWants) {
    super(request, POP);
    this.#runner = runner;
    this.wants = wants;
  }

  get group(): string {
    return this.wants.group;
  }
  get topic(): string {
    return this.wants.topic;
  }
  get askedTopic(): string {
    return this.wants.topic;
  }
  get queueId(): number {
    return this.wants.queueId;
  }
  get maxMessages(): number {
    return this.wants.maxMessages;
  }
  get pollTimeMs(): number {
    return this.wants.pollTimeMs;
  }
  get filter(): TagFilter {
    return this.wants.filter;
  }
  get deadline(): number {
    return this.wants.bornTime + this.wants.pollTimeMs;
  }
  /** The number of messages that the answer may still take. */
  get room(): number {
    return this.allowedMessages - this.count;
  }
  get isFull(): boolean {
    return this.room <= 0 || this.lackedBytes > 0 || this.hasLastAttempt || this.isOutOfTime;
  }
  /**
   * Whether the pop has waited too long for the disk. A pop reads many queues in sequence, so MAX_SCAN_MS, the time
   * limit for one queue, is also applied to the total.
   */
  get isOutOfTime(): boolean {
    return this.diskWaitMs >= MAX_SCAN_MS;
  }

  get handout(): Handout {
    const { attemptId, invisibleTimeMs, isLease } = this.wants;
    return { popTime: this.popTime, invisibleTimeMs, isLease, holder: this.consumer, attemptId };
  }

  /** Resets the progress and the results for a new pass over the queues. */
  begin(popTime: number, reviveQueueId: number, turn: number, stages: PopStage[]): void {
    this.popTime = popTime;
    this.reviveQueueId = reviveQueueId;
    this.turn = turn;
    this.stages = stages;
    this.stage = 0;
    this.visit = 0;
    this.count = 0;
    this.rest = 0;
    this.hasMore = false;
    this.hasWaited = false;
    this.hasLastAttempt = false;
    this.areKeysBlocked = false;
    this.starts = '';
    this.offsets = '';
    this.orderCounts = '';
    this.bodyBytes = 0;
    this.lackedBytes = 0;
    this.logEnd = 0;
    this.refused = undefined;
  }

  resume(): void {
    this.#runner.resume(this);
  }

  override giveUp(): void {
    this.#runner.giveUp(this);
  }

  leftMs(peerClock: Clock): number | undefined {
    return this.pollTimeMs > 0 ? this.deadline - peerClock.now() : undefined;
  }

  override passOn(): void {
    this.#runner.passOn(this);
  }

  putOff(hasWaited: boolean): void {
    this.#runner.putOff(this, hasWaited);
  }

  /** Makes room for `bytes` more in the body. Returns their position. */
  reserve(bytes: number): number {
    const needed = this.bodyBytes + bytes;
    if (needed > this.body.length) {
      const size = Math.max(needed, Math.min(2 * this.body.length, MAX_OWN_BODY_BYTES));
      const slabs = this.channel.memory?.slabs;
      const grown = size > MAX_OWN_BODY_BYTES && slabs !== undefined ? slabs.take(size) : Buffer.allocUnsafe(size);
      this.body.copy(grown, 0, 0, this.bodyBytes);
      if (this.body.length > MAX_OWN_BODY_BYTES) slabs?.give(this.body);
      this.body = grown;
    }
    return this.bodyBytes;
  }
}

const EMPTY = Buffer.alloc(0);
