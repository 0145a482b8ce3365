// Defines how retention announces the removal of a file, and how others can prevent it.

/** The messages of one queue with the queue offsets [from, to) go with a file. */
export interface QueueMove {
  readonly topic: string;
  readonly queueId: number;
  /** The queue's minimum before and after. */
  readonly from: number;
  readonly to: number;
}

/** The CommitLog file with the physical offsets [start, end) is about to be removed. */
export interface Removal {
  readonly start: number;
  readonly end: number;
  /** The disk is so full that the file goes although it is not expired, or although somebody needs it. */
  readonly forced: boolean;
  /** If the file is not removed yet but soon will be, this says when ("in 5 h"). Nothing is counted then. */
  readonly soon?: string;
  /** Names the messages for people, if they go for another reason than the removal of a file from the disk. */
  readonly what?: string;
  /** These queues will begin later. */
  readonly moves: readonly QueueMove[];
}

/**
 * A floor keeps files in the log for other reasons than consumers. Replicas, timers, delays and half messages have one.
 */
export interface RetentionFloor {
  /** Completes the sentence "... are still needed by". */
  readonly name: string;
  /** Called before `needed` for the same file, for work that takes long and must not block. It must not reject. */
  prepare?(file: Pick<Removal, 'start' | 'end' | 'forced'>): Promise<void>;
  /** Tells how many of the messages are still needed; 0 lets the file go. A replica counts bytes. It must not throw. */
  needed(removal: Removal): number;
}

/** Called just before each removal, forced or not, and now and then for one that is due soon. It must not throw. */
export type RemovalListener = (removal: Removal) => void;

/** Counts what retention has done since the start. */
export interface RetentionCounts {
  /** These count the removed CommitLog files, and those among them that were not expired or still needed. */
  files: number;
  forcedFiles: number;
  queueFiles: number;
  indexFiles: number;
  /** How much each floor, by its name, has lost because the disk was full. */
  readonly lost: Map<string, number>;
}
