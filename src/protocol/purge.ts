// The bodies of GANTRY_PREVIEW_PURGE and GANTRY_PURGE_TOPIC. A purge takes its preview as its order, so it removes no
// message that has arrived in between.

/** A purge removes the offsets [from, to) of a queue. */
export interface PurgedRange {
  readonly queueId: number;
  readonly from: number;
  readonly to: number;
  /** The store time of the last of these messages. It shows whether the offsets still name the same messages. */
  readonly lastMs: number;
}

export interface PurgeOrder {
  /** Delayed messages and retries from before this time are dropped. It is on the broker's clock. */
  readonly beforeMs: number;
  readonly queues: readonly PurgedRange[];
}

/** The two counts can be too high, because they include messages that are cancelled already. */
export interface PurgePreview extends PurgeOrder {
  readonly delayed: number;
  readonly retries: number;
}

export interface PurgeResult {
  readonly messages: number;
  /** Gantry 0.12.0 still delivers so many retries of purged messages. Later releases answer 0. */
  readonly retriesLeft: number;
}
