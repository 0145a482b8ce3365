// A sync lane and its thread share three 32-bit words.
//
//   0 REQUEST     the number of the last request, or -1 to end the thread. The thread sleeps until it changes
//   1 DESCRIPTOR  the file descriptor of that request
//   2 STATE       how far the sync has come. If the thread dies, this shows whether the sync may be tried again

export const LaneWord = { REQUEST: 0, DESCRIPTOR: 1, STATE: 2 } as const;
export const LANE_WORDS = 3;

export const LaneState = { WAITING: 0, SYNCING: 1, SYNCED: 2, FAILED: 3 } as const;
