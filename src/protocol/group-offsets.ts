// What brokers and operations both say about the offsets of a group.

export const BROADCAST_SUFFIX = '@broadcast';
/** This field of QUERY_CONSUMER_OFFSET asks how many ms ago the group began. The answer uses the same field. */
export const BEGAN_MS_AGO = 'gantryBeganMsAgo';

/** What a reset would do in one queue. GANTRY_PREVIEW_RESET answers with a list of these. */
export interface QueueReset {
  readonly brokerName: string;
  readonly queueId: number;
  readonly hasOffset: boolean;
  readonly from: number;
  readonly to: number;
  /** The messages that the group is owed now, and would not get. */
  readonly skipped: number;
  /** The messages that it has finished, and would get again. */
  readonly repeated: number;
  readonly lagAfter: number;
}
