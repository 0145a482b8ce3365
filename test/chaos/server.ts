// One server of the cluster: a real process on the loopback address, and what can be done to it.

import { execFile } from 'node:child_process';
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Child } from '../interop/child.ts';
import { untilReady } from '../interop/java-system.ts';
import { call } from '../interop/probe.ts';
import type { Conf } from '../interop/replicas.ts';
import { confLines } from '../interop/system.ts';
import type { Troubles } from './preload.ts';

export const HOST = '127.0.0.1';
export const GANTRY: string = join(import.meta.dirname, '../../lib/gantry.js');
export const run: (command: string, args: string[]) => Promise<unknown> = promisify(execFile);
const PRELOAD = new URL('preload.js', import.meta.url).href;
const UNKNOWN_REQUEST = 9999;

type Command = 'namesrv' | 'controller' | 'broker' | 'proxy';

export class Server {
  readonly name: string;
  readonly addr: string;
  /** Its port for clients, and the neighbours that it may listen on too. */
  readonly ports: readonly number[];
  readonly dir: string;
  readonly store: string;
  readonly confFile: string;
  readonly #command: Command;
  #troubles: Troubles = { cutPorts: [], isDiskFull: false };
  #child: Child | undefined;
  /** From the first answer after a start until this run stops it. */
  #shouldRun = false;

  /** `conf` gets the folder for the server's store. */
  constructor(base: string, name: string, command: Command, port: number, conf: (store: string) => Conf) {
    this.#command = command;
    this.name = name;
    this.addr = `${HOST}:${port}`;
    this.ports = [port - 2, port - 1, port, port + 1];
    this.dir = join(base, name);
    this.store = join(this.dir, 'store');
    this.confFile = join(this.dir, command === 'proxy' ? 'conf.json' : 'conf');
    mkdirSync(this.dir);
    const settings = conf(this.store);
    writeFileSync(
      this.confFile,
      command === 'proxy' ? JSON.stringify(settings) : confLines({ bindAddress: HOST, ...settings }),
    );
    this.trouble({});
  }

  /** The end of its log, if it has ended although nobody stopped it. */
  get death(): string | undefined {
    return this.#shouldRun && this.#child!.hasExited ? this.#child!.tail(5) : undefined;
  }

  async start(): Promise<void> {
    const { dir } = this;
    const host = this.#command === 'proxy' ? ['--host', HOST] : [];
    const args = ['--import', PRELOAD, GANTRY, this.#command, '-c', this.confFile, ...host];
    const options = { cwd: dir, env: { PATH: process.env['PATH'], HOME: dir }, logFile: join(dir, 'process.log') };
    this.#child = Child.server(this.name, process.execPath, args, options);
    await untilReady(this.#child, `${this.name} answers`, async () => Boolean(await call(this.addr, UNKNOWN_REQUEST)));
    this.#shouldRun = true;
  }

  /** @throws Error if an orderly stop ends with a failure. */
  async stop(signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    this.#shouldRun = false;
    const { code } = await this.#child!.signal(signal);
    if (code) throw new Error(`${this.name} ended with ${code} after ${signal}\n${this.#child!.tail(5)}`);
  }

  signal(signal: NodeJS.Signals): void {
    if (this.#shouldRun && !this.#child!.hasExited) process.kill(this.#child!.pid, signal);
  }

  trouble(change: Partial<Troubles>): void {
    this.#troubles = { ...this.#troubles, ...change };
    writeFileSync(join(this.dir, 'troubles.new'), JSON.stringify(this.#troubles));
    renameSync(join(this.dir, 'troubles.new'), join(this.dir, 'troubles.json'));
    this.signal('SIGUSR2');
  }

  /** Copies the store as it is at one moment, like the snapshot of a volume. `cp` keeps the holes of its large files. */
  async backUp(): Promise<void> {
    this.signal('SIGSTOP');
    await run('cp', ['-a', this.store, `${this.store}-backup`]).finally(() => this.signal('SIGCONT'));
  }

  async replaceStore(by: 'nothing' | 'backup'): Promise<void> {
    await rm(this.store, { recursive: true });
    if (by === 'backup') await run('cp', ['-a', `${this.store}-backup`, this.store]);
  }
}
