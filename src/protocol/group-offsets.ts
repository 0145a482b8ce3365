// What brokers and operations both say about the offsets of a group.

export const BROADCAST_SUFFIX = '@broadcast';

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
