// A broker that has lost the tail of its log gives the same queue offsets to new messages. A consumer that had read the
// lost ones would skip those. So each loss adds a limit for each group and queue: the highest offset that a client can
// rightly have. A client above it is moved back, and its commits are ignored. RocketMQ has no such check.
//
// A restore (`startsWithLimits`) and a fixed master (`CopyBack`) add limits, and `GroupStarts` saves and copies them.
// Limits of different losses are independent, so a client must respect them all.

import type { Channel } from '../../remoting/index.ts';
import type { BrokerContext } from '../broker-context.ts';
import { broadcastGroup } from './consumer-offset-manager.ts';

/** Running clustering consumers are back within this time. After it, a limit holds up no seek or commit. */
export const MEMBERS_RETURN_MS = 300_000;
/**
 * A broadcasting member that is new can't be told from one that has read the lost messages. For this long after the
 * first member is back, both are moved to the limit. Later, a member counts as new.
 */
const BROADCASTERS_RETURN_MS = 3_600_000;
/** A client may connect anew for each pull. So an address is noted only while a limit has fewer checked names. */
const MAX_ADDRESSES = 16;

type Context = Pick<BrokerContext, 'clock' | 'consumers' | 'offsets'>;

/** Where a client stands. `broadcaster` is its id if the broker keeps the offsets of its broadcasting group. */
interface Position {
  readonly group: string;
  readonly topic: string;
  readonly queueId: number;
  readonly offset: number;
  readonly broadcaster?: string | undefined;
}

/**
 * Returns where a client must go on if its offset may stem from lost messages, and otherwise -1. In a clustering group
 * that is the committed offset, because a client that is moved drops the messages that it has not consumed yet.
 */
export function rewindTarget({ consumers, offsets }: Context, channel: Channel, position: Position): number {
  const { broadcaster, group, offset, queueId, topic } = position;
  for (const { checked, offset: limit } of offsets.starts.limits(ownerOf(position), topic, queueId)) {
    const info = consumers.find(group);
    const id = broadcaster ?? info?.channels.get(channel)?.clientId;
    // After the first check, a client without a heartbeat is trusted: it may use a new connection for each request,
    // and would never advance. A member that pulled before its first heartbeat is recognized by its address.
    const isTrusted = checked && (id === undefined || checked.includes(id) || checked.includes(channel.remoteAddress));
    if (offset <= limit || isTrusted) continue;
    // The group's offset says nothing about a broadcasting member.
    if (broadcaster !== undefined) return limit;
    const committed = offsets.find(group, topic)?.committed.get(queueId) ?? limit;
    // If no pull has, only pops or a reset can have taken the group past the limit, and they void it.
    if (!info?.isBroadcasting && (checked ? offset > committed : committed <= limit)) return committed;
  }
  return -1;
}

/** Exempts a client that pulls from a valid offset. Moving it is not enough for that, because an answer may be lost. */
export function noteValidPull({ clock, consumers, offsets }: Context, channel: Channel, position: Position): void {
  const { broadcaster, group, queueId, topic } = position;
  for (const limit of offsets.starts.limits(ownerOf(position), topic, queueId)) {
    const id = broadcaster ?? consumers.find(group)?.channels.get(channel)?.clientId;
    const [name, checked] = [id ?? channel.remoteAddress, limit.checked ?? []];
    if (checked.includes(name) || (id === undefined && checked.length >= MAX_ADDRESSES)) continue;
    if (!limit.checked)
      limit.endMs = Math.floor(clock.now()) + (broadcaster ? BROADCASTERS_RETURN_MS : MEMBERS_RETURN_MS);
    limit.checked = [...checked, name];
    offsets.starts.groupChanged(ownerOf(position));
  }
}

function ownerOf({ broadcaster, group }: Position): string {
  return broadcaster === undefined ? group : broadcastGroup(group);
}
