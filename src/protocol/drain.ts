// What a broker has yet to deliver. Drains and the moves of topics wait for it.

export interface Remainder {
  readonly kind: 'group' | 'topic' | 'pops' | 'delayed' | 'timers' | 'transactions';
  /** The name of the group or the topic. For the other kinds it is the kind. */
  readonly name: string;
  readonly count: number;
  /** Says what these messages are waiting for. */
  readonly text: string;
  /** True if these messages will not go away with time, as far as the broker can tell. */
  readonly isStuck: boolean;
  /** The messages remain at least until this time, in ms since 1970. */
  readonly untilMs?: number;
}

export interface DrainState {
  readonly brokerName: string;
  readonly address: string;
  readonly isMaster: boolean;
  readonly isDraining: boolean;
  /** How much longer sends are accepted. It is undefined unless the broker is being drained. */
  readonly closesInMs: number | undefined;
  readonly remains: readonly Remainder[];
  /**
   * False if the log has changed while `remains` was made. A message may then have moved, as from the timer to its
   * topic, without being counted in either place.
   */
  readonly isSteady: boolean;
  /** The topics for which no other broker takes sends. They are listed only on request. */
  readonly onlyHere?: readonly string[];
}
