// The request and the result of a read.

import type { GantryError, QueueOffset } from '../../common/index.ts';

/** RocketMQ: GetMessageStatus. */
export const GetMessageStatus = {
  FOUND: 0,
  NO_MATCHED_MESSAGE: 1,
  MESSAGE_WAS_REMOVING: 2,
  OFFSET_FOUND_NULL: 3,
  OFFSET_OVERFLOW_BADLY: 4,
  OFFSET_OVERFLOW_ONE: 5,
  OFFSET_TOO_SMALL: 6,
  NO_MATCHED_LOGIC_QUEUE: 7,
  NO_MESSAGE_IN_QUEUE: 8,
  OFFSET_RESET: 9,
} as const;
export type GetMessageStatus = (typeof GetMessageStatus)[keyof typeof GetMessageStatus];

const NAMES = Object.keys(GetMessageStatus) as Array<keyof typeof GetMessageStatus>;
/** RocketMQ's name of a status, which is also the remark of a pull's answer. */
export function getStatusName(status: GetMessageStatus): string {
  return NAMES[status]!;
}

/** A filter that looks at the record itself. */
export interface RecordFilter {
  /**
   * Judges by the filter bits `bytes[at, at + length)` of a message's extended unit. False: the message surely does not match.
   */
  mayMatch(storeTimestamp: number, bytes: Uint8Array, at: number, length: number): boolean;
  /** Whether a record with the properties `bytes[start, end)` matches. */
  matches(bytes: Uint8Array, start: number, end: number): boolean;
}

/** A filter by tag. With `record`, that filter must match, too. */
export interface TagFilter {
  /** True: everything matches. */
  readonly all: boolean;
  /** Java string hashes of the wanted tags. */
  readonly codes: ReadonlySet<number>;
  readonly record?: RecordFilter | undefined;
}

/** The request of a pull. */
export interface GetRequest {
  topic: string;
  queueId: number;
  /** Queue offset to begin at. */
  offset: number;
  maxMessages: number;
  maxBytes: number;
  filter: TagFilter;
}

/** A store of records outside the CommitLog. */
export interface RecordsElsewhere {
  /** See `MessageStore.copyRecords`. */
  copyRecords(result: GetResult, target: Uint8Array, at: number, ready: (error?: GantryError) => void): boolean;
}

/** A pull returns at most so many records. */
const MAX_SELECTED = 256;

/**
 * The records of one pull. `MessageStore.select` notes where they lie, and `MessageStore.copyRecords` copies them into the
 * answer. Callers keep one object and use it again.
 */
export class GetResult {
  status: GetMessageStatus = GetMessageStatus.NO_MATCHED_LOGIC_QUEUE;
  nextBeginOffset: QueueOffset = 0 as QueueOffset;
  minOffset: QueueOffset = 0 as QueueOffset;
  maxOffset: QueueOffset = 0 as QueueOffset;
  /** Number of records in `positions` and `sizes`. */
  count = 0;
  /** Number of messages beyond one for each record. Records of batch queues hold several. */
  batched = 0;
  /** Physical offsets. */
  readonly positions: Float64Array = new Float64Array(MAX_SELECTED);
  /** Queue offsets; for a batch record that of its first message. */
  readonly queueOffsets: Float64Array = new Float64Array(MAX_SELECTED);
  /** @deprecated This is the former name of `queueOffsets`. */
  readonly ordinals: Float64Array = this.queueOffsets;
  readonly sizes: Int32Array = new Int32Array(MAX_SELECTED);
  /** Sum of the sizes. */
  totalBytes = 0;
  suggestPullingFromSlave = false;
  /** Physical offset of the first unit that was looked at; -1 if there was none. */
  firstPosition = -1;
  /** With `coldDataFlowControlEnable`: how many of `totalBytes` are old. RocketMQ: coldDataSum. */
  coldBytes = 0;
  /** Progress of `copyRecords`, which may be called again: copied records, and copied bytes of the next one. */
  copied = 0;
  copiedPart = 0;
  /** The plain queue that was read; undefined for a batch queue. */
  topic: string | undefined = undefined;
  queueId = 0;
  /** Where the records lie; undefined: in the CommitLog. */
  elsewhere: RecordsElsewhere | undefined = undefined;
  /** Generation of the files of `elsewhere` that `positions` refer to. */
  generation = 0;
}
