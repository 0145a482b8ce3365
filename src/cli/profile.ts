// Runs `gantry profile`: asks the watchdog threads of the servers on this machine for a stack and a CPU profile.

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { Profiler } from 'node:inspector';
import { connect } from 'node:net';
import { basename, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { durationText, errorText, percentText } from '../common/index.ts';
import { isAlive, makeDirectorySync } from '../io/index.ts';
import {
  type Examination,
  MAX_PROFILE_SECONDS,
  pidsWithSockets,
  socketFolder,
  socketOf,
  threadStates,
} from '../server/health/shared.ts';
import { CommandFailure, ExitCode, paint, print, printJson, safeText, usage } from '../server/terminal/index.ts';

export interface ProfileOptions {
  seconds: number;
  out: string;
  json?: boolean;
}

interface Result extends Partial<Omit<Examination, 'profile'>> {
  readonly pid: number;
  readonly busiest?: ReadonlyArray<{ name: string; share: number }>;
  readonly file?: string;
  readonly error?: string;
}

/** A server gets this much time beyond the length of the profile. */
const SLACK_MS = 15_000;
const MAX_FUNCTIONS = 10;

export async function profile(given: readonly number[], options: ProfileOptions): Promise<number> {
  if (options.seconds > MAX_PROFILE_SECONDS) usage(`--duration: the most is ${MAX_PROFILE_SECONDS}s`);
  const pids = given.length > 0 ? given : pidsWithSockets().filter(isAlive);
  if (pids.length === 0) {
    throw new CommandFailure(`no server has a socket in ${socketFolder()}; run this on its machine, with its TMPDIR`);
  }
  if (!options.json) process.stderr.write(`gantry: profiling for ${options.seconds} s\n`);
  const failure = (pid: number, error: unknown): Result => ({
    pid,
    error: errorText(error),
    threads: threadStates(pid),
  });
  const results = await Promise.all(pids.map((pid) => examine(pid, options).catch((error) => failure(pid, error))));
  if (options.json) printJson(results);
  else print(results.map(resultText).join('\n\n'));
  return results.some(({ error }) => error !== undefined) ? ExitCode.FAILED : ExitCode.OK;
}

async function examine(pid: number, { out, seconds }: ProfileOptions): Promise<Result> {
  const state = threadStates(pid)[0]?.state;
  if (state?.startsWith('stopped')) throw new CommandFailure(`it is ${state}, so it cannot answer`);
  const socket = connect(socketOf(pid));
  socket.setTimeout(1000 * seconds + SLACK_MS, () => socket.destroy(new CommandFailure('it does not answer')));
  await once(socket, 'connect');
  socket.write(String(seconds));
  const { profile, ...found } = (await json(socket)) as Examination;
  if (profile === undefined) return { pid, ...found };
  const file = join(out, `gantry-${pid}-${Date.now()}.cpuprofile`);
  makeDirectorySync(out);
  writeFileSync(file, JSON.stringify(profile), { flag: 'wx' });
  return { pid, ...found, busiest: busiestIn(profile), file };
}

/** Returns the functions in whose own code the most samples lie. */
function busiestIn({ nodes }: Profiler.Profile): NonNullable<Result['busiest']> {
  const hits = new Map<string, number>();
  for (const { callFrame, hitCount = 0 } of nodes) {
    const place = callFrame.url && ` (${basename(callFrame.url)}:${callFrame.lineNumber + 1})`;
    const name = `${callFrame.functionName || '(anonymous)'}${place}`;
    if (hitCount > 0) hits.set(name, hitCount + (hits.get(name) ?? 0));
  }
  const total = [...hits.values()].reduce((sum, count) => sum + count, 0);
  const sorted = [...hits].sort((a, b) => b[1] - a[1]).slice(0, MAX_FUNCTIONS);
  return sorted.map(([name, count]) => ({ name, share: count / total }));
}

function resultText({ busiest = [], error, file, name, pid, stack, stalledMs, threads = [] }: Result): string {
  const section = (title: string, lines: readonly string[]): string[] =>
    lines.length === 0 ? [] : [`${title}:`, ...lines.map((line) => `  ${safeText(line)}`)];
  const state = error ?? (stalledMs ? `its event loop has been blocked for ${durationText(stalledMs)}` : 'running');
  const frames = stack ?? (error ? [] : ['unknown: the main thread is in a system call, a GC or other native code']);
  // Idle threads sleep, and would hide the one that matters.
  const awake = threads.filter((thread, at) => at === 0 || !/^(sleeping|stopped)/.test(thread.state));
  return [
    paint('bold', safeText(`process ${pid}${name === undefined ? '' : `, ${name}`}: ${state}`)),
    ...section('stack', stack?.length === 0 ? ['the event loop waits for work'] : frames),
    ...section(
      'main thread, and others that are awake',
      awake.map((thread) => `${thread.name}: ${thread.state}`),
    ),
    ...section(
      'CPU time',
      busiest.map((one) => `${percentText(one.share).padStart(4)}  ${one.name}`),
    ),
    ...section('profile, for Chrome DevTools or speedscope', file === undefined ? [] : [file]),
  ].join('\n');
}
