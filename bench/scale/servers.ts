// The processes of the scale benchmark, and what they cost. It reads /proc, so it needs Linux.

import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, fstatSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../test/interop/toolchain.ts';
import { until } from './peer.ts';
import type { LongestTurn } from './probe.ts';

export type Settings = Readonly<Record<string, string | number | boolean>>;

export interface Cost {
  readonly cpuMs: number;
  readonly writtenBytes: number;
  /** The most resident memory that the process has had since its start. */
  readonly peakBytes: number;
  readonly turn: LongestTurn;
}

const PROBE = new URL('./probe.js', import.meta.url).href;
const MS_PER_TICK = 10;

export class Server {
  readonly port: number;
  readonly #command: readonly string[];
  readonly #files: string;
  #child: ChildProcess | undefined;
  #counted = { cpuMs: 0, writtenBytes: 0 };

  /** Its settings and its log are in `folder`, under `name`. */
  constructor(command: readonly string[], folder: string, name: string, port: number, settings: Settings) {
    this.port = port;
    this.#command = command;
    this.#files = join(folder, name);
    const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`);
    writeFileSync(`${this.#files}.conf`, lines.join(''));
  }

  get isRunning(): boolean {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** Turns count from the end of the start, since no client waits for those before. */
  async start(): Promise<void> {
    const log = openSync(`${this.#files}.log`, 'a');
    const logged = fstatSync(log).size;
    const child = fork(join(ROOT, 'dist/lib/gantry.js'), [...this.#command, '-c', `${this.#files}.conf`], {
      execArgv: ['--import', PROBE],
      env: { ...process.env, GANTRY_BENCH_LAST: `${this.#files}.last` },
      stdio: ['ignore', log, log, 'ipc'],
    });
    closeSync(log);
    const kill = (): boolean => child.kill('SIGKILL');
    process.once('exit', kill);
    child.once('exit', () => process.off('exit', kill));
    this.#child = child;
    const isReady = (): boolean => readFileSync(`${this.#files}.log`).includes(' is ready ', logged);
    await until(`the start of ${this.#files}`, async () => !this.isRunning || isReady());
    await this.#longestTurn();
  }

  /** Runs `work` while the process is suspended. */
  async suspended(work: () => Promise<void>): Promise<void> {
    this.#child!.kill('SIGSTOP');
    await work().finally(() => this.#child!.kill('SIGCONT'));
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    if (!this.isRunning) return;
    this.#child!.kill(signal);
    await once(this.#child!, 'exit');
    // A graceful shutdown does work that the next start would otherwise do, so its cost is added to that of the start.
    const [stat, io] = signal === 'SIGKILL' ? [] : JSON.parse(readFileSync(`${this.#files}.last`, 'utf8'));
    const last = stat === undefined ? this.#counted : spent(stat, io);
    this.#counted = {
      cpuMs: this.#counted.cpuMs - last.cpuMs,
      writtenBytes: this.#counted.writtenBytes - last.writtenBytes,
    };
  }

  /** Returns what the process has spent since the last call, or since its start. */
  async cost(): Promise<Cost> {
    const turn = await this.#longestTurn();
    const read = (name: string): string => readFileSync(`/proc/${this.#child!.pid}/${name}`, 'utf8');
    const before = this.#counted;
    this.#counted = spent(read('stat'), read('io'));
    return {
      cpuMs: this.#counted.cpuMs - before.cpuMs,
      writtenBytes: this.#counted.writtenBytes - before.writtenBytes,
      peakBytes: Number(/VmHWM:\s+(\d+)/.exec(read('status'))![1]) * 1024,
      turn,
    };
  }

  async #longestTurn(): Promise<LongestTurn> {
    if (!this.isRunning) {
      throw new Error(`a server has ended: ${readFileSync(`${this.#files}.log`, 'utf8').slice(-600)}`);
    }
    this.#child!.send('turn');
    return (await once(this.#child!, 'message'))[0];
  }
}

/** Takes the texts of /proc/PID/stat and /proc/PID/io. */
function spent(stat: string, io: string): Pick<Cost, 'cpuMs' | 'writtenBytes'> {
  const [userTicks, systemTicks] = stat.split(') ')[1]!.split(' ').slice(11, 13);
  return {
    cpuMs: (Number(userTicks) + Number(systemTicks)) * MS_PER_TICK,
    writtenBytes: Number(/^write_bytes: (\d+)/m.exec(io)![1]),
  };
}
