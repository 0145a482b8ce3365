// Checks pulls and commits against the limits of their groups, and keeps those limits up to date. offset-limits.ts says
// why limits exist, and sets them.
//
// Some clients cannot be rewound. `doctor` reports them as `consumers-may-skip`, for up to three days:
//
// - A client that ignores the rewind. It is served after five minutes.
// - A broadcasting member that returns after the five minutes, and is not among the 1,024 members that the broker
//   remembers. Rewinding such a member could repeat weeks of messages.
// - A session of an MQTT gateway, which commits but never pulls.
// - Java's broadcasting push consumer before 5.2, whose file keeps the old offset for its next restart.
// - The groups of a master that runs RocketMQ, which rewinds nobody. A replica on Gantry reports them when it truncates
//   its log.

import { type Clock, InTurns } from '../../../common/index.ts';
import { broadcastGroup, groupOfOwner, isBroadcast, isLightQueue } from '../../../protocol/index.ts';
import type { Channel } from '../../../remoting/index.ts';
import type { MessageStore } from '../../../store/index.ts';
import type { ConsumerManager } from '../client/consumer-manager.ts';
import type { ConsumerOffsetManager, GroupOffsets } from './consumer-offset-manager.ts';
import {
  changeOf,
  isOver,
  isPast,
  NAMED_MS,
  type OffsetLimit,
  targetOf,
  type Visit,
  verdictOf,
} from './limit-rules.ts';
import type { RecentQuestions } from './recent-questions.ts';
import type { SkippingGroups } from './skipping-groups.ts';

interface CheckDependencies {
  readonly clock: Clock;
  readonly store: MessageStore;
  readonly offsets: ConsumerOffsetManager;
  readonly consumers: ConsumerManager;
  readonly questions: RecentQuestions;
  readonly skipping: SkippingGroups;
}

/** Where a client stands. `broadcaster` is its id if a proxy has named it as a member of a broadcasting group. */
export interface Position {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly broadcaster?: string | undefined;
}

/** An MQTT gateway commits the offsets of its sessions under names that it never pulls with. */
export function onlyCommits(offsets: ConsumerOffsetManager, group: string, topic: string): boolean {
  if (!isLightQueue(group) || !isLightQueue(topic)) return false;
  const entry = offsets.find(group, topic);
  return !entry?.wasPulled && !entry?.pulled.size;
}

/** Returns -1 if the last pull was in an earlier role of this broker, and so may have been of lost messages. */
function pulledOf(entry: GroupOffsets | undefined, queueId: number): number {
  return entry?.flows?.has(queueId) ? (entry.pulled.get(queueId) ?? -1) : -1;
}

export class LimitChecks {
  readonly #deps: CheckDependencies;
  readonly #tidying: InTurns;
  /** The groups that have passed a limit, by `topic@group`. */
  readonly #named = new Map<string, [group: string, topic: string]>();

  constructor(deps: CheckDependencies) {
    this.#deps = deps;
    this.#tidying = new InTurns(deps.clock);
  }

  /** Returns where a client must go on, or -1. `floor` is as in `OffsetLimits.atPull`. */
  check(channel: Channel, position: Position, isPull: boolean, floor: number): number {
    const { clock, consumers, offsets, questions, store } = this.#deps;
    const { broadcaster, group, offset, queueId, topic } = position;
    const info = consumers.find(group);
    const id = broadcaster ?? info?.channels.get(channel)?.clientId;
    const isBroadcasting = broadcaster !== undefined || (info?.isBroadcasting ?? this.#hasBroadcast(group, topic));
    const owner = isBroadcasting ? this.#broadcasterOf(group, topic) : group;
    if (isPull && isBroadcasting && id !== undefined && !isLightQueue(topic)) {
      offsets.starts.noteMember(group, topic, id);
    }
    const limits = offsets.starts.limitsOf(owner, topic);
    if (!limits?.some((limit) => limit.queueId === queueId)) return -1;
    const entry = offsets.find(group, topic);
    const visit: Visit = {
      offset,
      floor: Math.max(floor, store.minOffsetInQueue(topic, queueId)),
      id,
      isIdShared:
        isBroadcasting && [...(info?.channels.values() ?? [])].filter(({ clientId }) => clientId === id).length > 1,
      address: channel.remoteAddress,
      isBroadcasting,
      onlyCommits: !isPull && onlyCommits(offsets, group, topic),
      hasAsked: questions.has(channel, group, topic, queueId),
      committed: entry?.committed.get(queueId) ?? -1,
      pulled: pulledOf(entry, queueId),
      puller: entry?.pullers?.get(queueId),
      nowMs: Math.floor(clock.now()),
    };
    let target = Number.POSITIVE_INFINITY;
    for (const limit of limits) {
      if (limit.queueId !== queueId) continue;
      const verdict = verdictOf(limit, visit);
      if (verdict === 'stale') target = Math.min(target, targetOf(limit, visit));
      const change = changeOf(limit, visit, verdict, isPull);
      if (change === undefined) continue;
      Object.assign(limit, change);
      // If a crash loses the check of a clustering member, it only repeats what it has not committed.
      offsets.starts.groupChanged(owner, isBroadcasting || verdict === 'passes');
      if (verdict === 'passes') this.report(owner, topic);
    }
    return Number.isFinite(target) ? target : -1;
  }

  /** Tells from the tables whether a group broadcasts, for the time before its first heartbeat. */
  #hasBroadcast(group: string, topic: string): boolean {
    const { offsets } = this.#deps;
    if (offsets.find(group, topic)?.committed.size) return false;
    return offsets.starts.sinceMs(broadcastGroup(group), topic) !== undefined;
  }

