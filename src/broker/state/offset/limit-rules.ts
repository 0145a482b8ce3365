// The rules of one offset limit, as pure functions. offset-limits.ts explains why limits exist.
//
// A member of a clustering group goes back to the group's committed offset. If the group has no committed offset, the
// member repeats at most a minute of messages. A broadcasting member goes back to the limit. An operator's reset, or a
// commit by `AdminClient`, overrides a limit.
//
// Java's lite pull consumer and the C++ client go on committing their old offset after they were rewound. So the broker
// accepts a commit only for an offset that was pulled after the loss. During the five minutes after the group's first
// client has returned, the broker rewinds even a member that seeks or reconnects.

import type { JsonObject } from '../../../common/index.ts';
import { readInteger, readList, toInteger } from '../../base/json-fields.ts';

/**
 * Running consumers are back within this time after the first of them. Until then even a seek is undone, because a job
 * that restarts seeks to its old offsets. A client that ignores the move is held up for as long.
 */
export const MEMBERS_RETURN_MS = 300_000;
/** Once a group is back, no further member of it is expected after this time. */
export const MAX_LIMIT_MS: number = 30 * 86_400_000;
/** A group that may have skipped messages is named for as long as the log keeps them by default. */
export const NAMED_MS: number = 3 * 86_400_000;
/** A list keeps this many names, the newest. A queue has one clustering member at a time, but all broadcasting ones. */
const MAX_CLUSTERING_NAMES = 16;
const MAX_BROADCASTING_NAMES = 4096;

/** Times are ms since 1970. A client is named by its id, or without a heartbeat by the address of its connection. */
export type OffsetLimit = {
  readonly queueId: number;
  /** Where the queue ended after the loss. A client that is beyond it may have read lost messages. */
  offset: number;
  /** Where a clustering group goes on if it has not committed an offset. The default is `offset`. */
  resumeAt?: number | undefined;
  /** When the limit was set. */
  atMs?: number | undefined;
  /** Until then, a client that begins again or seeks is checked too. The time runs from the first client's return. */
  endMs?: number | undefined;
  /** The broadcasting members from before the loss that have not been back. They are checked however late they come. */
  awaited?: string[] | undefined;
  /** The clients that have pulled from a valid offset. */
  checked?: string[] | undefined;
  /** The clients that were told to go back, and have not done so yet. */
  moved?: string[] | undefined;
  /** When such a client went on beyond the limit all the same. */
  passedMs?: number | undefined;
};

/** A pull from `offset`, or a commit of it. */
export interface Visit {
  readonly offset: number;
  /** The queue has no message below this offset. */
  readonly floor: number;
  readonly id: string | undefined;
  /** Whether another connection has the same id, as the broadcasting workers of one machine have. */
  readonly isIdShared: boolean;
  readonly address: string;
  readonly isBroadcasting: boolean;
  /** Whether the group never pulls under its own name, so that it can't be moved. */
  readonly onlyCommits: boolean;
  /** Whether the connection has lately asked this broker for an offset in the queue, as one does to begin or seek. */
  readonly hasAsked: boolean;
  /** The group's offset, and how far it has pulled from this broker in its present role. Each is -1 if there is none. */
  readonly committed: number;
  readonly pulled: number;
  /** The address of the last pull. */
  readonly puller: string | undefined;
  readonly nowMs: number;
}

/**
 * `valid`: the client is known to skip nothing. `trusted`: it is served for now, and checked again. `stale`: it must go
 * back. `passes`: it can't be moved, or has not gone back in time. It is served, and its group is named.
 */
export type Verdict = 'valid' | 'trusted' | 'stale' | 'passes';

export function verdictOf(limit: OffsetLimit, visit: Visit): Verdict {
  const { awaited = [], checked, moved = [] } = limit;
  const { address, id, isBroadcasting } = visit;
  const isLate = isPast(limit, visit.nowMs);
  if (limit.passedMs !== undefined) return 'trusted';
  if (checked?.includes(address) || (id !== undefined && (isLate || !visit.isIdShared) && checked?.includes(id))) {
    return 'valid';
  }
  if (visit.offset <= Math.max(limit.offset, visit.floor)) return 'valid';
  if (visit.onlyCommits) return 'passes';
  if (!isBroadcasting && followsGroup(limit, visit, isLate)) return 'valid';
  if (id !== undefined && awaited.includes(id)) return 'stale';
  // A broadcasting client without a heartbeat may be a checked one on a new connection. Its heartbeat will show that.
  if (!isLate) return isBroadcasting && id === undefined && checked && awaited.length === 0 ? 'trusted' : 'stale';
  if (moved.includes(id ?? address) || (moved.length > 0 && !checked)) return 'passes';
  if (visit.hasAsked) return 'valid';
  if (!isBroadcasting) return 'stale';
  // A broadcasting member would repeat all since the loss, which may be weeks of messages. The operator decides that.
  return id === undefined ? 'trusted' : 'passes';
}

/** Returns whether the time is over in which running consumers come back. */
export function isPast({ endMs = Number.POSITIVE_INFINITY }: OffsetLimit, nowMs: number): boolean {
  return endMs < nowMs;
}

/** Returns whether a clustering client goes on where its group has got to since the loss. */
function followsGroup(limit: OffsetLimit, visit: Visit, isLate: boolean): boolean {
  const { committed, id, offset, pulled, puller = '' } = visit;
  if (offset <= committed || isVoid(limit, committed)) return true;
  if (limit.checked === undefined || offset > pulled) return false;
  // A checked client is not recognized on a new connection until its heartbeat, and some never send one.
  if (id === undefined && (offset === pulled || limit.checked.includes(puller))) return true;
  return isLate && committed < 0;
}

