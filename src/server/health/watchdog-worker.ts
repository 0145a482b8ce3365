// This is the thread of watchdog.ts. It keeps running while the event loop is stuck: it logs the stack of a stall, and
// answers `gantry profile`. It reaches the main thread through V8's inspector inside the process, which opens no port.

import { chmodSync, rmSync, writeSync } from 'node:fs';
import type { Session } from 'node:inspector/promises';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { parentPort, workerData } from 'node:worker_threads';
import {
  BEAT_MS,
  type Examination,
  MAX_PROFILE_SECONDS,
  STALL_MS,
  socketOf,
  threadStates,
  type WatchdogData,
  Word,
} from './shared.ts';

/** The main thread answers between two steps of JavaScript, so it can't answer during a system call or a GC. */
const ANSWER_MS = 1000;
/** To start or stop a profile, V8 goes through all compiled code. */
const PROFILER_MS = 10_000;
/** Stalls that follow each other more closely than this get only one stack. */
const QUIET_MS = 10_000;
/** A stall is logged after 1, 7 and 49 s, and so on. The third stack comes shortly before a supervisor gives up. */
const LOG_FACTOR = 7;
/** V8 runs this on top of the interrupted code, so the error has that code's stack. */
const STACK = `{
  const limit = Error.stackTraceLimit;
  Error.stackTraceLimit = 24;
  try { new Error().stack } finally { Error.stackTraceLimit = limit }
}`;

const { format, name, words } = workerData as WatchdogData;
let seenBeat = 0;
let seenAt = 0;
let stalledMs = 0;
let logAtMs = STALL_MS;
let loggedAt = -QUIET_MS;
/** Requests for a stack share one, so that they don't pile up while the main thread can't answer. */
let asking: Promise<string[] | undefined> | undefined;

async function inSession<T>(work: (session: Session) => Promise<T>): Promise<T> {
  const session = new (await import('node:inspector/promises')).Session();
  session.connectToMainThread();
  return work(session).finally(() => session.disconnect());
}

function stack(): Promise<string[] | undefined> {
  asking ??= inSession(async (session) => {
    const { result } = await session.post('Runtime.evaluate', { expression: STACK });
    // The first two lines are the error's name and the expression above.
    const frames = String(result.value).split('\n').slice(2);
    return frames.map((frame) => frame.replace(/^\s*at /, '').replace(/file:\S*\//, ''));
  })
    .catch(() => undefined)
    .finally(() => {
      asking = undefined;
    });
  return Promise.race([asking, delay(ANSWER_MS, undefined)]);
}

async function logStall(): Promise<void> {
  const since = `since ${new Date(seenAt).toISOString()}, for ${stalledMs / 1000} s`;
  const [main] = threadStates(process.pid);
  const frames = await stack();
  const place = frames?.length ? `Stack: ${frames.join(' < ')}` : 'It is in a system call, a GC or other native code.';
  const msg = `The event loop has been blocked ${since}.${main ? ` Its thread is ${main.state}.` : ''} ${place}`;
  const lines = {
    member: msg,
    text: `[${new Date().toISOString()}] WARN: ${msg}`,
    json: JSON.stringify({ level: 40, time: Date.now(), pid: process.pid, hostname: hostname(), msg }),
  };
  if (format !== 'none') writeSync(format === 'member' ? 1 : 2, `${lines[format]}\n`);
}

// This counts ticks, and not time, so a pause of the whole process is no stall of the event loop.
setInterval(() => {
  Atomics.add(words, Word.THREAD, 1);
  const beat = Atomics.load(words, Word.LOOP);
  // The beats begin when the server has started. A recovery may block the event loop for long.
  if (beat !== seenBeat || beat === 0) [seenBeat, seenAt, stalledMs, logAtMs] = [beat, Date.now(), 0, STALL_MS];
  else stalledMs += BEAT_MS;
  if (stalledMs < logAtMs || performance.now() - loggedAt < (logAtMs === STALL_MS ? QUIET_MS : 0)) return;
  while (logAtMs <= stalledMs) logAtMs *= LOG_FACTOR;
  loggedAt = performance.now();
  // A log that can't be written is no reason to end this thread.
  logStall().catch(() => {});
}, BEAT_MS);

async function examine(seconds: number): Promise<Examination> {
  const threads = threadStates(process.pid);
  const state = { name, stalledMs: stalledMs < STALL_MS ? 0 : stalledMs, threads, stack: await stack() };
  if (state.stack === undefined) return { ...state, profile: undefined };
  const recording = inSession(async (session) => {
    await session.post('Profiler.enable');
    await session.post('Profiler.start');
    if (state.stalledMs > 0) {
      // The profiler does not know a loop that was optimized while it ran, and would blame its caller. Switching coverage
      // on makes V8 compile the loop again.
      await session.post('Profiler.startPreciseCoverage');
      await session.post('Profiler.stopPreciseCoverage');
    }
    await delay(1000 * seconds);
    return (await session.post('Profiler.stop')).profile;
  });
  return { ...state, profile: await Promise.race([recording, delay(1000 * seconds + PROFILER_MS, undefined)]) };
}

// A request is the number of seconds, and the answer is JSON.
const path = socketOf(process.pid);
const server = createServer((socket) => {
  socket.on('error', () => {});
  socket.once('data', (request) => {
    const seconds = Math.min(Number(request.toString()) || 0, MAX_PROFILE_SECONDS);
    examine(seconds).then(
      (answer) => socket.end(JSON.stringify(answer)),
      () => socket.destroy(),
    );
  });
});
const tell = (error: unknown): void => parentPort!.postMessage(String(error));
try {
  if (process.platform !== 'win32') rmSync(path, { force: true });
  server.on('error', tell).listen(path);
  if (process.platform !== 'win32' && server.listening) chmodSync(path, 0o600);
} catch (error) {
  server.close();
  tell(error);
}
