// A lane and its thread share four 32-bit words, the position of a write as a double, and the bytes of that write.
//
//   0 REQUEST     the number of the last request, or -1 to end the thread. The thread sleeps until it changes
//   1 DESCRIPTOR  the file descriptor of that request
//   2 STATE       how far a sync has come. If the thread dies, this shows whether the sync may be tried again
//   3 LENGTH      the number of bytes to write, or 0 for a sync

export const LaneWord = { REQUEST: 0, DESCRIPTOR: 1, STATE: 2, LENGTH: 3 } as const;
export const LANE_WORDS = 4;
export const POSITION_AT = 16;
export const BYTES_AT = 24;
/** A longer write takes several requests. */
export const MAX_WRITE_BYTES: number = 1024 * 1024;

export const LaneState = { WAITING: 0, SYNCING: 1, SYNCED: 2, FAILED: 3 } as const;
