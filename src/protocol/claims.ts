// Defines what a Gantry broker adds to its answer to QUERY_TOPIC_CONSUME_BY_WHO if the request has `gantryClaims`.

/**
 * Who waits for messages: a group, the first group of a topic that has none yet, the replay of a group's dead letters,
 * or the topic's own retention time.
 */
export type ClaimKind = 'group' | 'topic' | 'dead-letters' | 'keep';

/** One claim on all queues of a topic at one broker. */
export interface TopicClaim {
  readonly kind: ClaimKind;
  /** It is empty for the kinds `topic` and `keep`. */
  readonly group: string;
  readonly count: number;
  /** So many of them were stored before the request's `gantryBeforeMs`. Without that field, it is all of them. */
  readonly earlier: number;
  /** How a group reads the topic, if the broker knows. */
  readonly mode?: string | undefined;
  readonly filters?: ReadonlyArray<{ readonly expressionType: string; readonly subString: string }>;
}
