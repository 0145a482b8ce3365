// Encodes and decodes the timer's progress as the brokers of a group exchange it. The format is that of the first seven
// numbers of config/timercheck.

import { GantryError, peekI64, viewOf, writeI64 } from '../../../common/index.ts';
import type { TimerState } from './timer-state.ts';

const READ_TIME_AT = 0;
const LOG_END_AT = 8;
const QUEUE_OFFSET_AT = 16;
const MASTER_OFFSET_AT = 24;
const VERSION_AT = 32;
const FILE_BYTES = 4096;

export interface PeerProgress {
  readonly readMs: number;
  readonly queueOffset: number;
  readonly version: { stateVersion: number; timestamp: number; counter: number };
}

export function encodeProgress(state: TimerState): Uint8Array {
  const bytes = state.checkpoint.encode();
  const view = viewOf(bytes);
  // A master reports only the timer progress that is on its disk. A slave delivers nothing, so it reports its position
  // in memory. A slave that has acted as master may still hold messages that it has moved to a later slot, which its
  // returning master must not skip.
  writeI64(view, READ_TIME_AT, state.progress.doneMs(state.progress.follows ? 'appended' : 'saved'));
  writeI64(
    view,
    MASTER_OFFSET_AT,
    state.progress.follows ? state.progress.queueOffset : state.checkpoint.lastTimerQueueOffset,
  );
  return bytes;
}

/**
 * Encodes the timer's current progress, including what is not saved yet. A slave may adopt this progress only after it
 * has replicated the log up to the log's current end.
 */
export function encodeLiveProgress(state: TimerState, isRecovering: boolean): Uint8Array {
  const bytes = encodeProgress(state);
  if (state.progress.follows || isRecovering) return bytes;
  writeI64(viewOf(bytes), READ_TIME_AT, state.progress.doneMs('appended'));
  writeI64(viewOf(bytes), MASTER_OFFSET_AT, state.progress.queueOffset);
  return bytes;
}

/** Returns the content of config/timercheck that makes a store without a timer log resume from the given progress. */
export function checkpointOfProgress(progress: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(FILE_BYTES);
  const view = viewOf(bytes);
  bytes.set(progress);
  writeI64(view, LOG_END_AT, 0);
  writeI64(view, QUEUE_OFFSET_AT, peekI64(view, MASTER_OFFSET_AT));
  return bytes;
}

/** @throws GantryError RESPONSE if the bytes are not a valid checkpoint. */
export function decodeProgress(bytes: Uint8Array): PeerProgress {
  const field = (at: number): number => {
    const value = at + 8 <= bytes.length ? peekI64(viewOf(bytes), at) : -1;
    if (Number.isSafeInteger(value) && value >= 0) return value;
    throw new GantryError(
      'RESPONSE',
      `the timer checkpoint of ${bytes.length} bytes has no valid number at byte ${at}`,
    );
  };
  return {
    readMs: field(READ_TIME_AT),
    queueOffset: field(MASTER_OFFSET_AT),
    version: { stateVersion: field(VERSION_AT), timestamp: field(VERSION_AT + 8), counter: field(VERSION_AT + 16) },
  };
}
