// A pull between its request and its answer.

import type { Clock } from '../../../common/index.ts';
import type { Request } from '../../../remoting/index.ts';
import type { GetRequest, TagFilter } from '../../../store/index.ts';
import type { HeldPull } from '../../base/longpolling/pull-request-hold.ts';
import type { GuardedRead } from '../../state/filter/guarded-read.ts';
import { MATCH_NONE } from '../../state/filter/member-filters.ts';
import type { MappedPull } from '../../state/statictopic/mapped-pull.ts';
import type { ColdPull } from '../colddata/cold-data-control.ts';
import type { ReadWay } from '../delivery/read-permissions.ts';
import { ReadRequest } from '../delivery/read-request.ts';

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
  /** The consumer offset that the client asks to commit with this pull, or -1 if there is none. */
  commitOffset: number;
  /** The time on the monotonic clock until which the pull may wait for a message, or 0 if it may not wait. */
  deadline: number;
  topicSysFlag: number;
  groupSysFlag: number;
  /** True if the topic stores batches as single records, and the client may be unable to unpack them. */
  splitsBatches: boolean;
  /** For a static topic, this is the part of the logic queue to read. */
  mapped: MappedPull | undefined;
}

/** The processor that runs pulls. A pull calls it to continue after a wait. */
interface PullRunner {
  step(pull: Pull, mayHold: boolean): void;
  resume(pull: Pull): void;
  putOff(pull: Pull): void;
}

export class Pull extends ReadRequest implements HeldPull, ColdPull {
  /** True if the pull was already delayed because its group read too much old data. */
  hasBeenCold = false;
  /** True if the pull is rewound because the newest messages of its queue were lost. */
  isAfterLoss = false;
  /**
   * Whether the first message of the queue is so recent that a new broadcasting client starts there, instead of at the
   * end. Undefined until that has been looked up.
   */
  youngQueue: boolean | undefined;
  /**
   * Stops the read before a message that only other members of the group want. It is set only while their subscriptions
   * differ.
   */
  guard: GuardedRead | undefined = undefined;
  readonly wants: PullWants;
  readonly #processor: PullRunner;

  constructor(processor: PullRunner, request: Request, way: ReadWay, wants: PullWants) {
    super(request, way);
    this.#processor = processor;
    this.wants = wants;
  }

  get topic(): string {
    return this.wants.topic;
  }
  get askedTopic(): string {
    return this.wants.askedTopic;
  }
  get maxMessages(): number {
    return this.wants.maxMessages;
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
  /**
   * The filter that decides which new messages wake this pull. If the pull is blocked by a message that only another
   * member wants, new messages can't help it, so none of them matches.
   */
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

  leftMs(peerClock: Clock): number | undefined {
    return this.deadline === 0 ? undefined : this.deadline - peerClock.monotonic();
  }

  /**
   * Only checks that the memory is available. A pull need not reserve it, because the connection counts an answer
   * against the budget as soon as writing begins.
   */
  override takeMemory(bytes: number): boolean {
    return this.channel.memory?.hasRoom(bytes) ?? true;
  }

  putOff(): void {
    this.#processor.putOff(this);
  }
}