/**
 * Returns where a stale client goes on. A clustering member drops the messages that it has not consumed when it is
 * moved, so it returns to the group's offset. That offset says nothing about a broadcasting member.
 */
export function targetOf({ offset, resumeAt = offset }: OffsetLimit, visit: Visit): number {
  if (visit.isBroadcasting) return Math.max(offset, visit.floor);
  return Math.max(visit.committed < 0 ? resumeAt : visit.committed, visit.floor);
}

/** Unless a client was checked, only pops or a reset can have taken a group past its limit, and they void it. */
export function isVoid({ checked, offset, passedMs }: OffsetLimit, committed: number): boolean {
  return checked === undefined && passedMs === undefined && committed > offset;
}

/**
 * Returns the fields of a limit that change with a verdict, or undefined if none does. Only a pull shows where a client
 * stands. Moving it is not enough to exempt it, because the answer may be lost.
 */
export function changeOf(
  limit: OffsetLimit,
  visit: Visit,
  verdict: Verdict,
  isPull: boolean,
): Partial<OffsetLimit> | undefined {
  const { address, id, nowMs } = visit;
  if (verdict === 'passes') return { passedMs: nowMs };
  if (verdict === 'trusted' || (verdict === 'valid' && !isPull)) return undefined;
  const isAwaited = id !== undefined && limit.awaited?.includes(id) === true;
  const isRenewed = isAwaited || (verdict === 'stale' && isPast(limit, nowMs));
  const endMs = isRenewed ? nowMs + MEMBERS_RETURN_MS : (limit.endMs ?? nowMs + MEMBERS_RETURN_MS);
  const awaited = isAwaited ? limit.awaited!.filter((other) => other !== id) : limit.awaited;
  const name = id ?? address;
  if (verdict === 'stale') {
    const moved = withNames(limit.moved, [name], visit);
    return isRenewed || moved !== limit.moved ? { endMs, awaited, moved } : undefined;
  }
  // Broadcasting workers may share an id. In a clustering group, an address stands only for a client without one.
  const checked = visit.isBroadcasting
    ? withNames(limit.checked, [...new Set([name, address])], visit)
    : withNames(id === undefined ? limit.checked : without(limit.checked, address), [name], visit);
  const moved = without(without(limit.moved, name), address);
  const isSame = !isAwaited && checked === limit.checked && moved === limit.moved;
  return isSame ? undefined : { endMs, awaited, checked, moved: moved?.length ? moved : undefined };
}

/** Returns the same list if nothing is added. */
function withNames(list: string[] | undefined, names: string[], { isBroadcasting }: Visit): string[] | undefined {
  const added = names.filter((name) => !list?.includes(name));
  if (added.length === 0) return list;
  return [...(list ?? []), ...added].slice(-(isBroadcasting ? MAX_BROADCASTING_NAMES : MAX_CLUSTERING_NAMES));
}

/** Returns the same list if nothing is removed. */
function without(list: string[] | undefined, name: string): string[] | undefined {
  return list?.includes(name) ? list.filter((other) => other !== name) : list;
}

/**
 * Returns whether a limit can be forgotten. One that no client has met is kept, however long its group is away.
 * @param next the queue's next newer limit, which checks every client again
 */
export function isOver(limit: OffsetLimit, next: OffsetLimit | undefined, committed: number, nowMs: number): boolean {
  const { atMs = 0, endMs, moved, passedMs } = limit;
  if (passedMs !== undefined) return passedMs + NAMED_MS < nowMs;
  if (isVoid(limit, committed)) return true;
  if (next !== undefined && next.offset <= Math.max(limit.offset, committed)) return true;
  return endMs !== undefined && endMs < nowMs && (moved === undefined ? atMs : endMs) + MAX_LIMIT_MS < nowMs;
}

/**
 * Returns the limits of a topic after a further loss. The limits of different losses are independent, but those that
 * no client has met yet are joined, so that the list of an idle group does not grow.
 */
export function withLimits(limits: readonly OffsetLimit[], added: readonly OffsetLimit[]): OffsetLimit[] {
  const isUnmet = ({ endMs, passedMs }: OffsetLimit): boolean => endMs === undefined && passedMs === undefined;
  const unmet = new Map(limits.filter(isUnmet).map((limit) => [limit.queueId, limit]));
  const joined = new Set<OffsetLimit>();
  const newer = added.map((limit) => {
    const older = unmet.get(limit.queueId);
    if (older === undefined) return limit;
    joined.add(older);
    const offset = Math.min(older.offset, limit.offset);
    const resumeAt = Math.min(older.resumeAt ?? offset, limit.resumeAt ?? offset);
    return { ...limit, offset, resumeAt: resumeAt < offset ? resumeAt : undefined };
  });
  return [...limits.filter((limit) => !joined.has(limit)), ...newer];
}

/** @throws on invalid content. */
export function readLimit(json: JsonObject): OffsetLimit {
  const names = (field: string): string[] | undefined => readList(json, field)?.map(String);
  return {
    queueId: toInteger(json['queueId'], 'queueId'),
    offset: toInteger(json['offset'], 'offset'),
    resumeAt: readInteger(json, 'resumeAt'),
    atMs: readInteger(json, 'atMs'),
    endMs: readInteger(json, 'endMs'),
    awaited: names('awaited'),
    checked: names('checked'),
    moved: names('moved'),
    passedMs: readInteger(json, 'passedMs'),
  };
}
