// Watches the event loop of a server process, with the help of a thread (watchdog-worker.ts). Only the commands that run
// servers use it, so a program that embeds a broker gets no such thread.
//
// The warning about a stalled event loop includes the stack of the code that was running. A watchdog thread, which
// takes about 11 MB, captures that stack. The same thread answers `gantry profile`, on the socket `gantry-PID.sock` in
// `TMPDIR`. The watchdog is not active during startup, and cannot capture a stack during a system call or a garbage
// collection.

import { rmSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { type Clock, countOf, durationText, errorText, type Logger, timeText } from '../../common/index.ts';
import { isAlive } from '../../io/index.ts';
import { BEAT_MS, pidsWithSockets, STALL_MS, socketOf, type WatchdogData, Word } from './shared.ts';
import { StallLog } from './stall-log.ts';

/** Starts the thread. Call the returned function once the server has started: stalls are logged from then on. */
export function startWatchdog(data: Omit<WatchdogData, 'words'>, clock: Clock, logger: Logger): () => void {
  const words = new Int32Array(new SharedArrayBuffer(8));
  const failed = (error: unknown): void =>
    logger.warn(`"gantry profile" cannot reach this process: ${errorText(error)}`);
  try {
    const worker = new Worker(new URL('./watchdog-worker.js', import.meta.url), {
      workerData: { ...data, words },
      name: 'gantry-watchdog',
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb: 1 },
    });
    worker.on('message', failed).on('error', failed).unref();
  } catch (error) {
    failed(error);
  }
  process.on('exit', removeSockets);
  return () => watchLoop(words, clock, logger);
}

/** Removes the socket of this process, and those that killed processes have left. */
function removeSockets(): void {
  try {
    rmSync(socketOf(process.pid), { force: true });
    for (const pid of pidsWithSockets()) if (!isAlive(pid)) rmSync(socketOf(pid));
  } catch {
    // A socket that stays does no harm.
  }
}

/** Beats for the thread, and logs each gap between two beats with what the process did meanwhile. */
export function watchLoop(words: Int32Array, clock: Clock, logger: Logger): void {
  const blocks = new StallLog('event loop stall', clock, logger);
  const pauses = new StallLog('process pause', clock, logger);
  const look = () => ({ at: clock.monotonic(), ticks: Atomics.load(words, Word.THREAD), ...process.resourceUsage() });
  let before = look();
  Atomics.add(words, Word.LOOP, 1);
  clock.every(BEAT_MS, () => {
    Atomics.add(words, Word.LOOP, 1);
    const now = look();
    const ms = now.at - before.at - BEAT_MS;
    if (ms >= STALL_MS) {
      const sinceMs = Math.round(clock.now() - ms);
      const cpuMs = (now.userCPUTime + now.systemCPUTime - before.userCPUTime - before.systemCPUTime) / 1000;
      const faults = countOf(now.majorPageFault - before.majorPageFault, 'major page fault');
      const facts = `for ${durationText(ms)} from ${timeText(sinceMs)}, with ${durationText(cpuMs)} of CPU time and ${faults}.`;
      // If the thread has missed most of its ticks too, the cause lies outside of the process.
      if (now.ticks > 0 && (now.ticks - before.ticks - 2) * BEAT_MS < ms / 4) {
        const causes =
          'No thread ran: it was stopped by a signal, or its machine was suspended, swapping or out of CPU.';
        pauses.note({ sinceMs, ms }, `The whole process was paused ${facts} ${causes}`);
      } else blocks.note({ sinceMs, ms }, `The event loop was blocked ${facts}`);
    }
    blocks.tick();
    pauses.tick();
    before = now;
  });
}
