// A pull between its request and its answer.

import type { AnswerWaiter, Request } from '../../../remoting/index.ts';
import type { GetRequest, TagFilter } from '../../../store/index.ts';
import type { HeldPull } from '../../base/longpolling/pull-request-hold.ts';
import { ReadRequest } from '../../base/requests/read-request.ts';
import type { GuardedRead } from '../../state/filter/guarded-read.ts';
import { MATCH_NONE } from '../../state/filter/member-filters.ts';
import type { Ration, Reader } from '../../state/quota/delivery-limiter.ts';
import type { MappedPull } from '../../state/statictopic/mapped-pull.ts';
import type { ColdPull } from '../colddata/cold-data-control.ts';

/** What a pull asks for. `topic` names the queue in the store, which may be a light queue. */
export interface PullWants extends GetRequest {
  group: string;
  /** The topic in the request. Permissions and offsets use this name. */
  askedTopic: string;
  /** True if the pull uses the group's subscription instead of its own. */
  ofGroup: boolean;
  /** The version of the subscription that the client knows. */
  subVersion: number;
  /**
   * With `slaveReadEnable`, the answer suggests the broker for the next pull. It names `slowBrokerId` if the messages
   * are no longer in memory. Otherwise it names `brokerId`, unless this is a slave that knows its master.
   */
  brokerId: number;
  slowBrokerId: number;
  /** The client's id, if it is in a broadcasting group and the broker tracks its offsets. Otherwise undefined. */
  broadcaster: string | undefined;
  fromProxy: boolean;
  /** The pull commits this offset, unless it is -1. */
  commitOffset: number;
  /** The pull may wait until this time of the monotonic clock. With 0 it may not wait. */
  deadline: number;
  topicSysFlag: number;
  groupSysFlag: number;
  /** For a static topic, this is the part of the logic queue to read. */
  mapped: MappedPull | undefined;
}

/** The processor that runs pulls. A pull calls it to continue after a wait. */
interface PullRunner {
  step(pull: Pull, mayHold: boolean): void;
  resume(pull: Pull): void;
  putOff(pull: Pull): void;
}

export class Pull extends ReadRequest implements AnswerWaiter, HeldPull, ColdPull, Reader {
  ration: Ration | undefined = undefined;
  /** True if the pull was already delayed because its group read too much old data. */
  hasBeenCold = false;
  /** The size of the messages that its proxy has no room for. */
  lackedBytes = 0;
  /** Whether its queue's first message is recent, once that has been looked up. */
  youngQueue: boolean | undefined;
  /** It is set while the members of the pull's group differ in their subscriptions. */
  guard: GuardedRead | undefined = undefined;
  readonly requestCode: number;
  readonly wants: PullWants;
  readonly #processor: PullRunner;

  constructor(processor: PullRunner, request: Request, wants: PullWants) {
    super(request);
    this.#processor = processor;
    this.requestCode = request.code;
    this.wants = wants;
  }

  get topic(): string {
    return this.wants.topic;
  }
  get group(): string {
    return this.wants.group;
  }
  get queueId(): number {
    return this.wants.queueId;
  }
  get offset(): number {
    return this.wants.offset;
  }
  /** A pull that stands before another member's message gains nothing from new ones, so they don't wake it. */
  get filter(): TagFilter {
    return this.guard?.isBlocked ? MATCH_NONE : this.wants.filter;
  }
  get deadline(): number {
    return this.wants.deadline;
  }

  run(mayHold: boolean): void {
    this.#processor.step(this, mayHold);
  }

  resume(): void {
    this.#processor.resume(this);
  }

  giveUp(): void {
    this.#processor.putOff(this);
  }

  putOff(): void {
    this.#processor.putOff(this);
  }
}
