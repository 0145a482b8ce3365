// A copy lane and its thread share a ring of jobs, and three 32-bit words:
//
//   0 ASKED      counts the jobs that the loop has handed over, or is -1 to end the thread, which sleeps until it changes
//   1 DONE       counts the jobs that the thread has finished
//   2 NOTIFIED   1 while a message to the loop is under way. One message serves all jobs that end before it is read
//
// A job is one write, as a row of doubles. One that FOLLOWS another is skipped if that one was short.

export const RingWord = { ASKED: 0, DONE: 1, NOTIFIED: 2 } as const;
export const JobField = { DESCRIPTOR: 0, ADDRESS: 1, POSITION: 2, LENGTH: 3, FOLLOWS: 4, RESULT: 5 } as const;

/** A power of two, so that the counters can wrap around. */
export const MAX_JOBS = 16;
const JOB_FIELDS = JobField.RESULT + 1;

export interface Ring {
  readonly words: Int32Array;
  readonly jobs: Float64Array;
}

export function createRing(): Ring {
  return {
    words: new Int32Array(new SharedArrayBuffer(12)),
    jobs: new Float64Array(new SharedArrayBuffer(8 * MAX_JOBS * JOB_FIELDS)),
  };
}

export function nextCount(count: number): number {
  return (count + 1) & 0x3fff_ffff;
}

/** Returns the index in `jobs` of the job that follows `count` others. */
export function jobAt(count: number): number {
  return (count % MAX_JOBS) * JOB_FIELDS;
}