  /** Returns the name under which a broadcasting group has its limits. It may have got some before its heartbeat. */
  #broadcasterOf(group: string, topic: string): string {
    const { starts } = this.#deps.offsets;
    const owner = broadcastGroup(group);
    const own = starts.limitsOf(group, topic);
    if (own === undefined || starts.sinceMs(owner, topic) !== undefined) return owner;
    starts.addLimits(owner, topic, own);
    starts.dropLimits(group, topic, () => true);
    return owner;
  }

  wasReset(group: string, topic: string, queueId: number): void {
    const isSettled = (limit: OffsetLimit): boolean => limit.queueId === queueId && limit.passedMs !== undefined;
    if (this.#deps.offsets.starts.dropLimits(group, topic, isSettled)) this.report(group, topic);
  }

  tidy(): void {
    if (!this.#tidying.isBusy) this.#tidying.run(this.#tidySteps());
  }

  *#tidySteps(): Generator<void, void> {
    for (const [owner, topic] of this.#deps.offsets.starts.limited()) {
      this.forgetOver(owner, topic);
      if (!isBroadcast(owner)) this.#followPulls(owner, topic);
      yield;
    }
    // The reset may have gone to another master.
    for (const [group, topic] of this.#named.values()) {
      if (this.#passed(group, topic).length === 0) this.report(group, topic);
    }
  }

  forgetOver(owner: string, topic: string): void {
    const { clock, offsets } = this.#deps;
    // The offset of a broadcasting group is that of its slowest member, and voids nothing.
    const committed = isBroadcast(owner) ? undefined : offsets.find(owner, topic)?.committed;
    const now = clock.now();
    const newer = new Map<number, OffsetLimit>();
    const over = new Set<OffsetLimit>();
    for (const limit of offsets.starts.limitsOf(owner, topic)?.toReversed() ?? []) {
      const { queueId } = limit;
      if (isOver(limit, newer.get(queueId), committed?.get(queueId) ?? -1, now)) over.add(limit);
      else newer.set(queueId, limit);
    }
    if (over.size > 0) offsets.starts.dropLimits(owner, topic, (limit) => over.has(limit));
  }

  /** Raises the limits of a group that never commits. After a restart it would otherwise go back as far as the loss. */
  #followPulls(group: string, topic: string): void {
    const { clock, offsets } = this.#deps;
    const entry = offsets.find(group, topic);
    for (const limit of offsets.starts.limitsOf(group, topic) ?? []) {
      const pulled = pulledOf(entry, limit.queueId);
      if (pulled <= limit.offset || entry!.committed.has(limit.queueId)) continue;
      if (limit.checked === undefined || limit.passedMs !== undefined || !isPast(limit, clock.now())) continue;
      Object.assign(limit, { offset: pulled, resumeAt: undefined });
      offsets.starts.groupChanged(group, false);
    }
  }

  #passed(group: string, topic: string): OffsetLimit[] {
    const { starts } = this.#deps.offsets;
    const limits = [group, broadcastGroup(group)].flatMap((name) => starts.limitsOf(name, topic) ?? []);
    return limits.filter(({ passedMs }) => passedMs !== undefined);
  }

  /** Raises or clears the finding about a group that has gone past its limits. */
  report(owner: string, topic: string): void {
    const { clock, skipping } = this.#deps;
    const group = groupOfOwner(owner);
    const passed = this.#passed(group, topic);
    const subject = `${topic}@${group}`;
    if (passed.length === 0) {
      if (this.#named.delete(subject)) skipping.clear(subject);
      return;
    }
    this.#named.set(subject, [group, topic]);
    // Of two losses in one queue, the older has the lower offset.
    const queues = [...new Map(passed.toReversed().map((limit) => [limit.queueId, limit])).values()].reverse();
    const forMs = Math.max(...passed.map(({ passedMs = 0 }) => passedMs)) + NAMED_MS - clock.now();
    skipping.name(subject, { group, topic, queues, forMs, reason: 'a client of the group could not be moved back' });
  }
}
