// Runs commands that need no input and no signal. Loading the program takes longer than most commands, so a test file
// spawns it only for its first one. The others are called in a helper process that stays loaded. The test's own process
// would not do, since a command uses the environment, the working directory and the standard streams.

import { type ChildProcess, execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

export const PROGRAM: string = fileURLToPath(new URL('../../lib/gantry.js', import.meta.url));
const HOST = fileURLToPath(new URL('command-host.test.support.js', import.meta.url));
/** Node, the loader of libraries, and RocksDB's binding read these only once in a process. */
const READ_AT_START = /^(NODE_|LD_|UV_|GANTRY_ROCKSDB)/;
/** A helper ends after this long without a command, or with its parent. That need not be a program of node:test. */
const MAX_IDLE_MS = 10_000;

export interface Command {
  readonly args: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  readonly cwd: string;
}

export interface Outcome {
  /** The exit code, or the signal that has ended the process. */
  code: number | string;
  stdout: string;
  stderr: string;
}

const idle = new Map<ChildProcess, NodeJS.Timeout>();
let hasSpawned = false;

export function runCommand(
  args: readonly string[],
  env: NodeJS.ProcessEnv = {},
  cwd: string = process.cwd(),
): Promise<Outcome> {
  const run = hasSpawned && !Object.keys(env).some((name) => READ_AT_START.test(name)) ? call : spawn;
  hasSpawned = true;
  return run({ args, env, cwd });
}

function spawn({ args, env, cwd }: Command): Promise<Outcome> {
  return new Promise((resolve) => {
    execFile(process.execPath, [PROGRAM, ...args], { env, cwd, maxBuffer: 2 ** 28 }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? error?.signal ?? 0, stdout, stderr }),
    ).stdin!.end();
  });
}

async function call(command: Command): Promise<Outcome> {
  const [host = startHost()] = idle.keys();
  clearTimeout(idle.get(host));
  idle.delete(host);
  host.ref();
  host.send(command);
  const [outcome] = await once(host, 'message');
  host.unref();
  idle.set(host, setTimeout(() => idle.delete(host) && host.kill('SIGKILL'), MAX_IDLE_MS).unref());
  return outcome;
}

function startHost(): ChildProcess {
  const host = fork(HOST, { env: {}, execArgv: [], stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
  host.channel!.unref();
  return host.on('exit', (code, signal) => {
    if (idle.delete(host) || host.killed) return;
    host.emit('error', new Error(`a command has ended its process with ${signal ?? code}`));
  });
}
