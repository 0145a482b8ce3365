export { checkArgument, checkFields, is, isRecord, type Rule, type Rules, shown, type Warn } from './arguments.ts';
export { assert, FailStop, guarded, guardedClock, InvariantError, NO_FAIL_STOP, reportBroken } from './assert.ts';
export { BackOff, type BackOffRange, BackOffs, backOffMs, RETRY_MS, SLOW_RETRY_MS, withJitter } from './back-off.ts';
export { isSlaveRole } from './broker-role.ts';
export { ByteTable } from './byte-table.ts';
export {
  bufferOf,
  copyBytes,
  endOfData,
  indexOfByte,
  longText,
  peekI64,
  readI64,
  sameBytes,
  setBytes,
  toHex,
  viewOf,
  writeDigits,
  writeI32,
  writeI64,
} from './bytes.ts';
export {
  type Clock,
  FakeClock,
  noteMoment,
  onceEvery,
  systemClock,
  type Timer,
  wallTimeOf,
  withWallTime,
} from './clock.ts';
export {
  lazy,
  memoizeByNames,
  newList,
  newMap,
  newSet,
  removeInner,
  sameEntries,
  setNewest,
  shorten,
  sumBy,
} from './collections.ts';
export { COPY_WITH_CRC_LIMIT, copyWithCrc32, crc32, crc32In, crc32On, longCrc32 } from './crc32.ts';
export type { BaseDependencies } from './dependencies.ts';
export { parseDuration } from './duration.ts';
export {
  attempt,
  ErrorCode,
  type ErrorDetail,
  errorText,
  GantryError,
  namesDenial,
  unlessFailing,
  unwind,
  withDetail,
} from './errors.ts';
export { eventText, eventTimeText } from './event-text.ts';
export {
  EVENT_KINDS,
  type EventKind,
  isLoss,
  LOSS_KINDS,
  type LossKind,
  type NewEvent,
  noHistory,
  type OffsetRange,
  type RecordEvent,
  type RecordedEvent,
  recordDiscarded,
} from './events.ts';
export { requireSaved, saveFailed, saveSucceeded } from './failed-saves.ts';
export { Fifo } from './fifo.ts';
export { type Findings, loggedFindings, MAX_SUBJECTS, type StandingFinding, StandingFindings } from './findings.ts';
export { findingsOfFirst, firstFindings } from './first-findings.ts';
export { Histogram } from './histogram.ts';
export { systemLookup } from './host-lookup.ts';
export { IdTable } from './id-table.ts';
export { javaHashUtf8, javaStringHash } from './java-hash.ts';
export { FieldError } from './json/field-error.ts';
export {
  readBoolean,
  readInt32,
  readInteger,
  readIntegerMap,
  readList,
  readObject,
  readStringMap,
  readTable,
  readText,
  toInteger,
} from './json/fields.ts';
export { type Kept, keptOf, unknownFields, withKept } from './json/kept.ts';
export {
  isJsonObject,
  type JsonObject,
  type JsonValue,
  lineAt,
  type ParseJsonOptions,
  parseJson,
} from './json/parse.ts';
export {
  type PrettyBean,
  type PrettyDocument,
  PrettyTable,
  type PrettyValue,
  prettyDocument,
  prettyJson,
} from './json/pretty.ts';
export { toJson, toJsonBytes } from './json/write.ts';
export { loadKoffi } from './koffi.ts';
export { GROUP_STATES, type GroupState, type Lag, NOT_READ_MS, oldestMs, totalLag, worstState } from './lag.ts';
export { isFarSlower, Latencies } from './latencies.ts';
export { everyLive } from './live-interval.ts';
export { CollectingLogger, guardedLogger, type Logger, loggerOf, silentLogger, warningLogger } from './logger.ts';
export { loopShare, spareTime } from './loop-share.ts';
export { mark } from './marks.ts';
export { hardMemoryLimit, heapLimit, memoryLimit } from './memory-limit.ts';
export { addressServerUrl, lookupOf, type NameServerLookup, splitEntries } from './name-server-entry.ts';
export { editDistance, nearestName } from './nearest.ts';
export { type PhysicalOffset, physicalOffset, type QueueOffset, queueOffset } from './offsets.ts';
export { openFileLimit } from './open-file-limit.ts';
export { overlapping } from './overlapping.ts';
export { setOwn } from './own-property.ts';
export { ownText } from './own-text.ts';
export { type Random, SeededRandom, systemRandom } from './random.ts';
export { RateLimitedWarning } from './rate-limited-warning.ts';
export {
  keptFindings,
  onlyLogging,
  ownerReporters,
  type Reporters,
  reportersOf,
  type ServerReporters,
  type SharedReporters,
  serverReporters,
} from './reporters.ts';
export { Rounds } from './rounds.ts';
export { withRunbook } from './runbooks.ts';
export { SharedRun, WorkQueue } from './runs.ts';
export { firstReached, firstReachedAsync } from './search.ts';
export { shellWord } from './shell-word.ts';
export { SlabPool } from './slab-pool.ts';
export { decodeText, encodingOfMark, MARK_BYTES } from './text-encoding.ts';
export { textHash } from './text-hash.ts';
export { InTurns, TimeSlice } from './time-slice.ts';
export * from './units.ts';
export { BUILD, type Build, buildText } from './version.ts';
export { endsWithin, nextTurn, pause, promised, Waiter, waitFor, within } from './wait.ts';
