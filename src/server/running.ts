// Remembers what a start has opened, and closes it again in reverse order.

import { errorText, type Logger, unwind } from '../common/index.ts';
import { STOP_TICK_MS, type StopState, StopWatch } from './stop-watch.ts';
import { ExitCode } from './terminal/index.ts';

/** Returns why a server is not ready, or undefined if it is. */
export type ReadyCheck = () => Promise<string | undefined> | string | undefined;

export class Running {
  /** The process is ready when all of these pass. */
  readonly checks: ReadyCheck[] = [];
  /** Runs at SIGTERM, while all servers of the process still serve. */
  beforeStop: (() => Promise<void>) | undefined;
  /** Each step closes one thing. They run in reverse order. */
  readonly #steps = new AsyncDisposableStack();
  #progress: (() => StopState) | undefined;
  #ended = 0;

  /**
   * Adds a step. A step that may take long passes `progress`, so that the stop does not appear to have stalled. Only
   * the first `progress` is kept, since no process has two such steps.
   */
  push(step: () => Promise<void> | void, progress?: () => StopState): void {
    this.#steps.defer(() => Promise.try(step).finally(() => this.#ended++));
    this.#progress ??= progress;
  }

  /** Runs all steps, even if some fail, and then throws the first failure. */
  async undo(): Promise<void> {
    const failures = await unwind(this.#steps);
    if (failures.length > 0) throw failures[0];
  }

  async whyNotReady(): Promise<string | undefined> {
    const reasons = await Promise.all(this.checks.map(async (check) => check())).catch((error) => [errorText(error)]);
    return reasons.find((reason) => reason !== undefined);
  }

  get state(): StopState {
    const { moved, filesLeft } = this.#progress?.() ?? { moved: 0, filesLeft: 0 };
    return { moved: moved + this.#ended, filesLeft };
  }
}

/** Closes everything. If that stalls, the process ends. `onTick` is called a few times a second meanwhile. */
export async function stopInOrder(running: Running, logger: Logger, onTick?: () => void): Promise<void> {
  const watch = new StopWatch(() => running.state, logger);
  const timer = setInterval(() => {
    onTick?.();
    if (!watch.tick()) process.exit(ExitCode.FAILED);
  }, STOP_TICK_MS);
  try {
    await running.undo();
  } catch (error) {
    // The step that failed may have left something open. So the timer stays, to end the process if it hangs, but it
    // must not keep the process alive.
    timer.unref();
    throw error;
  }
  clearInterval(timer);
}

/** Call this once the servers of a process have started. */
export function tuneForServing(): void {
  // V8 may mistake the objects of open requests for long-lived ones. Collecting them then costs a seventh of the CPU
  // time, which this flag prevents. The flag is set after the start, because a changed flag makes Node compile its own
  // modules again.
  process.getBuiltinModule('node:v8').setFlagsFromString('--no-allocation-site-pretenuring');
}

/** Collects the steps that a stop must take. */
export type StopSteps = { push(step: () => Promise<void> | void): void; readonly checks?: ReadyCheck[] };
