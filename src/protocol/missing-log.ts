// Tells a replica that lacks old messages from one that has only applied its retention sooner than another.

const HOUR_MS = 3_600_000;

/** The fields are NaN if the broker has not answered. */
export interface LogExtent {
  /** A log without files begins at -1. */
  readonly begin: number;
  readonly end: number;
  /** The store time of the oldest message, or -1. */
  readonly firstMs: number;
}

/** `table` is from the answer to GET_BROKER_RUNTIME_INFO. */
export function logExtentOf(table: Readonly<Record<string, unknown>> | undefined): LogExtent {
  return {
    begin: Number(table?.['commitLogMinOffset']),
    end: Number(table?.['commitLogMaxOffset']),
    firstMs: Number(table?.['earliestMessageTimeStamp']),
  };
}

/**
 * Tells whether `log` lacks unexpired messages of a log that begins at `begin`. `hours` and `bytes` are the master's
 * fileReservedTime and gantryLocalReservedBytes.
 */
export function lacksOldLog(log: LogExtent, begin: number, hours: number, bytes: number, nowMs: number): boolean {
  // A member that has copied its log keeps expired messages longer, since the age of a file counts from its last write.
  const hasExpired = log.firstMs > 0 && log.firstMs <= nowMs - hours * HOUR_MS;
  const holdsEnough = bytes > 0 && log.end - log.begin >= bytes;
  return begin >= 0 && log.begin > begin && !hasExpired && !holdsEnough;
}
