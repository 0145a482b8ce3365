// One server of the cluster: a real process on the loopback address or on a machine, and what can be done to it.

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { outputOf } from '../../src/common/subprocess.test.support.ts';
import { Child } from '../interop/child.ts';
import { untilReady } from '../interop/java-system.ts';
import { call } from '../interop/probe.ts';
import type { Conf } from '../interop/replicas.ts';
import { confLines } from '../interop/system.ts';
import type { Machine } from './machines.ts';
import type { Troubles } from './preload.ts';

export const HOST = '127.0.0.1';
export const GANTRY: string = join(import.meta.dirname, '../../lib/gantry.js');
const PRELOAD = new URL('preload.js', import.meta.url).href;
const HANGING_DISK = new URL('hanging-disk.js', import.meta.url).href;
const UNKNOWN_REQUEST = 9999;

type Command = 'namesrv' | 'controller' | 'broker' | 'proxy' | 'start';

export abstract class Server {
  readonly name: string;
  readonly addr: string;
  /** The ports that it may listen on. By default these are its port for clients and its neighbours. */
  ports: readonly number[];
  readonly dir: string;
  readonly machine: Machine | undefined;
  /** The script of the command `gantry` that its next start runs. */
  program: string = GANTRY;
  abstract readonly store: string;
  abstract readonly confFile: string;
  #troubles: Troubles = { cutPorts: [], dnsPorts: [], isDiskFull: false, isHeld: false, isHung: false };

  constructor(base: string, name: string, port: number, machine?: Machine) {
    this.name = name;
    this.machine = machine;
    this.addr = `${machine?.name ?? HOST}:${port}`;
    this.ports = [port - 2, port - 1, port, port + 1];
    this.dir = join(base, name);
    mkdirSync(this.dir);
    this.#saveTroubles();
  }

  /** The end of its log, if it has ended although nobody stopped it. */
  abstract get death(): string | undefined;
  abstract start(): Promise<void>;
  /** @throws Error if an orderly stop ends with a failure. */
  abstract stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void>;
  abstract signal(signal: NodeJS.Signals): void;

  /** What its process has logged. */
  get log(): string {
    return readFileSync(join(this.dir, 'process.log'), 'utf8');
  }

  trouble(change: Partial<Troubles>): void {
    this.#troubles = { ...this.#troubles, ...change };
    this.#saveTroubles();
    this.signal('SIGUSR2');
  }

  /** Copies the store as it is at one moment, like the snapshot of a volume. `cp` keeps the holes of its large files. */
  async backUp(): Promise<void> {
    const backup = join(this.dir, 'backup');
    mkdirSync(backup);
    this.signal('SIGSTOP');
    await outputOf('cp', ['-a', '--', ...this.#ownFiles(), backup]).finally(() => this.signal('SIGCONT'));
  }

  async replaceStore(by: 'nothing' | 'backup'): Promise<void> {
    const layoutFile = join(this.store, 'gantry/layout.json');
    const layout = existsSync(layoutFile) ? readFileSync(layoutFile) : undefined;
    for (const path of this.#ownFiles()) await rm(path, { recursive: true });
    if (by === 'backup') await outputOf('cp', ['-a', `${this.dir}/backup/.`, this.store]);
    if (layout === undefined) return;
    mkdirSync(dirname(layoutFile), { recursive: true });
    writeFileSync(layoutFile, layout);
  }

  protected async answers(): Promise<boolean> {
    return Boolean(await call(this.addr, UNKNOWN_REQUEST));
  }

  /** The first store of `gantry start` also holds the folders of all other servers. */
  #ownFiles(): string[] {
    const names = readdirSync(this.store).filter((name) => !['brokers', 'replicas', 'controllers'].includes(name));
    return names.map((name) => join(this.store, name));
  }

  #saveTroubles(): void {
    writeFileSync(join(this.dir, 'troubles.new'), JSON.stringify(this.#troubles));
    renameSync(join(this.dir, 'troubles.new'), join(this.dir, 'troubles.json'));
  }
}

/** A server that this run starts itself. */
export class OwnProcess extends Server {
  readonly store: string;
  readonly confFile: string;
  /** More words for its command line. */
  protected words: readonly string[];
  /** With `--machines`, network and resolver are real. */
  hasPreload = true;
  readonly #command: Command;
  #child: Child | undefined;
  /** From the first answer after a start until this run stops it. */
  #shouldRun = false;

  /** `conf` gets the folder for the server's store. */
  constructor(
    base: string,
    name: string,
    command: Command,
    port: number,
    conf: (store: string) => Conf,
    machine?: Machine,
  ) {
    super(base, name, port, machine);
    this.#command = command;
    this.words = command === 'proxy' ? ['--host', machine === undefined ? HOST : '0.0.0.0'] : [];
    this.store = join(this.dir, 'store');
    this.confFile = join(this.dir, command === 'proxy' ? 'conf.json' : 'conf');
    const settings = conf(this.store);
    writeFileSync(
      this.confFile,
      command === 'proxy'
        ? JSON.stringify(settings)
        : confLines({ bindAddress: machine === undefined ? HOST : '0.0.0.0', ...settings }),
    );
  }

  get death(): string | undefined {
    return this.#shouldRun && this.#child!.hasEnded ? this.#child!.tail(5) : undefined;
  }

  async start(): Promise<void> {
    const { dir } = this;
    const preload = ['--import', this.hasPreload ? PRELOAD : HANGING_DISK];
    const args = [...preload, this.program, this.#command, '-c', this.confFile, ...this.words];
    const options = { cwd: dir, env: { PATH: process.env['PATH'], HOME: dir }, logFile: join(dir, 'process.log') };
    const [program, ...words] = [...(this.machine?.enter ?? []), process.execPath, ...args];
    this.#child = Child.server(this.name, program!, words, options);
    await untilReady(this.#child, `${this.name} answers`, () => this.answers());
    this.#shouldRun = true;
  }

  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#shouldRun = false;
    const { code } = await this.#child!.signal(signal);
    if (code) throw new Error(`${this.name} ended with ${code} after ${signal}\n${this.#child!.tail(5)}`);
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#shouldRun && !this.#child!.hasEnded) process.kill(this.#child!.pid, signal);
  }
}
