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
  /** The unconsumed messages that the group would skip. */
  readonly skipped: number;
  /** The messages that it has finished, and would get again. */
  readonly repeated: number;
  /** The messages of the queue from `to` on. Retries are not among them. */
  readonly lagAfter: number;
  /** This is set if not every message behind these counts was examined. */
  readonly isEstimate?: true;
  /** A broker tells this with its first queue. RocketMQ doesn't. */
  readonly retries?: StayingRetries | undefined;
}

/** The retries of a topic that a reset leaves in place on one broker. */
export interface StayingRetries {
  readonly count: number;
  /** The reset delivers the messages of this many again, and perhaps those of some more. */
  readonly twice: number;
  readonly perhapsTwice: number;
  /** It is false while the broker still counts them. */
  readonly isKnown: boolean;
  /** The retries of a group that pulls are those of all its topics. */
  readonly isPulled: boolean;
  /** The retry topics of pops that have retries for the next consumer. */
  readonly retryTopics: readonly string[];
}
