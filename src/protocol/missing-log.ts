// Tells a replica that lacks old messages from one that has only applied its retention sooner than another.

const HOUR_MS = 3_600_000;

/** The fields are NaN if the broker has not answered. */
export interface LogExtent {
  /** A log without files begins at -1. */
  readonly begin: number;
  readonly end: number;
  /** The store time of the oldest message, or -1. */
  readonly firstMs: number;
  /** See `KeptLog`. Only a master tells it. */
  readonly heldFrom?: number;
  /** Where its kept files begin. It is Infinity if it has none. */
  readonly keptFrom: number;
}

/** `table` is from the answer to GET_BROKER_RUNTIME_INFO. */
export function logExtentOf(table: Readonly<Record<string, unknown>> | undefined): LogExtent {
  return {
    begin: Number(table?.['commitLogMinOffset']),
    end: Number(table?.['commitLogMaxOffset']),
    firstMs: Number(table?.['earliestMessageTimeStamp']),
    heldFrom: Number(table?.['gantryLogHeldFrom'] ?? Number.POSITIVE_INFINITY),
    keptFrom: Number(table?.['gantryKeptFrom'] ?? Number.POSITIVE_INFINITY),
  };
}

/** What a master keeps. */
export interface KeptLog {
  /** These are its `consumedHours` and its gantryLocalReservedBytes. */
  readonly hours: number;
  readonly bytes: number;
  /** It keeps the log from this offset on although that has expired, because of unread messages. */
  readonly heldFrom: number;
  /** Its kept files have waiting messages from this offset on. It is Infinity if there are none. */
  readonly keptFrom: number;
}

/** Tells whether `log` lacks unexpired or unread messages of a log that begins at `begin`. */
export function lacksOldLog(
  log: LogExtent,
  begin: number,
  { bytes, heldFrom, hours, keptFrom }: KeptLog,
  nowMs: number,
): boolean {
  if (Math.min(log.begin, log.keptFrom) > keptFrom) return true;
  // Members remove expired messages at different moments, so one may still have messages that another has removed.
  const hasExpired = log.firstMs > 0 && log.firstMs <= nowMs - hours * HOUR_MS && log.begin <= heldFrom;
  const holdsEnough = bytes > 0 && log.end - log.begin >= bytes;
  return begin >= 0 && log.begin > begin && !hasExpired && !holdsEnough;
}

/** Where the log of a member begins. Elections compare a candidate's with the last master's. */
export interface LogStart {
  /** With kept files, this is where they begin. */
  readonly begin: number;
  /** Whether the messages before `begin` would not have expired yet, or may be unread. */
  readonly isPartial: boolean;
}

/**
 * Tells whether the election of a member whose log ends at `end` would lose old messages that the last master had.
 * Members with full disks all delete early, each at its own moments, and must still fail over. So if the master's log was
 * partial too, only a member with less than half of it counts.
 */
export function losesOldLog(member: LogStart, end: number, master: LogStart): boolean {
  const lacking = member.begin - master.begin;
  return member.isPartial && lacking > 0 && (!master.isPartial || lacking > end - member.begin);
}
