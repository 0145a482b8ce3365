// Tells the members of a group that they must divide the queues again. Each notification makes a client ask for all
// members, so a large group is told of the changes of a moment together. RocketMQ notifies every member of every change.

import { type Clock, type Timer, TimeSlice } from '../../../common/index.ts';
import { RequestCode } from '../../../remoting/index.ts';
import type { ConsumerGroupInfo } from './consumer-group-info.ts';

/** A group of up to this many members is told of each change at once. */
const MAX_PROMPT_MEMBERS = 16;
/** A larger group is told at most once in this time for each of its members, up to MAX_QUIET_MS. */
const QUIET_MS_PER_MEMBER = 10;
const MAX_QUIET_MS = 2000;
/** Each notification is a write of its own at the end of the turn. */
const MAX_TURN_NOTICES = 500;

export class MemberNotices {
  readonly #clock: Clock;
  /** The groups that were told a moment ago, and whether they have changed since. */
  readonly #quiet = new Map<ConsumerGroupInfo, { readonly timer: Timer; hasChanged: boolean }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Every member is notified after this call: at once, or within MAX_QUIET_MS. */
  tell(info: ConsumerGroupInfo): void {
    const { size } = info.channels;
    if (size > MAX_PROMPT_MEMBERS) {
      const quiet = this.#quiet.get(info);
      if (quiet !== undefined) {
        quiet.hasChanged = true;
        return;
      }
      const timer = this.#clock.after(Math.min(MAX_QUIET_MS, size * QUIET_MS_PER_MEMBER), () => this.#endQuiet(info));
      this.#quiet.set(info, { timer, hasChanged: false });
    }
    void this.#send(info);
  }

  stop(): void {
    for (const { timer } of this.#quiet.values()) timer.cancel();
    this.#quiet.clear();
  }

  #endQuiet(info: ConsumerGroupInfo): void {
    const { hasChanged } = this.#quiet.get(info)!;
    this.#quiet.delete(info);
    if (hasChanged) this.tell(info);
  }

  async #send({ channels, groupName }: ConsumerGroupInfo): Promise<void> {
    const slice = channels.size > MAX_TURN_NOTICES ? new TimeSlice(this.#clock, MAX_TURN_NOTICES) : undefined;
    for (const channel of channels.keys()) {
      channel.sendOneway(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, { consumerGroup: groupName });
      if (slice?.step()) await slice.next();
    }
  }
}
