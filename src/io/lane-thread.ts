// Starts the thread of a lane.

import { SHARE_ENV, Worker } from 'node:worker_threads';

/** The thread's program is tiny, so it needs only a fraction of the usual heap. */
const RESOURCE_LIMITS = { maxOldGenerationSizeMb: 16, maxYoungGenerationSizeMb: 1, stackSizeMb: 1 };

export interface LaneListener<Message> {
  onMessage(message: Message): void;
  /** The thread has ended, for whatever reason, and no longer touches any memory. */
  onExit(cause: unknown): void;
}

/** The thread does not keep the process alive. A lane calls `ref` for as long as a call is under way. */
export function startLaneThread<Message>(
  script: URL,
  name: string,
  workerData: unknown,
  listener: LaneListener<Message>,
): Worker {
  const worker = new Worker(script, {
    workerData,
    name,
    execArgv: [],
    env: SHARE_ENV,
    trackUnmanagedFds: false,
    resourceLimits: RESOURCE_LIMITS,
  });
  let cause: unknown = 'it ended';
  worker.on('message', listener.onMessage);
  worker.on('error', (error) => {
    cause = error;
  });
  worker.on('exit', () => listener.onExit(cause));
  // This comes last, because a listener for messages undoes it.
  worker.unref();
  return worker;
}
