// Retention notes some positions of a queue as the offsets of groups that don't exist. So they are saved only after the
// log that they describe, copied to the replicas, and removed with their topic, like any other offset.

/** The topic ended here when its last group left it. The messages before this are given up, but can still be read. */
export const RELEASED_MARK = 'CID_RMQ_SYS_GANTRY_RELEASED';
/** The messages before this are hidden, because Gantry 0.12.0 has copied those that still waited to the queue's end. */
export const COPIED_MARK = 'CID_RMQ_SYS_GANTRY_COPIED';
/** The messages before this are hidden, because an operator has purged them. */
export const PURGED_MARK = 'CID_RMQ_SYS_GANTRY_PURGED';

export const HIDING_MARKS: readonly string[] = [COPIED_MARK, PURGED_MARK];
export const MARKS: readonly string[] = [RELEASED_MARK, ...HIDING_MARKS];
