// Defines what the parts of a broker tell about the old log that they need, so that one place can weigh all copies
// against the space that they free (operate/retention/backlogs.ts).

/** Messages of one owner that wait in the log, and keep retention from removing the files from the first one on. */
export interface Holding {
  readonly kind: 'group' | 'topic' | 'dead-letters' | 'timers' | 'transactions';
  /** The topic of the first message, as its producer has named it. */
  readonly topic: string;
  /** The consumer group, or the producer group of a transaction. It is empty for the other kinds. */
  readonly group: string;
  readonly count: number;
  /** The physical offset of the first message. */
  readonly position: number;
  /** The store time of the first message, or -1 if it can't be read. */
  readonly sinceMs: number;
}

export interface LogHolder extends Holding {
  /**
   * Returns how many bytes `copyOut(end)` would write, or Infinity if the messages cannot be copied now. It may stop
   * counting above `maxBytes`.
   */
  bytesToCopy(end: number, maxBytes: number): Promise<number>;
  /**
   * Stores messages again at the end of the log, until this holder needs nothing below the physical offset `end`. An
   * original is released only after its copy is durable, so a crash may repeat a message, but loses none. It is called
   * only on a master, and never twice at once. It ends early if the broker stops being one.
   */
  copyOut(end: number): Promise<void>;
}
